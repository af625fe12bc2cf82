import BorealisCore
import BorealisStorageNodeHost
import Synchronization
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode

// A node that comes back without its disk, or with another one, must not be taken for the one that it was: it would
// answer for records that it has forgotten. The nodes know each other's disks (`NodeDisk`), so this holds for every
// backend and metadata store.
extension StorageFleet {
  /// A node that has been opened, or whose backend is empty, before it is known whether it is the right one.
  private struct Candidate {
    var place: Int
    var host: StorageNodeHost?
    var backend: any StorageBackend
  }

  /// Starts all nodes: first those that hold something, because they know whether the others may be empty.
  ///
  /// - Parameter refused: is told of each node that cannot be started; what it throws ends the start.
  func startAll(
    refused: (Int, StorageBackendError) throws(StorageBackendError) -> Void
  ) throws(StorageBackendError) {
    var candidates: [Candidate] = []
    // Who has not begun to run is not stopped by `stop`.
    defer {
      for candidate in candidates {
        if let host = candidate.host { host.stop() } else { candidate.backend.close() }
      }
    }
    for i in placements.indices {
      do throws(StorageBackendError) {
        let backend = try openBackend(placements[i])
        var candidate = Candidate(place: i, backend: backend)
        if try disk(of: i, on: backend) != nil { candidate.host = try open(i, on: backend) }
        candidates.append(candidate)
      } catch { try refused(i, error) }
    }
    for stranger in strangers(candidates) {
      let i = candidates[stranger].place
      candidates.remove(at: stranger).host?.stop()
      try refused(i, anotherDisk(i))
    }
    learnDisks(candidates.compactMap(\.host))
    while !candidates.isEmpty {
      let next = candidates.removeFirst()
      do throws(StorageBackendError) {
        if let host = next.host {
          run(host, next.place)
        } else {
          try check(nil, next.place, next.backend)
          run(try open(next.place, on: next.backend), next.place)
        }
      } catch { try refused(next.place, error) }
    }
    tellDisks()
  }

  /// The disk that stands on a backend; nil where that is empty.
  func disk(of i: Int, on backend: any StorageBackend) throws(StorageBackendError) -> NodeDisk? {
    do throws(StorageBackendError) {
      return try NodeDisk.incarnation(on: backend).map { NodeDisk(node: placements[i].node, incarnation: $0) }
    } catch {
      backend.close()
      throw error
    }
  }

  /// Refuses, and closes, a backend that is not the one that the node is known by.
  func check(_ disk: NodeDisk?, _ i: Int, _ backend: any StorageBackend) throws(StorageBackendError) {
    let disks = knownDisks.withLock { $0 }
    let known = disks.first { $0.node == placements[i].node }
    // Where nobody knows anybody, all disks of a volume that exists have come back empty.
    let isRight = known.map { $0 == disk } ?? (disk != nil || !disks.isEmpty || !exists)
    guard !isRight else { return }
    backend.close()
    throw disk == nil ? emptied(i) : anotherDisk(i)
  }

  /// Has every running node remember the disks of all.
  func tellDisks() {
    let disks = knownDisks.withLock { $0 }
    for host in running { host.remember(disks) }
  }

  func learnDisks(_ hosts: [StorageNodeHost]) {
    let found = hosts.map(\.acquaintance)
    knownDisks.withLock { known in
      func add(_ disk: NodeDisk) {
        if !known.contains(where: { $0.node == disk.node }) { known.append(disk) }
      }
      for node in found { add(node.disk) }
      for node in found { for disk in node.disks { add(disk) } }
      // Of a volume from before disks had numbers: a member has had one.
      for node in found { for member in node.members { add(NodeDisk(node: member, incarnation: 0)) } }
      known.sort { $0.node < $1.node }
    }
  }

  /// Places, from the last to the first, of nodes whose disks others know differently.
  ///
  /// One that is contradicted by more nodes goes first: a disk of another volume contradicts everybody.
  private func strangers(_ candidates: [Candidate]) -> [Int] {
    let known = candidates.map { $0.host?.acquaintance }
    var left = Array(candidates.indices.filter { known[$0] != nil })
    var found: [Int] = []
    while true {
      let doubts = left.map { i in
        left.count { j in
          known[j]?.disks.contains { $0.node == known[i]?.disk.node && $0 != known[i]?.disk } == true
        }
      }
      guard let most = doubts.max(), most > 0 else { return found.sorted(by: >) }
      let worst = zip(left, doubts).filter { $0.1 == most }.map { $0.0 }
      found += worst
      left.removeAll { worst.contains($0) }
    }
  }

  private func emptied(_ i: Int) -> StorageBackendError {
    StorageBackendError(
      .cannotOpen, operation: "open", file: nil,
      detail: "storage node \(placements[i].node) restarted with an empty disk and has lost writes that it "
        + "acknowledged; check that its disk is mounted. If the disk is lost, a spare replaces the node")
  }
  private func anotherDisk(_ i: Int) -> StorageBackendError {
    StorageBackendError(
      .cannotOpen, operation: "open", file: nil,
      detail:
        "storage node \(placements[i].node) has a different disk from the one that the other nodes have "
        + "recorded; reattach the original disk, or let a spare replace the node")
  }
}
