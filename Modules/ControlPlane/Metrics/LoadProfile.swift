import BorealisComputeEngine
import BorealisVolume

/// The database load of one instance over a range of time, which is the mean number of its active sessions.
///
/// A *sample* lists the sessions that were active at one moment. The range `times`, in seconds since 1970, is divided
/// into *periods* of `period` seconds.
package struct LoadProfile: Sendable {
  /// The sessions that share one attribute, such as the user or the statement.
  package struct Group<Key: Hashable & Comparable & Sendable>: Sendable {
    package let key: Key
    /// The mean number of active sessions over the whole range.
    package let load: Double
    /// The profile that contains only the group's sessions.
    package let profile: LoadProfile
  }

  package let times: Range<Int>
  package let period: Int
  /// The number of samples in each period, keyed by the period's start time.
  var samples: [Int: Int] = [:]
  /// How often sessions with the same attributes were seen in each period, keyed by the attributes and then by the
  /// period's start time.
  var sessions: [ActiveSession: [Int: Int]] = [:]
  var timings: [String: Timing] = [:]

  init(times: Range<Int>, period: Int) { (self.times, self.period) = (times, period) }

  func start(of time: Int) -> Int { time - (time - times.lowerBound) % period }

  /// The mean number of active sessions, or nil if there are no samples.
  package var load: Double? {
    let count = samples.values.reduce(0, +)
    return count == 0 ? nil : Double(sessions.values.reduce(0) { $1.values.reduce($0, +) }) / Double(count)
  }
  /// The load of each period, which is nil if the period has no samples.
  package var series: [(time: Int, load: Double?)] {
    var counts: [Int: Int] = [:]
    for seen in sessions.values { counts.merge(seen, uniquingKeysWith: +) }
    return stride(from: times.lowerBound, to: times.upperBound, by: period).map { time in
      (time, samples[time].map { Double(counts[time] ?? 0) / Double($0) })
    }
  }
  /// Where the commits have spent their time, or nil if nothing was written.
  package var commits: CommitBreakdown? { CommitBreakdown(timings) }

  /// Returns the profile of some of the sessions.
  package func filter(_ isIncluded: (ActiveSession) -> Bool) -> LoadProfile {
    var part = self
    part.sessions = sessions.filter { isIncluded($0.key) }
    return part
  }
  /// Groups the sessions by `key`, and returns the groups in descending order of load.
  package func groups<Key>(by key: (ActiveSession) -> Key) -> [Group<Key>] {
    let count = Double(max(1, samples.values.reduce(0, +)))
    return Dictionary(grouping: sessions) { key($0.key) }.map { key, members in
      var part = self
      part.sessions = Dictionary(uniqueKeysWithValues: members.map { ($0.key, $0.value) })
      return Group(key: key, load: Double(members.reduce(0) { $1.value.values.reduce($0, +) }) / count, profile: part)
    }.sorted { $0.load == $1.load ? $0.key < $1.key : $0.load > $1.load }
  }
}

/// A property of active sessions by which the load can be grouped.
package enum LoadDimension: String, CaseIterable, Sendable {
  case wait, statement, user, client, database, application

  package func value(of session: ActiveSession) -> String {
    switch self {
    case .wait: session.wait
    case .statement: session.statement
    case .user: session.user
    case .client: session.client
    case .database: session.database
    case .application: session.application
    }
  }
}
