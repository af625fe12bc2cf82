import BorealisCore
import BorealisWire

/// The progress of a node's scrubber, which verifies the page slots and the log in two independent passes.
///
/// Times are seconds since 1970, so that they stay valid across restarts; 0 means never.
struct ScrubState: Sendable, Equatable {
  /// The next page slot to verify.
  var slot = 0
  /// The index in `ProtocolState.segments` of the segment whose records are being verified.
  var segment = 0
  /// The last record of that segment that was verified.
  var record = LSN.zero
  /// The segment's SCL when the scrubber reached it, or nil before that.
  ///
  /// The scrubber stops there, because the log may grow faster than it is verified.
  var lastRecord: LSN?
  /// Whether a failed read has made the current pass over the log incomplete.
  var hasSkippedRecords = false
  /// Whether a failed read has made the current pass over the pages incomplete.
  var hasSkippedPages: Bool = false
  /// When the current pass over the pages began.
  var pagesBeganAt: UInt32 = 0
  /// When the last complete pass over the pages, and the last one over the log, ended.
  var (pagesEndedAt, logEndedAt): (UInt32, UInt32) = (0, 0)
  /// The values of `FastScrub.isUnverified` and `FastScrub.isRequested` that were last queued for the journal.
  var (isUnverified, isRequested): (Bool, Bool) = (false, false)
}

// The journal stores the scrubber's state in the fields of a `SegmentFacts`, under a group ID that no real group has.
// Releases that do not know this group preserve such facts and never read them, so no new kind of entry is needed.
extension ScrubState {
  static let group = ProtectionGroupID(0x7FFF_FFFF)

  init(_ facts: SegmentFacts) {
    self.init()
    (slot, record) = (Int(clamping: facts.scl.value), facts.minReadPoint)
    (pagesBeganAt, pagesEndedAt) = Self.halves(of: facts.knownVDL)
    let (index, ended) = Self.halves(of: facts.mark)
    (segment, logEndedAt) = (Int(index), ended)
    (isUnverified, isRequested) = (facts.flags & 1 != 0, facts.flags & 2 != 0)
    (hasSkippedPages, hasSkippedRecords) = (facts.flags & 4 != 0, facts.flags & 8 != 0)
  }
  private var flags: UInt32 {
    [hasSkippedRecords, hasSkippedPages, isRequested, isUnverified].reduce(0) { $0 << 1 | ($1 ? 1 : 0) }
  }
  var facts: SegmentFacts {
    SegmentFacts(
      group: Self.group, scl: LSN(UInt64(slot)), knownVDL: LSN(UInt64(pagesBeganAt) << 32 | UInt64(pagesEndedAt)),
      minReadPoint: record, flags: flags, mark: LSN(UInt64(segment) << 32 | UInt64(logEndedAt)))
  }
  private static func halves(of field: LSN) -> (UInt32, UInt32) {
    (UInt32(field.value >> 32), UInt32(truncatingIfNeeded: field.value))
  }
}

/// How much the scrubber reads in one step, and how long it waits between two steps.
package struct ScrubPace: Sendable, Equatable {
  package var slots: Int
  package var records: Int
  /// Nanoseconds between two steps.
  package var interval: UInt64 = 0

  init(_ limits: StorageNodeLimits) { (slots, records) = (limits.scrubsPerTick, limits.scrubsPerTick) }
  /// Creates the pace of a fast scrub, which is 100 MiB/s with the default `scrubInterval`.
  init(fast configuration: StorageNodeConfiguration) {
    self.init(configuration.limits)
    slots = max(
      slots, min(configuration.limits.scrubStepBytes / configuration.pageSize, configuration.limits.damagesMax / 2))
    records = max(records, configuration.limits.scrubStepBytes / 1024)
    interval = configuration.scrubInterval / 100
  }
  /// Creates the pace at which a node of the given size is verified within `configuration.scrubPeriod`.
  ///
  /// - Parameter isLate: Whether the pass over the pages is behind schedule. If so, its pace is doubled.
  package init(slotCount: Int, logBytes: UInt64, isLate: Bool, _ configuration: StorageNodeConfiguration) {
    self.init(configuration.limits)
    let share = Double(configuration.scrubInterval) / Double(configuration.plannedScrubTime)
    let wanted = max(Double(slotCount) * min(1, share * (isLate ? 2 : 1)), Double(slots))
    slots = min(Int(wanted.rounded(.up)), max(slots, configuration.limits.scrubStepBytes / configuration.pageSize))
    interval = configuration.scrubInterval
    if Double(slots) < wanted { interval = UInt64(Double(interval) * Double(slots) / wanted) }
    let logShare = min(1, Double(interval) / Double(configuration.plannedScrubTime))
    let recordsMax = Double(logBytes) / Double(RecordHeader.encodedSize)
    records = max(records, min(Int((recordsMax * logShare).rounded(.up)), configuration.limits.scrubStepBytes / 1024))
  }
}

extension StorageNodeConfiguration {
  /// The nanoseconds for which a pass is planned; the rest of `scrubPeriod` is a reserve for growth and delays.
  var plannedScrubTime: UInt64 { max(1, scrubPeriod / 7 * 6) }
}
