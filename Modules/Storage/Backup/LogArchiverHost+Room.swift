import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem
import BorealisVolumeHost

// Handles a full backup destination. The restorable window shrinks first. If a new base backup still does not fit, the
// window is discarded and the backup starts over.
extension LogArchiverHost {
  /// The part of a sink's capacity that backup data may use; the rest is reserved for holds and deletion announcements.
  private var usableBytes: UInt64? { settings.place.sink.capacity.map { $0 - min($0 / 16, 1 << 20) } }

  /// Whether space is so low that a new base backup is needed, because only then can older log files be deleted.
  var isLowOnSpace: Bool {
    guard let capacity = settings.place.sink.capacity else {
      // A new base backup is at most as large as the previous one and its log, and the log keeps growing meanwhile.
      guard let freeBytes, freeBytes > baseBytes, logBytes > max(baseBytes / 2, 1 << 20) else { return false }
      return freeBytes < 3 * (baseBytes + logBytes)
    }
    // A large base backup is replaced early, while a second one still fits, unless that would happen almost constantly.
    let early = (capacity - min(capacity, 2 * baseBytes)) / 2
    return logBytes > min(max(capacity / 4, baseBytes), early > capacity / 16 ? early : .max)
  }
  /// Throws the sink error `.full` if `bytes` more would make this history use the space reserved for deletions.
  func checkCapacity(for bytes: Int, _ name: String) throws(BackupError) {
    guard let usableBytes, shown.withLock({ $0.bytes }) + UInt64(bytes) > usableBytes else { return }
    let detail =
      "the backup destination can hold only \(ByteCount(usableBytes)) of log files and base backups; choose a "
      + "larger destination"
    throw BackupError(BackupSinkError(.full, name, detail), in: settings.place.address)
  }
  /// Requests garbage collection after the sink has rejected an object for lack of space.
  func handleFullSink() {
    // The nodes may share the full disk and have priority, so they stop retaining log for the backup.
    volume.holdLog(after: nil)
    // Deleting from the destination frees no space in a spool whose forwarding fails for another reason.
    if let failure = settings.place.spool?.forwardingFailure, failure.code != .full { return }
    (isSinkFull, isUpkeepWanted) = (true, true)
    wake("verify")
  }

  /// Discards as little of the restorable window as a new base backup requires, if the backup cannot otherwise
  /// continue.
  ///
  /// Older base backups are deleted first, then the log since the newest base backup, and then that base backup.
  /// Nothing is deleted if a new one would still not fit. On a disk that other files can fill, the newest base backup
  /// is always kept, because the freed space might be taken before a new one is complete.
  func startOverIfStuck(_ stuck: Run) async throws(BackupError) {
    guard baseInProgress == nil, ContinuousClock.now >= nextSizing else { return }
    var room = await settings.place.freeBytes()
    if let usableBytes {
      room = max(0, Int64(clamping: usableBytes) - Int64(try await stuck.history.destinationBytes()))
    }
    guard let free = room else { return }
    guard free < storingBytes || !isRestorable else { return }
    let (begin, pages) = (ContinuousClock.now, try await livePages())
    defer { pages.reader?.close() }
    // The margin is for the log that is written during the base backup.
    let needed = try await pages.bytesOfBase(compresses: compresses) * 5 / 4
    nextSizing = .now + (ContinuousClock.now - begin) * 20
    guard let head = run?.head, run?.number == stuck.number, free < storingBytes || !isRestorable && free < needed
    else { return }
    let collector = collector(of: stuck)
    let choices: [ArchiveCollection.Kept] = [.window(since: 0, budget: 0), .newestBase, .nothing]
    for kept in choices.dropLast(usableBytes == nil ? 1 : 0) {
      guard free + Int64(try await collector.freedBytes(upTo: head, keeping: kept)) >= needed else { continue }
      // The next run must begin before the deletion, because it uses the end of the archived log to verify that the
      // history belongs to this volume.
      try await abandon(stuck)
      shown.withLock { ($0.earliest, $0.latest) = (nil, nil) }
      try await collector.collect(upTo: head, keeping: kept)
      wake("log")
      return wake("base")
    }
  }
  /// Ends an archiver run without storing its pending log file, and waits until the next run has begun.
  private func abandon(_ stuck: Run) async throws(BackupError) {
    abandoned = stuck.number
    while run?.number ?? stuck.number == stuck.number {
      wake("log")
      guard (try? await Task.sleep(for: .milliseconds(10))) != nil else {
        throw BackupError(.cluster, "the writer has stopped")
      }
    }
  }
}
