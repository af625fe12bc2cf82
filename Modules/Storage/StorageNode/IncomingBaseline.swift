import BorealisCore
import BorealisWire

/// Pages of a baseline on their way into the page store.
struct IncomingBaseline: Sendable {
  var group: ProtectionGroupID
  var pages: [PageVersion]
  /// Pages of the source whose images were omitted, because the request said that this node has them.
  var unchanged: [PageList.Entry]
  /// The range of pages that the message covers begins after this one; nil: with the first.
  var cursor: PageID?
  /// Pages of this segment, in that range, that the source does not have (any more).
  var drops: [PageID] = []
  /// Whether `drops` is known: only when no page of a fold is on its way to the page store any more.
  var hasDrops = false
  /// Where the copy goes on; nil at the end.
  var next: PageID?
  /// How many pages and drops are staged.
  var position = 0
  /// Whether anything was staged for the job to come.
  var hasStaged = false
  /// Whether all of it is durable.
  var isDone = false
  /// Whether an omitted page is missing here after all, so that the range must be requested again.
  var isOutdated = false

  /// Stages as many pages and drops as the store has room for.
  ///
  /// - Parameters:
  ///   - store: the node's store.
  ///   - baseline: the LSN as of which the source has its pages.
  ///   - pins: the read points whose versions must stay.
  ///   - listed: how many of the store's pages are listed at a time.
  mutating func stage(into store: inout NodeStore, baseline: LSN, pins: [LSN], listed: Int) {
    if !hasDrops {
      // Pages that a fold staged before the copy began would come back after they have been dropped: let them land.
      guard !store.pages.hasStaged, store.pages.flight == nil else { return }
      for entry in unchanged where store.pages.version(group, entry.page) ?? .zero < entry.lsn {
        (isOutdated, isDone) = (true, true)
        return
      }
      drops = absentees(in: store.pages, listed: listed)
      hasDrops = true
    }
    while position < pages.count {
      let version = pages[position]
      // The page here may be as new as the one that came.
      let isStaged =
        (store.pages.version(group, version.page) ?? .zero) >= version.lsn
        || withPadded(version.image, store.pages.pageSize) {
          store.stagePage(group, version.page, lsn: version.lsn, image: $0, pins: pins)
        }
      guard isStaged else { return }
      hasStaged = true
      position += 1
    }
    while position < pages.count + drops.count {
      let page = drops[position - pages.count]
      let isStaged =
        pins.isEmpty
        ? store.stageDrop(group, page) : store.stagePage(group, page, lsn: baseline, image: nil, pins: pins)
      guard isStaged else { return }
      hasStaged = true
      position += 1
    }
    // Where all of it was held already nothing was staged, and no job will come to say that it is done.
    if !hasStaged || (!store.pages.hasStaged && store.pages.flight == nil) { isDone = true }
  }

  /// Takes in that a job with pages has ended; returns how many pages are installed where it has completed the message.
  mutating func jobEnded(succeeded: Bool) -> Int {
    if !succeeded {
      position = 0
      hasStaged = false
    }
    guard hasStaged, hasDrops, position == pages.count + drops.count else { return 0 }
    isDone = true
    return pages.count
  }

  /// The pages of the store, in the range that the message covers, that the source did not list: discarded since.
  private func absentees(in store: borrowing PageStore, listed limit: Int) -> [PageID] {
    guard store.pageCount(of: group) > 0 else { return [] }
    var result: [PageID] = []
    var listed: [PageID] = []
    var from = cursor
    var (k, u) = (0, 0)
    while true {
      listed.removeAll(keepingCapacity: true)
      store.pages(of: group, after: from, limit: limit, into: &listed)
      for page in listed {
        if let next, page > next { return result }
        while k < pages.count, pages[k].page < page { k += 1 }
        while u < unchanged.count, unchanged[u].page < page { u += 1 }
        let isListed = k < pages.count && pages[k].page == page || u < unchanged.count && unchanged[u].page == page
        if !isListed { result.append(page) }
      }
      guard let end = listed.last else { return result }
      from = end
    }
  }
}

/// Lends an image with its trailing zeros put back.
func withPadded<R>(_ image: [UInt8], _ pageSize: Int, _ body: (UnsafeRawBufferPointer) -> R) -> R {
  let used = min(image.count, pageSize)
  return withUnsafeTemporaryAllocation(byteCount: pageSize, alignment: 16) { raw in
    raw.initializeMemory(as: UInt8.self, repeating: 0)
    image.withUnsafeBytes { raw.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[..<used])) }
    return body(UnsafeRawBufferPointer(raw))
  }
}
