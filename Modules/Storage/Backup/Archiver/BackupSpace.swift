import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

/// Accounts for the space that a backup uses, and decides when its destination is nearly full.
final class BackupSpace {
  private let context: ArchiverContext
  /// The size of the newest base backup.
  private var baseBytes: UInt64 = 0
  /// The size of the log since the newest base backup.
  private(set) var logBytes: UInt64 = 0
  /// The free space of a destination that is limited only by its disk.
  private var freeBytes: Int64?
  /// The size of the log file that is being written to the sink, or 0 if there is none.
  var pendingLogBytes: UInt64 = 0
  /// The size of the log and the number of rejections by storage nodes at the last call of `isNewlyShort`.
  private var lastSeen: (logBytes: UInt64, rejects: UInt64) = (0, 0)

  init(_ context: ArchiverContext) { self.context = context }
  private var settings: ArchiverSettings { context.settings }

  /// The part of a sink's capacity that backup data may use; the rest is reserved for holds and deletion announcements.
  var usableBytes: UInt64? { settings.place.sink.capacity.map { $0 - min($0 / 16, 1 << 20) } }

  /// Whether space is so low that a new base backup is needed, after which the older log files can be deleted.
  var isLow: Bool {
    guard let capacity = settings.place.sink.capacity else {
      // If others need the space, a base backup is due as soon as it replaces a log that is larger than itself.
      if let freeBytes, freeBytes < 0 { return logBytes > max(baseBytes, 16 << 20) }
      // A new base backup needs at most `baseBytes + logBytes`. The base backup is due when the free space is less than
      // three times that sum, which leaves a margin for the log that is archived meanwhile. It is not due if the free
      // space does not exceed even the size of the last base backup, or if there is little log to delete.
      guard let freeBytes, freeBytes > baseBytes, logBytes > max(baseBytes / 2, 1 << 20) else { return false }
      return freeBytes < 3 * (baseBytes + logBytes)
    }
    // Normally, a base backup is due when the log exceeds both a quarter of the capacity and the last base backup. The
    // destination must also have space for the old and the new base backup at once, so a base backup is due earlier if
    // the log exceeds `early`: half of the capacity that remains beside two base backups. `early` is ignored if it is
    // at most 1/16 of the capacity, because base backups would then run almost constantly.
    let early = (capacity - min(capacity, 2 * baseBytes)) / 2
    return logBytes > min(max(capacity / 4, baseBytes), early > capacity / 16 ? early : .max)
  }
  /// Throws the sink error `.full` if `bytes` more would make this history use the space beyond `usableBytes`.
  func checkCapacity(for bytes: Int, _ name: String) throws(BackupError) {
    guard let usableBytes, context.status.withLock({ $0.bytes }) + UInt64(bytes) > usableBytes else { return }
    let detail =
      "the backup destination can hold only \(ByteCount(usableBytes)) of log files and base backups; choose a "
      + "larger destination"
    throw BackupError(BackupSinkError(.full, name, detail), in: settings.place.address)
  }
  /// Whether the log since the newest base backup is large enough to justify another base backup.
  var hasLogOutgrownBase: Bool { logBytes > max(settings.logBytesMin, baseBytes) }

  func refreshFreeBytes() async { freeBytes = await settings.place.freeBytes() }
  /// Returns the number of bytes that old backups must release in a destination without a size limit of its own.
  ///
  /// If the destination `isFull`, which means that it has refused an object, that includes space for a base backup.
  func shortage(isFull: Bool) -> UInt64 {
    min(0, freeBytes ?? 0).magnitude + (isFull ? max(1, pendingLogBytes, baseBytes * 5 / 4) : 0)
  }
  /// Returns whether space is short, if log was archived or a storage node has rejected a request since the last call.
  func isNewlyShort() async -> Bool {
    let rejects: UInt64 = context.volume.statistics.rejects
    let seen: (logBytes: UInt64, rejects: UInt64) = exchange(&lastSeen, with: (logBytes, rejects))
    if rejects != seen.rejects { await refreshFreeBytes() }
    return (seen.logBytes != logBytes || seen.rejects != rejects) && freeBytes ?? 0 < 0
  }
  /// Takes the sizes of the base backup and the log from the plan that restores the head.
  func measure(_ plan: ArchiveMap.Plan, in map: ArchiveMap) {
    (baseBytes, logBytes) = (map.bytes(of: map.names(of: plan.base)), map.bytes(of: plan.steps.map(\.layer.name)))
  }
  func addLog(bytes: Int) {
    logBytes += UInt64(bytes)
    context.status.withLock { $0.bytes += UInt64(bytes) }
  }
  /// Records that the newest base backup already contains all archived changes.
  func resetLog() { logBytes = 0 }
}
