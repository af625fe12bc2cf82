import BorealisCore
import BorealisStorageNode

// What an operator has to do about the storage nodes, as both `borealis status` and `borealis check` print it.
extension ClusterStatus {
  /// The reason why commits are waiting, with the remedy; nil if they are not.
  package var writeQuorumProblem: String? {
    guard let redundancy, !redundancy.hasWriteQuorum || redundancy.commitWaitSeconds != nil else { return nil }
    let wait = redundancy.commitWaitSeconds.map { "commits have waited for \($0) s" } ?? "commits wait"
    let copying = nodes.filter { $0.isRunning && $0.copy != nil }.map(\.identifier)
    if redundancy.hasWriteQuorum, redundancy.availableFullCopies == 1, !copying.isEmpty {
      return "\(wait) while a second full copy is built; the logs cannot be freed before it is complete, and full logs "
        + "stop commits until then; keep all storage nodes running, and watch the progress of "
        + "\(copying.joined(separator: ", ")) in `borealis status`"
    }
    return "too few complete, current copies are available for a write quorum, so \(wait); "
      + advice(on: nodes.filter { $0.segments > 0 })
  }
  /// The reason why no writer can open the volume, with the remedy; nil unless a recovery is waiting.
  package var recoveryProblem: String? {
    guard let awaitedNodes, !instances.contains(where: { $0.isWriter && $0.isAvailable }) else {
      return nil
    }
    return "too few complete copies are available for a quorum, so no writer can start; "
      + advice(on: nodes.filter { awaitedNodes.contains($0.identifier) })
  }
  private func advice(on candidates: [Node]) -> String {
    func names(_ nodes: [Node]) -> String {
      let machines = Set(nodes.compactMap(\.machine)).map { fleet?.machine($0)?.name ?? $0 }.sorted()
      return "the storage nodes " + nodes.map(\.identifier).joined(separator: ", ")
        + (machines.isEmpty ? "" : " on machine " + machines.joined(separator: " and "))
    }
    let (down, copying) = (candidates.filter { !$0.isRunning }, candidates.filter { $0.isRunning && $0.copy != nil })
    let steps =
      (down.isEmpty ? [] : ["bring back \(names(down))"])
      + (copying.isEmpty ? [] : ["wait until \(names(copying)) have caught up"])
    let blocked = candidates.filter { $0.blockingPage != nil }
    let damage =
      blocked.first?.unappliedProblem.map { "each of \(names(blocked)) \($0)" }
      ?? blocked.first?.blockingPage.map { "on \(names(blocked)), \(ScrubReport.problem(blockedBy: $0))" }
    guard !steps.isEmpty else { return damage ?? "check the disks and the network of the storage nodes" }
    // A writer needs a write quorum to add members, so spares and former members cannot take over by themselves.
    let silent = nodes.filter { !$0.isRunning }.map(\.identifier).joined(separator: " ")
    let stop = instances.contains { $0.host != nil } ? "" : "stop the cluster, and "
    let lastResort =
      "; other nodes cannot replace them without a write quorum, so if their data is permanently lost, \(stop)run "
      + "`borealis declare-lost DIR \(silent)`, which continues with the remaining copies if they are sufficient"
    let advice = steps.joined(separator: ", or ") + (down.isEmpty ? "" : lastResort)
    return damage.map { "\(advice); \($0)" } ?? advice
  }

  /// A sentence for each process whose storage nodes need more than half of its memory for their page indexes.
  ///
  /// A node keeps an index of its stored pages in memory, which grows with the volume.
  package var indexMemoryProblems: [(nodes: String, message: String)] {
    Dictionary(grouping: nodes, by: \.address).values.compactMap { nodes in
      let (bytes, names) = (nodes.reduce(0) { $0 + ($1.indexBytes ?? 0) }, nodes.map(\.identifier))
      guard let limit = nodes.compactMap(\.memoryLimitBytes).min(), bytes > limit / 2 else { return nil }
      let message =
        "the page indexes of the storage nodes \(names.joined(separator: ", ")) take \(ByteCount(bytes)) of "
        + "\(ByteCount(limit)) of memory, and grow with the data; add memory or another machine"
      return (names.joined(separator: ","), message)
    }.sorted { $0.nodes < $1.nodes }
  }
}
