import BorealisArchive
import BorealisCore

// Injects losses of backup objects, and runs the production `ArchiveVerifier`, which must detect them and shorten the
// reported restorable window.
extension Simulation {
  private static let verificationInterval: UInt64 = 60_000_000
  /// The nanoseconds after a loss during which the reported restorable window may still include unrestorable times.
  private static let detectionPeriod: UInt64 = 100_000_000

  /// Whether the sink loses objects; such a simulation makes no snapshots, clones or backtracks, which a loss would
  /// break.
  var losesObjects: Bool { options.losesBackupObjects && travel.depth == 0 }

  /// Occasionally makes the sink lose objects, either permanently or for a while.
  ///
  /// A loss affects one random object, the newest log file, all parts of base backups, or all objects.
  func loseObjects() {
    sink.returnObjects(dueAt: now)
    let names = sink.all.names.filter { !$0.hasPrefix(ArchiveName.trash) }
    guard losesObjects, phase == .safety, !names.isEmpty, travel.lossChance.chance(1, in: 25) else { return }
    let lost: [String] =
      switch travel.lossChance.below(6) {
      case 0: names
      case 1: Array(sink.all.names(in: "pages/"))
      case 2: Array(sink.all.names(in: "log/").suffix(1))
      default: [names[travel.lossChance.index(names.count)]]
      }
    let end =
      travel.lossChance.chance(1, in: 3) ? now.advanced(byMilliseconds: travel.lossChance.within(20...300)) : nil
    sink.lose(lost, at: now, until: end)
    story.note(now, "the sink loses \(lost.count) objects\(end == nil ? "" : " for a while"): \(lost.prefix(1))")
  }

  /// Takes one step of a periodic verification: either begins to list the sink, or checks the finished listing.
  func verify(_ archiver: SimulatedArchiver) {
    // Verification is skipped if a bug is planted outside the verifier. The checks here might otherwise report that bug
    // before the checker that it is meant to test.
    guard options.plantedBug == nil else { return }
    if let (head, begin) = archiver.listing.take() {
      for name in archiver.verifier.unknownBases(in: sink.all) {
        archiver.verifier.learn(base: name, sink.lists[name] ?? BaseList())
      }
      let report = archiver.verifier.verify(
        sink.all, announced: sink.announced, upTo: head, since: wallClock - Self.window)
      archiver.verified = (report, head, begin)
      verdicts.require(report.lost.isEmpty || losesObjects, .i20, "\(report.lost) are reported lost, but nothing was")
      if losesObjects {
        // If a loss has made the head unrestorable, the archiver must repeat the commit with which it began its run, so
        // that a new log file is written even if no client writes.
        if archiver.isRestorable, report.plan == nil { archiver.hasInitialCommit = false }
        archiver.isRestorable = report.plan != nil
      }
    } else if now >= archiver.verified?.begin.advanced(byNanoseconds: Self.verificationInterval) ?? now {
      archiver.verifier.plantedBug = options.verifierBug
      archiver.verifier.beginListing()
      archiver.listing = (archiver.archived.run == 0 ? nil : archiver.archived, now)
    }
    if travel.lossChance.chance(1, in: losesObjects ? 2 : 20) { restoreShownTime(of: archiver) }
  }

  /// I20: every time that is shown as restorable can be restored, except during the detection period after a loss.
  private func restoreShownTime(of archiver: SimulatedArchiver) {
    guard let (report, head, _) = archiver.verified, !report.windows.isEmpty,
      sink.lostAt.map({ now.nanoseconds(since: $0) > Self.detectionPeriod }) ?? true
    else { return }
    let window = report.windows[travel.lossChance.index(report.windows.count)]
    let first = max(window.lowerBound, wallClock - Self.window)
    guard first <= window.upperBound else { return }
    let time = [first, window.upperBound, travel.lossChance.within(first...window.upperBound)][
      travel.lossChance.index(3)]
    var search = CommitSearch(for: .time(time, complete: window.upperBound), in: sink.map, upTo: head)
    while let layer = search.wanted { search.take(sink.layer(layer.name)?.commits ?? []) }
    guard let (commit, run) = search.found.first else {
      return verdicts.report(.i20, "the time \(time) is shown as restorable in \(window), but it cannot be restored")
    }
    restore(ArchivePosition(commit.lsn, run: run), isHeld: false)
  }
}
