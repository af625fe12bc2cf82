import BorealisCore
import BorealisReplicationPolicy
import BorealisSystem
import BorealisTransport
import BorealisWire

/// What a fleet does besides where its nodes are in a store that other hosts reach, too.
struct Sharing: Sendable {
  var readTimeout: UInt64?
  var atStop: (@Sendable () -> Void)?
}

extension StorageFleet {
  /// Says that the nodes are in a store that other hosts reach, too; to be called before anybody uses `access`.
  ///
  /// - Parameters:
  ///   - readTimeout: nanoseconds for which writers and readers wait for a page: the store may pause to mend itself.
  ///   - atStop: lets go of the store; called at the end of each `stop()`, on its thread.
  package func setShared(readTimeout: UInt64, atStop: @escaping @Sendable () -> Void) {
    sharing.withLock { $0 = Sharing(readTimeout: readTimeout, atStop: atStop) }
  }

  /// Has a node that could not be opened tried again, with growing pauses, until it runs or is stopped.
  package func keepTrying(_ node: NodeID) {
    if let i = placements.firstIndex(where: { $0.node == node }) { diskHasFailed(i) }
  }

  /// Ends the nodes, whose places another host has taken; blocks.
  ///
  /// Their writer and readers are told what the nodes of that host would tell them: that they are fenced. Otherwise
  /// commits would wait for ever for nodes that never come back.
  package func giveWay() {
    let answerers = topology.map { SupersededNode(node: $0.node, transport: transport) }
    for answerer in answerers {
      stop(answerer.node)
      transport.register(.node(answerer.node), answerer)
    }
  }
}

/// Stands where a node ran, and refuses every message for its epoch.
private final class SupersededNode: MessageReceiver, @unchecked Sendable {
  // @unchecked: `transport` is only assigned in `init`, and a weak reference may be read by any thread.
  let node: NodeID
  private weak var transport: InProcessTransport?

  init(node: NodeID, transport: InProcessTransport) { (self.node, self.transport) = (node, transport) }

  func receive(_ bytes: [UInt8]) {
    guard let (header, _) = try? Message.decode(bytes), header.sender.node == nil else { return }
    var reply = header
    reply.sender = .node(node)
    // Whoever has taken the places opens the volume with a higher epoch; which one is not known here.
    reply.volumeEpoch = header.volumeEpoch.next
    let refusal = Message.reject(request: 0, reason: .staleVolumeEpoch, configuration: nil)
    transport?.send(refusal.encoded(reply), to: header.sender)
  }
}
