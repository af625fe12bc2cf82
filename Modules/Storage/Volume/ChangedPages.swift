import BorealisCore

/// The pages that a reader's stream has changed, each with the LSN of its last change.
struct ChangedPages: Sendable {
  /// The number of pages above which all changes are forgotten, which bounds the memory if `forget` is never called.
  private static let countMax = 1 << 20

  private var last: [PageID: LSN] = [:]
  /// The LSN after which every change is recorded in `last`, or nil while the stream is interrupted.
  private var since: LSN?

  init(since: LSN?) { self.since = since }

  mutating func restart(at lsn: LSN?) { self = ChangedPages(since: lsn) }
  mutating func note(_ page: PageID, at lsn: LSN) {
    last[page] = lsn
    if last.count > Self.countMax { restart(at: lsn) }
  }
  mutating func forget(upTo lsn: LSN) {
    guard let known = since, known < lsn else { return }
    last = last.filter { $0.value > lsn }
    since = lsn
  }
  /// Returns whether a page was changed after `lsn`, or nil if that is not known.
  func contains(_ page: PageID, after lsn: LSN) -> Bool? {
    guard let since, since <= lsn else { return nil }
    return last[page, default: .zero] > lsn
  }
  /// Returns the pages that were changed after `lsn` in no particular order, or nil if they are not all known.
  func pages(after lsn: LSN) -> [PageID]? {
    guard let since, since <= lsn else { return nil }
    return last.compactMap { $0.value > lsn ? $0.key : nil }
  }
}
