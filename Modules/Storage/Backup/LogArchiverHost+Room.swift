import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem
import BorealisVolumeHost

// A sink that is full. The window shrinks first; where no new base fits even then, the backup starts over.
extension LogArchiverHost {
  /// What the log may fill of a sink with a limit: the rest is for holds, and for a collector's announcements.
  private var usableBytes: UInt64? { settings.place.sink.capacity.map { $0 - min($0 / 16, 1 << 20) } }

  /// Whether a sink with a limit needs a base, since only that lets older log go.
  var isCrowded: Bool {
    guard let capacity = settings.place.sink.capacity else {
      // A new base backup is at most as large as the previous one and its log, and the log keeps growing meanwhile.
      guard let freeBytes, freeBytes > baseBytes, logBytes > max(baseBytes / 2, 1 << 20) else { return false }
      return freeBytes < 3 * (baseBytes + logBytes)
    }
    // A large base is written again while it still fits beside the last one, unless that would be all the time.
    let early = (capacity - min(capacity, 2 * baseBytes)) / 2
    return logBytes > min(max(capacity / 4, baseBytes), early > capacity / 16 ? early : .max)
  }
  /// Throws as a full sink does, where this history alone would leave no room to delete anything.
  func checkRoom(for bytes: Int, _ name: String) throws(BackupError) {
    guard let usableBytes, shown.withLock({ $0.bytes }) + UInt64(bytes) > usableBytes else { return }
    let detail =
      "the backup destination can hold only \(ByteCount(usableBytes)) of log files and base backups; choose a "
      + "larger destination"
    throw BackupError(BackupSinkError(.full, name, detail), in: settings.place.address)
  }
  /// The sink has refused an object.
  func makeRoom() {
    // On a full disk the nodes need their room more.
    volume.holdLog(after: nil)
    // Nothing that is deleted far away makes room in a spool that waits for another reason.
    if let failure = settings.place.spool?.forwardingFailure, failure.code != .full { return }
    (isSinkFull, isUpkeepWanted) = (true, true)
    wake("verify")
  }

  /// Gives up as little of the window as makes room for a new base, where the backup cannot go on without that.
  ///
  /// The log since the newest base goes first, and then that base. Nothing goes where a new base would not fit even
  /// then. On a disk that other files can fill, the newest base backup always stays: an old backup is better than none.
  func startOverIfStuck(_ stuck: Run) async throws(BackupError) {
    guard baseUnderWay == nil, ContinuousClock.now >= nextSizing else { return }
    var room = await settings.place.freeBytes()
    if let usableBytes { room = max(0, Int64(clamping: usableBytes) - Int64(try await stuck.history.bytesOfPlace())) }
    guard let free = room else { return }
    guard free < storingBytes || !isRestorable else { return }
    let (begin, pages) = (ContinuousClock.now, try await livePages())
    defer { pages.reader?.close() }
    // The log that is written meanwhile needs room, too.
    let needed = try await pages.bytesOfBase(compresses: compresses) * 5 / 4
    nextSizing = .now + (ContinuousClock.now - begin) * 20
    guard let head = run?.head, run?.number == stuck.number, free < storingBytes || !isRestorable && free < needed
    else { return }
    let collector = collector(of: stuck)
    let choices: [ArchiveCollection.Kept] = [.window(since: 0, budget: 0), .newestBase, .nothing]
    for kept in choices.dropLast(usableBytes == nil ? 1 : 0) {
      guard free + Int64(try await collector.freedBytes(upTo: head, keeping: kept)) >= needed else { continue }
      // The next run begins while the history still has its end, by which the volume knows it for its own.
      try await abandon(stuck)
      shown.withLock { ($0.earliest, $0.latest) = (nil, nil) }
      try await collector.collect(upTo: head, keeping: kept)
      wake("log")
      return wake("base")
    }
  }
  /// Ends a run without the layer that it has in hand, and waits until the next one has begun.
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
