import BorealisCore
import BorealisFileSystem
import BorealisVolume
import BorealisVolumeHost

/// Discards the free pages of a SQLite database from the volume, so that they take no space on the storage nodes.
///
/// SQLite's freelist is a chain of *trunk* pages, each of which lists free *leaf* pages. Each step of a sweep discards
/// the leaves of one or more trunks. The file must have no shadow pages or stale pages, because
/// `VolumeFileSystem.discard` does nothing while it has any.
///
/// A page is discarded only under the database's write lock, and only if its trunk is in the freelist of the latest
/// commit. A trunk that has left the freelist may still look valid, but list pages that are in use again.
struct FreePageSweep {
  enum Outcome {
    /// More steps remain.
    ///
    /// The LSN is that of the mini-transaction that discarded pages, if any.
    case stepped(LSN?)
    /// The sweep is complete, or has stopped because the freelist is malformed.
    case ended
  }
  private let volume: Volume
  private let files: VolumeFileSystem
  /// The trunks whose leaves were discarded, with their page LSNs at that time.
  private var swept: [UInt32: LSN] = [:]
  /// A stack of the remaining trunks, which is valid for the commit at `plannedAt`.
  private var plan: [UInt32] = []
  private var plannedAt: LSN?
  /// The number of trunks in the freelist.
  private var trunks = 0
  /// Whether this is the writer's first sweep, whose free pages an earlier writer may already have discarded.
  private var isResuming = true

  init(_ volume: Volume, _ files: VolumeFileSystem) { (self.volume, self.files) = (volume, files) }

  /// Reads the freelist fields of the header, or returns nil if the file is not a database.
  func freelist(of head: DatabaseFile.Version) throws(VolumeError) -> Freelist? {
    try Freelist(size: head.layout.size, reader(head))
  }
  /// Begins a sweep, and loads the trunks into the cache without the write lock, so that commits are not delayed.
  mutating func begin(_ head: DatabaseFile.Version) throws(VolumeError) {
    (plan, plannedAt) = ([], nil)
    guard let list = try freelist(of: head) else { return }
    _ = try walk(list, reader(head))
  }

  /// Takes a step; the caller holds the write lock.
  mutating func step(_ file: DatabaseFile) throws -> Outcome {
    let head = file.head
    let read = reader(head)
    guard let list = try freelist(of: head) else { return .ended }
    var budget = 1
    if plannedAt != head.changed {
      guard let found = try walk(list, read) else { return end() }
      // A commit between two steps forces another walk of the chain. The step that repeats the walk handles an extra
      // 1/512 of the trunks, so that a sweep needs at most about 512 walks, however long the chain is.
      if plannedAt != nil { budget += trunks / 512 }
      (plan, plannedAt) = (found, head.changed)
    }
    var pages: [Range<UInt64>] = []
    var done: [(UInt32, LSN)] = []
    while done.count < budget, let number = plan.popLast() {
      guard let link = try list.link(number, read),
        let own = try list.leafPages(of: number, link, volumePageSize: volume.pageSize, read)
      else { return end() }
      if try !isResuming || !areDiscarded(own, head) { pages += own }
      done.append((number, link.lsn))
    }
    guard !done.isEmpty else { return end() }
    let lsn = try files.discard(pages, file.lease)
    for (number, lsn) in done { swept[number] = lsn }
    // The sweep ends without looking for trunks that have changed meanwhile. Nearly every commit changes the first
    // trunk, so the sweep might otherwise never end.
    if plan.isEmpty { return end() }
    return .stepped(lsn)
  }
  private mutating func end() -> Outcome {
    (plan, plannedAt, isResuming) = ([], nil, false)
    return .ended
  }

  /// Returns the trunks whose current version has not been swept, in chain order, or nil if the list is inconsistent.
  private mutating func walk(_ list: Freelist, _ read: Freelist.Read) throws(VolumeError) -> [UInt32]? {
    var (found, kept): ([UInt32], [UInt32: LSN]) = ([], [:])
    var (next, pages, count) = (list.first, 0, 0)
    while next != 0, pages < Int(list.count) {
      guard let link = try list.link(next, read) else { return nil }
      if swept[next] == link.lsn { kept[next] = link.lsn } else { found.append(next) }
      (next, pages, count) = (link.next, pages + 1 + link.leaves, count + 1)
    }
    guard next == 0, pages == Int(list.count) else { return nil }
    (swept, trunks) = (kept, count)
    return found
  }
  /// Samples three pages to estimate whether an earlier writer has discarded these ranges.
  ///
  /// A wrong result only wastes space or repeats discards.
  private func areDiscarded(_ pages: [Range<UInt64>], _ head: DatabaseFile.Version) throws(VolumeError) -> Bool {
    guard let first = pages.first, let last = pages.last else { return true }
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: volume.pageSize, alignment: 16)
    defer { buffer.deallocate() }
    for page in [first.lowerBound, pages[pages.count / 2].lowerBound, last.upperBound - 1] {
      _ = try reader(head)(page * UInt64(volume.pageSize), buffer)
      if buffer.contains(where: { $0 != 0 }) { return false }
    }
    return true
  }
  private func reader(_ head: DatabaseFile.Version) -> Freelist.Read {
    let (volume, size) = (volume, volume.pageSize)
    let read: PageLocator.Read = { page, buffer throws(VolumeError) in try volume.read(page, at: nil, into: buffer) }
    return { offset, buffer throws(VolumeError) in
      let whole = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 16)
      defer { whole.deallocate() }
      var locator = PageLocator(pageSize: size)
      var (done, last) = (0, LSN.zero)
      while done < buffer.count {
        let at = offset + UInt64(done)
        guard let page = try locator.locate(at / UInt64(size), in: head.layout, read) else { break }
        last = max(last, try volume.read(page, at: nil, into: whole))
        let part = whole[Int(at % UInt64(size))...].prefix(buffer.count - done)
        UnsafeMutableRawBufferPointer(rebasing: buffer[done...]).copyMemory(
          from: UnsafeRawBufferPointer(rebasing: part))
        done += part.count
      }
      return last
    }
  }
}
