import BorealisCore
import BorealisStorageNode

// What damage on the storage nodes means, as both `borealis status` and `borealis check` print it.
extension ClusterStatus.Redundancy {
  /// The number of whole full copies as a phrase; nil if the cluster's release does not count them.
  package var fullCopiesSummary: String? {
    guard let wholeFullCopies, let requiredFullCopies else { return nil }
    return "\(wholeFullCopies) of \(requiredFullCopies) full copies whole"
  }
  /// A sentence with the remedy if no whole full copy is left, or only one of several; otherwise nil.
  package var fullCopiesProblem: String? {
    guard let whole = wholeFullCopies, let required = requiredFullCopies, whole < min(2, required) else { return nil }
    let state =
      whole == 0
      ? "no full copy is known to be whole, so some pages may be unreadable"
      : "only 1 of \(required) full copies is known to be whole, so one more fault can lose pages"
    return state + "; bring back or replace the storage nodes that are down, and stop none until the repairs have ended"
  }
}

extension ClusterStatus {
  /// Returns whether a node is known to be a member of no protection group, as a spare or a replaced node is.
  ///
  /// Only a writer knows the members, so the result is false without one.
  package func isUnused(_ node: Node) -> Bool { redundancy != nil && node.segments == 0 }
  /// The nodes that are, or may be, members of a protection group.
  package var memberNodes: [Node] { nodes.filter { !isUnused($0) } }
  /// Returns whether a node of this process cannot start, and all groups have their copies on other nodes.
  ///
  /// Such a node stays in the list for ever, whereas a storage machine can be replaced or removed.
  package func isRetired(_ node: Node) -> Bool {
    guard let redundancy, redundancy.availableCopies >= redundancy.requiredCopies else { return false }
    // A node that was stopped because of lost commits needs an operator even after its replacement.
    guard let trouble = node.trouble, !trouble.contains("commits") else { return false }
    return isUnused(node) && !node.isRunning && node.address == nil
  }
}

extension ClusterStatus.Node {
  var unappliedProblem: String? { ScrubReport.problem(unapplied: unappliedPage, at: unappliedLSN) }
  /// The end of a sentence about the node, with the remedy, if it has damage that stays unrepaired; otherwise nil.
  package var unrepairedDamageProblem: String? {
    unappliedProblem
      ?? unrepairedSeconds.map { "has damage that has stayed unrepaired for \($0) s; \(ScrubReport.remedy)" }
  }
}

extension ScrubReport {
  /// What an operator can do about damage that stays unrepaired.
  package static let remedy: String =
    "bring back the storage nodes that are down, and check this node's disk; if no copy can read a page, create a "
    + "new cluster from the backup with `borealis restore`"

  /// The end of a sentence about the node, with the remedy, if it has an `unappliedPage`; otherwise nil.
  package var unappliedProblem: String? { Self.problem(unapplied: unappliedPage, at: unappliedLSN) }
  fileprivate static func problem(unapplied page: String?, at lsn: UInt64?) -> String? {
    guard let page, let lsn else { return nil }
    return "cannot rebuild page \(page), because the log record \(lsn) does not apply to it; this is not a fault "
      + "of its disk, and neither its peers nor the writer's cache have the page; bring back any storage nodes that "
      + "are down, or else drop the table whose queries fail with an I/O error, before the log is full and commits "
      + "stop; `borealis clone` with `--to lsn:\(max(1, lsn) - 1)` shows that table as it was before the record"
  }

  /// Describes the effect of a `blockingPage`, with the remedy.
  static func problem(blockedBy page: String) -> String {
    "the log cannot be freed, because it has changes to the damaged page \(page), which no copy or backup has "
      + "supplied; commits stop when the log is full; bring back any storage nodes that are down and check the backup's "
      + "destination, or else create a new cluster with `borealis restore` or from an export of the readable data"
  }

  /// What the fast scrub is doing, as a clause.
  package var activity: String {
    let state = fastPercent.map { "a fast scrub is \($0) % done" } ?? "the fast scrub will be repeated"
    guard let pending, pending > 0 else { return state }
    return state + ", and at least \(pending) damaged block\(pending == 1 ? " awaits" : "s await") repair"
  }
}
