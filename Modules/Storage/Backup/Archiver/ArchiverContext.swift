import BorealisArchive
import BorealisClusterModel
import BorealisCore
import BorealisMetadataStore
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisVolumeHost
import BorealisWire

/// What all components of a `LogArchiverHost` share: the volume, the settings, and the means to report to operators.
struct ArchiverContext: Sendable {
  let volume: Volume
  let settings: ArchiverSettings
  let emit: @Sendable (BackupEvent) -> Void
  let notify: @Sendable (EventNotice) -> Void
  /// The status from which `LogArchiverHost.status` is derived, on any thread.
  let status: Guarded<BackupStatus>
  let clock: ArchiverClock
  let clients: ClientWatch
  /// The time until which the last verification of the backup counts as recent.
  ///
  /// After that time, the status shows no restorable window, because objects may have been lost unnoticed.
  let verifiedUntil: Guarded<Instant> = Guarded(.zero)
  /// What cannot be restored because of damage in a backup from which the volume no longer inherits pages.
  let formerSourceDamage: Guarded<(snapshots: [String], problem: String?)?> = Guarded(nil)

  /// Whether new log files and base backups are compressed.
  var compresses: Bool { settings.compresses && Format.layerFoot.allows(2, at: formatLevel) }
  var formatLevel: Int {
    let machines = volume.access.transport.activeFormatLevel ?? FormatLevel.first
    return max(machines, volume.metadata.formatLevel, settings.raisedFormatLevel.withLock { $0 })
  }
  /// The time at which the retention period begins, which a recent jump of the clock has not advanced.
  var retentionStart: UInt64 {
    let (now, jumps) = clock.read()
    return jumps.retentionStart(at: now, retention: settings.window.nanoseconds)
  }
  /// The time against which the expiry of holds is judged.
  var expiryTime: UInt64 {
    let (now, jumps) = clock.read()
    return jumps.expiryTime(at: now, retention: settings.window.nanoseconds)
  }
  /// The manifest of this volume's history.
  var manifest: HistoryManifest {
    HistoryManifest(cluster: settings.cluster, engine: settings.engine, pageSize: volume.pageSize)
  }
  /// The origin and the pages that the volume inherits now, or nil if all pages are its own.
  ///
  /// Decoding the origin cannot fail, because the same bytes were decoded to open the inherited pages.
  var inherited: (origin: VolumeOrigin, source: PastVolume)? {
    guard let inheritedReader = volume.inheritedReader, let source = inheritedReader.pages as? PastVolume,
      let origin = try? VolumeOrigin(decoding: inheritedReader.inheritance.origin)
    else { return nil }
    return (origin, source)
  }

  func warn(_ message: String) { notify(EventNotice(.backupWarning, message)) }
  /// Opens a reader of the volume's pages at the current VDL or later; the caller must close it.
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
  /// Reads the volume's record of its backup history and archiver runs.
  ///
  /// If the record is missing, lost or malformed, the result describes a new history.
  func readLineage() async throws(BackupError) -> VolumeLineage {
    let (volume, new) = (volume, VolumeLineage(history: .random(in: 1...UInt64.max)))
    guard volume.rawPagesInUse(of: VolumeLineage.page.object, from: 0) != nil else { return new }
    let page = try await onThread(throwing: { () throws(BackupError) -> [UInt8] in
      do throws(VolumeError) { return try volume.lineagePage { warnOfNewHistory("it is damaged on all copies") } } catch
      {
        throw BackupError(error)
      }
    })
    guard page.contains(where: { $0 != 0 }) else { return new }
    do throws(DecodeError) { return try VolumeLineage(decoding: page) } catch {
      // Refusing to continue would leave all later commits without a backup.
      warnOfNewHistory("\(error)")
      return new
    }
  }
  private func warnOfNewHistory(_ reason: String) {
    warn(
      "the volume's record of its backup cannot be read (\(reason)), so a new backup begins in "
        + "\(settings.place.address); earlier commits and snapshots remain in the previous one")
  }
  /// Commits the volume's record of its backup history and archiver runs.
  ///
  /// The current time is appended, so that the commit produces a log record even if `lineage` is unchanged.
  /// `BaseBackupWriter` relies on this to begin a base backup in a new log file when the latest is lost or has expired.
  func write(_ lineage: VolumeLineage) async throws(BackupError) {
    let bytes = lineage.encoded + withUnsafeBytes(of: SystemClock.wallClock.littleEndian) { Array($0) }
    try await onThread(throwing: { [volume] () throws(BackupError) in
      do throws(VolumeError) { try volume.writeOwn(bytes, to: VolumeLineage.page) } catch {
        throw BackupError(error)
      }
    })
  }
  /// Passes the history's identifier to `settings.onPosition`, with the volume's last LSN if the writer has stopped.
  func reportPosition(end: LSN?) async {
    guard let report = settings.onPosition else { return }
    let history = status.withLock { $0.history }
    await onThread { report(history, end) }
  }
}
