import BorealisClusterModel
import BorealisCore

/// Turns periodic queries of a writer's external replication into its status and its events.
///
/// A server restarts its replication after every start and every lost connection, so retrying counts as a failure only
/// after `retryMilliseconds`. The type has no clock and does no I/O.
package struct ExternalReplicationWatch: Sendable {
  /// How long replication may keep retrying before it is reported as failed.
  package static let retryMilliseconds: UInt64 = 30_000
  /// The age at which the result of a query is no longer shown.
  package static let freshnessMilliseconds: UInt64 = 60_000

  private var latest: (replication: [ExternalReplication], at: Instant)?
  /// For the title of each replication that is retrying, when it began to do so.
  private var retryingSince: [String: Instant] = [:]

  package init() {}

  /// Records the result of a query, and returns the events that it causes.
  package mutating func observe(_ found: [ExternalReplication], at now: Instant) -> [EventNotice] {
    let failedBefore: Set<String> = Set((latest?.replication ?? []).filter { $0.state == .failed }.map(\.title))
    var (current, retrying, events): ([ExternalReplication], [String: Instant], [EventNotice]) = ([], [:], [])
    for var one in found {
      let title: String = one.title
      if one.state == .retrying {
        let since: Instant = retryingSince[title] ?? now
        retrying[title] = since
        if failedBefore.contains(title) || now >= since.advanced(byMilliseconds: Self.retryMilliseconds) {
          one.state = .failed
        }
      }
      if one.state == .failed, !failedBefore.contains(title) {
        events.append(EventNotice(.externalReplicationFailed, one.failureMessage))
      } else if one.state == .running, failedBefore.contains(title) {
        events.append(EventNotice(.externalReplicationResumed, "\(title) runs again"))
      }
      current.append(one)
    }
    (latest, retryingSince) = ((current, now), retrying)
    return events
  }

  /// Returns the result of the last query, or nil if there was none.
  ///
  /// The states of an old result are unknown.
  package func replication(at now: Instant) -> [ExternalReplication]? {
    guard let latest else { return nil }
    guard now >= latest.at.advanced(byMilliseconds: Self.freshnessMilliseconds) else { return latest.replication }
    return latest.replication.map {
      ExternalReplication($0.kind, name: $0.name, database: $0.database, state: .unknown)
    }
  }
}

extension EventNotice {
  /// The event with which an engine names the replication that it has ended, for example after a backtrack.
  ///
  /// - Parameters:
  ///   - replication: What has been ended.
  ///   - explanation: Why it was ended and what to do, as the rest of a sentence.
  ///   - level: The severity.
  package static func ended(_ replication: [ExternalReplication], _ explanation: String, level: LogLevel = .warning)
    -> EventNotice
  {
    let titles: String = replication.map(\.title).joined(separator: ", ")
    return EventNotice(.externalReplicationEnded, "ended \(titles): \(explanation)", level: level)
  }
}
