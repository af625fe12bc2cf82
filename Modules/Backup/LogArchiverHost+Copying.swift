import BorealisArchive
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

// A restored or backtracked volume gets its inherited pages in the background, and then stands on its own.
extension LogArchiverHost {
  /// Copies what the volume inherits, from where an earlier writer has got to, and ends the inheritance.
  func copyInheritedPages() async throws(BackupError) {
    guard let heir = volume.heir, let source = heir.pages as? PastVolume,
      let origin = try? VolumeOrigin(decoding: heir.inheritance.origin)
    else { return }
    let history = BackupHistory(origin.history, in: try settings.places.place(at: origin.address, own: settings.place))
    let point = ArchivedPoint(commit: origin.commit, run: origin.run)
    shown.withLock { $0.origin = "\(history.place.address), \(point.described)" }
    guard origin.isCopied else { return }
    let (spans, volume) = (try await differing(from: source, origin, history), volume)
    let total = try await onThread(throwing: { () throws(BackupError) in
      try spans.count(from: PageID(object: ObjectID(1), index: 0))
    })
    var next: PageID? = try await onVolume { () throws(VolumeError) in try volume.copyCursor(of: heir) }
    var left = try await onThread(throwing: { [next] () throws(BackupError) in try next.map(spans.count) ?? 0 })
    while let first = next {
      guard !Task.isCancelled else { return }
      shown.withLock {
        ($0.copiedBytes, $0.bytesToCopy) = (
          (total - min(total, left)) * UInt64(volume.pageSize), total * UInt64(volume.pageSize)
        )
      }
      let step = try await onThread(throwing: { () throws(BackupError) in
        try Self.copy(from: first, spans, source, volume, heir)
      })
      (next, left) = (step.next, left - min(left, UInt64(step.pages)))
      note(nil, of: "copy")
    }
    try await onVolume { () throws(VolumeError) in try volume.endInheriting(heir) }
    shown.withLock { ($0.origin, $0.copiedBytes, $0.bytesToCopy) = (nil, nil, nil) }
    tell(.copied)
    await retire(origin)
  }
  /// The volume no longer inherits `origin`.
  ///
  /// Where the hold cannot be ended, it stays, and `backups` shows it.
  package func retire(_ origin: VolumeOrigin) async {
    guard let place = try? settings.places.place(at: origin.address, own: settings.place) else { return }
    try? await BackupHistory(origin.history, in: place).retire(
      origin, after: settings.window, for: settings.cluster, settings.places)
  }
  /// Copies some megabytes, and waits until they are durable: commits of clients never queue behind more than that.
  private static func copy(
    from first: PageID, _ spans: Spans, _ source: PastVolume, _ volume: Volume, _ heir: Heir
  ) throws(BackupError) -> (next: PageID?, pages: Int) {
    var (pages, next): ([(page: PageID, bytes: [UInt8]?)], PageID?) = ([], first)
    while let from = next, pages.count * volume.pageSize < 4 << 20 {
      let span = try spans.next(from)
      for page in span?.pages ?? [] { pages.append((page, try source.read(page))) }
      next = span?.end
    }
    do throws(VolumeError) {
      try volume.waitUntilDurable(
        try volume.copy(pages, goingOnAt: next ?? PageID(object: Inheritance.firstReserved, index: 0), as: heir))
    } catch { throw BackupError(error) }
    return (next, pages.count)
  }

  /// The pages in which the nodes may differ from what the volume inherits.
  private func differing(from source: PastVolume, _ origin: VolumeOrigin, _ history: BackupHistory)
    async throws(BackupError) -> Spans
  {
    guard let left = origin.left else { return Spans { page throws(BackupError) in try source.span(from: page) } }
    // After a backtrack those are the pages that the log has changed since, where the nodes had all pages at its
    // target.
    let steps = Array(try await history.map().steps(backFrom: left).prefix { $0.upTo > origin.commit.lsn })
    if !source.inherits, steps.last?.layer.after.lsn ?? left.lsn <= origin.commit.lsn {
      let indexes = try await sideBySide(steps) { step async throws(BackupError) in
        try await history.index(of: step.layer.name, size: step.layer.size)
      }
      return Spans { page in indexes.compactMap { $0.span(from: page) }.min { $0.first < $1.first } }
    }
    let live = LivePages(volume: volume, objects: volume.objects)
    return Spans { page throws(BackupError) in
      [try source.span(from: page), live.span(from: page)].compactMap(\.self).min { $0.first < $1.first }
    }
  }
  private func onVolume<T: Sendable>(_ body: @escaping @Sendable () throws(VolumeError) -> T) async throws(BackupError)
    -> T
  {
    do { return try await onThread(throwing: body) } catch { throw BackupError(error) }
  }
}

/// Pages in ascending order, without those that are never inherited.
///
/// Its calls block.
private struct Spans: Sendable {
  let find: @Sendable (PageID) throws(BackupError) -> PageSpan?

  func next(_ page: PageID) throws(BackupError) -> PageSpan? {
    try find(page).flatMap { $0.first.object < Inheritance.firstReserved ? $0 : nil }
  }
  func count(from first: PageID) throws(BackupError) -> UInt64 {
    var (count, page) = (UInt64(0), first)
    while let span = try next(page) { (count, page) = (count + UInt64(span.count), span.end) }
    return count
  }
}
