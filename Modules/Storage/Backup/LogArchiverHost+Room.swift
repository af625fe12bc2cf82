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
    guard let capacity = settings.place.sink.capacity else { return false }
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
    isSinkFull = true
    wake("upkeep")
  }

  /// Gives up as little of the window as makes room for a new base, where the backup cannot go on without that.
  ///
  /// The log since the newest base goes first, and then that base. Nothing goes where a new base would not fit even
  /// then, and nothing for a disk that others have filled: an old backup is better than none.
  func startOverIfStuck(_ stuck: Run) async throws(BackupError) {
    guard let usableBytes, baseUnderWay == nil, ContinuousClock.now >= nextSizing else { return }
    let free = usableBytes - min(usableBytes, try await stuck.history.bytesOfPlace())
    guard free < storingBytes || !isRestorable else { return }
    let (begin, pages) = (ContinuousClock.now, try await livePages())
    defer { pages.reader?.close() }
    // The log that is written meanwhile needs room, too.
    let needed = try await pages.bytesOfBase() * 5 / 4
    nextSizing = .now + (ContinuousClock.now - begin) * 20
    guard let head = run?.head, run?.number == stuck.number, free < storingBytes || !isRestorable && free < needed
    else { return }
    let collector = collector(of: stuck)
    for kept in [ArchiveCollection.Kept.window(since: 0, budget: 0), .newestBase, .nothing] {
      guard try await free + collector.freedBytes(upTo: head, keeping: kept) >= needed else { continue }
      // The next run begins while the history still has its end, by which the volume knows it for its own.
      try await abandon(stuck)
      shown.withLock { ($0.earliest, $0.latest) = (nil, nil) }
      measure(try await collector.collect(upTo: head, keeping: kept))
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
