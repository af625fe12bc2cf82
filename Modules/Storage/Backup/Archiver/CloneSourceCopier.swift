import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisKeyProvider
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

/// Makes the backup of a clone self-contained, and reports which other backup it depends on until then.
///
/// The clone's own backup has only the pages that the clone has changed. This job adds a copy of the source, which is
/// the state that was cloned, and deletes that copy when no restorable commit inherits from the source any more. The
/// copy is made only if `settings.copiesSource` is set, the source is in another destination, and the volume is not
/// going to copy the source's pages to its own storage nodes.
///
/// A backup in the default destination has its kept sources instead (see `KnownPlaces.keep`), which this job completes
/// and deletes in the same way.
final class CloneSourceCopier {
  private let context: ArchiverContext
  private let jobs: ArchiverJobs
  private let progress: ArchiverProgress
  /// Whether the backup's destination keeps all sources, or nil if that is not known yet.
  private var keepsSources: Bool?

  init(_ context: ArchiverContext, _ jobs: ArchiverJobs, _ progress: ArchiverProgress) {
    (self.context, self.jobs, self.progress) = (context, jobs, progress)
  }
  private var settings: ArchiverSettings { context.settings }

  /// Waits until archiving has begun, and then maintains the copy of the source for as long as that copy is needed.
  ///
  /// The identifier of the volume's backup history is known after the wait, so this job also passes it to
  /// `settings.onPosition`, whether or not the volume is a clone.
  func runJob() async {
    guard settings.isOn else { return }
    if let (origin, source) = context.inherited, !origin.address.isEmpty {
      show(dependency: origin, source.history.place.address)
    }
    while progress.run == nil {
      guard !Task.isCancelled else { return }
      await jobs.sleep(.source, for: .milliseconds(100))
    }
    guard !Task.isCancelled else { return }
    await context.reportPosition(end: nil)
    // The object `firstReserved` records a volume's origin, so it has no pages if the volume has never inherited any.
    guard context.volume.rawPagesInUse(of: Inheritance.firstReserved, from: 0) != nil else { return }
    var pause = settings.collectionInterval
    while !Task.isCancelled {
      do throws(BackupError) {
        if let history = progress.run?.history, try await !checkSource(of: history) {
          return jobs.setProblem(nil, of: .source)
        }
        jobs.setProblem(nil, of: .source)
        pause = settings.collectionInterval
      } catch {
        // The error is not reported here. If copying failed, `checkSource` has already reported that. Any other failure
        // only delays a status update or a deletion until the next attempt. The pause doubles, because each failed
        // attempt to copy may read the whole source.
        pause = min(pause * 2, .seconds(1800))
      }
      await jobs.sleep(.source, for: pause)
    }
  }

  /// Writes, repairs or deletes the copy of the source, and returns whether restorable commits may still inherit from
  /// the source.
  private func checkSource(of history: BackupHistory) async throws(BackupError) -> Bool {
    if let (origin, source) = context.inherited, origin.history != history.number {
      if await !keepSources(of: origin), try await history.copy(of: origin)?.wholePlan(to: origin.position) == nil {
        show(dependency: origin, source.history.place.address)
        guard settings.copiesSource, !origin.isCopied, source.history.place.location != settings.place.location
        else { return true }
        do throws(BackupError) {
          try await history.storeCopy(of: origin, from: source, compresses: context.compresses)
        } catch {
          if !Task.isCancelled {
            jobs.setProblem("could not copy the clone's source into its backup: \(error)", of: .source)
          }
          throw error
        }
      }
      context.status.withLock { $0.dependsOn = nil }
      return true
    }
    // The volume no longer inherits from another history, but earlier commits in its backup may. Objects that are
    // announced for deletion count as present here, because a new hold may still keep them.
    let map = ArchiveMap(try await history.sizes())
    guard map.stretches(upTo: map.head).contains(where: { !$0.bases.isEmpty }) else { return true }
    guard let origin = try await history.oldestOrigin(in: map) else {
      context.status.withLock { $0.dependsOn = nil }
      context.formerSourceDamage.withLock { $0 = nil }
      try await history.deleteCopies()
      try await settings.beside?.deleteKeptSources(of: history)
      return false
    }
    if await !keepSources(of: origin), try await history.copy(of: origin) == nil {
      let scope = context.inherited == nil ? ", only for commits before all pages were copied" : ""
      show(dependency: origin, settings.places.address(of: origin, own: settings.place) + scope)
    } else {
      context.status.withLock { $0.dependsOn = nil }
    }
    try await checkFormerSource(origin, of: history, in: map)
    return true
  }
  /// Returns whether the backup is in the default destination, and that keeps everything that an origin needs.
  ///
  /// Migration: a volume that release 0.6.0 or earlier has created gets its kept sources here.
  private func keepSources(of origin: VolumeOrigin) async -> Bool {
    guard keepsSources == nil, let beside = settings.beside, beside.location == settings.place.location else {
      return keepsSources ?? false
    }
    let isEncrypted: Bool = settings.place.keys?.keyName != nil
    do throws(BackupError) {
      keepsSources = try await settings.places.keep(origin, in: beside, isEncrypted: isEncrypted)
    } catch {
      // A copy that does not fit would take the space of new log files, and the status shows the dependency.
      if error.sinkError?.code == .full {
        keepsSources = false
        context.warn("this cluster still depends on the directory of its source, so do not delete that: \(error)")
        if await !beside.keeps(origin) { try? await beside.deleteKeptSources(of: progress.run?.history) }
      }
    }
    return keepsSources ?? false
  }
  /// Records what a damaged source makes unrestorable, or keeps an intact one for the current retention period.
  private func checkFormerSource(_ origin: VolumeOrigin, of history: BackupHistory, in map: ArchiveMap)
    async throws(BackupError)
  {
    guard let snapshots = try await history.snapshotsOnDamagedSource(in: map, settings.places) else {
      context.formerSourceDamage.withLock { $0 = nil }
      // A failure must not delay the next check, which repeats the attempt. The source may be read-only or gone.
      try? await settings.places.history(of: origin, own: settings.place)
        .extendRetiredHold(of: origin, to: settings.window, settings.places)
      return
    }
    let problem: String? = try await history.problemOfDamagedSource(in: Timeline(history, retention: settings.window))
    context.formerSourceDamage.withLock { $0 = (snapshots, problem) }
  }
  private func show(dependency origin: VolumeOrigin, _ address: String) {
    context.status.withLock { $0.dependsOn = "backup \(hexadecimal(origin.history, digits: 16)) in \(address)" }
  }
}
