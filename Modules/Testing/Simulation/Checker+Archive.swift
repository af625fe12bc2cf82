import BorealisArchive
import BorealisCore

/// Checks that the backup contains exactly the durable log, restores correct pages and keeps its restorable window.
struct ArchiveChecker {
  /// A commit that the backup offers to restore.
  struct Offer: Hashable {
    var position: ArchivePosition
    var time: UInt64
  }

  /// Checks that a new log file ends at or below the VDL, and has exactly the non-void records of its LSN range (I23).
  ///
  /// Records of the catalog are not checked.
  func cut(_ name: LogLayer, _ layer: WholeLayer, durable: LSN, ledger: RecordLedger, _ verdicts: inout ViolationLog) {
    let (after, through) = (name.after.lsn, name.through.lsn)
    verdicts.require(through <= durable, .i23, "a log file ends at \(through), but VDL is \(durable)")
    for commit in layer.commits where ledger.entry(commit.lsn)?.isConsistencyPoint != true {
      verdicts.report(.i23, "a log file lists the restore point \(commit.lsn), which is inside a mini-transaction")
    }
    var held: Set<LSN> = []
    for i in 0..<layer.index.count { held.formUnion(layer.changes(of: layer.index[i].page).map(\.lsn)) }
    for lsn in ((after.value + 1)...through.value).map({ LSN($0) }) {
      guard let entry = ledger.entry(lsn), entry.page.object != .catalog else { continue }
      verdicts.require(
        held.contains(lsn) != ledger.isVoid(lsn), .i23,
        "the log file after \(after) \(held.contains(lsn) ? "contains the void" : "lacks the") record \(lsn)")
    }
  }

  /// Returns the restorable commits, beginning with the newest contiguous part of the backup.
  func offers(in sink: SimulatedSink, _ map: ArchiveMap, upTo head: ArchivePosition?) -> [Offer] {
    map.stretches(upTo: head).flatMap { stretch -> [Offer] in
      guard let first = stretch.bases.first else { return [] }
      return stretch.steps.flatMap { step in
        (sink.layer(step.layer.name)?.commits ?? []).filter { $0.lsn >= first.end && $0.lsn <= step.upTo }.map {
          Offer(position: ArchivePosition($0.lsn, run: step.layer.through.run), time: $0.time)
        }
      }
    }
  }

  /// Checks that a restore target resolved to the correct commit (I13).
  ///
  /// If `time` is nil, the target is the LSN of `offer`. Otherwise the target is `time`, which is at or just after the
  /// time of `offer`. `found` is the result of the search for that target.
  func resolved(
    _ time: UInt64?, near offer: Offer, to found: [ArchivedCommit], among offers: [Offer],
    _ verdicts: inout ViolationLog
  ) {
    // A time after `offer` can lie in a backup gap or beyond the end of the backup, so an empty result is accepted.
    if let time, time > offer.time, found.isEmpty { return }
    let right = time.map { time in offers.filter { $0.time <= time }.map(\.position.lsn).max() } ?? offer.position.lsn
    verdicts.require(
      found.map(\.lsn) == [right], .i13,
      "the time of \(right?.description ?? "no commit") resolves to \(found.map(\.lsn))")
  }

  /// Compares a page with the oracle (I12, I13, I14, I21).
  ///
  /// `bytes` is nil for an absent page.
  func shows(
    _ index: Int, _ bytes: [UInt8]?, as who: @autoclosure () -> String, _ view: Oracle.View, shown oracle: Oracle,
    _ invariant: Invariant, _ verdicts: inout ViolationLog
  ) {
    let (bytes, right) = (bytes ?? [UInt8](repeating: 0, count: oracle.pageSize), oracle.version(index, view))
    guard bytes != right.bytes else { return }
    let how = bytes.withUnsafeBytes { oracle.explain(index, $0, expected: right.lsn) }
    verdicts.report(invariant, "page \(oracle.page(index)) of \(who()): \(how)")
  }

  /// Checks that garbage collection kept every commit at or after the time `start` (I20).
  func collected(before: [Offer], after: [Offer], since start: UInt64, _ verdicts: inout ViolationLog) {
    let left = Set(after.map(\.position.lsn))
    guard let lost = before.first(where: { $0.time >= start && !left.contains($0.position.lsn) }) else { return }
    verdicts.report(.i20, "\(lost.position.lsn) is in the restorable window, but files that it needs were deleted")
  }
}
