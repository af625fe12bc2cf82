import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

// The operations with which `ViewFollower` and `ViewPreserver` move an overlay's base to newer read points.
//
// The *base* is the read point that supplies each page that the overlay lacks. A newer base also contains the writer's
// later changes, which the view may see only in files that its own WAL replay changes in the same way. Only the objects
// that are passed to `follow`, the *followed* objects, therefore remain visible in the base, each up to a size that
// does not grow with the writer's file. Other pages of the base are *hidden* and read as zeros. A page whose old
// contents are still needed must first be copied into the overlay.
extension OverlaySpace {
  /// Records that a file was truncated to `end` pages.
  ///
  /// If the object is followed now or later, the base's pages from `end` on are hidden. They stay hidden even if the
  /// file grows again, except for each page that `drop` removes from the overlay afterwards.
  package func cut(_ object: ObjectID, to end: UInt64) {
    state.withLock { state in
      if state.followed == nil {
        state.cuts[object] = min(state.cuts[object] ?? .max, end)
      } else if let known = state.followed?[object]?.end {
        state.followed?[object]?.end = min(known, end)
        state.followed?[object]?.dropped.removeAll(from: end)
      }
    }
  }
  /// Copies a visible, nonzero page of the base into the overlay, and returns whether it did.
  ///
  /// If `next`, the future base, is given, the page is copied if and only if it differs in `next`, even if it holds
  /// zeros. With `evenZeros`, a page of zeros is copied too.
  ///
  /// - Throws: `.tooLarge` with `isFull` if the copy would leave less than a quarter of the overlay's size limit for
  ///   the view's own writes.
  @discardableResult
  func keep(_ page: PageID, unlessSameIn next: (any PageSpace)? = nil, evenZeros: Bool = false) throws(VolumeError)
    -> Bool
  {
    let (there, base) = state.withLock { ($0.toCopy(page), $0.base) }
    guard let there else { return false }
    let image = try TreeStore.read(base, there).0
    if let next, try TreeStore.read(next, there).0 == image { return false }
    let bytes = try store(image)
    guard bytes != nil || next != nil || evenZeros else { return false }
    return try serialLock.withLock { _ throws(VolumeError) in
      try state.withLock { state throws(VolumeError) in
        guard state.toCopy(page) == there else { return false }
        var after = state.statistics
        count(bytes, &after)
        after.kept += 1
        guard after.bytes <= limit.value / 4 * 3 else {
          throw VolumeError(
            .tooLarge, operation: "keep", isFull: true, detail: "the overlay has reached its limit of \(limit)")
        }
        state.put(Page(bytes: bytes, lsn: LSN(state.next)), at: page)
        state.next += 1
        state.statistics = after
        return true
      }
    }
  }
  /// Copies an object's visible pages below index `end` from the base, and throws once it has copied `most` pages.
  ///
  /// It stops early if `shouldContinue`, which is called before each page, returns false.
  func keep(_ object: ObjectID, upTo end: UInt64, most: Int = .max, while shouldContinue: () -> Bool = { true })
    throws(FileSystemError)
  {
    var (at, left) = (UInt64(0), most)
    do throws(VolumeError) {
      while at < end, let range = try pagesInUse(of: object, from: at), range.lowerBound < end {
        for index in range.lowerBound..<min(end, range.upperBound) {
          guard shouldContinue() else { return }
          guard try keep(PageID(object: object, index: index)) else { continue }
          left -= 1
          if left == 0 {
            throw VolumeError(.tooLarge, operation: "keep", isFull: true, detail: "too many pages are retained")
          }
        }
        at = range.upperBound
      }
    } catch { throw FileSystemError(error, operation: "follow") }
  }
  /// Limits the visible part of the base to these objects, each up to the given number of pages.
  ///
  /// Any other page that is still needed must have been copied with `keep`.
  func follow(_ objects: [ObjectID: UInt64]) {
    serialLock.withLock { _ in
      state.withLock { state in
        var followed: [ObjectID: Followed] = [:]
        for (object, end) in objects where !state.hidden.contains(object) {
          followed[object] = Followed(object: object, end: min(end, state.cuts[object] ?? .max))
        }
        state.followed = followed
        state.cuts = [:]
      }
    }
  }
  /// Associates an object that was created in the overlay with its counterpart in the base, which has another number.
  ///
  /// A page of the counterpart becomes visible only when `drop` removes the overlay's version of that page.
  func follow(_ object: ObjectID, as there: ObjectID) {
    serialLock.withLock { _ in
      state.withLock { state in
        if state.followed?[object] == nil { state.followed?[object] = Followed(object: there, end: 0) }
      }
    }
  }
  /// Hides an object of the base.
  func unfollow(_ object: ObjectID) {
    serialLock.withLock { _ in state.withLock { $0.followed?[object] = nil } }
  }
  /// Replaces the base; reads that are in progress may still use the old one.
  func rebase(on base: any PageSpace) {
    serialLock.withLock { _ in state.withLock { $0.base = base } }
  }
  /// Returns up to `most` pages of followed objects that have data in the overlay, in ascending order from `first`.
  func changedPages(from first: PageID = PageID(object: ObjectID(0), index: 0), most: Int) -> [(page: PageID, lsn: LSN)]
  {
    state.withLock { state in
      var found: [(page: PageID, lsn: LSN)] = []
      for object in state.objects.keys.filter({ $0 >= first.object && state.followed?[$0] != nil }).sorted() {
        guard let changed = state.objects[object] else { continue }
        var at = object == first.object ? first.index : 0
        while found.count < most, let index = changed.data.next(from: at), let page = changed.pages[index] {
          found.append((PageID(object: object, index: index), page.lsn))
          at = index + 1
        }
      }
      return found
    }
  }
  /// Returns the overlay's version of a page, and the page's address in the base.
  ///
  /// The result is nil if the overlay has no bytes for the page with the LSN `lsn`, or the base's object is hidden.
  func ownBytes(of page: PageID, at lsn: LSN) throws(VolumeError) -> (bytes: [UInt8], there: PageID)? {
    let (found, object) = state.withLock { ($0.objects[page.object]?.pages[page.index], $0.below(page.object)) }
    guard let found, found.lsn == lsn, let object else { return nil }
    let there = PageID(object: object, index: page.index)
    switch found.bytes {
    case .memory(let bytes)?: return (bytes, there)
    case .spilled(let spilled)?:
      var bytes = [UInt8](repeating: 0, count: pageSize)
      try bytes.withUnsafeMutableBytes { raw in Result { () throws(VolumeError) in try spilled.read(into: raw) } }.get()
      return (bytes, there)
    case nil: return nil
    }
  }
  /// Removes the overlay's version of a page if it still has `lsn` or `lsn` is nil, and returns whether it did.
  ///
  /// Once `follow` has limited the visible part of the base, only pages of followed objects are removed. The base's
  /// version of a removed page becomes visible, even if it lies beyond the size up to which the object is followed.
  func drop(_ page: PageID, ifStillAt lsn: LSN?) -> Bool {
    serialLock.withLock { _ in
      state.withLock { state in
        guard let found = state.objects[page.object]?.pages[page.index], lsn == nil || found.lsn == lsn else {
          return false
        }
        if state.followed != nil {
          guard let end = state.followed?[page.object]?.end else { return false }
          if page.index >= end { state.followed?[page.object]?.dropped.insert(page.index) }
        }
        remove(page, from: &state)
        state.statistics.dropped += 1
        return true
      }
    }
  }
}

extension OverlaySpace.State {
  /// Returns the base's page that is visible at this address, or nil if it is hidden or the overlay has its own.
  fileprivate func toCopy(_ page: PageID) -> PageID? {
    objects[page.object]?.pages[page.index] == nil ? below(page) : nil
  }
}
