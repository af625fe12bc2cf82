import BorealisClusterModel
import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageFleet
import BorealisStorageNode
import BorealisSystem
import Synchronization

// Describes problems of the storage nodes for operators.
extension Cluster {
  /// Posts an event for each storage node that could not be opened at the start.
  ///
  /// The cluster works without such a node, so the operator would not notice otherwise. Nodes on another machine may
  /// just not have started yet, so they get one event per machine, which says that the cluster is waiting for them.
  func reportUnopenedNodes() {
    let reports = fleet.remote == nil ? [] : fleet.reports(on: [])
    var awaited: Set<String> = []
    for place in fleet.topology {
      guard let reason = openFailure(place.node) else { continue }
      guard let address = reports.first(where: { $0.place.node == place.node })?.machine?.address else {
        log.add(.storageNodeNotOpened(place.node.description, reason: reason))
        continue
      }
      guard awaited.insert(address).inserted else { continue }
      let cause = reason.hasPrefix(address + ": ") ? String(reason.dropFirst(address.count + 2)) : reason
      post(
        .waitingForStorageNodes, "waiting for the storage nodes at \(address): \(cause)",
        fields: [.address: address, .reason: cause])
    }
  }
  /// Describes a node's problem, or returns nil if none is known; `statistics` is nil for a node that is down.
  func problem(of node: NodeID, _ statistics: StorageNodeStatistics?) -> String? {
    // Check this before `statistics`, because a node whose files were lost may still be running.
    if let reason = openFailure(node) { return reason }
    if let problem = statistics?.scrub?.unappliedProblem { return "it \(problem)" }
    if let page = statistics?.scrub?.blockingPage { return ScrubReport.problem(blockedBy: page) }
    if let alert = nodeMonitor.alerts.first(where: { $0.node == node.value }) { return alert.message }
    guard let statistics else { return nil }
    if statistics.isFull { return "its disk is full" }
    if let scrub = statistics.scrub, scrub.isUnverified == true {
      let isLog = statistics.damageFound == 0 && scrub.unappliedRecords ?? 0 > 0
      let cause = isLog ? "a log record could not be applied" : "damage was found on its disk"
      return "\(cause), so its copies are unverified and are not counted; \(scrub.activity)"
    }
    guard statistics.damageFound > 0 else { return nil }
    return
      "\(statistics.damageFound) damaged blocks were found on its disk, and \(statistics.damageRepaired) of them were repaired from its peers"
  }
  /// Returns why a node could not be opened or has since lost its disk, or nil if neither has happened.
  func openFailure(_ node: NodeID) -> String? {
    guard let failure = fleet.startFailure(of: node) else { return nil }
    return failure.detail.isEmpty ? "\(failure)" : failure.detail
  }
}

/// Suppresses repeated messages, so that a problem is reported again only after it has been absent for a minute.
package final class RepeatFilter: Sendable {
  /// The time for which a message must be absent before it counts as new.
  private static let quietNanoseconds: UInt64 = 60_000_000_000
  private static let keptMax = 256
  /// The last occurrence of each message, in nanoseconds of monotonic time.
  private let lastSeenAt = Mutex<[String: UInt64]>([:])

  package init() {}

  /// Records a message, and returns whether it should be reported.
  func shouldReport(_ sentence: String) -> Bool { shouldReport(sentence, at: SystemClock.now.nanoseconds) }
  package func shouldReport(_ sentence: String, at now: UInt64) -> Bool {
    lastSeenAt.withLock { lastSeenAt in
      let last = lastSeenAt.updateValue(now, forKey: sentence)
      if lastSeenAt.count > Self.keptMax { lastSeenAt = lastSeenAt.filter { now < $0.value + Self.quietNanoseconds } }
      return last.map { now >= $0 + Self.quietNanoseconds } ?? true
    }
  }
}
