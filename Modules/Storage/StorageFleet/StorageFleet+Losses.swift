import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNodeHost
import BorealisSystem
import BorealisVolume
import BorealisWire
import Synchronization

// The handling of nodes whose files are deleted, moved or truncated while they are running.
extension StorageFleet {
  /// Handles the result of a disk check; it runs on the node's own thread, and so must not stop the node directly.
  func found(_ finding: DiskFinding, at i: Int) {
    let node = placements[i].node
    switch finding {
    case .damage(let found, let repaired): eventQueue.emit(.damage(node, found: found, repaired: repaired))
    case .loss(let error): lose(i, error)
    case .isFound:
      guard let before = disks.withLock({ disks in disks[i].loss.exchange(with: nil) }) else { return }
      if before == .servesReads { host(node)?.refuseRecords(false) }
      setFailure(nil, of: i)
      eventQueue.emit(.nodeFound(node))
    }
  }

  /// Stops a node that has lost its files, so that a spare replaces it.
  ///
  /// If the other nodes have no write quorum without it, the node keeps running on its open file descriptors until
  /// spares have replaced enough nodes, so that deleting several directories at once loses no commit. If the nodes that
  /// still have their files do not even form a read quorum, the node rejects writes, because those writes would be
  /// acknowledged and then lost when the process exits. The node's data can still be read and exported.
  ///
  /// Each disk check calls this method again while the files are missing, so the decision follows the state of the
  /// other nodes.
  private func lose(_ i: Int, _ error: StorageBackendError) {
    // The decisions are serialized, or two nodes could both stop while each relies on the other for the quorum.
    lossLock.withLock { _ in
      guard disks.withLock({ $0[i].isWanted }) else { return }
      let outcome = stateAfterLoss(of: i)
      let before = disks.withLock { disks in disks[i].loss.exchange(with: outcome) }
      if outcome == .servesReads { host(placements[i].node)?.refuseRecords(true) }
      guard before != outcome else { return }
      setFailure(error, of: i)
      if outcome == .isDown {
        disks.withLock { $0[i].isWanted = false }
        _ = WorkerThread("\(placements[i].node) end") { [self] in
          lifecycleLocks[i].withLock { _ in if !disks.withLock({ $0[i].isWanted }) { halt(i) } }
        }
      } else if before == .servesReads {
        host(placements[i].node)?.refuseRecords(false)
      }
      eventQueue.emit(.nodeLost(placements[i].node, error, outcome))
    }
  }

  private func stateAfterLoss(of i: Int) -> LostNodeState {
    // If the volume has nodes in other processes, this node always stops. The state of those nodes is unknown here, and
    // they probably still have a quorum, because machines rarely lose their files at the same time.
    guard network == nil else { return .isDown }
    let (lost, own) = (placements[i].node, host(placements[i].node))
    let states = disks.withLock { $0 }
    func isUp(_ node: NodeID, withFiles: Bool) -> Bool {
      guard node != lost, let j = placements.firstIndex(where: { $0.node == node }), host(node) != nil else {
        return false
      }
      return states[j].isWanted && !(withFiles && states[j].loss != nil)
    }
    var state = LostNodeState.isDown
    for configuration in own?.configurations ?? [] where configuration.index(of: lost) != nil {
      let all = MemberSet.first(configuration.members.count)
      if configuration.isCommitQuorum(all.filter(configuration.members) { isUp($0.node, withFiles: false) }) {
        continue
      }
      let intact = all.filter(configuration.members) { isUp($0.node, withFiles: true) }
      if !configuration.isOpeningQuorum(intact) { return .servesReads }
      state = .servesOn
    }
    return state
  }
}

extension Optional {
  /// Replaces the value and returns the previous one.
  fileprivate mutating func exchange(with new: Wrapped?) -> Wrapped? {
    defer { self = new }
    return self
  }
}
