import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

// The driver of `ArchiveVerifier`. Only a verification makes the backup count as restorable.
extension LogArchiverHost {
  /// What a periodic verification has read, which the collection that follows it reuses.
  struct Inventory: Sendable {
    let run: Run
    let objects: ArchiveMap
    let unusable: Set<String>
    /// The prefixes of the base backups that were being written during the listing.
    let underWay: [String]
    /// The snapshots and holds, or nil if one of them cannot be read.
    let pins: [(name: String, pin: ArchivePin)]?
  }

  /// The time at which the retention period begins.
  nonisolated var retentionStart: UInt64 {
    let now = SystemClock.wallClock
    return now - min(now, settings.window.nanoseconds)
  }
  /// The time between two periodic verifications, which grows beyond a minute for more than 20,000 objects.
  private var verificationInterval: Duration { max(settings.collectionInterval, .milliseconds(3) * objectCount) }
  /// The time after which a call to the destination counts as hung.
  var callTimeout: Duration { settings.callTimeout + .milliseconds(1) * objectCount }

  /// Verifies the destination periodically, and whenever that is requested.
  func runVerifications() async throws(BackupError) {
    var due = ContinuousClock.now + min(settings.collectionInterval, .seconds(10))
    while !Task.isCancelled {
      let begin = ContinuousClock.now
      let isPeriodic = begin >= due || isUpkeepWanted
      guard run != nil, isPeriodic || verifications.done < verifications.wanted else {
        await sleepJob("verify", for: run == nil ? .seconds(1) : due - begin)
        continue
      }
      isUpkeepWanted = false
      let isOver = try await retrying("verify", isWatched: true) { () async throws(BackupError) in
        try await verify(isPeriodic: isPeriodic)
      }
      if isPeriodic { due = isOver ? begin + verificationInterval : begin }
    }
  }
  /// Requests a verification that begins after this call, and returns its number.
  @discardableResult func requestVerification() -> UInt64 {
    verifications.wanted += 1
    wake("verify")
    return verifications.wanted
  }
  /// Waits for a verification that begins after this call.
  func waitForVerification() async throws(BackupError) {
    let (number, begin) = (requestVerification(), SystemClock.now)
    while verifications.done < number {
      wake("verify")
      try await pause(since: begin, for: ["verify", "log"])
    }
  }

  /// Lists the destination and updates the status; returns false if the run has ended meanwhile.
  private func verify(isPeriodic: Bool) async throws(BackupError) -> Bool {
    guard let current = run else { return false }
    let (history, number, begin, time) = (current.history, verifications.wanted, SystemClock.now, SystemClock.wallClock)
    // A listing that overlaps with deletions must not be used for the next collection.
    let (baseBefore, wasUpkeepIdle) = (baseInProgress, inventory == nil)
    guard try await history.maintainKey() else {
      throw BackupError(
        .damaged, "backup \(history.identifier) has lost its data key; restart the cluster to begin a new backup")
    }
    verifier.beginListing()
    let listed = try await history.listing()
    var objects = ArchiveMap(listed.sizes)
    let underWay = [baseBefore, baseInProgress].compactMap(\.self)
    let readable = objects.without(listed.archived)
    let announced = Set(try await history.announcedNames(in: readable))
    for (name, list) in try await history.baseLists(verifier.unknownBases(in: readable)) {
      verifier.learn(base: name, list)
    }
    let pins = isPeriodic ? try await history.readPins(in: objects) : nil
    if isPeriodic { await verifySource() }
    let wasCardLost = try await history.repair(card)
    freeBytes = await settings.place.freeBytes()
    guard run?.number == current.number else { return false }

    let report = verifier.verify(readable, announced: announced, upTo: current.head, since: retentionStart)
    let unusable = report.unusable.union(listed.archived)
    (objectCount, objects.lists) = (objects.names.count, verifier.incrementalLists)
    if wasCardLost {
      notify(.damaged("the entry of backup \(history.identifier) in \(history.place.address) was lost and rewritten"))
    }
    // Objects that are announced for deletion count as present, because a collection still keeps them for a pin.
    if let pins { reportDamage(of: pins, in: readable.without(unusable), upTo: current.head) }
    for warning in settings.place.sink.warnings where warnings.insert(warning).inserted {
      notify(BackupNotice(name: "backupWarning", message: warning))
    }
    adopt(report, of: current)
    let validity = sourceProblem == nil ? verificationInterval + callTimeout : .zero
    verifiedUntil.withLock { $0 = begin.advanced(byNanoseconds: validity.nanoseconds) }
    let bytes = objects.bytes(of: unusable.union(report.usable.names))
    shown.withLock { ($0.verifiedAt, $0.bytes) = (time, bytes) }
    verifications.done = number
    // A listing that has just revealed lost objects is not trusted as the basis for deletions.
    if let pins, wasUpkeepIdle, report.lost.isEmpty {
      let intact = pins.compactMap { name, pin in pin.map { (name: name, pin: $0) } }
      let all = intact.count == pins.count ? intact : nil
      inventory = Inventory(run: current, objects: objects, unusable: unusable, underWay: underWay, pins: all)
      wake("upkeep")
    }
    return true
  }

  /// Checks the backups from which a clone or an unfinished restore inherits pages, because its own backup needs them.
  private func verifySource() async {
    guard let source = volume.heir?.pages as? PastVolume else { return sourceProblem = nil }
    let cause = await withTimeLimit(milliseconds: 20_000) { await source.findProblem() ?? "" }
    let problem = cause == "" ? nil : "the volume depends on pages in \(cause ?? "a backup that does not answer")"
    if let problem, sourceProblem == nil { notify(.damaged(problem)) }
    sourceProblem = problem
  }

  /// Publishes the verified window, reports losses and repairs, and starts a base backup if one is needed.
  private func adopt(_ report: ArchiveVerifier.Report, of current: Run) {
    let (wasRestorable, isFirst, address) = (isRestorable, verifiedRun != current.number, settings.place.address)
    // After a gap, the head belongs to the log before the gap until the run has a log file of its own.
    let plan = current.archived.run == 0 ? nil : report.plan
    (restorableHead, isBaseExpired) = (plan.map { _ in current.archived }, plan != nil && report.isBaseExpired)
    (verifiedRun, verifiedBase) = (current.number, plan?.base)
    if let plan {
      baseBytes = report.usable.bytes(of: report.usable.names(of: plan.base))
      logBytes = report.usable.bytes(of: plan.steps.map(\.layer.name))
    }
    let remedy = "the latest commits cannot be restored until a new base backup is complete"
    if let first = report.lost.first {
      let others = report.lost.count > 1 ? " and \(report.lost.count - 1) more" : ""
      notify(
        .damaged(
          "backup objects in \(address) are missing or unreadable (\(current.history.identifier)/\(first)\(others)); "
            + (plan == nil ? remedy : "the restorable window has shrunk")))
      isDamaged = isDamaged || plan == nil
    } else if isFirst, current.isResumed, plan == nil {
      notify(.damaged("\(address) has no complete backup of this cluster; \(remedy)"))
      isDamaged = true
    } else if wasRestorable, plan == nil {
      isDamaged = true
    }
    if isDamaged, plan != nil {
      isDamaged = false
      let message = "the backup in \(address) was repaired, and the latest commits can be restored again"
      notify(BackupNotice(name: "backupRepaired", message: message, isWarning: false))
    }
    let problems = (isDamaged ? [remedy] : []) + damagedPins + [sourceProblem].compactMap(\.self)
    let (last, completeAt) = (report.windows.first?.upperBound, plan == nil ? 0 : run?.completeAt ?? 0)
    shown.withLock { status in
      (status.earliest, status.latest) = (report.windows.last?.lowerBound, last.map { max($0, completeAt) })
      status.gaps = max(0, report.windows.count - (plan == nil ? 0 : 1))
      status.problems = problems.isEmpty ? nil : problems
    }
    // The base backup job may be in a long backoff, which should end as soon as an outage is over.
    if isFirst || wasRestorable != isRestorable || hasProblem("verify") { wake("base") }
  }
  private func reportDamage(
    of pins: [(name: String, pin: ArchivePin?)], in map: ArchiveMap, upTo head: ArchivePosition?
  ) {
    let now = SystemClock.wallClock
    let damaged = pins.filter { _, pin in
      pin.map { $0.expires >= now && $0.position.lsn <= head?.lsn ?? .zero && map.plan(to: $0.position) == nil } ?? true
    }
    let problems = damaged.map { name, _ in
      let what =
        name.hasPrefix(ArchiveName.snapshots)
        ? "snapshot '\(name.dropFirst(ArchiveName.snapshots.count))'"
        : "the commit of hold '\(name.dropFirst(ArchiveName.holds.count).prefix { $0 != "." })'"
      return "\(what) cannot be restored, because objects that it needs are missing or unreadable"
    }
    for problem in problems where !damagedPins.contains(problem) { notify(.damaged(problem)) }
    damagedPins = problems
  }
}

extension BackupNotice {
  static func damaged(_ message: String) -> BackupNotice {
    BackupNotice(name: "backupDamaged", message: message)
  }
}
