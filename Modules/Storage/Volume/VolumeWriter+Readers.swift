import BorealisCore
import BorealisWire

// The writer keeps a *registration* for each attached reader, with the reader's lowest read point, which holds back the
// PGMRPL. The reader renews the registration with periodic reports. A registration expires if the reports stop, or if
// too much log has been written since its read point. A reader that still uses an expired read point reports it with an
// applied VDL of zero. Such read points are kept in `expiredReaders`. They no longer hold back the PGMRPL, but they
// count in `oldestReadPoint`, so that the file system postpones freeing pages that the reader may still read.
extension VolumeWriter {
  /// The maximum number of attached readers, each of which is sent the whole stream.
  static var readersMax: Int { 64 }

  mutating func receive(_ message: Message, fromReader peer: PeerID, now: Instant, into e: inout VolumeEffects) {
    switch message {
    case .attach: attach(peer, now: now, into: &e)
    case .readPoint(let expired, .zero) where expired > .zero:
      let deadline = now.advanced(byNanoseconds: configuration.readerDeadline)
      expiredReaders.removeAll { $0.peer == peer }
      guard expiredReaders.count < VolumeWriter.readersMax else { return }
      expiredReaders.append(ReaderRegistration(peer: peer, lowest: expired, applied: .zero, deadline: deadline))
    case .readPoint(let lowest, let applied):
      for i in readers.indices where readers[i].peer == peer {
        // Reports can arrive out of order, so neither value is ever lowered.
        readers[i].lowest = max(readers[i].lowest, min(lowest, vdl))
        readers[i].applied = max(readers[i].applied, min(applied, vdl))
        readers[i].deadline = now.advanced(byNanoseconds: configuration.readerDeadline)
        updateMinReadPoint()
        // The reader may have missed the last VDL update.
        if applied < vdl { send(.vdlAdvanced(vdl: vdl), to: peer, into: &e) }
        return
      }
      send(.detached, to: peer, into: &e)
    case .detached:
      readers.removeAll { $0.peer == peer }
      expiredReaders.removeAll { $0.peer == peer }
      updateMinReadPoint()
    default: counters.messagesDropped += 1
    }
  }
  private func send(_ message: Message, to peer: PeerID, into e: inout VolumeEffects) {
    e.sends.append(Outgoing(to: peer, bytes: message.encoded(envelope(0))))
  }

  /// Registers a reader and starts its stream at the VDL.
  ///
  /// Batches above the VDL that were already sent to storage are streamed immediately unless too much is in flight, and
  /// later ones as they are sent.
  private mutating func attach(_ peer: PeerID, now: Instant, into e: inout VolumeEffects) {
    guard isOpen else { return }
    let deadline = now.advanced(byNanoseconds: configuration.readerDeadline)
    var held: LSN?
    for i in readers.indices where readers[i].peer == peer {
      // A duplicate or delayed `attach` must not release a read point that the reader may be using.
      readers[i].deadline = deadline
      held = readers[i].lowest
    }
    if held == nil {
      guard readers.count < VolumeWriter.readersMax else { return }
      readers.append(ReaderRegistration(peer: peer, lowest: vdl, applied: vdl, deadline: deadline))
      e.events.append(.readerAttached(peer))
    }
    var tails: [GroupTail] = []
    for group in groups { tails.append(GroupTail(group: group.configuration.group, lsn: group.tail.current)) }
    send(
      .attached(vdl: vdl, lowest: held ?? vdl, tails: tails, configurations: configurations),
      to: peer, into: &e)
    // A very large mini-transaction can exceed `bytesInFlightMax`. All sent batches are then skipped, because they
    // could overflow the reader's buffer, after which the reader would attach again and receive the same batches. The
    // reader can serve reads at the current VDL without them. When they become durable, the reader notices that they
    // are missing and attaches once more.
    guard bytesInFlight <= configuration.bytesInFlightMax else { return }
    for group in activeGroups {
      for i in 0..<groups[group].sentCount where groups[group].batches[i].last > vdl {
        e.sends.append(Outgoing(to: peer, bytes: streamMessage(groups[group].batches[i].bytes)))
      }
    }
  }
  private func streamMessage(_ batch: [UInt8]) -> [UInt8] {
    Message.encodedStream(ofAppend: batch, vdl: vdl, envelope(0))
  }
  /// Sends the records of a batch to all readers, encoding the message only once.
  mutating func stream(_ batch: [UInt8], into e: inout VolumeEffects) {
    guard !readers.isEmpty else { return }
    let bytes = streamMessage(batch)
    streamedVDL = vdl
    for reader in readers { e.sends.append(Outgoing(to: reader.peer, bytes: bytes)) }
  }
  func notifyReaders(_ configurations: [GroupConfiguration], into e: inout VolumeEffects) {
    guard !readers.isEmpty else { return }
    let bytes = Message.configurations(configurations).encoded(envelope(0))
    for reader in readers { e.sends.append(Outgoing(to: reader.peer, bytes: bytes)) }
  }
  /// Expires the registrations that were not renewed, so that a failed reader cannot block garbage collection.
  mutating func tickReaders(now: Instant, into e: inout VolumeEffects) {
    expiredReaders.removeAll { $0.deadline <= now }
    var at = 0
    while at < readers.count {
      guard readers[at].deadline <= now else {
        at += 1
        continue
      }
      endRegistration(at, into: &e)
    }
  }
  /// Releases a reader's read point and notifies the reader, which then attaches again.
  mutating func endRegistration(_ index: Int, into e: inout VolumeEffects) {
    let ended = readers.remove(at: index)
    let peer = ended.peer
    // The reader may still use the expired read point. Once the reader learns of the expiry, its reports replace this
    // entry.
    if !expiredReaders.contains(where: { $0.peer == peer }) { expiredReaders.append(ended) }
    send(.detached, to: peer, into: &e)
    e.events.append(.readerExpired(peer))
  }
  /// The lowest read point and the applied VDL that each reader has last reported.
  package var readerPositions: [(reader: PeerID, lowest: LSN, applied: LSN)] {
    readers.map { ($0.peer, $0.lowest, $0.applied) }
  }
}
