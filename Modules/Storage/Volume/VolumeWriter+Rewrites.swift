import BorealisCore
import BorealisWire

/// The cached pages that a writer logs again, because a storage node can neither rebuild them nor get them from a peer.
///
/// An image makes the earlier records of a page unnecessary, for the nodes, the readers and the backup alike.
struct PageRewrites: Sendable {
  /// The maximum number of pages in `due` and in `logged`; the nodes repeat a request that is dropped.
  fileprivate static let pagesMax: Int = 1024

  fileprivate var due: [PageID] = []
  /// For the pages that were rewritten last, the LSN of the image and that of the version which it repeats.
  fileprivate var logged = ClockCache<PageID, (image: LSN, repeats: LSN)>(capacity: pagesMax)

  var isEmpty: Bool { due.isEmpty }
}

extension VolumeWriter {
  /// Notes that a node cannot produce a version of a page, unless this writer has rewritten the page since then.
  mutating func requestRewrite(of page: PageID, lost version: LSN) {
    guard !isMirroring, pages.cache.contains(page), rewrites.logged.find(page)?.image ?? .zero <= version,
      rewrites.due.count < PageRewrites.pagesMax, !rewrites.due.contains(page)
    else { return }
    rewrites.due.append(page)
  }
  /// Returns a version of a page if the cache has it intact.
  ///
  /// A node whose log is full cannot receive an image record, but can still install such a version.
  mutating func cachedImage(of page: PageID, version: LSN) -> [UInt8]? {
    guard let frame = pages.intactFrame(of: page, head: vdl) else { return nil }
    let lsn: LSN = pages.cache.lsn(frame)
    guard lsn == version || rewrites.logged.find(page).map({ $0 == (lsn, version) }) == true else { return nil }
    return Array(pages.cache.contents(frame))
  }

  /// Commits an image of the next page that the nodes need, if its cached version matches its checksum.
  ///
  /// The driver calls this with each tick until it returns nil. The contents of the volume do not change.
  ///
  /// - Returns: The page, and the LSN of the consistency point.
  package mutating func rewriteNextPage(timestamp: UInt64, now: Instant, into e: inout VolumeEffects)
    -> (page: PageID, lsn: LSN)?
  {
    while let page = rewrites.due.popLast() {
      // A write to a discarded extent would map it again.
      guard isMapped(page), let frame = pages.intactFrame(of: page, head: vdl) else { continue }
      let previous: LSN = pages.cache.lsn(frame)
      var transaction = MiniTransaction(pageSize: configuration.pageSize)
      transaction.write(page, at: 0, pages.cache.contents(frame))
      transaction.logsImages = true
      guard let lsn = try? commit(transaction, timestamp: timestamp, now: now, into: &e) else {
        // The writer is fenced or under back-pressure, and the nodes repeat their requests.
        rewrites.due.removeAll()
        return nil
      }
      rewrites.logged.insert((image: lsn, repeats: previous), for: page, isReferenced: true)
      e.notices.append(.pageRewritten)
      return (page, lsn)
    }
    return nil
  }
}
