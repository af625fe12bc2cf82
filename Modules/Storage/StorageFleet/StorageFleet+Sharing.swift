import BorealisCore
import BorealisReplicationPolicy
import BorealisSystem
import BorealisTransport
import BorealisWire

/// The additional settings of a fleet whose nodes are on storage that is shared with other hosts.
struct Sharing: Sendable {
  var readTimeout: UInt64?
  var atStop: (@Sendable () -> Void)?
}

extension StorageFleet {
  /// Declares that the nodes are on storage shared with other hosts.
  ///
  /// Call it before reading the fleet's `access` property, which passes `readTimeout` on to the writer and the readers.
  ///
  /// - Parameters:
  ///   - readTimeout: The timeout of page reads in nanoseconds, which must outlast a failover of that storage.
  ///   - atStop: Releases the storage. It is called at the end of each `stop()`, on the same thread.
  package func setShared(readTimeout: UInt64, atStop: @escaping @Sendable () -> Void) {
    sharing.withLock { $0 = Sharing(readTimeout: readTimeout, atStop: atStop) }
  }

  /// Retries opening a node, with growing delays, until it runs or is stopped.
  package func scheduleRestart(_ node: NodeID) {
    if let i = placements.firstIndex(where: { $0.node == node }) { diskHasFailed(i) }
  }

  /// Stops the nodes after another host has taken over their storage; blocks.
  ///
  /// From then on, the writer and the readers are told that they are fenced, as that host's nodes would tell them.
  /// Otherwise commits would wait forever for nodes that never restart.
  package func stopAfterTakeover() {
    let stubs = topology.map { SupersededNode(node: $0.node, transport: transport) }
    for stub in stubs {
      stop(stub.node)
      transport.register(.node(stub.node), stub)
    }
  }
}

/// Replaces a stopped node on the transport, and rejects every message from an instance as having a stale epoch.
private final class SupersededNode: MessageReceiver, @unchecked Sendable {
  // @unchecked: `transport` is only assigned in `init`, and a weak reference may be read by any thread.
  let node: NodeID
  private weak var transport: InProcessTransport?

  init(node: NodeID, transport: InProcessTransport) { (self.node, self.transport) = (node, transport) }

  func receive(_ bytes: [UInt8]) {
    guard let (header, _) = try? Message.decode(bytes), header.sender.node == nil else { return }
    var reply = header
    reply.sender = .node(node)
    // The other host opens the volume with a higher epoch, whose exact value is unknown here.
    reply.volumeEpoch = header.volumeEpoch.next
    let refusal = Message.reject(request: 0, reason: .staleVolumeEpoch, configuration: nil)
    transport?.send(refusal.encoded(reply), to: header.sender)
  }
}
