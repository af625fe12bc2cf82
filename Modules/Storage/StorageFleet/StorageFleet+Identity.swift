import BorealisCore
import BorealisMetadataStore
import BorealisStorageNodeHost
import Synchronization
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode

// A node that restarts with an empty or a different disk must be rejected, because it would count toward quorums for
// records that it has lost. Each disk therefore gets an identity (`NodeDisk`) when it is formatted. The nodes record
// each other's disk identities in their journals, so the check needs no special support from the backend.
extension StorageFleet {
  /// A node whose disk identity has not been verified yet; `host` is nil if its backend is empty.
  private struct Candidate {
    var place: Int
    var host: StorageNodeHost?
    var backend: any StorageBackend
  }

  /// Starts all nodes.
  ///
  /// The nodes with data are opened first, because their journals show whether an empty node is new or has lost its
  /// disk.
  ///
  /// - Parameter refused: Called for each node that cannot be started. If it throws, the start is aborted.
  func startAll(
    refused: (Int, StorageBackendError) throws(StorageBackendError) -> Void
  ) throws(StorageBackendError) {
    var candidates: [Candidate] = []
    // The fleet's `stop` covers only running nodes, so the remaining candidates are closed here.
    defer {
      for candidate in candidates {
        if let host = candidate.host { host.stop() } else { candidate.backend.close() }
      }
    }
    applyDeclarations()
    for i in placements.indices where !lostNodes.contains(placements[i].node) {
      do throws(StorageBackendError) {
        let backend = try openBackend(placements[i])
        var candidate = Candidate(place: i, backend: backend)
        if try disk(of: i, on: backend) != nil { candidate.host = try open(i, on: backend) }
        candidates.append(candidate)
      } catch { try refused(i, error) }
    }
    for mismatched in mismatchedCandidates(candidates) {
      let i = candidates[mismatched].place
      candidates.remove(at: mismatched).host?.stop()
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
    applyDeclarations()
    distributeDisks()
  }

  /// Returns the disk identity stored on a backend, or nil if it is empty; the backend is closed on failure.
  func disk(of i: Int, on backend: any StorageBackend) throws(StorageBackendError) -> NodeDisk? {
    do throws(StorageBackendError) {
      return try NodeDisk.incarnation(on: backend).map { NodeDisk(node: placements[i].node, incarnation: $0) }
    } catch {
      backend.close()
      throw error
    }
  }

  /// Closes the backend and throws if its disk identity differs from the one recorded for the node.
  func check(_ disk: NodeDisk?, _ i: Int, _ backend: any StorageBackend) throws(StorageBackendError) {
    let disks = knownDisks.withLock { $0 }
    let known = disks.first { $0.node == placements[i].node }
    var isRight = known == nil || known == disk
    if disk == nil, disks.allSatisfy(\.isLost) {
      // No node with data has been opened, so only the metadata store can tell a new volume from one that has lost its
      // disks. An empty disk is accepted only if the volume does not exist yet.
      do throws(MetadataStoreError) { isRight = try !volumeExists() } catch {
        backend.close()
        throw StorageBackendError(
          .cannotOpen, operation: "open", file: nil,
          detail: "the empty disk of storage node \(placements[i].node) was not formatted, because the metadata that "
            + "shows whether the volume is new cannot be read (\(error)); check the metadata store and try again")
      }
    }
    guard !isRight else { return }
    backend.close()
    throw disk == nil ? emptied(i) : anotherDisk(i)
  }

  /// Records all known disk identities on every running node.
  func distributeDisks() {
    let disks = knownDisks.withLock { $0 }
    for host in running { host.remember(disks) }
  }

  func learnDisks(_ hosts: [StorageNodeHost]) {
    let found = hosts.map(\.diskIdentities)
    knownDisks.withLock { known in
      func add(_ disk: NodeDisk) {
        // A node that was down during a declaration still has the former identity of the lost disk.
        if disk.isLost { known.removeAll { $0.node == disk.node } }
        if !known.contains(where: { $0.node == disk.node }) { known.append(disk) }
      }
      for node in found { add(node.disk) }
      for node in found { for disk in node.disks { add(disk) } }
      // Migration: the disks that were formatted by a release that stored no identities. Such a disk has the identifier
      // (`incarnation`) 0, which is recorded here so that an empty disk is not accepted in its place.
      for node in found { for member in node.members { add(NodeDisk(node: member, incarnation: 0)) } }
      known.sort { $0.node < $1.node }
    }
  }

  /// Returns the indexes, in descending order, of the candidates for which other nodes have recorded a different disk.
  ///
  /// The identities that are stored on a wrong disk may in turn contradict all the correct nodes. The candidates that
  /// the most nodes contradict are therefore removed first, and the identities that they have recorded are ignored from
  /// then on.
  private func mismatchedCandidates(_ candidates: [Candidate]) -> [Int] {
    let known = candidates.map { $0.host?.diskIdentities }
    var left = Array(candidates.indices.filter { known[$0] != nil })
    var found: [Int] = []
    while true {
      let contradictions = left.map { i in
        left.count { j in
          known[j]?.disks.contains { $0.node == known[i]?.disk.node && $0 != known[i]?.disk } == true
        }
      }
      guard let most = contradictions.max(), most > 0 else { return found.sorted(by: >) }
      let worst = zip(left, contradictions).filter { $0.1 == most }.map { $0.0 }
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
