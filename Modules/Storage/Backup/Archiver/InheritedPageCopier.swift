import BorealisArchive
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

/// Copies the pages that a volume inherits from a backup to its storage nodes, which makes the volume independent.
///
/// If `VolumeOrigin.isCopied` is set, as after a restore or a backtrack, the copy starts at once. Otherwise the volume
/// is a clone that waits until a user requests the copy through `detach`. Each mini-transaction copies one portion of
/// the pages and stores a cursor, from which a later writer resumes.
final class InheritedPageCopier {
  /// The number of portions, of about 4 MiB each, that may have been copied but not yet archived.
  private static let unarchivedPortionsMax = 8

  private let context: ArchiverContext
  private let jobs: ArchiverJobs
  private let progress: ArchiverProgress
  /// The origins for which `retire` has failed and may succeed later.
  private var unretired: [VolumeOrigin] = []

  init(_ context: ArchiverContext, _ jobs: ArchiverJobs, _ progress: ArchiverProgress) {
    (self.context, self.jobs, self.progress) = (context, jobs, progress)
  }
  private var volume: Volume { context.volume }
  private var settings: ArchiverSettings { context.settings }

  /// Publishes the origin, and a copy that needs no request, before the writer accepts clients.
  func showOrigin() {
    guard let (origin, source) = context.inherited else { return }
    let point = ArchivedPoint(commit: origin.commit, run: origin.run)
    context.status.withLock { status in
      status.origin = "\(source.history.place.address), \(point.described)"
      if origin.isCopied { status.copiedBytes = 0 }
    }
  }
  /// Makes a clone copy its inherited pages, even after a restart, and returns whether it inherits any.
  ///
  /// The request is recorded by storing the copy's cursor. It cannot be stored in the page that records the origin
  /// (`Inheritance.headerPage`), because readers interpret any change of that page as the end of the inheritance.
  func detach() async throws(BackupError) -> Bool {
    guard let reader = volume.inheritedReader else { return false }
    try await onVolume { [volume] () throws(VolumeError) in try volume.beginCopy(as: reader) }
    if volume.inheritedReader != nil { context.status.withLock { $0.copiedBytes = $0.copiedBytes ?? 0 } }
    jobs.wake(.copy)
    return true
  }
  /// Copies the inherited pages, and then retries the calls of `retire` that have failed.
  func runJob() async throws(BackupError) {
    try await copyPages()
    var pause = Duration.zero
    while !unretired.isEmpty {
      await jobs.sleep(.copy, for: pause)
      guard !Task.isCancelled else { return }
      await retire(unretired.removeFirst(), isRetry: true)
      pause = min(pause * 2 + .seconds(10), .seconds(3600))
    }
  }
  /// Copies the inherited pages, resuming where an earlier writer stopped, and ends the inheritance.
  private func copyPages() async throws(BackupError) {
    guard let reader = volume.inheritedReader, let (origin, source) = context.inherited else { return }
    if !origin.isCopied, try await !onVolume({ [volume] () throws(VolumeError) in try volume.hasBegunCopy(as: reader) })
    {
      // A clone waits here until `detach` sets `copiedBytes`.
      while context.status.withLock({ $0.copiedBytes }) == nil {
        guard !Task.isCancelled else { return }
        await jobs.sleep(.copy, for: .seconds(3600))
      }
    }
    context.status.withLock { $0.copiedBytes = $0.copiedBytes ?? 0 }
    let (spans, volume) = (differing(from: source, origin), volume)
    let total = try await onThread(throwing: { () throws(BackupError) in
      try spans.count(from: PageID(object: ObjectID(1), index: 0))
    })
    let first = try await onVolume { () throws(VolumeError) in try volume.copyCursor(of: reader) }
    var left = try await onThread(throwing: { () throws(BackupError) in try spans.count(from: first) })
    // The copy is pipelined: portion n + 2 is read while n + 1 is committed and n becomes durable.
    var (reading, committed): (Task<Result<Portion, BackupError>, Never>?, LSN?) = (
      Self.read(from: first, spans, source), nil
    )
    var unarchived: [LSN] = []
    while let portion = try await reading?.value.get() {
      guard !Task.isCancelled else { return }
      context.status.withLock {
        ($0.copiedBytes, $0.bytesToCopy) = (
          (total - min(total, left)) * UInt64(volume.pageSize), total * UInt64(volume.pageSize)
        )
      }
      reading = portion.next.map { Self.read(from: $0, spans, source) }
      committed = try await onVolume { [committed] () throws(VolumeError) in
        let next = portion.next ?? PageID(object: Inheritance.firstReserved, index: 0)
        let lsn = try volume.copy(portion.pages, resumingAt: next, as: reader)
        // Waiting for the previous portion ensures that commits of clients never queue behind more than two portions.
        if let committed { try volume.waitUntilStored(committed) }
        return lsn
      }
      left -= min(left, UInt64(portion.pages.count))
      jobs.setProblem(nil, of: .copy)
      // The copied pages are logged, and the nodes retain only a limited amount of unarchived log. The copy therefore
      // waits for the archiver, to avoid a backup gap. It does not wait while archiving fails, because the source
      // backup may expire meanwhile if no hold could be stored in it. An archiving error is ignored here, because the
      // job that archives the log reports it.
      if settings.isOn, let committed { unarchived.append(committed) }
      if unarchived.count > Self.unarchivedPortionsMax {
        try? await progress.waitForLog(upTo: unarchived.removeFirst(), returnsOnProblem: true)
      }
    }
    try await onVolume { () throws(VolumeError) in try volume.endInheriting(reader) }
    context.status.withLock { ($0.origin, $0.copiedBytes, $0.bytesToCopy) = (nil, nil, nil) }
    context.emit(.copied)
    jobs.wake(.source)
    await retire(origin)
    // Without a backup, no earlier commit needs the kept sources. If they stay, they only take space.
    if !settings.isOn { try? await settings.beside?.deleteKeptSources(of: nil) }
  }
  /// Makes the hold on an origin that the volume no longer inherits expire after the retention period.
  ///
  /// The hold is needed for that long, because earlier commits in the volume's own backup still inherit from the
  /// origin. A failure is reported, and `runJob` retries a transient one. The hold does not expire until an attempt
  /// succeeds.
  func retire(_ origin: VolumeOrigin, isRetry: Bool = false) async {
    var history: BackupHistory?
    do throws(BackupError) {
      history = try await settings.places.history(of: origin, own: settings.place)
      try await history?.retire(origin, after: settings.window, for: settings.cluster, settings.places)
    } catch {
      // The failure is harmless if there is no hold, as after a restore from a read-only destination. If the holds
      // cannot be listed, the hold is assumed to exist.
      let holds = try? await history?.sizes(ArchiveName.hold(origin.hold, at: origin.position))
      guard holds?.isEmpty != true else { return }
      if error.isRetryable { unretired.append(origin) }
      guard !isRetry else { return }
      context.warn(
        "hold '\(origin.hold)' in backup \(hexadecimal(origin.history, digits: 16)) could not be set to expire "
          + "(\(error)); it keeps old objects from being deleted for as long as `borealis backups` lists it")
    }
  }
  /// Starts reading the next portion of inherited pages.
  private static func read(from first: PageID, _ spans: PageSpans, _ source: PastVolume)
    -> Task<Result<Portion, BackupError>, Never>
  {
    Task {
      await onThread {
        Result { () throws(BackupError) in
          var portion = Portion(next: first)
          while let from = portion.next, portion.pages.count * source.pageSize < 4 << 20 {
            let span = try spans.next(from)
            for page in span?.pages ?? [] { portion.pages.append((page, try source.read(page))) }
            portion.next = span?.end
          }
          return portion
        }
      }
    }
  }

  /// Returns the pages whose contents on the nodes may differ from the inherited ones.
  private func differing(from source: PastVolume, _ origin: VolumeOrigin) -> PageSpans {
    // Only a backtrack sets `origin.left`. Any other volume was empty when it began to inherit.
    guard origin.left != nil else { return PageSpans { page throws(BackupError) in try source.span(from: page) } }
    if let changed = source.changed { return PageSpans { changed.span(from: $0) } }
    let live = LivePages(volume: volume, objects: volume.objects)
    return PageSpans { page throws(BackupError) in
      [try source.span(from: page), live.span(from: page)].compactMap(\.self).min { $0.first < $1.first }
    }
  }
  private func onVolume<T: Sendable>(_ body: @escaping @Sendable () throws(VolumeError) -> T) async throws(BackupError)
    -> T
  {
    do { return try await onThread(throwing: body) } catch { throw BackupError(error) }
  }
}

/// The pages of one mini-transaction of the copy, and the page at which the next one begins.
///
/// Nil bytes denote an absent page.
private struct Portion: Sendable {
  var pages: [(page: PageID, bytes: [UInt8]?)] = []
  var next: PageID?
}
