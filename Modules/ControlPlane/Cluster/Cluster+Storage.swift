import BorealisClusterModel
import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageFleet
import BorealisStorageNode
import BorealisSystem
import Synchronization

// What is wrong with the storage, for those who operate the cluster.
extension Cluster {
  /// Posts an event for each node that was left out when the storage was opened, because redundancy hides it.
  ///
  /// A node on another machine joins as soon as it starts, so there is one event for each such machine instead.
  func reportUnopenedNodes() {
    let reports = fleet.remote == nil ? [] : fleet.reports(on: [])
    var awaited: Set<String> = []
    for place in fleet.topology {
      guard let reason = whyUnopened(place.node) else { continue }
      guard let address = reports.first(where: { $0.place.node == place.node })?.machine?.address else {
        log.add(.storageNodeNotOpened(place.node.description, reason: reason))
        continue
      }
      guard awaited.insert(address).inserted else { continue }
      let cause = reason.hasPrefix(address + ": ") ? String(reason.dropFirst(address.count + 2)) : reason
      post(
        "waitingForStorageNodes", "waiting for the storage nodes at \(address): \(cause)", level: .warning,
        fields: ["address": address, "reason": cause])
    }
  }
  /// What is wrong with a node, from its statistics, which one that is down does not have; nil where nothing is known
  /// to be.
  func trouble(of node: NodeID, _ statistics: StorageNodeStatistics?) -> String? {
    // Also of one that serves on although its files are lost.
    if let reason = whyUnopened(node) { return reason }
    if let alert = nodeMonitor.alerts.first(where: { $0.node == node.value }) { return alert.message }
    guard let statistics else { return nil }
    if statistics.isFull { return "its disk is full" }
    guard statistics.damageFound > 0 else { return nil }
    return
      "\(statistics.damageFound) damaged blocks were found on its disk, and \(statistics.damageRepaired) of them were repaired from its peers"
  }
  /// Why a node was left out when the storage was opened, or has lost its disk since; nil where neither is so.
  func whyUnopened(_ node: NodeID) -> String? {
    guard let failure = fleet.startFailure(of: node) else { return nil }
    return failure.detail.isEmpty ? "\(failure)" : failure.detail
  }
}

/// Tells what is new from what was told already: each trouble once, and not again before it was over for a while.
package final class NewsFilter: Sendable {
  /// How long nothing may be heard of a trouble for the next time to be another one.
  private static let quietNanoseconds: UInt64 = 60_000_000_000
  private static let keptMax = 256
  /// When each was heard of last, in nanoseconds of monotonic time.
  private let heard = Mutex<[String: UInt64]>([:])

  package init() {}

  /// Whether a sentence was not heard for a while.
  func isNews(_ sentence: String) -> Bool { isNews(sentence, at: SystemClock.now.nanoseconds) }
  package func isNews(_ sentence: String, at now: UInt64) -> Bool {
    heard.withLock { heard in
      let last = heard.updateValue(now, forKey: sentence)
      if heard.count > Self.keptMax { heard = heard.filter { now < $0.value + Self.quietNanoseconds } }
      return last.map { now >= $0 + Self.quietNanoseconds } ?? true
    }
  }
}
