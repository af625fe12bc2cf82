import Borealis
import BorealisArchive
import BorealisService
import BorealisSystem

/// Scrubs the backups that no running cluster scrubs, and knows the condition of all backups of a service.
///
/// Those are the backups of stopped and deleted clusters, those of paused clusters in a service on several machines,
/// and the earlier histories of recovered clusters. The results are recorded in the backups themselves, from which a
/// restarted service or a new leader reads them again.
final class BackupMonitor: Sendable {
  /// What is known about the backup of one cluster.
  private struct Entry {
    /// The condition of each history, by its identifier.
    var histories: [String: BackupCondition] = [:]
    /// The last restorable window of each history that was examined, the latest last.
    var windows: [ClosedRange<UInt64>] = []
    /// The history that was left to the running cluster at the last examination.
    var runningHistory: String?
    /// The time of the next examination, or nil before the first one.
    var due: ContinuousClock.Instant?
    /// The schedule of the last examination.
    var schedule: ScrubSchedule = .standard
    var failure: String?
    /// The damaged objects and the resource IDs of the damaged snapshots that events have named.
    var reported: (objects: Set<String>, snapshots: Set<String>) = ([], [])
    /// The snapshots whose entries were known to be missing at the last examination.
    var missing: [String] = []

    var condition: BackupCondition { BackupCondition(merging: histories.sorted { $0.key < $1.key }.map(\.value)) }
    mutating func adopt(_ status: BackupStatus?) {
      if let status, let history = status.history, let current = BackupCondition(status) {
        histories[history] = current
      }
    }
  }
  /// The time for which one backup is scrubbed before the others get their turn.
  private static let turn: Duration = .seconds(60)

  /// The entries by the resource ID of the cluster.
  private let entries = Guarded<[String: Entry]>([:])
  /// The clusters whose backups are being examined or removed.
  private let claimed = Guarded<Set<String>>([])
  let stopping = ThreadSignal()

  /// Returns the condition of a backup, or nil if it is not known yet; `status` is that of its running cluster.
  func condition(of cluster: String, status: BackupStatus?) -> BackupCondition? {
    let entry = entries.withLock { entries in
      // The cluster may stop again before `run` has seen it, so what it reports is remembered here.
      if let history = status?.history {
        entries[cluster]?.adopt(status)
        entries[cluster]?.runningHistory = history
      }
      var entry = entries[cluster] ?? Entry()
      entry.adopt(status)
      return entry
    }
    return entry.due == nil && entry.histories.isEmpty ? nil : entry.condition
  }
  /// Returns the part of a stopped or deleted cluster's restorable window that damage has left, if any.
  func intactPart(of window: ClosedRange<UInt64>, of cluster: String) -> ClosedRange<UInt64>? {
    guard let entry = entries.withLock({ $0[cluster] }), !entry.condition.damage.isEmpty else { return window }
    return entry.windows.last.flatMap { $0.overlaps(window) ? $0.clamped(to: window) : nil }
  }
  func windows(of cluster: String) -> [ClosedRange<UInt64>] { entries.withLock { $0[cluster]?.windows } ?? [] }
  /// Runs `body` as the only user of a backup, so that a scrub leaves no records in a removed one; blocks.
  func claiming(_ cluster: String, _ body: () throws -> Void) rethrows {
    while !claimed.withLock({ $0.insert(cluster).inserted }) { platform.sleep(milliseconds: 50) }
    defer { claimed.withLock { _ = $0.remove(cluster) } }
    try body()
  }

  /// Examines the backups until the service stops; blocks.
  func run(for supervisor: Supervisor) {
    while !supervisor.isStopped {
      let backups = supervisor.store.current.backups
      let clusters = Set(backups.map(\.cluster))
      entries.withLock { entries in entries = entries.filter { clusters.contains($0.key) } }
      // Once another API service has taken over the backup destination, only that service may change the backups.
      for backup in backups where !supervisor.isStopped && supervisor.store.backup.takeover == nil {
        claiming(backup.cluster) { update(backup, supervisor) }
      }
      let isBusy = entries.withLock { $0.values.contains { $0.due.map { $0 <= .now } ?? false } }
      stopping.wait(milliseconds: isBusy ? 500 : 10_000)
    }
  }
  private func update(_ backup: BackupReference, _ supervisor: Supervisor) {
    let status = supervisor.backupStatus(of: backup.cluster)
    var entry = entries.withLock { $0[backup.cluster] } ?? Entry()
    entry.adopt(status)
    let schedule: ScrubSchedule = supervisor.store.current.scrubSchedule(ofBackup: backup.cluster)
    let missing: [String] = entry.condition.damage.flatMap { $0.missingSnapshots ?? [] }
    let hasChanged: Bool =
      entry.runningHistory != status?.history || entry.schedule != schedule || entry.missing != missing
    if hasChanged || entry.due.map({ $0 <= .now }) ?? true {
      (entry.runningHistory, entry.schedule, entry.missing) = (status?.history, schedule, missing)
      let earlier = entry.failure
      examine(backup, &entry, supervisor)
      if earlier == nil, let failure = entry.failure {
        post("The backup could not be verified, which is tried again: \(failure)", of: backup, supervisor)
      }
    }
    reportChanges(in: &entry, of: backup, supervisor)
    entries.withLock { [entry] in $0[backup.cluster] = entry }
  }
  /// Continues the scrubs that are due, and reads the condition of each history that no cluster is writing.
  private func examine(_ backup: BackupReference, _ entry: inout Entry, _ supervisor: Supervisor) {
    // The first examination only lists, so that the recorded damage of all backups is known soon after a start.
    let deadline = ContinuousClock.now + (entry.due == nil ? .zero : Self.turn)
    var (isComplete, sources): (Bool, [BackupSource]) = (true, [])
    (entry.failure, entry.windows) = (nil, [])
    do {
      sources = try BackupSource.existing(at: backup.location, keys: supervisor.store.current.allKeys)
      entry.histories = entry.histories.filter { known in sources.contains { $0.history.identifier == known.key } }
      for source in sources { try settleMissingSnapshots(in: source, supervisor) }
    } catch { entry.failure = "\(error)" }
    // The next examination repeats this after an error.
    try? UpgradeArtifacts(supervisor: supervisor).listSnapshots(in: sources, ofCluster: backup.cluster)
    for source in sources where source.history.identifier != entry.runningHistory {
      do {
        let isDone: Bool = try source.scrubIfDue(entry.schedule) { .now < deadline && !supervisor.isStopped }
        isComplete = isComplete && isDone
      } catch { entry.failure = "\(error)" }
      do {
        let summary = try source.summary()
        entry.histories[summary.history] = BackupCondition(summary)
        guard let last = summary.windows.last else { continue }
        entry.windows.append(min(last.from.time, last.to.time)...last.to.time)
        entry.windows.sort { $0.upperBound < $1.upperBound }
      } catch { entry.failure = "\(error)" }
    }
    let isHealthy = entry.failure == nil && entry.condition.damage.isEmpty
    entry.due = .now + .seconds(!isComplete ? 0 : isHealthy ? 3600 : 300)
  }
  /// Writes the missing entries of the catalog's snapshots again.
  ///
  /// Migration: a leader of release 0.6.0 leaves the receipt of a snapshot that it deletes, which is removed here.
  private func settleMissingSnapshots(in source: BackupSource, _ supervisor: Supervisor) throws {
    for receipt in try blocking(on: { try await source.history.missingSnapshots() }) {
      guard let snapshot = supervisor.store.current.snapshots.first(where: { $0.id == receipt.snapshot }) else {
        // The catalog never has the snapshots from the command line, whose names are no resource IDs.
        if receipt.snapshot.contains(/-[0-9a-f]{8}$/) { try source.removeSnapshot(receipt.snapshot) }
        continue
      }
      guard snapshot.status == .available else { continue }
      try blocking { try await source.history.restoreEntry(from: receipt) }
      let message: String =
        "The entry of snapshot \(snapshot.identifier) had vanished from the backup, and was written again. Find out "
        + "what deletes objects from the backup destination"
      supervisor.log.add(message, "failure", of: snapshot)
    }
  }

  private func reportChanges(in entry: inout Entry, of backup: BackupReference, _ supervisor: Supervisor) {
    let condition = entry.condition
    let (objects, snapshots) = (Set(condition.damage.flatMap(\.objects)), Set(condition.damage.flatMap(\.snapshots)))
    if !objects.isSubset(of: entry.reported.objects) {
      post("The backup is damaged: " + condition.objectProblems.joined(separator: "; "), of: backup, supervisor)
    }
    for id in snapshots.symmetricDifference(entry.reported.snapshots).sorted() {
      let found = supervisor.store.current.snapshots.first { $0.id == id && $0.status == .available }
      guard let snapshot = found else { continue }
      if snapshots.contains(id) {
        supervisor.log.add(snapshot.damageMessage, "failure", of: snapshot)
      } else if snapshot.history.flatMap({ entry.histories[$0] }) != nil {
        supervisor.log.add("Snapshot \(snapshot.identifier) can be restored again", "backup", of: snapshot)
      }
    }
    entry.reported = (objects, snapshots)
  }
  private func post(_ message: String, of backup: BackupReference, _ supervisor: Supervisor) {
    let catalog = supervisor.store.current
    let deleted = catalog.retainedBackups.first { $0.cluster == backup.cluster }?.source
    if let record = catalog.cluster(id: backup.cluster) ?? deleted {
      return supervisor.log.add(message, "failure", of: record)
    }
    for snapshot in catalog.snapshots where snapshot.backup == backup && snapshot.status == .available {
      supervisor.log.add(message, "failure", of: snapshot)
    }
  }
}

extension Catalog {
  /// The backups of the clusters that have had a database, including the deleted ones.
  fileprivate var backups: [BackupReference] {
    clusters.filter { $0.phase == .created }.map(\.backup)
      + retainedBackups.filter { $0.source.map { $0.phase == .created } ?? true }.map {
        BackupReference(cluster: $0.cluster, location: $0.location)
      }
  }
}

extension BackupSource {
  /// Continues the due scrubs of this history and of those that it depends on, and returns whether all are complete.
  fileprivate func scrubIfDue(_ schedule: ScrubSchedule, while proceeds: @escaping @Sendable () -> Bool) throws -> Bool
  {
    try blocking {
      let now: UInt64 = SystemClock.wallClock
      guard try await history.scrub(since: now - schedule.interval, proceeds: { _, _ in proceeds() }) else {
        return false
      }
      // A source's own cluster gets the time to scrub it first.
      for source in try await history.sourceHistories(places) {
        guard try await source.scrub(since: now - schedule.lateInterval, proceeds: { _, _ in proceeds() }) else {
          return false
        }
      }
      return true
    }
  }
}
