import BorealisArchive
import BorealisBackupSink
import BorealisClusterModel
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

/// Knows what a backup can restore and which of its objects are damaged.
///
/// A verification lists the destination and passes the listing to an `ArchiveVerifier`. Only a verification makes the
/// backup count as restorable. The archiver's other jobs report here what they write and delete. A
/// periodic verification also checks the snapshots, the holds and the origin, and then starts `BackupMaintenance`,
/// which performs a backup collection.
final class BackupVerification {
  /// What a periodic verification has read, which the collection that follows it reuses.
  struct Listing: Sendable {
    let run: ArchiverRun
    let objects: ArchiveMap
    let unusable: Set<String>
    /// The object name prefixes of the base backups that were being written during the listing.
    let basesInProgress: [String]
    /// The snapshots and holds, or nil if one of them cannot be read.
    let pins: [(name: String, pin: ArchivePin)]?
  }

  private let context: ArchiverContext
  private let jobs: ArchiverJobs
  private let progress: ArchiverProgress
  private let space: BackupSpace
  private var verifier: ArchiveVerifier = ArchiveVerifier()
  /// The numbers of the last verification that was requested, and of the last one that was completed.
  private var verifications: (wanted: UInt64, done: UInt64) = (0, 0)
  private var isMaintenanceWanted: Bool = false
  /// The descriptions of damaged snapshots and holds that have been reported.
  private var damageProblems: [String] = []
  /// The object names of the snapshots and holds that could not be restored when they were last read.
  private var unrestorablePins: [String] = []
  /// The snapshots whose entries were missing at the last verification.
  private var missingSnapshots: [String] = []
  /// The number of findings of this process's readers at the last `requestIfDamageWasFound`.
  private var findingCount: Int = 0
  /// The objects that are damaged, and those that have a damage record although they no longer exist.
  private(set) var suspectObjects: Set<String> = []
  /// The sink's warnings that have already been reported.
  private var warnings: Set<String> = []
  /// The problem with the backups from which the volume inherits pages, or nil if there is none.
  private var sourceProblem: String?
  /// The number of objects at the last verification.
  private var objectCount: Int = 0
  /// The run during which the last verification took place.
  private(set) var verifiedRun: UInt32?
  /// The base backup from which the head could be restored at the last verification.
  private(set) var verifiedBase: ArchiveBase?
  /// The end of the run's log at the last verification, or nil if it could not be restored.
  private(set) var restorableHead: ArchivePosition?
  /// Whether lost objects have made the head unrestorable, and no base backup has repaired that yet.
  private(set) var isDamaged: Bool = false
  /// Whether `verifiedBase` is older than the retention period and has log after it.
  private(set) var isBaseExpired: Bool = false
  /// The listing that `BackupMaintenance` is working on, or nil while it is idle.
  private(set) var recentListing: Listing?

  init(_ context: ArchiverContext, _ jobs: ArchiverJobs, _ progress: ArchiverProgress, _ space: BackupSpace) {
    (self.context, self.jobs, self.progress, self.space) = (context, jobs, progress, space)
  }
  private var settings: ArchiverSettings { context.settings }

  var isRestorable: Bool { restorableHead != nil }
  /// The time between two periodic verifications, which is at least 3 ms for each object that has to be listed.
  private var verificationInterval: Duration { max(settings.collectionInterval, .milliseconds(3) * objectCount) }
  /// The time after which a call to the destination counts as hung, including 1 ms for listing each object.
  var callTimeout: Duration { settings.callTimeout + .milliseconds(1) * objectCount }

  // MARK: Reports from the other jobs

  func runDidEnd() { restorableHead = nil }
  /// Forgets all objects, because the archiver continues in a new history.
  func forgetHistory() { verifier = ArchiveVerifier() }
  func didWrite(_ name: String, size: Int) { verifier.wrote(name, size: size) }
  func willDelete(_ names: Set<String>) {
    verifier.willDelete(names)
    // A deletion can shrink the restorable window, so a verification is requested to update the status.
    if !names.isEmpty { request() }
  }
  /// Requests a verification if a reader in this process has recorded damage since the last call.
  func requestIfDamageWasFound() {
    let places = [settings.place] + (context.inherited?.source.histories.map(\.place) ?? [])
    let count = places.reduce(0) { $0 + $1.findings.withLock { $0.count } }
    if exchange(&findingCount, with: count) < count { requestMaintenance() }
  }
  /// Records that a base backup lost objects while it was written.
  func foundNewBaseIncomplete() { isDamaged = true }
  func maintenanceDidEnd() {
    recentListing = nil
    verifier.endCollection()
  }

  // MARK: Verifying

  /// Starts the next periodic verification now, and with it the maintenance that follows.
  func requestMaintenance() {
    isMaintenanceWanted = true
    jobs.wake(.verify)
  }
  /// Verifies the destination periodically, and whenever that is requested.
  func runJob() async throws(BackupError) {
    var due = ContinuousClock.now + min(settings.collectionInterval, .seconds(10))
    while !Task.isCancelled {
      let begin = ContinuousClock.now
      let isPeriodic = begin >= due || isMaintenanceWanted
      guard progress.run != nil, isPeriodic || verifications.done < verifications.wanted else {
        await jobs.sleep(.verify, for: progress.run == nil ? .seconds(1) : due - begin)
        continue
      }
      isMaintenanceWanted = false
      let isComplete = try await jobs.retrying(.verify, isWatched: true) { () async throws(BackupError) in
        try await verify(isPeriodic: isPeriodic)
      }
      if isPeriodic { due = isComplete ? begin + verificationInterval : begin }
    }
  }
  /// Requests a verification that begins after this call, and returns its number.
  @discardableResult func request() -> UInt64 {
    verifications.wanted += 1
    jobs.wake(.verify)
    return verifications.wanted
  }
  /// Waits for a verification that begins after this call.
  func waitForNext() async throws(BackupError) {
    let (number, begin) = (request(), SystemClock.now)
    while verifications.done < number {
      jobs.wake(.verify)
      try await jobs.pause(since: begin, for: [.verify, .log])
    }
  }

  /// Lists the destination and updates the status; returns false if the run has ended meanwhile.
  private func verify(isPeriodic: Bool) async throws(BackupError) -> Bool {
    guard let current = progress.run else { return false }
    let (history, number, begin, time) = (current.history, verifications.wanted, SystemClock.now, SystemClock.wallClock)
    // If `BackupMaintenance` is deleting objects during this listing, the listing may show objects that are gone, so
    // the next collection must not use it.
    let (baseBefore, wasMaintenanceIdle) = (progress.baseInProgress, recentListing == nil)
    guard try await history.maintainKey() else {
      throw BackupError(
        .damaged, "backup \(history.identifier) has lost its data key; restart the cluster to begin a new backup")
    }
    await history.storeRecords()
    verifier.beginListing()
    let listed = try await history.listing()
    var objects = ArchiveMap(listed.sizes)
    let basesInProgress = [baseBefore, progress.baseInProgress].compactMap(\.self)
    // `listed.archived` names the objects in cold storage, such as S3 Glacier, which cannot be read directly.
    let readable = objects.without(listed.archived)
    let announced = Set(try await history.announcedNames(in: readable))
    for (name, list) in try await history.baseLists(verifier.unknownBases(in: readable)) {
      verifier.learn(base: name, list)
    }
    // The effects of damage are shown as soon as it appears or disappears, also after a restart.
    let hasDamage = !readable.recordedDamage.isEmpty || context.status.withLock { $0.damage != nil }
    let readsPins = isPeriodic || hasDamage || verifiedRun != current.number
    let pins = readsPins ? try await history.readPins(in: objects) : nil
    if isPeriodic || hasDamage || sourceProblem != nil { await verifySource() }
    let inheriting = readsPins ? await snapshotsOnDamagedSource(of: history, in: readable) : []
    missingSnapshots = try await history.missingSnapshots(in: objects).map(\.snapshot)
    let wasManifestLost = try await history.repair(context.manifest)
    await space.refreshFreeBytes()
    guard progress.run?.number == current.number else { return false }

    let report = verifier.verify(readable, announced: announced, upTo: current.head, since: context.retentionStart)
    let unusable = report.unusable.union(listed.archived)
    (objectCount, objects.lists) = (objects.names.count, verifier.incrementalLists)
    if wasManifestLost {
      context.notify(
        .damaged("the entry of backup \(history.identifier) in \(history.place.address) was lost and rewritten"))
    }
    // For the check of the pins, objects that are announced for deletion count as present, because a collection keeps
    // those that a snapshot or hold turns out to need.
    if let pins {
      unrestorablePins = readable.without(unusable).unrestorable(pins, upTo: current.head, now: time) + inheriting
    }
    reportDamage(report.damage, in: readable, of: history)
    reportShortening(in: objects)
    for warning in settings.place.sink.warnings where warnings.insert(warning).inserted { context.warn(warning) }
    adopt(report, of: current)
    let validity = sourceProblem == nil ? verificationInterval + callTimeout : .zero
    context.verifiedUntil.withLock { $0 = begin.advanced(byNanoseconds: validity.nanoseconds) }
    let bytes = objects.bytes(of: unusable.union(report.usable.names))
    context.status.withLock { ($0.verifiedAt, $0.bytes) = (time, bytes) }
    verifications.done = number
    // A listing that has just revealed lost objects is not trusted as the basis for deletions.
    if isPeriodic, let pins, wasMaintenanceIdle, report.lost.isEmpty {
      let intact = pins.compactMap { name, pin in pin.map { (name: name, pin: $0) } }
      let all = intact.count == pins.count ? intact : nil
      ensure(
        recentListing == nil, "backup objects would be deleted on the basis of a listing that overlapped deletions")
      recentListing = Listing(
        run: current, objects: objects, unusable: unusable, basesInProgress: basesInProgress, pins: all)
      verifier.beginCollection(of: objects, by: current.number)
      jobs.wake(.maintenance)
    }
    return true
  }

  /// Checks the backups from which this volume inherits pages, if it is a clone or an unfinished restore.
  ///
  /// Restoring this volume's own backup needs those backups too.
  private func verifySource() async {
    guard let (origin, source) = context.inherited else { return sourceProblem = nil }
    let cause = await withTimeout(milliseconds: 20_000) { await source.findProblem() ?? "" }
    let undo = origin.left.map { "; if they do, undo the backtrack with `borealis backtrack --to lsn:\($0.lsn.value)`" }
    let problem =
      cause == ""
      ? nil
      : "the volume depends on pages in \(cause ?? "a backup that does not answer"), so queries may fail\(undo ?? "")"
    if let problem, sourceProblem == nil { context.notify(.damaged(problem)) }
    sourceProblem = problem
  }

  /// Returns the snapshots that need a damaged source backup, also after the volume itself has become independent.
  private func snapshotsOnDamagedSource(of history: BackupHistory, in map: ArchiveMap) async -> [String] {
    let (places, dependency) = (settings.places, context.status.withLock { $0.dependsOn })
    guard sourceProblem != nil || context.inherited == nil && dependency != nil else { return [] }
    // A source must not stall the verification of this backup, so the result of `CloneSourceCopier`, which has no time
    // limit, is used after an error or a timeout.
    let known: [String] = context.formerSourceDamage.withLock { $0?.snapshots ?? [] }
    return await withTimeout(milliseconds: 5000) {
      do { return try await history.snapshotsOnDamagedSource(in: map, places) ?? [] } catch { return known }
    } ?? known
  }

  /// Publishes the verified window, reports losses and repairs, and starts a base backup if one is needed.
  private func adopt(_ report: ArchiveVerifier.Report, of current: ArchiverRun) {
    let (wasRestorable, isFirst, address) = (isRestorable, verifiedRun != current.number, settings.place.address)
    // A plan names the objects from which the head can be restored. `archived.run` is 0 until a run that began after a
    // backup gap has stored its first log file. Until then, the head is the end of the log before the gap, so a plan
    // that restores the head does not restore the latest commits.
    let plan = current.archived.run == 0 ? nil : report.plan
    // A base backup from a clock that was ahead would otherwise not be replaced before that time has come.
    let isFromFuture: Bool = plan?.base.time ?? 0 > SystemClock.wallClock + Duration.seconds(3600).nanoseconds
    (restorableHead, isBaseExpired) = (
      plan.map { _ in current.archived }, plan != nil && report.isBaseExpired || isFromFuture
    )
    (verifiedRun, verifiedBase) = (current.number, plan?.base)
    if let plan { space.measure(plan, in: report.usable) }
    let remedy = "the latest commits cannot be restored until a new base backup is complete"
    if let first = report.lost.first {
      let others = report.lost.count > 1 ? " and \(report.lost.count - 1) more" : ""
      context.notify(
        .damaged(
          "backup objects in \(address) are missing or unreadable (\(current.history.identifier)/\(first)\(others)); "
            + (plan == nil ? remedy : "the restorable window has shrunk")))
      isDamaged = isDamaged || plan == nil
    } else if isFirst, current.isResumed, plan == nil {
      context.notify(.damaged("\(address) has no complete backup of this cluster; \(remedy)"))
      isDamaged = true
    } else if wasRestorable, plan == nil {
      isDamaged = true
    }
    if isDamaged, plan != nil {
      isDamaged = false
      let message = "the backup in \(address) was repaired, and the latest commits can be restored again"
      if sourceProblem == nil {
        context.notify(EventNotice(.backupRepaired, message))
      }
    }
    let problems = (isDamaged ? [remedy] : []) + damageProblems + [sourceProblem].compactMap(\.self)
    let (last, completeAt) = (report.windows.first?.upperBound, plan == nil ? 0 : progress.run?.completeAt ?? 0)
    var windows = report.windows
    // While the head can be restored, the newest window keeps growing.
    if plan != nil, let newest = windows.first { windows[0] = newest.lowerBound...UInt64.max }
    let copies = damagedCopyTimes(in: current.history)
    windows = windows.flatMap { $0.subtracting(all: copies).reversed() }
    let latest = windows.first.map { max($0.lowerBound, min($0.upperBound, max(last ?? 0, completeAt))) }
    context.status.withLock { status in
      (status.earliest, status.latest) = (windows.last?.lowerBound, latest)
      status.gaps = max(0, windows.count - (plan == nil ? 0 : 1))
      status.problems = problems.isEmpty ? nil : problems
    }
    // Wake the base backup job, which decides whether a base backup is needed. If the previous verification attempt
    // failed, an outage has just ended, and that job may still be in a long backoff.
    if isFirst || wasRestorable != isRestorable || jobs.problem(of: .verify) != nil { jobs.wake(.base) }
  }
  /// Publishes that backups of the retention period were given up, and reports when that begins.
  private func reportShortening(in listed: ArchiveMap) {
    let time: UInt64? = listed.givenUpBefore(since: context.retentionStart, now: SystemClock.wallClock)
    guard context.status.withLock({ exchange(&$0.givenUpBefore, with: time) }) == nil, let time else { return }
    context.warn(BackupStatus.shortening(before: time))
  }
  /// Returns the times whose commits inherit pages from a backtrack's target that cannot be restored.
  private func damagedCopyTimes(in history: BackupHistory) -> [ClosedRange<UInt64>] {
    // A crash can leave the hold of a backtrack from which the volume does not inherit.
    BacktrackHold.times(of: unrestorablePins, in: history.number)
      .filter { $0.upperBound < .max || sourceProblem != nil }
  }
  /// Publishes the damaged objects with the snapshots, holds and times that need them, and reports newly affected ones.
  private func reportDamage(_ found: ArchiveDamage, in listed: ArchiveMap, of history: BackupHistory) {
    let inSourceCopy = listed.damageOfSourceCopies
    let times = found.times(adding: damagedCopyTimes(in: history), now: SystemClock.wallClock)
    let damage = BackupDamage(
      objects: found.objects + inSourceCopy, times: times, pins: unrestorablePins, missing: missingSnapshots,
      history: history.identifier)
    var problems = damage?.pinProblems ?? []
    if let problem = context.formerSourceDamage.withLock({ $0?.problem }) { problems.append(problem) }
    if !inSourceCopy.isEmpty {
      problems.append(
        "the backup's copy of the clone's source is damaged, so commits that inherit pages cannot be restored")
    }
    for problem in problems where !damageProblems.contains(problem) { context.notify(.damaged(problem)) }
    damageProblems = problems
    let verifiedAt = listed.verifiedAt(now: SystemClock.wallClock)
    context.status.withLock { ($0.damage, $0.contentsVerifiedAt) = (damage, verifiedAt) }
    suspectObjects = Set(found.objects + listed.recordedDamage)
    jobs.wake(.scrub)
  }
}

extension EventNotice {
  static func damaged(_ message: String) -> EventNotice {
    EventNotice(.backupDamaged, message)
  }
}
