import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNodeHost
import BorealisSystem
import BorealisVolume
import BorealisWire
import Synchronization

// Nodes whose files were deleted, moved or cut off while they run.
extension StorageFleet {
  /// Takes what a node's host has found at its disk; on that node's own thread, which must not stop it.
  func found(_ finding: DiskFinding, at i: Int) {
    let node = placements[i].node
    switch finding {
    case .damage(let found, let repaired): news.tell(.damage(node, found: found, repaired: repaired))
    case .loss(let error): lose(i, error)
    case .isFound:
      guard let before = disks.withLock({ disks in disks[i].loss.exchange(with: nil) }) else { return }
      if before == .servesReads { host(node)?.refuseRecords(false) }
      setFailure(nil, of: i)
      news.tell(.nodeFound(node))
    }
  }

  /// A node's files are lost: it goes down, so that a spare takes its place.
  ///
  /// Not where the others have no write quorum without it. It then serves on until spares have taken the place of
  /// enough of them: several directories that were deleted at once cost no commit. Where not even a read quorum is left
  /// of what the next start would find, it takes no writes any more, since they would be acknowledged and gone with the
  /// process; its data can still be read, and saved.
  private func lose(_ i: Int, _ error: StorageBackendError) {
    // One after the other: two that go at once would each count on the other.
    losing.withLock { _ in
      guard disks.withLock({ $0[i].isWanted }) else { return }
      let outcome = fate(of: i)
      let before = disks.withLock { disks in disks[i].loss.exchange(with: outcome) }
      // Again and again: a flush that fails meanwhile puts another trouble in its place.
      if outcome == .servesReads { host(placements[i].node)?.refuseRecords(true) }
      guard before != outcome else { return }
      setFailure(error, of: i)
      if outcome == .isDown {
        disks.withLock { $0[i].isWanted = false }
        _ = WorkerThread("\(placements[i].node) end") { [self] in
          turns[i].withLock { _ in if !disks.withLock({ $0[i].isWanted }) { halt(i) } }
        }
      } else if before == .servesReads {
        host(placements[i].node)?.refuseRecords(false)
      }
      news.tell(.nodeLost(placements[i].node, error, outcome))
    }
  }

  private func fate(of i: Int) -> LostNodeState {
    // Nodes of other processes are not seen from here, and each machine's disk is lost by itself.
    guard network == nil else { return .isDown }
    let (lost, own) = (placements[i].node, host(placements[i].node))
    let states = disks.withLock { $0 }
    func isUp(_ node: NodeID, soundly: Bool) -> Bool {
      guard node != lost, let j = placements.firstIndex(where: { $0.node == node }), host(node) != nil else {
        return false
      }
      return states[j].isWanted && !(soundly && states[j].loss != nil)
    }
    var state = LostNodeState.isDown
    for configuration in own?.configurations ?? [] where configuration.index(of: lost) != nil {
      let all = MemberSet.first(configuration.members.count)
      if configuration.isCommitQuorum(all.filter(configuration.members) { isUp($0.node, soundly: false) }) { continue }
      let sound = all.filter(configuration.members) { isUp($0.node, soundly: true) }
      if !configuration.isOpeningQuorum(sound) { return .servesReads }
      state = .servesOn
    }
    return state
  }
}

extension Optional {
  /// Puts a value in its place, and gives what was there.
  fileprivate mutating func exchange(with new: Wrapped?) -> Wrapped? {
    defer { self = new }
    return self
  }
}
