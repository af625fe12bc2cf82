import BorealisCore
import BorealisWire

/// One reply of a page copy from a peer (see `PageCopier`), and the progress of installing its pages.
struct IncomingBaseline: Sendable {
  var group: ProtectionGroupID
  var pages: [PageVersion]
  /// The pages whose images the sending peer (the *source*) omitted, because the request said that this node already
  /// has them.
  var unchanged: [PageList.Entry]
  /// Whether `unchanged` also lists pages that the source cannot read.
  var hasUnreadable: Bool
  /// The pages of `unchanged` that this node lacks, which get placeholders; they are computed together with `drops`.
  var missing: [PageList.Entry] = []
  /// The reply covers the pages after this one, or starts at the first page if this is nil.
  var cursor: PageID?
  /// The local pages in the covered range that the source does not have, and that must therefore be removed.
  var drops: [PageID] = []
  /// Whether `drops` has been computed, which has to wait until all pages staged by coalescing are installed.
  var hasDrops = false
  /// The cursor for the next request, or nil if this is the last reply.
  var next: PageID?
  /// How many entries of `pages`, then of `drops`, and then of `missing` are staged.
  var position = 0
  /// Whether `position` has advanced, so that there may be staged changes that a page job must make durable.
  var hasStaged = false
  /// Whether the reply needs no more work, because its contents are durable or it is outdated.
  var isDone = false
  /// Whether the reply is outdated, because this node's version of a page in `unchanged` is missing or too old.
  ///
  /// The reply's range of pages must then be requested again.
  var isOutdated = false
  /// Whether the reply is not installed, because a log may still rebuild the pages that the source cannot read.
  var isDeclined: Bool = false

  /// Computes `drops` and `missing`, and returns whether the reply can now be staged.
  ///
  /// `listed` is the number of local pages to list at a time.
  mutating func findDrops(in store: borrowing NodeStore, pins: [LSN], listed: Int) -> Bool {
    // Pages that coalescing staged before the copy began must be installed first. Otherwise they could reappear after
    // they have been dropped.
    guard !store.pages.hasStaged, store.pages.flight == nil else { return false }
    for entry in unchanged {
      let local = store.pages.version(group, entry.page)
      if local ?? .zero < entry.lsn { missing.append(entry) }
    }
    guard missing.isEmpty || hasUnreadable && pins.isEmpty else {
      (isOutdated, isDone) = (true, true)
      return false
    }
    drops = unlistedPages(in: store.pages, listed: listed)
    hasDrops = true
    return true
  }

  /// Stages as many pages and removals as fit in the next job.
  ///
  /// - Parameters:
  ///   - store: The node's store.
  ///   - baseline: The LSN up to which the source's pages include all records.
  ///   - pins: The read points whose page versions must be kept.
  ///   - damages: The list to which the placeholders are added.
  mutating func stage(into store: inout NodeStore, baseline: LSN, pins: [LSN], _ damages: inout DamageList) {
    while position < pages.count {
      let version = pages[position]
      // The local version may already be at least as new as the received one.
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
      // If there are pins, a tombstone is staged instead of a removal, so that the pinned versions stay readable.
      let page = drops[position - pages.count]
      let isStaged =
        pins.isEmpty
        ? store.stageDrop(group, page) : store.stagePage(group, page, lsn: baseline, image: nil, pins: pins)
      guard isStaged else { return }
      hasStaged = true
      position += 1
    }
    for entry in missing.dropFirst(position - pages.count - drops.count) {
      guard store.pages.stagePlaceholder(group, entry.page, lsn: entry.lsn) else { return }
      damages.foundDamage(page: entry.page, lsn: entry.lsn, group: group, store)
      hasStaged = true
      position += 1
    }
    // If the store already had everything, nothing was staged, and no job will end to mark the reply as done.
    if !hasStaged || (!store.pages.hasStaged && store.pages.flight == nil) { isDone = true }
  }

  /// Handles the end of a page job, and returns the number of installed pages if that job completed the reply.
  mutating func jobEnded(succeeded: Bool) -> Int {
    if !succeeded {
      position = 0
      hasStaged = false
    }
    guard hasStaged, hasDrops, position == pages.count + drops.count + missing.count else { return 0 }
    isDone = true
    return pages.count
  }

  /// Returns the local pages in the covered range that the source did not list, which means that they were discarded.
  private func unlistedPages(in store: borrowing PageStore, listed limit: Int) -> [PageID] {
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

/// Calls `body` with the image padded with zeros to the page size.
func withPadded<R>(_ image: [UInt8], _ pageSize: Int, _ body: (UnsafeRawBufferPointer) -> R) -> R {
  let used = min(image.count, pageSize)
  return withUnsafeTemporaryAllocation(byteCount: pageSize, alignment: 16) { raw in
    raw.initializeMemory(as: UInt8.self, repeating: 0)
    image.withUnsafeBytes { raw.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[..<used])) }
    return body(UnsafeRawBufferPointer(raw))
  }
}
