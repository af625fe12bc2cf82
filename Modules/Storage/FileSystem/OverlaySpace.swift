import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

/// A copy-on-write view of a base page space, whose changes are private and never durable.
///
/// A commit that would grow the overlay beyond `limit` fails with `VolumeError.isFull` and changes nothing. The base
/// should be immutable, such as a `ReadPointSpace`; otherwise its changes are visible in all pages that the overlay has
/// not changed. `ViewFollower` and `ViewPreserver` replace the base with newer read points, after copying the pages
/// that must not change into the overlay.
package final class OverlaySpace: WritablePageSpace {
  /// The size and the counters of an overlay.
  package struct Statistics: Sendable, Hashable {
    /// The number of pages with data in the overlay.
    package var pages = 0
    /// The bytes that count toward the limit: the pages and the bookkeeping for pages and discards.
    package var bytes: UInt64 = 0
    /// The number of pages that were discarded or overwritten with zeros.
    package var discardedPages = 0
    /// The number of discarded objects for which the overlay keeps an entry that hides their pages in the base.
    package var discardedObjects = 0
    /// The number of mini-transactions that were applied.
    package var commits: UInt64 = 0
    /// The number of mini-transactions that were rejected because of the limit.
    package var refused: UInt64 = 0
    /// The number of pages that were removed from the overlay, so that the base's version is read again.
    package var dropped: UInt64 = 0
    /// The number of pages that were copied from a base before it was replaced.
    package var kept: UInt64 = 0
  }
  enum Contents: Sendable {
    case memory([UInt8])
    case spilled(SpillFile.Page)
  }
  struct Page: Sendable {
    /// The contents, or nil if the page was discarded or contains only zeros.
    var bytes: Contents?
    var lsn: LSN
  }
  /// The pages of one object that were changed in the overlay.
  struct Changed: Sendable {
    var pages: [UInt64: Page] = [:]
    /// The indexes of those pages that have contents.
    var data = PageSet()
  }
  /// The pages of an object that the view still reads from the base after the base is replaced.
  struct Followed: Sendable {
    /// The object's number in the base.
    ///
    /// It can differ from the number in the view if the object was created in the overlay, and was later associated
    /// with its counterpart in a newer base.
    var object: ObjectID
    /// The pages below this index are visible.
    var end: UInt64
    /// The pages at or after `end` that are visible too, because the overlay has dropped them in favor of an equivalent
    /// version in the base.
    var dropped = PageSet()
  }
  struct State: Sendable {
    var base: any PageSpace
    var objects: [ObjectID: Changed] = [:]
    /// The objects whose pages in the base are hidden.
    var hidden: Set<ObjectID> = []
    /// The objects that the view still reads from the base, or nil if it reads all except `hidden`.
    ///
    /// It is set before the base is first replaced with a newer read point, so that objects and pages that the writer
    /// adds later do not appear in the view.
    var followed: [ObjectID: Followed]?
    /// The smallest size in pages to which each object was truncated while `followed` was nil.
    ///
    /// When `followed` is set, this size limits the object's `Followed.end`, so that truncated pages do not reappear
    /// from a newer base.
    var cuts: [ObjectID: UInt64] = [:]
    var next: UInt64 = 1 << 63
    var statistics = Statistics()
  }
  /// The approximate bookkeeping overhead in bytes of one page or discard.
  private static let entryOverhead: UInt64 = 64

  /// The maximum size of the overlay.
  package let limit: ByteCount
  /// The page size in bytes.
  package let pageSize: Int
  /// Whether the initial base reports that its pages do not change.
  package let isStill: Bool
  let state: Guarded<State>
  /// Serializes changes of the overlay, and is acquired before `state`.
  let serialLock = Mutex<Void>(())
  package let spill: SpillFile?
  /// The total size of the pages that are kept in memory before further ones go to the temporary file `spill`.
  private let memoryBytes: UInt64

  /// Creates an empty overlay that keeps its pages in memory.
  package convenience init(on base: any PageSpace, limit: ByteCount) { self.init(on: base, limit: limit, spill: nil) }
  /// Creates an empty overlay that keeps its pages beyond `memoryBytes` in `spill`, or all in memory if that is nil.
  package init(on base: any PageSpace, limit: ByteCount, spill: SpillFile?, memoryBytes: UInt64 = 0) {
    self.memoryBytes = memoryBytes
    state = Guarded(State(base: base))
    self.spill = spill
    self.limit = limit
    pageSize = base.pageSize
    isStill = base.isStill
  }

  /// The page space from which unchanged pages are read.
  package var base: any PageSpace { state.withLock { $0.base } }
  /// The current size and counters.
  package var statistics: Statistics { state.withLock { $0.statistics } }

  /// Reads the overlay's version of a page, or the base's if the overlay has none.
  ///
  /// The LSN of an overlay page has its highest bit set, so that it differs from every LSN of the volume.
  package func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN {
    let (own, below) = state.withLock { state -> (Page?, (PageID, any PageSpace)?) in
      if let found = state.objects[page.object]?.pages[page.index] { return (found, nil) }
      return (nil, state.below(page).map { ($0, state.base) })
    }
    if let (there, base) = below { return try base.read(there, into: buffer) }
    switch own?.bytes {
    case .memory(let bytes)?: buffer.copyBytes(from: bytes)
    case .spilled(let spilled)?: try spilled.read(into: buffer)
    case nil: zero(buffer)
    }
    return own?.lsn ?? .zero
  }
  /// Stores the bytes of a page, and returns nil if they are all zero.
  func store(_ bytes: [UInt8]?) throws(VolumeError) -> Contents? {
    // Zero pages are common, because servers extend files with zeros long before they write the data.
    guard let bytes, !isZero(bytes) else { return nil }
    guard let spill, UInt64(statistics.pages * pageSize) >= spill.usedBytes + memoryBytes || memoryBytes == 0 else {
      return .memory(bytes)
    }
    return .spilled(try spill.add(bytes))
  }
  private func zero(_ buffer: UnsafeMutableRawBufferPointer) {
    UnsafeMutableRawBufferPointer(rebasing: buffer[..<pageSize]).initializeMemory(as: UInt8.self, repeating: 0)
  }
  /// Returns the first range of pages that is in use in either the base or the overlay.
  package func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? {
    let (own, there, base) = state.withLock { state in
      (state.objects[object]?.data.run(from: index), state.below(object), state.base)
    }
    let below: Range<UInt64>? = if let there { try base.pagesInUse(of: there, from: index) } else { nil }
    guard let own else { return below }
    guard let below else { return own }
    return own.lowerBound < below.lowerBound ? own : below
  }

  /// Applies a mini-transaction to the overlay.
  ///
  /// - Throws: `.tooLarge` with `isFull` if it does not fit, or any error from reading the base.
  package func commit(_ transaction: borrowing MiniTransaction) throws(VolumeError) -> LSN {
    guard transaction.pageSize == pageSize, !transaction.isEmpty else {
      throw VolumeError(
        .invalidArgument, operation: "commit", detail: "the mini-transaction is empty or has a different page size")
    }
    return try serialLock.withLock { _ throws(VolumeError) in
      var changed: [PageID: [UInt8]?] = [:]
      try transaction.forEach { (page, offset, bytes) throws(VolumeError) in
        guard let bytes else {
          changed[page] = .some(nil)
          return
        }
        var image: [UInt8]
        switch changed[page] {
        case .some(.some(let known)): image = known
        case .some(.none): image = [UInt8](repeating: 0, count: pageSize)
        case .none:
          image = bytes.count == pageSize ? [UInt8](repeating: 0, count: pageSize) : try TreeStore.read(self, page).0
        }
        image.withUnsafeMutableBytes {
          UnsafeMutableRawBufferPointer(rebasing: $0[offset..<(offset + bytes.count)]).copyMemory(from: bytes)
        }
        changed[page] = .some(image)
      }
      var stored: [(PageID, Contents?)] = []
      for (page, image) in changed { stored.append((page, try store(image))) }
      return try state.withLock { state throws(VolumeError) in try apply(stored, to: &state) }
    }
  }
  private func apply(_ changed: [(PageID, Contents?)], to state: inout State) throws(VolumeError) -> LSN {
    var after = state.statistics
    for (page, bytes) in changed {
      if let old = state.objects[page.object]?.pages[page.index] { uncount(old, &after) }
      count(bytes, &after)
    }
    guard after.bytes <= limit.value || after.bytes <= state.statistics.bytes else {
      state.statistics.refused += 1
      throw VolumeError(
        .tooLarge, operation: "commit", isFull: true, detail: "the overlay has reached its limit of \(limit)")
    }
    let lsn = LSN(state.next)
    state.next += 1
    for (page, bytes) in changed { state.put(Page(bytes: bytes, lsn: lsn), at: page) }
    after.commits += 1
    state.statistics = after
    return lsn
  }
  private func isZero(_ bytes: [UInt8]) -> Bool {
    bytes.withUnsafeBytes { raw in
      stride(from: 0, to: raw.count, by: 8).allSatisfy { raw.loadUnaligned(fromByteOffset: $0, as: UInt64.self) == 0 }
    }
  }
  func count(_ bytes: Contents?, _ statistics: inout Statistics) {
    statistics.bytes += OverlaySpace.entryOverhead
    if bytes == nil {
      statistics.discardedPages += 1
    } else {
      statistics.pages += 1
      statistics.bytes += UInt64(pageSize)
    }
  }
  private func uncount(_ old: Page, _ statistics: inout Statistics) {
    statistics.bytes -= OverlaySpace.entryOverhead
    if old.bytes == nil {
      statistics.discardedPages -= 1
    } else {
      statistics.pages -= 1
      statistics.bytes -= UInt64(pageSize)
    }
  }

  /// Hides an object of the base, and removes its pages from the overlay.
  package func discard(_ object: ObjectID) throws(VolumeError) -> LSN? {
    serialLock.withLock { _ in
      state.withLock { state in
        if let gone = state.objects.removeValue(forKey: object) {
          for page in gone.pages.values { uncount(page, &state.statistics) }
        }
        // If the visible objects are listed explicitly, removing this one from the list hides it.
        if state.followed != nil {
          state.followed?[object] = nil
        } else if state.hidden.insert(object).inserted {
          state.statistics.discardedObjects += 1
          state.statistics.bytes += OverlaySpace.entryOverhead
        }
        state.cuts[object] = nil
        state.next += 1
        return LSN(state.next - 1)
      }
    }
  }
  func remove(_ page: PageID, from state: inout State) {
    guard let old = state.objects[page.object]?.pages.removeValue(forKey: page.index) else { return }
    uncount(old, &state.statistics)
    state.objects[page.object]?.data.remove(page.index)
    if state.objects[page.object]?.pages.isEmpty == true { state.objects[page.object] = nil }
  }
  /// Reverts a page to the base's version, and returns whether the overlay had changed it.
  ///
  /// The caller must know that the base's version is acceptable, for example because it can reconstruct the page.
  @discardableResult
  package func drop(_ page: PageID) -> Bool { drop(page, ifStillAt: nil) }
  /// Removes all changes from the overlay.
  package func dropAll() {
    serialLock.withLock { _ in
      state.withLock { state in
        state.statistics.dropped += state.objects.values.reduce(0) { $0 + UInt64($1.pages.count) }
        state.objects = [:]
        state.hidden = []
        state.cuts = [:]
        let old = state.statistics
        state.statistics = Statistics(commits: old.commits, refused: old.refused, dropped: old.dropped, kept: old.kept)
      }
    }
  }

  /// Returns immediately, because an overlay is never durable.
  package func waitUntilDurable(_ lsn: LSN) throws(VolumeError) {}
}

extension OverlaySpace.State {
  /// Returns the base's object that backs an object of the view, or nil if there is none.
  func below(_ object: ObjectID) -> ObjectID? {
    if let followed { return followed[object]?.object }
    return hidden.contains(object) ? nil : object
  }
  /// Returns the base's page that backs an unchanged page of the view, or nil if there is none.
  func below(_ page: PageID) -> PageID? {
    guard let object = below(page.object) else { return nil }
    if let found = followed?[page.object], page.index >= found.end, !found.dropped.contains(page.index) { return nil }
    return PageID(object: object, index: page.index)
  }
  mutating func put(_ new: OverlaySpace.Page, at page: PageID) {
    if new.bytes == nil {
      objects[page.object]?.data.remove(page.index)
    } else {
      objects[page.object, default: OverlaySpace.Changed()].data.insert(page.index)
    }
    objects[page.object, default: OverlaySpace.Changed()].pages[page.index] = new
  }
}
