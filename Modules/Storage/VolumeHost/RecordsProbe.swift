import BorealisCore
import BorealisMetadataStore
import BorealisReplicationPolicy
import BorealisSystem
import BorealisTransport
import BorealisWire

/// Checks whether storage nodes hold records of a volume that, according to the metadata store, does not exist yet.
///
/// If they do, the volume must not be created again, because the nodes would mistake its first records for duplicates
/// of those that they hold.
final class RecordsProbe: MessageReceiver {
  /// The time in milliseconds after which responses from a majority of the running nodes suffice, so that a hung disk
  /// cannot block creating a volume.
  private static let majorityAfter: UInt64 = 2000
  private let answers = Guarded<[NodeID: Bool]>([:])
  private let answered = ThreadSignal()

  func receive(_ bytes: [UInt8]) {
    // A malformed response counts as no response, so the node is asked again.
    guard let (header, message) = try? Message.decode(bytes), let node = header.sender.node else { return }
    switch message {
    case .status(let status): answers.withLock { $0[node] = status.scl > .zero }
    case .reject(_, .noSuchSegment, _): answers.withLock { $0[node] = false }
    default: return
    }
    answered.raise()
  }

  /// Returns a running node that holds records of the volume, or nil if none of the nodes that respond does.
  ///
  /// The call blocks.
  ///
  /// - Throws: `.unavailable` if at least half of the running nodes have not responded by the deadline.
  static func firstHolder(_ access: VolumeAccess, until deadline: Instant) throws(MetadataStoreError) -> NodeID? {
    let (probe, peer) = (RecordsProbe(), access.peers.next())
    access.transport.register(peer, probe)
    defer { access.transport.unregister(peer) }
    let request = Message.statusRequest.encoded(MessageHeader(volume: access.volume, sender: peer, volumeEpoch: .zero))
    let majorityDeadline = min(deadline, SystemClock.now.advanced(byMilliseconds: majorityAfter))
    var nextRequest = Instant.zero
    while true {
      let nodes = access.topology.map(\.node).filter { access.transport.isListening(.node($0)) }
      let (answers, now) = (probe.answers.withLock { $0 }, SystemClock.now)
      if let holder = nodes.first(where: { answers[$0] == true }) { return holder }
      let silent = nodes.filter { answers[$0] == nil }
      if silent.isEmpty || now >= majorityDeadline && 2 * silent.count < nodes.count { return nil }
      guard now < deadline, !access.isOpeningCancelled() else {
        let names = silent.map(\.description).joined(separator: ", ")
        throw MetadataStoreError(
          .unavailable, "timed out asking \(names) for existing records of the volume",
          advice: "check these storage nodes and try again")
      }
      if now >= nextRequest {
        nextRequest = now.advanced(byMilliseconds: 50)
        for node in silent { access.transport.send(request, to: .node(node)) }
      }
      probe.answered.wait(until: nextRequest)
    }
  }
}
