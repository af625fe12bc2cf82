import BorealisArchive
import BorealisCore
import BorealisSystem
import BorealisVolumeHost

/// Writes the `ArchiveCheckpoint` objects of a history, and deletes those that are superseded.
///
/// A checkpoint records that the archived log was complete at a certain time. A restore that cannot ask a running
/// cluster can thus tell a period in which the cluster was idle from a period whose log is missing.
final class CheckpointWriter {
  private let context: ArchiverContext
  private let progress: ArchiverProgress
  /// The checkpoints in the destination, the oldest first.
  private var checkpoints: [ArchiveCheckpoint] = []

  init(_ context: ArchiverContext, _ progress: ArchiverProgress) {
    (self.context, self.progress) = (context, progress)
  }

  var isEmpty: Bool { checkpoints.isEmpty }
  /// Replaces the known checkpoints with those that a listing has shown.
  func reset(to listed: [ArchiveCheckpoint]) { checkpoints = listed }
  /// Records that the backup is complete up to now, if everything that is durable has been archived.
  func writeLast() async throws(BackupError) {
    let time = SystemClock.wallClock
    if progress.run?.archived.lsn == context.volume.vdl { progress.markComplete(upTo: time) }
    try await write(isForced: true)
  }
  /// Writes a checkpoint, and deletes those that it replaces.
  ///
  /// It does nothing if the writer is fenced, or until this archiver run has archived log and marked it complete.
  /// Unless `isForced` is set, it also does nothing within `checkpointInterval` of this run's last checkpoint.
  func write(isForced: Bool) async throws(BackupError) {
    guard let run = progress.run, run.archived.run == run.number, run.completeAt > 0, !context.volume.isFenced else {
      return
    }
    let new = ArchiveCheckpoint(run.archived, time: run.completeAt, retention: context.settings.window.nanoseconds)
    // Checkpoints beyond the end of this run's log belong to a later writer, so they are not deleted.
    let old = checkpoints.filter { $0.position.lsn <= new.position.lsn && $0 != new }
    if !isForced, let last = old.last, last.position.run == run.number {
      let age = max(new.time, last.time) - min(new.time, last.time)
      guard age >= context.settings.checkpointInterval.nanoseconds else { return }
      // More than one old checkpoint means that an earlier deletion has failed. If the destination still refuses
      // deletions, the call below throws before a new checkpoint is written, so that checkpoints do not accumulate.
      if old.count > 1 { try await run.history.delete(old[0].name) }
    }
    try await context.clock.storeJumps(in: run.history)
    try await run.history.write(new.name, ArchiveCheckpoint.contents)
    checkpoints = old + [new]
    for checkpoint in old { try await run.history.delete(checkpoint.name) }
    checkpoints.removeAll { old.contains($0) }
  }
}
