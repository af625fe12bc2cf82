import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

// Checkpoints, the joining of small log files, and the deletion of expired objects.
extension LogArchiverHost {
  /// Writes checkpoints, deletes expired objects and joins small log files after each periodic verification.
  func runMaintenance() async throws(BackupError) {
    while !Task.isCancelled {
      guard let found = inventory else {
        await sleepJob("upkeep", for: .seconds(60))
        continue
      }
      // A failure is retried after the next verification, and does not keep the other step from running.
      var failure: BackupError?
      checkpoints = found.objects.checkpoints
      do throws(BackupError) { try await writeCheckpoint(isForced: false) } catch { failure = error }
      do throws(BackupError) { try await collectAndJoin(found) } catch { failure = error }
      inventory = nil
      guard !Task.isCancelled else { return }
      note(failure?.description, of: "upkeep")
      guard let failure, failure.isRetryable else { continue }
      if failure.sinkError?.code == .full { isSinkFull = true }
      await sleepJob("upkeep", for: .seconds(10))
      isUpkeepWanted = true
      wake("verify")
    }
  }
  private func collectAndJoin(_ found: Inventory) async throws(BackupError) {
    let (run, isFull) = (found.run, isSinkFull)
    guard let head = run.head, run.number == self.run?.number else { return }
    isSinkFull = false
    // Each collection announces its deletions in a new object, so none begins while deletions keep failing.
    if let undeleted { try await run.history.delete(undeleted) }
    undeleted = nil
    let budget = isFull ? 0 : settings.place.sink.capacity.map { $0 / 2 } ?? .max
    var map = try await collector(of: run).collect(
      upTo: head, keeping: .window(since: retentionStart, budget: budget), from: found)
    if isFull { return try await startOverIfStuck(run) }
    // The next collection deletes the small files.
    let span = settings.window.nanoseconds / 10
    while case let small = map.joinable(in: run.number, span: span, sizes: layerSizes), !small.isEmpty {
      guard try await join(small, in: run.history) else { return }
      map = map.without(small.map(\.name))
    }
  }
  /// Joins `small` into one log file; returns false if space is insufficient or one of the files is damaged.
  private func join(_ small: [LogLayer], in history: BackupHistory) async throws(BackupError) -> Bool {
    let size = small.reduce(0) { $0 + $1.size }
    guard let first = small.first, let last = small.last, (try? checkCapacity(for: size, first.name)) != nil else {
      return false
    }
    let parts = try await concurrentMap(small) { layer async throws(BackupError) -> WholeLayer? in
      do throws(BackupError) { return try await history.wholeLayer(layer.name) } catch {
        guard error.code == .damaged else { throw error }
        await self.foundDamaged(layer, error)
        return nil
      }
    }.compactMap(\.self)
    guard parts.count == small.count else { return false }
    let joined = LogLayer(
      after: first.after, through: last.through, firstTime: first.firstTime, lastTime: last.lastTime)
    let bytes = await onThread { [compresses] in WholeLayer.join(parts, compresses: compresses) }
    if compresses { layerSizes[joined.name] = small.reduce(0) { $0 + (layerSizes[$1.name] ?? $1.size) } }
    shown.withLock { $0.bytes += UInt64(size) }
    try await history.write(joined.name, bytes)
    verifier.wrote(joined.name, size: bytes.count)
    return true
  }
  private func foundDamaged(_ layer: LogLayer, _ error: BackupError) {
    if error.sinkError == nil { verifier.foundCorrupt(layer.name, size: layer.size) }
    requestVerification()
  }
  func collector(of run: Run) -> Collector {
    Collector(
      history: run.history, runs: run.lineage.runs, underWay: { await self.baseInProgress },
      willDelete: { await self.willDelete($0) }, didFailToDelete: { await self.didFailToDelete($0) })
  }
  private func willDelete(_ names: Set<String>) {
    verifier.willDelete(names)
    for name in names { layerSizes[name] = nil }
    // The window in the status shrinks with the next verification.
    if !names.isEmpty { requestVerification() }
  }
  private func didFailToDelete(_ name: String) { undeleted = name }

  // MARK: Checkpoints

  /// Records that the backup is complete up to now, if everything that is durable has been archived.
  func writeLastCheckpoint() async throws(BackupError) {
    let time = SystemClock.wallClock
    if run?.archived.lsn == volume.vdl { run?.completeAt = time }
    try await writeCheckpoint(isForced: true)
  }
  /// Writes a checkpoint if the last one is old, missing or of another run, and deletes those that it replaces.
  private func writeCheckpoint(isForced: Bool) async throws(BackupError) {
    guard let run, run.archived.run == run.number, run.completeAt > 0, !volume.isFenced else { return }
    let new = ArchiveCheckpoint(run.archived, time: run.completeAt, retention: settings.window.nanoseconds)
    // Checkpoints beyond the end of this run's log belong to a later writer.
    let old = checkpoints.filter { $0.position.lsn <= new.position.lsn && $0 != new }
    if !isForced, let last = old.last, last.position.run == run.number {
      let age = max(new.time, last.time) - min(new.time, last.time)
      guard age >= settings.checkpointInterval.nanoseconds else { return }
      // Checkpoints must not accumulate in a destination that refuses deletions.
      if old.count > 1 { try await run.history.delete(old[0].name) }
    }
    try await run.history.write(new.name, ArchiveCheckpoint.contents)
    checkpoints = old + [new]
    for checkpoint in old { try await run.history.delete(checkpoint.name) }
    checkpoints.removeAll { old.contains($0) }
  }
}
