import BorealisCore
import BorealisReplicationPolicy
import BorealisSystem
import BorealisTransport
import BorealisWire

/// Compares a policy with the quorums that the storage nodes have stored, without fencing the running writer.
final class QuorumProbe: MessageReceiver {
  /// The longest wait for the nodes in milliseconds, which can be short because recovery repeats the comparison.
  private static let timeoutMilliseconds: UInt64 = 2000
  private let answers = Guarded<[NodeID: [GroupConfiguration]]>([:])
  private let answered = ThreadSignal()

  func receive(_ bytes: [UInt8]) {
    guard let (header, message) = try? Message.decode(bytes), let node = header.sender.node,
      case .inventory(let groups) = message
    else { return }
    answers.withLock { $0[node] = groups }
    answered.raise()
  }

  /// Returns a group that accepts a commit on fewer copies than `policy` requires, or nil if none is found; blocks.
  static func weakerGroup(than policy: any ReplicationPolicy, _ access: VolumeAccess, until deadline: Instant)
    -> GroupConfiguration?
  {
    // The quorums of a built-in policy cannot change, so its failovers need no additional round trip.
    if let builtIn = BuiltInPolicies.named(policy.name), type(of: builtIn) == type(of: policy) { return nil }
    let (probe, peer) = (QuorumProbe(), access.peers.next())
    access.transport.register(peer, probe)
    defer { access.transport.unregister(peer) }
    let header = MessageHeader(volume: access.volume, sender: peer, volumeEpoch: .zero)
    let request = Message.inventoryRequest.encoded(header)
    let end = min(deadline, SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds))
    var nextRequest = Instant.zero
    while true {
      let nodes = access.topology.map(\.node).filter { access.transport.isListening(.node($0)) }
      let (answers, now) = (probe.answers.withLock { $0 }, SystemClock.now)
      let groups = nodes.flatMap { answers[$0] ?? [] }
      let weaker = groups.first { group in
        policy.requiresMoreCopies(than: group) && !groups.contains { $0.group == group.group && $0.supersedes(group) }
      }
      // One answer suffices to continue. A refusal waits for the other nodes, which may have a newer configuration.
      let silent = nodes.filter { answers[$0] == nil }
      if weaker == nil && !groups.isEmpty || silent.isEmpty || now >= end { return weaker }
      if access.isOpeningCancelled() { return nil }
      if now >= nextRequest {
        nextRequest = now.advanced(byMilliseconds: 50)
        for node in silent { access.transport.send(request, to: .node(node)) }
      }
      probe.answered.wait(until: nextRequest)
    }
  }
}
