import BorealisArchive
import BorealisCore
import BorealisSystem

/// Reads the whole backup within every `ScrubSchedule.period`, whether or not the cluster commits anything.
final class BackupScrubber {
  private let context: ArchiverContext
  private let jobs: ArchiverJobs
  private let progress: ArchiverProgress
  private let verification: BackupVerification
  /// The hour since 1970 in which the source backups were last examined.
  private var hourOfSources: UInt64 = 0
  private var schedule: ScrubSchedule { context.settings.scrubSchedule.withLock { $0 } }

  init(
    _ context: ArchiverContext, _ jobs: ArchiverJobs, _ progress: ArchiverProgress, _ verification: BackupVerification
  ) {
    (self.context, self.jobs, self.progress, self.verification) = (context, jobs, progress, verification)
  }

  /// Scrubs whenever a scrub is due; each verification wakes this job.
  func runJob() async throws(BackupError) {
    while !Task.isCancelled {
      let (now, last) = (SystemClock.wallClock, context.status.withLock { $0.contentsVerifiedAt } ?? 0)
      if let run = progress.run, run.number == verification.verifiedRun {
        if last + schedule.interval < now {
          let isComplete = try await scrub(run.history, olderThan: schedule.interval, at: .scrub(after: last, schedule))
          if isComplete { try await verification.waitForNext() }
        }
        await scrubSources(of: run.history, hour: now / (ArchiveScrub.day / 24))
      }
      jobs.setProblem(nil, of: .scrub)
      await jobs.sleep(.scrub, for: .seconds(3600))
    }
  }
  /// Scrubs the backups that this volume or its backup depends on, if their own clusters are late in doing so.
  private func scrubSources(of history: BackupHistory, hour: UInt64) async {
    // A copy of the inherited pages reads them anyway.
    guard hour != hourOfSources, context.inherited?.origin.isCopied != true else { return }
    hourOfSources = hour
    do throws(BackupError) {
      var sources = context.inherited?.source.histories ?? []
      if sources.isEmpty, context.status.withLock({ $0.dependsOn }) != nil {
        sources = try await history.sourceHistories(context.settings.places)
      }
      for source in sources {
        _ = try await scrub(source, olderThan: schedule.lateInterval, at: .sourceScrub)
      }
    } catch {
      if !Task.isCancelled { context.warn("the source backup could not be verified: \(error)") }
    }
  }
  /// Scrubs a history with the pauses that `pace` demands, and returns whether the scrub is complete.
  private func scrub(_ history: BackupHistory, olderThan age: UInt64, at pace: BackupPace) async throws(BackupError)
    -> Bool
  {
    var resumed: Instant = SystemClock.now
    let now: UInt64 = SystemClock.wallClock
    let begunWith: ScrubSchedule = schedule
    return try await history.scrub(since: now - min(now, age)) { done, _ in
      if done > 0 { jobs.setProblem(nil, of: .scrub) }
      await jobs.rest(.scrub, afterStepFrom: resumed, pace) { situation }
      resumed = SystemClock.now
      // After a change of the period, the scrub may no longer be due. Otherwise, it continues from its last record.
      return schedule == begunWith
    }
  }
  private var situation: BackupPace.Situation {
    var situation: BackupPace.Situation = BackupPace.Situation(
      now: SystemClock.wallClock, areClientsActive: context.clients.areClientsActive)
    situation.isEndangered = !verification.suspectObjects.isEmpty
    return situation
  }
}
