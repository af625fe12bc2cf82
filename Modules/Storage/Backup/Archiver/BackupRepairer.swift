import BorealisArchive
import BorealisCore
import BorealisSystem
import BorealisVolumeHost

/// Decides when the damaged objects of a backup are repaired from the volume.
///
/// It runs within the job of `BaseBackupWriter`, because a successful repair makes a new base backup unnecessary.
final class BackupRepairer {
  private let context: ArchiverContext
  private let jobs: ArchiverJobs
  private let progress: ArchiverProgress
  private let verification: BackupVerification
  /// The time of the next attempt for each object whose repair has failed.
  ///
  /// Even an object that cannot be rebuilt is read again, because an operator may have replaced it.
  private var retries: [String: ContinuousClock.Instant] = [:]
  private var isRepairing: Bool = false

  init(
    _ context: ArchiverContext, _ jobs: ArchiverJobs, _ progress: ArchiverProgress, _ verification: BackupVerification
  ) {
    (self.context, self.jobs, self.progress, self.verification) = (context, jobs, progress, verification)
  }

  /// Makes an attempt for every object that is known to be damaged, and waits for the results.
  func repairAll() async throws(BackupError) {
    let begin = SystemClock.now
    if let history = progress.run?.history {
      for receipt in try await history.missingSnapshots() { try await history.restoreEntry(from: receipt) }
    }
    try await verification.waitForNext()
    // An attempt that is in progress may predate the damage, and so does not count.
    while isRepairing { try await jobs.pause(since: begin, for: [.base, .verify, .log]) }
    retries = [:]
    while isRepairing || verification.suspectObjects.contains(where: { retries[$0] == nil }) {
      jobs.wake(.base)
      try await jobs.pause(since: begin, for: [.base, .verify, .log])
    }
  }

  /// Returns the objects to repair, with those first that have waited longest, so that failing ones starve no other.
  static func due(_ suspects: Set<String>, retries: [String: ContinuousClock.Instant], at now: ContinuousClock.Instant)
    -> [String]
  {
    let repeated = retries.filter { $0.value <= now }.sorted { ($0.value, $0.key) < ($1.value, $1.key) }
    return suspects.subtracting(retries.keys).sorted() + repeated.map(\.key)
  }
  /// Whether `repairDue` would make an attempt.
  var hasDueRepairs: Bool { verification.suspectObjects.contains { retries[$0].map { $0 <= .now } ?? true } }
  /// Makes the attempts that are due, for about a minute at most, so that they do not delay a base backup for long.
  func repairDue(in run: ArchiverRun) async throws(BackupError) {
    verification.requestIfDamageWasFound()
    let (suspects, begin) = (verification.suspectObjects, ContinuousClock.now)
    retries = retries.filter { suspects.contains($0.key) }
    let due: [String] = Self.due(suspects, retries: retries, at: begin)
    guard !due.isEmpty else { return }
    isRepairing = true
    defer { isRepairing = false }
    let pages = try await context.livePages()
    defer { pages.reader?.close() }
    for name in due where ContinuousClock.now < begin + .seconds(60) {
      do throws(BackupError) {
        let isResolved = try await run.history.repair(name, from: pages, runs: run.lineage.runs) {
          () async throws(BackupError) in
          try await progress.waitForLog(upTo: context.volume.vdl)
          return progress.run?.archived ?? run.archived
        }
        retries[name] = .now + .seconds(isResolved ? 60 : 3600)
      } catch {
        guard !Task.isCancelled, !context.volume.hasEnded else { throw error }
        if retries[name] == nil { context.warn("backup object '\(name)' could not be repaired yet: \(error)") }
        retries[name] = .now + .seconds(60)
      }
    }
    try await verification.waitForNext()
    retries = retries.filter { verification.suspectObjects.contains($0.key) }
  }
}
