import BorealisCore

/// Detects sequential scans and determines which pages to prefetch for them.
///
/// It tracks a few sequences of accesses (`Stream`, unrelated to the log stream) and replaces the least recently used
/// one. A stream counts as sequential once `threshold` ascending accesses have followed its first. Small gaps, such as
/// the inner pages of a B-tree, are allowed. The next `window` pages are then requested in runs of consecutive pages,
/// and the window is refilled when half of it has been consumed. If read latency is high, the window of a long scan
/// grows so that the scan does not use up its prefetched pages before the next ones arrive.
///
/// Sequential overwrites of uncached pages are tracked in the same way, because the writer needs a page's old version
/// to log only the changed bytes (a delta) instead of a full image. This matters when PostgreSQL sets hint bits after a
/// bulk load: it reads the pages from the kernel's cache, so the volume sees only the writes.
struct ReadAhead: Sendable {
  /// How a page that is overwritten completely compares with its cached version.
  enum Overwrite { case uncached, similar, unlike }
  private struct Stream: Sendable {
    var object: ObjectID
    /// The index that follows the last page accessed.
    var next: UInt64
    /// The index below which pages have been requested or needed no request.
    var asked: UInt64
    var inOrder: Int
    var usedAt: UInt64
    var isWriting: Bool
    /// A counter that rises for each overwrite logged as an image and falls for each one logged as a delta.
    ///
    /// Overwrites of uncached pages do not count. While the counter is at least `runMax`, nothing is prefetched,
    /// because the old versions do not make the records smaller.
    var unlike = 0
  }
  /// The number of ascending accesses, not counting the first, after which a stream counts as sequential.
  private static let threshold: Int = 4
  /// The maximum number of pages that a sequential access may skip.
  private static let gapMax: UInt64 = 4
  private static let replacedMax = 512
  /// `windows` grows by one for every `windowLatency` nanoseconds of read latency, up to `windowsMax`.
  private static let (windowLatency, windowsMax): (UInt64, UInt64) = (500_000, 4)

  /// The prefetch distance in pages before it grows for a long scan; 0 disables read-ahead.
  private(set) var window = 0
  private let windowMax: Int
  private let streamsMax: Int
  /// The maximum number of pages in one request.
  private let runMax: Int
  /// The upper limit of the prefetch distance in pages, which is an eighth of the cache.
  private var share = 0
  /// The factor by which the prefetch distance of long scans exceeds `window`, given the current read latency.
  private var windows = 1
  private var streams: [Stream] = []
  /// The streams that were replaced, each in the slot of the page with which it would continue.
  ///
  /// Every random access starts a stream, so concurrent clients replace that of a scan whenever it waits for storage.
  private var replaced: [Stream?] = []
  private var clock: UInt64 = 0
  /// The index of the stream whose window needs refilling.
  private var dueStream: Int?
  /// Whether the driver has been notified that a prefetch is due.
  private var isNotified = false

  init(window: Int, capacity: Int, limits: VolumeLimits = VolumeLimits()) {
    (windowMax, streamsMax, runMax) = (window, limits.scans, limits.runPages)
    fit(capacity: capacity)
  }
  /// Limits the window for a cache of `capacity` pages.
  mutating func fit(capacity: Int) {
    share = capacity / 8
    window = min(windowMax, share)
  }
  /// Fits the window of long scans to the time that the read of one page takes, in nanoseconds.
  mutating func fit(latency: UInt64) { windows = Int(min(Self.windowsMax, latency / Self.windowLatency + 1)) }
  /// Returns the prefetch distance of a stream.
  ///
  /// It starts at `window`. Once the scan has accessed more pages than that, it equals their number, up to the smaller
  /// of `window * windows` and `share`.
  private func window(of stream: Stream) -> Int { min(share, window * windows, max(window, stream.inOrder)) }

  /// Records a read of a page.
  mutating func note(_ page: PageID) { note(page, nil) }
  /// Records a write of a whole page.
  mutating func noteOverwrite(_ page: PageID, _ overwrite: Overwrite) { note(page, overwrite) }

  private mutating func note(_ page: PageID, _ overwrite: Overwrite?) {
    guard window > 0 else { return }
    clock += 1
    let isWriting = overwrite != nil
    for i in streams.indices where streams[i].object == page.object && streams[i].isWriting == isWriting {
      // A repeated access to the same page does not advance the stream.
      if page.index &+ 1 == streams[i].next { return }
      guard page.index >= streams[i].next, page.index - streams[i].next <= ReadAhead.gapMax else { continue }
      return advance(i, to: page, overwrite)
    }
    let slot = Self.slot(page.object, page.index)
    if !replaced.isEmpty, let old = replaced[slot],
      (old.object, old.next, old.isWriting) == (page.object, page.index, isWriting)
    {
      replaced[slot] = nil
      let i = add(old)
      return advance(i, to: page, overwrite)
    }
    guard overwrite == nil || overwrite == .uncached else { return }
    let next = page.index &+ 1
    _ = add(Stream(object: page.object, next: next, asked: next, inOrder: 0, usedAt: clock, isWriting: isWriting))
  }
  private mutating func advance(_ i: Int, to page: PageID, _ overwrite: Overwrite?) {
    streams[i].next = page.index &+ 1
    streams[i].inOrder += 1
    streams[i].usedAt = clock
    if overwrite == .unlike { streams[i].unlike += 1 }
    if overwrite == .similar { streams[i].unlike = max(0, streams[i].unlike - 1) }
    if wants(i, half: true) { dueStream = i }
  }
  /// Adds a stream, if necessary in place of the least recently used one, and returns its index.
  private mutating func add(_ new: Stream) -> Int {
    guard streams.count == streamsMax else {
      streams.append(new)
      return streams.count - 1
    }
    var oldest = 0
    for i in streams.indices where streams[i].usedAt < streams[oldest].usedAt { oldest = i }
    if dueStream == oldest { dueStream = nil }
    if replaced.isEmpty { replaced = Array(repeating: nil, count: Self.replacedMax) }
    let old = exchange(&streams[oldest], with: new)
    replaced[Self.slot(old.object, old.next)] = old
    return oldest
  }
  private static func slot(_ object: ObjectID, _ index: UInt64) -> Int {
    Int((object.value &* 97 &+ index) % UInt64(replacedMax))
  }
  /// Returns whether stream `i` qualifies for prefetching and less than its window has been requested ahead of it.
  ///
  /// With `half`, the limit is half of the window.
  private func wants(_ i: Int, half: Bool) -> Bool {
    let (stream, window) = (streams[i], window(of: streams[i]))
    guard stream.inOrder >= ReadAhead.threshold, stream.unlike < runMax,
      stream.next < .max - UInt64(2 * window)
    else { return false }
    return max(stream.asked, stream.next) < stream.next + UInt64(half ? (window + 1) / 2 : window)
  }

  /// Returns true once each time a prefetch becomes due; the caller must then arrange for `next()` to be called.
  mutating func takePrefetchDue() -> Bool {
    guard dueStream != nil, !isNotified else { return false }
    isNotified = true
    return true
  }
  /// Rearms the notification after a prefetch could not be sent, so that the next page access triggers it again.
  mutating func postpone() { isNotified = false }

  /// Returns up to `runMax` pages to prefetch and marks them as requested, or returns nil if none are due.
  mutating func next() -> Range<PageID>? {
    guard let i = dueStream, wants(i, half: false) else {
      dueStream = nil
      isNotified = false
      return nil
    }
    let start = max(streams[i].asked, streams[i].next)
    let end = min(start + UInt64(runMax), streams[i].next + UInt64(window(of: streams[i])))
    streams[i].asked = end
    let object = streams[i].object
    return PageID(object: object, index: start)..<PageID(object: object, index: end)
  }
  /// Marks the pages from `index` on as unrequested, when the caller has requested only part of a range from `next()`.
  mutating func giveBack(_ object: ObjectID, from index: UInt64) {
    guard let i = dueStream, streams[i].object == object else { return }
    streams[i].asked = min(streams[i].asked, max(index, streams[i].next))
  }
  /// Returns the run to fetch for a cache miss in a sequential scan, or nil if no prefetch is due.
  ///
  /// The pages that follow a missing one are probably missing too. The whole run is marked as requested.
  mutating func follows(_ page: PageID) -> Range<PageID>? {
    guard window > 0 else { return nil }
    for i in streams.indices where streams[i].object == page.object && streams[i].next == page.index &+ 1 {
      if streams[i].isWriting { continue }
      guard wants(i, half: false) else { return nil }
      // `asked` does not move back, so `next()` does not request pages again that were prefetched and then evicted.
      let end = page.index + UInt64(min(runMax, window))
      streams[i].asked = max(streams[i].asked, end)
      return page..<PageID(object: page.object, index: end)
    }
    return nil
  }
}
