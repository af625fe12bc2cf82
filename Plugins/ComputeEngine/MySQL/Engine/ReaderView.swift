#if MySQL
  import BorealisCore
  import BorealisDatabaseServer
  import BorealisFileSystem
  import BorealisSystem
  import BorealisVolume
  import BorealisVolumeHost

  /// A reader's view of the volume, with the thread that advances its read point.
  ///
  /// The view shows the files as they were when it was created, with the reader's own changes on top. Storage cannot
  /// keep an old read point for long. The read point therefore moves forward regularly. To keep the files unchanged,
  /// `ViewPreserver` first copies into the overlay the old versions of the pages that the writer has changed. The pages
  /// in the overlay are called private pages.
  final class ReaderView: Sendable {
    /// The read point moves after this time, or sooner once the writer has sent `stepBytes`.
    private static let stepMilliseconds: UInt64 = 10_000
    /// The bytes of stream after which the read point moves.
    ///
    /// The value is low so that the read point moves before it expires, which happens after a few hundred MiB of later
    /// log records, and sooner on small disks.
    private static let stepBytes: UInt64 = 16 << 20

    private struct State: Sendable {
      var isEnded = false
      var failure: String?
      /// The time up to which the reader's server has replayed all commits from the writer's binary log.
      var appliedUpTo = Instant.zero
    }
    let files: VolumeFileSystem
    /// Keeps the server from replaying DDL whose result could differ from the writer's, as with a default of `UUID()`.
    let alterations = AlterationGuard()
    /// The size of the private pages at which the view should be replaced.
    let limit: UInt64
    let warmer = CacheWarmer()
    private let reader: VolumeReaderHost
    private let overlay: OverlaySpace
    private let state = Guarded(State())
    private let signal = ThreadSignal()

    /// Opens a view at a new read point, with its private pages on the disk that holds `directory`.
    init(_ reader: VolumeReaderHost, in directory: String, limit wanted: ByteCount?, at point: () -> ReadPointSpace)
      throws
    {
      var disk = statvfs()
      let free = statvfs(directory, &disk) == 0 ? UInt64(disk.f_bavail) * UInt64(disk.f_frsize) : 0
      reader.trackChanges()
      self.reader = reader
      overlay = OverlaySpace(
        on: point(), limit: ByteCount(max(256 << 20, free / 4)),
        spill: try SpillFile(in: directory, pageSize: reader.pageSize))
      files = try VolumeFileSystem.mount(overlay)
      let preserver = try ViewPreserver(files, on: overlay)
      limit = min(wanted?.value ?? max(1 << 30, preserver.sharedBytes / 4), overlay.limit.value / 2)
      _ = WorkerThread("reader view") { [self] in run(preserver) }
    }
    func end() {
      state.withLock { $0.isEnded = true }
      alterations.end()
      warmer.end()
      signal.raise()
    }
    /// Starts loading the tablespaces into the volume's page cache, which a replacement of the server keeps.
    func warmCache(cacheBytes: UInt64) {
      warmer.start { [overlay] in
        try WarmingPlan(.readOnly(on: overlay.base), budget: cacheBytes / 16 * 15) {
          $0.description.hasSuffix(".ibd")
        }
      } load: { [files] region in
        // An error only skips the region, because a query that needs the data gets the error from its own read.
        guard let file = try? files.open(region.inode) else { return }
        defer { try? files.close(file) }
        // The view would have to preserve a dropped table for as long as it is open.
        guard (try? files.attributes(of: file))?.links != 0 else { return }
        _ = try? files.read(file, at: region.number * FileRegion.bytes, count: Int(FileRegion.bytes))
      }
    }

    var privateBytes: UInt64 { overlay.statistics.bytes }
    /// The reason why the read point can no longer move, if there is one.
    var failure: String? { state.withLock { $0.failure } }
    /// Whether the read point has expired, so that only private pages can be read.
    var isExpired: Bool {
      // `lowestReadPoint` includes the view's read point until it expires, so a higher value shows that it has expired.
      let kept = reader.lowestReadPoint
      return reader.isAttached && readPoint < kept
    }
    private var readPoint: LSN { (overlay.base as? ReadPointSpace)?.readPoint ?? .zero }
    func note(appliedUpTo time: Instant) { state.withLock { $0.appliedUpTo = time } }

    private func run(_ preserver: ViewPreserver) {
      var (streamed, movedAt, failures) = (reader.statistics.streamBytes, SystemClock.now, 0)
      while wait(milliseconds: reader.statistics.streamBytes == streamed ? 500 : 100) {
        let (now, total) = (SystemClock.now, reader.statistics.streamBytes)
        guard reader.isAttached, reader.appliedVDL > readPoint,
          total - streamed > Self.stepBytes || now >= movedAt.advanced(byMilliseconds: Self.stepMilliseconds)
        else { continue }
        let next = ReadPointSpace(reader)
        // Wait briefly for the reader's server to replay the writer's commits, because the pages of a table that the
        // writer has dropped need not be copied once the reader has dropped it too.
        while state.withLock({ $0.appliedUpTo < now }), SystemClock.now < now.advanced(byMilliseconds: 3000),
          reader.statistics.streamBytes - total < Self.stepBytes
        {
          guard wait(milliseconds: 20) else { return }
        }
        guard let changed = reader.pagesChanged(after: readPoint) else {
          let failure = "its stream of the volume's changes was interrupted, or a restore has finished copying"
          return state.withLock { $0.failure = failure }
        }
        do throws(FileSystemError) {
          try preserver.advance(to: next, changed: changed)
          (streamed, movedAt, failures) = (total, now, 0)
        } catch {
          failures += 1
          if failures == 3 { return state.withLock { $0.failure = "its view could not follow the volume (\(error))" } }
        }
      }
    }
    /// Waits, and returns whether the view is still in use.
    private func wait(milliseconds: UInt64) -> Bool {
      signal.wait(milliseconds: milliseconds)
      return !state.withLock { $0.isEnded }
    }
  }
#endif
