import BorealisCore
import BorealisFileSystem
import BorealisVolume
import BorealisVolumeHost

/// Gives the free pages of a settled database back to the volume, one trunk of its freelist at a time.
///
/// A page is given back only under the database's write lock, and only if the chain from the header leads to its trunk
/// in that very state: a trunk that was used and freed again may still look like one, and name pages that are in use.
struct FreePageSweep {
  /// What a step has done.
  enum Outcome {
    /// It has given pages back with this mini-transaction, or none.
    case stepped(LSN?)
    /// Nothing is left, or the list is malformed: nothing of such a list is believed.
    case ended
  }
  private let volume: Volume
  private let files: VolumeFileSystem
  /// Trunks whose leaves were given back, with their LSNs then.
  private var swept: [UInt32: LSN] = [:]
  /// The trunks that are left, the next one last, as the commit at `plannedAt` has left the list.
  private var plan: [UInt32] = []
  private var plannedAt: LSN?
  /// Trunks of the whole list.
  private var trunks = 0
  /// Whether an earlier writer may have done a part.
  private var isResuming = true

  init(_ volume: Volume, _ files: VolumeFileSystem) { (self.volume, self.files) = (volume, files) }

  /// Reads the header's account of the free pages; nil where the file is no database.
  func freelist(of head: DatabaseFile.Version) throws(VolumeError) -> Freelist? {
    try Freelist(size: head.view.size, reader(head))
  }
  /// Begins a sweep, and reads the trunks into the cache without the write lock: nobody should wait for that.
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
      // After each commit of others the whole chain is read again. Steps grow with it, so that the work stays linear.
      if plannedAt != nil { budget += trunks / 512 }
      (plan, plannedAt) = (found, head.changed)
    }
    var pages: [Range<UInt64>] = []
    var done: [(UInt32, LSN)] = []
    while done.count < budget, let number = plan.popLast() {
      guard let link = try list.link(number, read),
        let own = try list.leafPages(of: number, link, volumePageSize: volume.pageSize, read)
      else { return end() }
      if try !isResuming || !areGone(own, head) { pages += own }
      done.append((number, link.lsn))
    }
    guard !done.isEmpty else { return end() }
    let lsn = try files.discard(pages, file.lease)
    for (number, lsn) in done { swept[number] = lsn }
    // The first trunk changes with nearly every commit: a sweep that waited for it to stand still would never end.
    if plan.isEmpty { return end() }
    return .stepped(lsn)
  }
  private mutating func end() -> Outcome {
    (plan, plannedAt, isResuming) = ([], nil, false)
    return .ended
  }

  /// The trunks that have changed since their leaves were given back, the first one first; nil where the list does not
  /// add up.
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
  /// Whether an earlier writer seems to have given these pages back.
  ///
  /// A mistake costs space, or some discards.
  private func areGone(_ pages: [Range<UInt64>], _ head: DatabaseFile.Version) throws(VolumeError) -> Bool {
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
        guard let page = try locator.locate(at / UInt64(size), in: head.view, read) else { break }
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
