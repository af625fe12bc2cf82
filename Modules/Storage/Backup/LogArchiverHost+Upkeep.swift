import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

// Bases, joining small layers, and deleting.
extension LogArchiverHost {
  /// Writes a base where nothing could be restored without one, and where the log since the last has grown larger.
  ///
  /// So bases never take more than the log, and a restore reads little more log than it has pages.
  func keepBases() async throws(BackupError) {
    var last = SystemClock.now
    while !Task.isCancelled {
      let isLate = SystemClock.now.nanoseconds(since: last) >= settings.baseInterval.nanoseconds
      if let run, !isRestorable || isCrowded || isLate && logBytes > max(settings.logBytesMin, baseBytes) {
        try await writeBase(in: run)
        last = SystemClock.now
        note(nil, of: "base")
        wake("upkeep")
      } else {
        await nap("base", for: .milliseconds(500))
      }
    }
  }
  private func writeBase(in run: Run) async throws(BackupError) {
    let (volume, logged) = (volume, logBytes)
    var base = ArchiveBase(begin: volume.vdl, end: .zero, run: run.number, time: 0)
    // The parts of a second base that begins at the same LSN would have the names of the first one's.
    guard base.partPrefix != newestBase else { return logBytes = 0 }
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
    guard self.run?.number == run.number else { return }
    (isRestorable, baseBytes) = (true, list.parts.reduce(0) { $0 + UInt64($1.size) })
    logBytes -= min(logBytes, logged)
    shown.withLock { status in
      (status.earliest, status.latest) = (status.earliest ?? base.time, base.time)
      status.bytes += baseBytes
    }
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
      return try await history.writeParts(of: base, from: pages) { bytes in
        shown.withLock { $0.fullCopyBytes = bytes }
      }
    } catch {
      // Nobody reads parts without their list, and they may have taken the room for a collector's announcement.
      if error.sinkError?.code == .full { try await deleteParts() }
      throw error
    }
  }

  /// Joins small layers and deletes what nobody needs, now and then.
  func keepTidy() async throws(BackupError) {
    var pause = min(settings.collectionInterval, .seconds(10))
    while true {
      await nap("upkeep", for: pause)
      guard !Task.isCancelled else { return }
      guard let run, let head = run.head else { continue }
      let (begin, isFull) = (ContinuousClock.now, isSinkFull)
      isSinkFull = false
      let budget = isFull ? 0 : settings.place.sink.capacity.map { $0 / 2 } ?? .max
      let start = SystemClock.wallClock - min(SystemClock.wallClock, settings.window.nanoseconds)
      var map = try await collector(of: run).collect(upTo: head, keeping: .window(since: start, budget: budget))
      measure(map)
      if isFull { try await startOverIfStuck(run) }
      // The next collection deletes the small ones.
      while !isFull, case let small = map.joinable(in: run.number), let first = small.first, let last = small.last {
        let size = small.reduce(0) { $0 + $1.size }
        guard (try? checkRoom(for: size, first.name)) != nil else { break }
        shown.withLock { $0.bytes += UInt64(size) }
        let parts = try await sideBySide(small) { layer async throws(BackupError) in
          try await run.history.wholeLayer(layer.name)
        }
        let joined = LogLayer(
          after: first.after, through: last.through, firstTime: first.firstTime, lastTime: last.lastTime)
        try await run.history.write(joined.name, await onThread { WholeLayer.join(parts) })
        map = map.without(small.map(\.name))
      }
      note(nil, of: "upkeep")
      // A long list is not read all the time.
      pause = max(settings.collectionInterval, (ContinuousClock.now - begin) * 50)
    }
  }
  func collector(of run: Run) -> Collector {
    Collector(history: run.history, runs: run.lineage.runs) { await self.baseUnderWay }
  }
  /// Takes in what the sink holds.
  func measure(_ map: ArchiveMap) {
    let windows = map.stretches(upTo: map.head).compactMap(\.window)
    if let head = map.head, let plan = map.plan(to: head) {
      (baseBytes, logBytes) = (map.bytes(of: map.names(of: plan.base)), map.bytes(of: plan.steps.map(\.layer.name)))
    }
    // What only a snapshot or a hold keeps lies before the window.
    let start = SystemClock.wallClock - min(SystemClock.wallClock, settings.window.nanoseconds)
    let recent = windows.enumerated().filter { $0.offset == 0 || $0.element.to.time >= start }.map(\.element)
    shown.withLock { status in
      status.bytes = map.bytes(of: map.names)
      status.earliest = recent.last?.from.time ?? status.earliest
      status.latest = status.latest ?? recent.first?.to.time
      status.gaps = max(0, recent.count - (isRestorable ? 1 : 0))
    }
  }
}
