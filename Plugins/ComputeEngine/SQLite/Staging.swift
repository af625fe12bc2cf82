import BorealisCore
import BorealisFileSystem
import BorealisVolume

/// The pages that a transaction has written, private until it commits: in memory, or in a temporary file.
///
/// Pages have the volume's page size, regardless of the database's. A `Staging` is used by only one connection. To
/// *spill* is to move the pages from memory to the temporary file.
final class Staging {
  /// The size of a slab, which is one allocation that is divided into slots for pages.
  private static let slabBytes = 1 << 20

  private let pageSize: Int
  private let pagesPerSlab: Int
  private var slabs: [UnsafeMutableRawPointer] = []
  private var slots: [UInt64: Int] = [:]
  /// The page number in each slot, or nil if the page was truncated.
  private var pages: [UInt64?] = []
  /// The spill file, which stores each page at its offset in the database file.
  private var file: TemporaryFile?
  /// The pages in `file`.
  ///
  /// If a page is also in memory, that version is newer.
  private var spilled = PageSet()
  /// The number of staged pages, in memory and in the temporary file.
  private(set) var count = 0
  /// The size of the database file in bytes as the transaction sees it, or nil if it is unchanged.
  var size: UInt64?
  /// The smallest size to which the transaction has truncated the database file, or `UInt64.max` if there is none.
  ///
  /// Unstaged bytes beyond it read as zeros.
  private(set) var kept = UInt64.max

  init(pageSize: Int) {
    self.pageSize = pageSize
    pagesPerSlab = max(1, Staging.slabBytes / pageSize)
  }
  deinit { for slab in slabs { slab.deallocate() } }

  /// Forgets everything; the memory of a small transaction is kept for the next one.
  func removeAll() {
    guard !pages.isEmpty || size != nil || isLarge else { return }
    (file, spilled, count) = (nil, PageSet(), 0)
    while slabs.count > 1 { slabs.removeLast().deallocate() }
    slots.removeAll(keepingCapacity: pages.count <= pagesPerSlab)
    pages.removeAll(keepingCapacity: pages.count <= pagesPerSlab)
    size = nil
    kept = .max
  }
  /// Whether the transaction has changed nothing.
  var isEmpty: Bool { count == 0 && size == nil }
  /// Whether the transaction has spilled, in which case it is committed as a large commit.
  var isLarge: Bool { file != nil }
  /// Whether the next page would be the first of a slab.
  var isAtEndOfSlab: Bool { pages.count % pagesPerSlab == 0 }
  /// Bytes of pages in memory.
  var bytes: Int { pages.count * pageSize }

  private func pointer(_ slot: Int) -> UnsafeMutableRawBufferPointer {
    UnsafeMutableRawBufferPointer(
      start: slabs[slot / pagesPerSlab] + slot % pagesPerSlab * pageSize, count: pageSize)
  }
  func contains(_ page: UInt64) -> Bool { slots[page] != nil || spilled.contains(page) }
  /// Reads a page from the temporary file, or returns false if it is not there; the page must not be in memory.
  func readSpilled(_ page: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> Bool {
    guard let file, spilled.contains(page) else { return false }
    try file.read(at: page * UInt64(pageSize), into: buffer)
    return true
  }
  /// Moves all pages to the temporary file, and frees all slabs except one, which is reused for further pages.
  ///
  /// On failure, the pages stay in memory.
  func spill() throws(VolumeError) {
    if file == nil { file = try TemporaryFile() }
    var slot = 0
    while slot < pages.count {
      var end = slot + 1
      defer { slot = end }
      guard let page = pages[slot] else { continue }
      while end < pages.count, end % pagesPerSlab != 0, pages[end] == page + UInt64(end - slot) { end += 1 }
      let run = UnsafeRawBufferPointer(start: pointer(slot).baseAddress, count: (end - slot) * pageSize)
      try file?.write(at: page * UInt64(pageSize), run)
    }
    for case let page? in pages { spilled.insert(page) }
    while slabs.count > 1 { slabs.removeLast().deallocate() }
    slots.removeAll(keepingCapacity: true)
    pages.removeAll(keepingCapacity: true)
  }
  /// Returns the pages that are staged, or were zeroed by truncating and then extending the file.
  func changed(oldSize: UInt64, newSize: UInt64) -> PageSet {
    var all = spilled
    for case let page? in pages { all.insert(page) }
    for page in emptied(oldSize: oldSize, newSize: newSize) { all.insert(page) }
    return all
  }
  /// Returns the pages that were zeroed by truncating and then extending the file.
  private func emptied(oldSize: UInt64, newSize: UInt64) -> Range<UInt64> {
    guard kept < min(oldSize, newSize) else { return 0..<0 }
    let size = UInt64(pageSize)
    return ((kept + size - 1) / size)..<((min(oldSize, newSize) + size - 1) / size)
  }
  /// A page that was staged and is in memory.
  func find(_ page: UInt64) -> UnsafeMutableRawBufferPointer? { slots[page].map { pointer($0) } }
  /// Stages a page that is not in memory, with the bytes that `fill` gives it.
  ///
  /// The page is registered only after `fill` has succeeded, so `fill` can still read the page's previous contents.
  func add(
    _ page: UInt64, fill: (UnsafeMutableRawBufferPointer) throws(VolumeError) -> Void
  ) throws(VolumeError) -> UnsafeMutableRawBufferPointer {
    let slot = pages.count
    if slot == slabs.count * pagesPerSlab {
      // Use malloc's default alignment, because repeatedly freeing and allocating page-aligned slabs makes the heap
      // grow with each spill.
      slabs.append(.allocate(byteCount: pagesPerSlab * pageSize, alignment: 16))
    }
    let target = pointer(slot)
    try fill(target)
    if !spilled.contains(page) { count += 1 }
    pages.append(page)
    slots[page] = slot
    return target
  }
  /// Drops the staged pages beyond `size`.
  ///
  /// The caller must zero the remainder of a partial last page.
  func truncate(to size: UInt64) {
    self.size = size
    kept = min(kept, size)
    let end = (size + UInt64(pageSize) - 1) / UInt64(pageSize)
    for slot in pages.indices {
      guard let page = pages[slot], page >= end else { continue }
      pages[slot] = nil
      slots[page] = nil
    }
    spilled.removeAll(from: end)
    count = spilled.count + slots.keys.count { !spilled.contains($0) }
  }
  /// Adds the pages in memory to a mini-transaction, and pages of zeros where the file was truncated and then extended.
  func write(to object: ObjectID, oldSize: UInt64, newSize: UInt64, into transaction: inout MiniTransaction) {
    transaction.reserve(pages: slots.count)
    for slot in pages.indices {
      guard let page = pages[slot] else { continue }
      transaction.write(PageID(object: object, index: page), at: 0, UnsafeRawBufferPointer(pointer(slot)))
    }
    let emptied = emptied(oldSize: oldSize, newSize: newSize)
    guard !emptied.isEmpty else { return }
    let zeros = [UInt8](repeating: 0, count: pageSize)
    for page in emptied where slots[page] == nil {
      transaction.write(PageID(object: object, index: page), at: 0, zeros)
    }
  }
}
