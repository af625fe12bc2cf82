public import BorealisCore
import BorealisWire

extension VolumeWriter {
  /// Readers at once: the stream is sent to each.
  static var readersMax: Int { 64 }

  mutating func receive(_ message: Message, fromReader peer: PeerID, now: Instant, into e: inout VolumeEffects) {
    switch message {
    case .attach: attach(peer, now: now, into: &e)
    case .readPoint(let lapsed, .zero) where lapsed > .zero:
      let deadline = now.advanced(byNanoseconds: configuration.readerDeadline)
      lapsedReaders.removeAll { $0.peer == peer }
      guard lapsedReaders.count < VolumeWriter.readersMax else { return }
      lapsedReaders.append(ReaderRegistration(peer: peer, lowest: lapsed, applied: .zero, deadline: deadline))
    case .readPoint(let lowest, let applied):
      for i in readers.indices where readers[i].peer == peer {
        // Reports may overtake each other.
        readers[i].lowest = max(readers[i].lowest, min(lowest, vdl))
        readers[i].applied = max(readers[i].applied, min(applied, vdl))
        readers[i].deadline = now.advanced(byNanoseconds: configuration.readerDeadline)
        updateMinReadPoint()
        // It may have missed the last word.
        if applied < vdl { send(.vdlAdvanced(vdl: vdl), to: peer, into: &e) }
        return
      }
      send(.detached, to: peer, into: &e)
    case .detached:
      readers.removeAll { $0.peer == peer }
      lapsedReaders.removeAll { $0.peer == peer }
      updateMinReadPoint()
    default: counters.messagesDropped += 1
    }
  }
  private func send(_ message: Message, to peer: PeerID, into e: inout VolumeEffects) {
    e.sends.append(Outgoing(to: peer, bytes: message.encoded(envelope(0))))
  }

  /// Registers a reader at VDL and begins its stream there: what is above VDL and was sent already comes at once, the
  /// rest as it is sent.
  private mutating func attach(_ peer: PeerID, now: Instant, into e: inout VolumeEffects) {
    guard isOpen else { return }
    let deadline = now.advanced(byNanoseconds: configuration.readerDeadline)
    var held: LSN?
    for i in readers.indices where readers[i].peer == peer {
      // A repeated or late `attach` must not let go of a read point that the reader may have in use.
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
    // Of a large transaction that is more than a reader keeps: it would lose the stream and ask again at once. As it
    // is, it shows VDL, and attaches anew when the transaction is durable and a hole in its stream.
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
  /// Sends the records of a batch to all readers; encoded once.
  mutating func stream(_ batch: [UInt8], into e: inout VolumeEffects) {
    guard !readers.isEmpty else { return }
    let bytes = streamMessage(batch)
    streamedVDL = vdl
    for reader in readers { e.sends.append(Outgoing(to: reader.peer, bytes: bytes)) }
  }
  func tellReaders(_ configurations: [GroupConfiguration], into e: inout VolumeEffects) {
    guard !readers.isEmpty else { return }
    let bytes = Message.configurations(configurations).encoded(envelope(0))
    for reader in readers { e.sends.append(Outgoing(to: reader.peer, bytes: bytes)) }
  }
  /// A dead reader must not hold back garbage collection for ever.
  mutating func tickReaders(now: Instant, into e: inout VolumeEffects) {
    lapsedReaders.removeAll { $0.deadline <= now }
    var at = 0
    while at < readers.count {
      guard readers[at].deadline <= now else {
        at += 1
        continue
      }
      endRegistration(at, into: &e)
    }
  }
  /// Nothing is held back for a reader any more; it is told, and attaches anew.
  mutating func endRegistration(_ index: Int, into e: inout VolumeEffects) {
    let ended = readers.remove(at: index)
    let peer = ended.peer
    // The reader says so itself once it knows.
    if !lapsedReaders.contains(where: { $0.peer == peer }) { lapsedReaders.append(ended) }
    send(.detached, to: peer, into: &e)
    e.events.append(.readerExpired(peer))
  }
  /// Read points of the readers, as far as they were reported.
  public var readerPositions: [(reader: PeerID, lowest: LSN, applied: LSN)] {
    readers.map { ($0.peer, $0.lowest, $0.applied) }
  }
}
