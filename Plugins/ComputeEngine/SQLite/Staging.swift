import BorealisCore
import BorealisFileSystem
import BorealisVolume

/// The pages that a transaction has written, private until it commits: in memory, or in a temporary file.
///
/// Pages of the volume, whatever the page size of the database is. Used by one connection at a time.
final class Staging {
  /// Bytes that are allocated together.
  private static let slabBytes = 1 << 20

  private let pageSize: Int
  private let pagesPerSlab: Int
  private var slabs: [UnsafeMutableRawPointer] = []
  private var places: [UInt64: Int] = [:]
  /// The page in each place; nil where it was cut off.
  private var pages: [UInt64?] = []
  /// Where pages go that memory has no room for, each at its place in the database file.
  private var file: TemporaryFile?
  /// The pages in `file`; of one that is in memory too, that version is newer.
  private var spilled = PageSet()
  /// Pages that are staged, in memory or not.
  private(set) var count = 0
  /// The file's size as the transaction sees it; nil: as it was.
  var size: UInt64?
  /// Bytes of the file below which what is not staged is as it was: beyond, it was cut off, and reads as zeros.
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
    places.removeAll(keepingCapacity: pages.count <= pagesPerSlab)
    pages.removeAll(keepingCapacity: pages.count <= pagesPerSlab)
    size = nil
    kept = .max
  }
  /// Whether the transaction has changed nothing.
  var isEmpty: Bool { count == 0 && size == nil }
  /// Whether it has outgrown memory, and so one mini-transaction.
  var isLarge: Bool { file != nil }
  /// Whether the next page needs another slab, or a `spill`.
  var isAtEndOfSlab: Bool { pages.count % pagesPerSlab == 0 }
  /// Bytes of pages in memory.
  var bytes: Int { pages.count * pageSize }

  private func pointer(_ place: Int) -> UnsafeMutableRawBufferPointer {
    UnsafeMutableRawBufferPointer(
      start: slabs[place / pagesPerSlab] + place % pagesPerSlab * pageSize, count: pageSize)
  }
  func contains(_ page: UInt64) -> Bool { places[page] != nil || spilled.contains(page) }
  /// Reads a page that is staged and not in memory; false where it is not staged.
  func readSpilled(_ page: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> Bool {
    guard let file, spilled.contains(page) else { return false }
    try file.read(at: page * UInt64(pageSize), into: buffer)
    return true
  }
  /// Moves all pages from memory to the temporary file, and keeps one slab; where that fails, they stay.
  func spill() throws(VolumeError) {
    if file == nil { file = try TemporaryFile() }
    var place = 0
    while place < pages.count {
      var end = place + 1
      defer { place = end }
      guard let page = pages[place] else { continue }
      while end < pages.count, end % pagesPerSlab != 0, pages[end] == page + UInt64(end - place) { end += 1 }
      let run = UnsafeRawBufferPointer(start: pointer(place).baseAddress, count: (end - place) * pageSize)
      try file?.write(at: page * UInt64(pageSize), run)
    }
    for case let page? in pages { spilled.insert(page) }
    while slabs.count > 1 { slabs.removeLast().deallocate() }
    places.removeAll(keepingCapacity: true)
    pages.removeAll(keepingCapacity: true)
  }
  /// The pages that differ from a file of `oldSize` bytes: those staged, and those that were cut off and are zeros now.
  func changed(oldSize: UInt64, newSize: UInt64) -> PageSet {
    var all = spilled
    for case let page? in pages { all.insert(page) }
    for page in emptied(oldSize: oldSize, newSize: newSize) { all.insert(page) }
    return all
  }
  /// The pages where the file was cut off and has grown again.
  private func emptied(oldSize: UInt64, newSize: UInt64) -> Range<UInt64> {
    guard kept < min(oldSize, newSize) else { return 0..<0 }
    let size = UInt64(pageSize)
    return ((kept + size - 1) / size)..<((min(oldSize, newSize) + size - 1) / size)
  }
  /// A page that was staged and is in memory.
  func find(_ page: UInt64) -> UnsafeMutableRawBufferPointer? { places[page].map { pointer($0) } }
  /// Stages a page that is not in memory, with the bytes that `fill` gives it.
  ///
  /// While `fill` runs, and where it throws, the page is what it was.
  func add(
    _ page: UInt64, fill: (UnsafeMutableRawBufferPointer) throws(VolumeError) -> Void
  ) throws(VolumeError) -> UnsafeMutableRawBufferPointer {
    let place = pages.count
    if place == slabs.count * pagesPerSlab {
      // Slabs have malloc's own alignment: with that of a page, the heap grew with each spill.
      slabs.append(.allocate(byteCount: pagesPerSlab * pageSize, alignment: 16))
    }
    let target = pointer(place)
    try fill(target)
    if !spilled.contains(page) { count += 1 }
    pages.append(page)
    places[page] = place
    return target
  }
  /// The file ends at `size`: what was staged beyond is forgotten; the page that holds the end is the caller's to cut.
  func truncate(to size: UInt64) {
    self.size = size
    kept = min(kept, size)
    let end = (size + UInt64(pageSize) - 1) / UInt64(pageSize)
    for place in pages.indices {
      guard let page = pages[place], page >= end else { continue }
      pages[place] = nil
      places[page] = nil
    }
    spilled.removeAll(from: end)
    count = spilled.count + places.keys.count { !spilled.contains($0) }
  }
  /// Adds the staged pages to a mini-transaction, and zeros where the file was cut off and has grown again.
  func write(to object: ObjectID, oldSize: UInt64, newSize: UInt64, into transaction: inout MiniTransaction) {
    transaction.reserve(pages: places.count)
    for place in pages.indices {
      guard let page = pages[place] else { continue }
      transaction.write(PageID(object: object, index: page), at: 0, UnsafeRawBufferPointer(pointer(place)))
    }
    let emptied = emptied(oldSize: oldSize, newSize: newSize)
    guard !emptied.isEmpty else { return }
    let zeros = [UInt8](repeating: 0, count: pageSize)
    for page in emptied where places[page] == nil {
      transaction.write(PageID(object: object, index: page), at: 0, zeros)
    }
  }
}
