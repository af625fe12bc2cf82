import BorealisArchive

/// When the scrubs of a backup begin, so that every object is read within a period; times are in nanoseconds.
package struct ScrubSchedule: Equatable, Sendable {
  /// The schedule of a backup whose period has not been set.
  package static let standard: ScrubSchedule = ScrubSchedule(days: nil)

  /// The period in days.
  package let days: Int

  /// Creates the schedule for a period from 1 to 365 days, or the standard one for nil.
  package init(days: Int?) { self.days = min(max(days ?? Int(ArchiveScrub.period / ArchiveScrub.day), 1), 365) }

  /// The time within which every object must be read.
  package var period: UInt64 { UInt64(days) * ArchiveScrub.day }
  /// The time between the starts of two scrubs, which leaves up to two days of `period` for the second one to finish.
  package var interval: UInt64 { period - 2 * margin }
  /// The age of the last scrub from which the next one reads without pauses, and from which a clone scrubs its source.
  package var lateInterval: UInt64 { period - margin }
  private var margin: UInt64 { min(ArchiveScrub.day, period / 7) }
}
