import BorealisArchive
import BorealisCore
import BorealisSystem
import BorealisVolumeHost

/// One period of archiving without gaps: its history, its random number and its progress.
struct ArchiverRun: Sendable {
  let history: BackupHistory
  let lineage: VolumeLineage
  let number: UInt32
  /// The position up to which the log is in the sink.
  ///
  /// If the run does not continue an archived log, this starts at the VDL, with the run number 0.
  var archived: ArchivePosition
  /// The end of the history when the run began.
  let former: ArchivePosition?
  /// Whether the run continues, without a gap, a history that had a base backup.
  ///
  /// If so, the absence of a base backup means that the history is damaged.
  let isResumed: Bool
  /// A time, in nanoseconds since 1970, such that every commit acknowledged up to it is archived.
  var completeAt: UInt64 = 0
  /// The end of the history; after a backup gap, it stays at `former` until this run has stored a log file.
  var head: ArchivePosition? { archived.run == 0 ? former : archived }
}

/// Tracks how far the log is archived and which base backup is being written, and lets other jobs wait for the log.
///
/// The log job, `LogArchiverHost.archiveLog`, advances the run and acts on `wanted` and `abandonedRun`.
final class ArchiverProgress {
  private let context: ArchiverContext
  private let jobs: ArchiverJobs
  /// The current run, or nil while the log job prepares one.
  private(set) var run: ArchiverRun?
  /// The highest LSN that a caller is waiting to have archived.
  private(set) var wanted: LSN = .zero
  /// The number of the run that must end without storing its pending log file, because the sink is full.
  private(set) var abandonedRun: UInt32?
  /// The name prefix of the parts of the base backup in progress, which garbage collection must not delete.
  private(set) var baseInProgress: String?

  init(_ context: ArchiverContext, _ jobs: ArchiverJobs) {
    (self.context, self.jobs) = (context, jobs)
  }

  func beginRun(_ new: ArchiverRun) {
    ensure(new.lineage.runs.last == new.number, "the backup would be written by a run that the volume does not record")
    run = new
  }
  func endRun() { run = nil }
  /// Records that a log file is durable in the sink, and lets the storage nodes discard the records that the file
  /// holds.
  func didStore(_ layer: LogLayer) {
    ensure(layer.after == run?.archived, "storage nodes would discard log that is not in the backup")
    ensure(layer.through.run == run?.number, "a log file of another archiver run would count as archived")
    run?.archived = layer.through
    context.volume.holdLog(after: layer.through.lsn)
  }
  /// Records that every commit that was acknowledged up to `time` is archived.
  func markComplete(upTo time: UInt64) { run?.completeAt = time }
  func beginBase(_ base: ArchiveBase) {
    ensure(baseInProgress == nil, "a base backup in progress would lose its protection from deletion")
    baseInProgress = base.partPrefix
  }
  func endBase() { baseInProgress = nil }

  /// Waits until the log is archived up to `lsn`; with `returnsOnProblem`, it returns as soon as archiving fails.
  func waitForLog(upTo lsn: LSN, returnsOnProblem: Bool = false) async throws(BackupError) {
    let begin = SystemClock.now
    // The loop also waits for the current run's first log file. That wait ends even on an idle volume, because every
    // run begins by committing its number to the volume (`VolumeLineage`), and so has a record to archive.
    while run.map({ $0.archived.lsn < lsn || $0.archived.run != $0.number }) ?? true {
      wanted = max(wanted, lsn, context.volume.vdl)
      jobs.wake(.log)
      if returnsOnProblem, jobs.problem(of: .log) != nil { return }
      try await jobs.pause(since: begin, for: [.log])
    }
  }
  /// Ends an archiver run without storing its pending log file, and waits until the next run has begun.
  func abandon(_ stuck: ArchiverRun) async throws(BackupError) {
    abandonedRun = stuck.number
    while run?.number ?? stuck.number == stuck.number {
      jobs.wake(.log)
      guard (try? await Task.sleep(for: .milliseconds(10))) != nil else {
        throw BackupError(.cluster, "the writer has stopped")
      }
    }
  }
}
