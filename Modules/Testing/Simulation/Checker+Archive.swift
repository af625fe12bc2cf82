import BorealisArchive
import BorealisCore

/// The backup holds what was durable and nothing else, gives every state as it was, and keeps its window.
struct ArchiveChecker {
  /// A commit that the backup offers to restore.
  struct Offer: Hashable {
    var position: ArchivePosition
    var time: UInt64
  }

  /// I23: a layer of the log has come to be.
  func cut(_ name: LogLayer, _ layer: WholeLayer, durable: LSN, ledger: RecordLedger, _ verdicts: inout Verdicts) {
    let (after, through) = (name.after.lsn, name.through.lsn)
    verdicts.require(through <= durable, .i23, "a layer ends at \(through), and only \(durable) is durable")
    for commit in layer.commits where ledger.entry(commit.lsn)?.isConsistencyPoint != true {
      verdicts.report(.i23, "a layer offers \(commit.lsn), which is inside a mini-transaction")
    }
    var held: Set<LSN> = []
    for i in 0..<layer.index.count { held.formUnion(layer.changes(of: layer.index[i].page).map(\.lsn)) }
    for lsn in ((after.value + 1)...through.value).map({ LSN($0) }) {
      guard let entry = ledger.entry(lsn), entry.page.object != .catalog else { continue }
      verdicts.require(
        held.contains(lsn) != ledger.isVoid(lsn), .i23,
        "the layer after \(after) \(held.contains(lsn) ? "has the void" : "lacks the") record \(lsn)")
    }
  }

  /// The commits that can be restored, the newest stretch first.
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

  /// I13: every page of a restore is the oracle's.
  func restored(
    _ position: ArchivePosition, from sink: SimulatedSink, _ map: ArchiveMap, oracle: Oracle, _ verdicts: inout Verdicts
  ) {
    guard let plan = map.plan(to: position), let images = sink.layer(plan.base.partName(0)) else {
      return verdicts.report(.i20, "\(position.lsn) is offered, and cannot be restored")
    }
    for index in 0..<oracle.pageCount {
      let page = oracle.page(index)
      let logged = plan.steps.flatMap { step in
        (sink.layer(step.layer.name)?.changes(of: page) ?? []).reversed().filter { $0.lsn <= step.upTo }
      }
      let bytes = (try? PageChange.page(from: logged + images.changes(of: page), size: oracle.pageSize)) ?? []
      bytes.withUnsafeBytes { bytes in
        verdicts.require(
          oracle.matches(index, at: position.lsn, bytes), .i13,
          "page \(page) of a restore: \(oracle.explain(index, bytes, expected: position.lsn))")
      }
    }
  }

  /// I20: a collection has left every commit from `start` on.
  func collected(before: [Offer], after: [Offer], since start: UInt64, _ verdicts: inout Verdicts) {
    let left = Set(after)
    guard let lost = before.first(where: { $0.time >= start && !left.contains($0) }) else { return }
    verdicts.report(.i20, "\(lost.position.lsn) is in the window, and a collection has deleted what it needs")
  }
}
