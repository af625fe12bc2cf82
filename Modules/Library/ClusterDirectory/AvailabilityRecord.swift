import Borealis
import BorealisParsing
import Foundation

/// The periods in which the writer endpoint could and could not commit, as stored in `availability.json`.
///
/// Every host records what it observes, and merges the records of the others. Where two periods overlap, the higher
/// `Observation` wins, so the order of merges does not matter. Time that no host has observed counts as neither
/// available nor unavailable.
package struct AvailabilityRecord: Codable, Sendable, Hashable {
  /// What was observed, from the weakest evidence to the strongest.
  package enum Observation: Int, Codable, Sendable, Comparable {
    /// The process knew of no writer, which may be because it was cut off.
    case noWriter = 1
    /// Another host or Region reported a writer that reaches a write quorum.
    case reportedWriter
    /// The process ran the writer, which could not commit.
    case stalled
    /// The process ran the writer, which could commit.
    ///
    /// This outranks `stalled`, which the host of a replaced writer may record for the same time.
    case committing

    var isAvailable: Bool { self == .reportedWriter || self == .committing }
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
  }
  /// A period in milliseconds since 1970, which excludes its end.
  private struct Period: Codable, Sendable, Hashable {
    var start: UInt64
    var end: UInt64
    var observed: Observation
  }
  /// What a process sees at one moment.
  package struct Sample: Sendable {
    /// The wall clock and the monotonic clock, in milliseconds.
    package var time: UInt64
    package var uptime: UInt64
    /// The writer of this process.
    package var own: WriterProgress?
    /// A number that identifies the writer of another host or Region, if that writer reports that it can commit.
    package var reported: UInt64?

    package init(time: UInt64, uptime: UInt64, own: WriterProgress? = nil, reported: UInt64? = nil) {
      self.time = time
      self.uptime = uptime
      self.own = own
      self.reported = reported
    }
  }
  private static let window: UInt64 = 30 * 86_400_000
  /// The maximum number of periods, which only a cluster that fails constantly reaches within 30 days.
  private static let periodsMax = 4000
  /// The longest time between two samples that counts as observed, in milliseconds.
  private static let gapMax: UInt64 = 5000

  private var format = 1
  /// The periods, in order and without overlaps.
  private var periods: [Period] = []

  package init() {}
  /// Reads a record, and returns nil if it is damaged or has another format.
  package init?(text: String) {
    guard let record = try? JSONDecoder().decode(Self.self, from: Data(text.utf8)), record.format == 1,
      record.periods.allSatisfy({ $0.start < $0.end && $0.end < .max / 1_000_000 }),
      zip(record.periods, record.periods.dropFirst()).allSatisfy({ $0.end <= $1.start })
    else { return nil }
    self = record
  }
  package var text: String { JSONText.encode(self, .escapingSlashes) + "\n" }

  /// Records and returns the observation for the time between two consecutive samples, or nil if it is unobserved.
  ///
  /// The time is available only if both samples show the same writer, ready to commit. For this process's own writer,
  /// the VDL must also have advanced if both samples show waiting commits. A new volume epoch does not count as another
  /// writer if the cluster is paused in either sample, so that resuming is not recorded as an outage.
  @discardableResult
  package mutating func observe(from old: Sample, to new: Sample) -> Observation? {
    // The time is unobserved if the process was suspended between the samples, or if the clock was set.
    guard new.uptime &- old.uptime <= Self.gapMax, new.time > old.time, new.time - old.time <= Self.gapMax else {
      return nil
    }
    let observed: Observation
    if let before = old.own, let after = new.own, before.epoch == after.epoch || before.isPaused || after.isPaused {
      let isStuck = before.hasWaitingCommits && after.hasWaitingCommits && before.vdl == after.vdl
      observed = before.isReady && after.isReady && !isStuck ? .committing : .stalled
    } else {
      observed = old.reported != nil && old.reported == new.reported ? .reportedWriter : .noWriter
    }
    if let last = periods.last, last.end == old.time, last.observed == observed {
      periods[periods.count - 1].end = new.time
    } else {
      merge([Period(start: old.time, end: new.time, observed: observed)])
    }
    return observed
  }

  /// Adds the observations of another host.
  package mutating func merge(_ other: AvailabilityRecord) { merge(other.periods) }
  private mutating func merge(_ others: [Period]) {
    let bounds = Set((periods + others).flatMap { [$0.start, $0.end] }).sorted()
    var (lists, merged) = ([periods[...], others[...]], [Period]())
    for (start, end) in zip(bounds, bounds.dropFirst()) {
      lists = lists.map { $0.drop { $0.end <= start } }
      guard let observed = lists.compactMap(\.first).filter({ $0.start <= start }).map(\.observed).max() else {
        continue
      }
      if let last = merged.last, last.end == start, last.observed == observed {
        merged[merged.count - 1].end = end
      } else {
        merged.append(Period(start: start, end: end, observed: observed))
      }
    }
    periods = merged.suffix(Self.periodsMax)
  }

  /// Drops the periods that are older than 30 days, and those that a wrong clock has placed in the future.
  package mutating func prune(now: UInt64) {
    periods.removeAll { $0.start > now + 60_000 }
    for index in periods.indices { periods[index].end = min(periods[index].end, now + 60_001) }
    // One older period remains, so that `summary` knows that the recording began more than 30 days ago.
    periods.removeFirst(max(0, periods.count { $0.end + Self.window < now } - 1))
  }

  /// Sums up the 30 days before a time in milliseconds since 1970.
  package func summary(now: UInt64) -> ClusterStatus.Availability {
    let since = min(now, max(now - min(now, Self.window), periods.first?.start ?? now))
    var summary = ClusterStatus.Availability(since: since * 1_000_000)
    var (available, unavailable, outageEnd) = (UInt64(0), UInt64(0), UInt64?.none)
    for period in periods where period.end > since && period.start < now {
      let length = min(period.end, now) - max(period.start, since)
      if period.observed.isAvailable {
        available += length
      } else {
        unavailable += length
        if outageEnd != period.start { summary.outages += 1 }
        outageEnd = period.end
      }
    }
    summary.availableSeconds = Double(available) / 1000
    summary.unavailableSeconds = Double(unavailable) / 1000
    summary.unobservedSeconds = Double(now - since - available - unavailable) / 1000
    return summary
  }
}
