import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

// Base backups, checkpoints, the joining of small log files, and the deletion of expired objects.
extension LogArchiverHost {
  /// Writes a base backup whenever one is due.
  ///
  /// One is due if the head cannot be restored, if the newest one is older than the retention period, if the
  /// destination is nearly full, or if the log since the newest one has become larger than it. The last rule bounds
  /// both the space for base backups and the log that a restore reads.
  func keepBases() async throws(BackupError) {
    var last = SystemClock.now
    while !Task.isCancelled {
      let isWritten = try await retrying("base") { () async throws(BackupError) in
        let isLate = SystemClock.now.nanoseconds(since: last) >= settings.baseInterval.nanoseconds
        guard let run, run.number == verifiedRun,
          !isRestorable || isBaseExpired || isCrowded || isLate && logBytes > max(settings.logBytesMin, baseBytes)
        else { return false }
        try await writeBase(in: run)
        return true
      }
      let pause = isRestorable ? SystemClock.untilNextSecond : .milliseconds(500)
      if isWritten { last = SystemClock.now } else { await nap("base", for: pause) }
    }
  }
  private func writeBase(in run: Run) async throws(BackupError) {
    // A base backup needs the log file that contains its first LSN. A new commit makes that a new file, which neither
    // has been lost nor contains expired data.
    if isDamaged || isBaseExpired { try await write(run.lineage) }
    var base = ArchiveBase(begin: volume.vdl, end: .zero, run: run.number, time: 0)
    // The parts of a second base that begins at the same LSN would have the names of the first one's.
    guard base.partPrefix != newestBase else {
      logBytes = 0
      if !isRestorable { try await confirmBase(in: run) }
      return
    }
    baseUnderWay = base.partPrefix
    defer {
      baseUnderWay = nil
      shown.withLock { $0.fullCopyBytes = nil }
    }
    let pages = try await livePages()
    defer { pages.reader?.close() }
    let list = try await writeParts(of: base, from: pages, in: run.history)
    // The writer's VDL: pages that it has given back meanwhile were left out.
    base.end = volume.vdl
    base.time = SystemClock.wallClock
    try await waitForLog(upTo: base.end)
    // After a gap the log from the base's begin is not all there.
    guard self.run?.number == run.number else { return }
    // A write that fails may have been stored, so from here on the parts stay as they are.
    try await retrying("base") { [base] () async throws(BackupError) in
      try await run.history.write(base.name, list.encoded)
    }
    newestBase = base.partPrefix
    try await confirmBase(in: run)
    isUpkeepWanted = true
    wake("verify")
  }
  /// Verifies the destination, and throws if the base backup that was just written has not made the head restorable.
  private func confirmBase(in run: Run) async throws(BackupError) {
    try await waitForVerification()
    guard self.run?.number == run.number, !isRestorable else { return }
    isDamaged = true
    throw BackupError(
      .damaged,
      "objects of a new base backup disappeared from \(settings.place.address) while it was written; check the "
        + "destination's lifecycle rules and what else deletes from it")
  }
  /// The pages of the volume, from now on; the caller closes their reader.
  func livePages() async throws(BackupError) -> LivePages {
    let (volume, begin) = (volume, volume.vdl)
    let reader = try await onThread(throwing: { () throws(BackupError) -> VolumeReaderHost in
      do throws(VolumeError) {
        let reader = try VolumeReaderHost(
          rawOn: volume.access, following: volume.epoch, cacheBytes: .mebibytes(16), timeoutMilliseconds: 10_000)
        guard reader.waitUntilApplied(begin) else { throw VolumeError(.unavailable, operation: "attach", lsn: begin) }
        return reader
      } catch { throw BackupError(error) }
    })
    return LivePages(volume: volume, objects: volume.objects, reader: reader)
  }
  private func writeParts(of base: ArchiveBase, from pages: LivePages, in history: BackupHistory)
    async throws(BackupError) -> BaseList
  {
    func deleteParts() async throws(BackupError) {
      for name in try await history.sizes(base.partPrefix).keys { try await history.delete(name) }
    }
    // An attempt that has failed at the same LSN may have left parts under the same names.
    try await deleteParts()
    do throws(BackupError) {
      return try await history.writeParts(of: base, from: pages, compresses: compresses) { bytes in
        shown.withLock { $0.fullCopyBytes = bytes }
      }
    } catch {
      // Nobody reads parts without their list, and they may have taken the room for a collector's announcement.
      if error.sinkError?.code == .full { try await deleteParts() }
      throw error
    }
  }

  /// Writes checkpoints, deletes expired objects and joins small log files after each periodic verification.
  func keepTidy() async throws(BackupError) {
    while !Task.isCancelled {
      guard let found = inventory else {
        await nap("upkeep", for: .seconds(60))
        continue
      }
      // A failure is retried after the next verification, and does not keep the other step from running.
      var failure: BackupError?
      checkpoints = found.objects.checkpoints
      do throws(BackupError) { try await writeCheckpoint(isForced: false) } catch { failure = error }
      do throws(BackupError) { try await tidy(found) } catch { failure = error }
      inventory = nil
      guard !Task.isCancelled else { return }
      note(failure?.description, of: "upkeep")
      guard let failure, failure.isRetryable else { continue }
      if failure.sinkError?.code == .full { isSinkFull = true }
      await nap("upkeep", for: .seconds(10))
      isUpkeepWanted = true
      wake("verify")
    }
  }
  private func tidy(_ found: Inventory) async throws(BackupError) {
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
  /// Writes one log file with the contents of `small`; returns false if there is no room or one of them is damaged.
  private func join(_ small: [LogLayer], in history: BackupHistory) async throws(BackupError) -> Bool {
    let size = small.reduce(0) { $0 + $1.size }
    guard let first = small.first, let last = small.last, (try? checkRoom(for: size, first.name)) != nil else {
      return false
    }
    let parts = try await sideBySide(small) { layer async throws(BackupError) -> WholeLayer? in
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
      history: run.history, runs: run.lineage.runs, underWay: { await self.baseUnderWay },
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
    // Those beyond the head belong to a later writer.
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
