import BorealisCore
import BorealisVolume
import BorealisWire

/// The LSNs at which a backup can reproduce a volume's pages, from which the source of a page repair is chosen.
package struct RestorableRanges: Sendable {
  /// The maximum number of positions that are tried in each range of a request.
  private static let positionsMax = 6

  /// The range that each base backup restores, newest first, with the log files of its stretch.
  private var ranges: [(lsns: ClosedRange<LSN>, steps: [ArchiveMap.Step])] = []
  private let runs: [UInt32]
  private let truncation: TruncationList
  private let plantedBug: PlantedBug?

  /// Finds the ranges up to `head`.
  ///
  /// `runs` and `truncation` are the volume's archiver runs and void LSNs. They exclude the log of another cluster that
  /// was started from a copy of the volume's files.
  package init(_ map: ArchiveMap, upTo head: ArchivePosition?, runs: [UInt32], truncation: TruncationList) {
    (self.runs, self.truncation, plantedBug) = (runs, truncation, map.plantedBug)
    for stretch in map.stretches(upTo: head) {
      var end = stretch.steps.last?.upTo ?? .zero
      for base in stretch.bases.reversed() where base.end <= end {
        ranges.append((base.end...end, stretch.steps))
        end = LSN(base.end.value - 1)
      }
    }
  }

  /// Returns the positions at which to try to read a requested page, in order.
  package func positions(for request: BackupPageRequest) -> [ArchivePosition] {
    request.ranges.flatMap { positions(in: $0).prefix(Self.positionsMax) }
  }
  /// Returns restorable positions within `wanted`, newest first, or none if the backup cannot restore any such LSN.
  ///
  /// The further positions are alternatives in case an object is corrupt: they need less log or another base backup.
  package func positions(in wanted: ClosedRange<LSN>) -> [ArchivePosition] {
    let wanted = plantedBug == .restoreStalePage ? LSN.zero...wanted.upperBound : wanted
    var found: [ArchivePosition] = []
    for (lsns, steps) in ranges where lsns.overlaps(wanted) {
      let common = lsns.clamped(to: wanted)
      for lsn in [common.upperBound, common.lowerBound] where found.last?.lsn != lsn {
        let step = steps[partitionPoint(steps.count) { steps[$0].upTo >= lsn }]
        guard runs.contains(step.layer.through.run), !truncation.isVoid(step.upTo) else { continue }
        found.append(ArchivePosition(lsn, run: step.layer.through.run))
      }
    }
    return found
  }
}
