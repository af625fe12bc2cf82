package import BorealisCore
import BorealisVolume
import Synchronization

/// An engine's claim that it knows what a file holds; it ends when anybody else begins to change the file.
///
/// Work in the background may outlast the engine's last user, after whom the file is everybody's.
package struct EngineLease: Sendable {
  package let file: OpenFile
  private let byteChanges: UInt64

  package init(_ file: OpenFile) { (self.file, byteChanges) = (file, file.live.state.withLock { $0.byteChanges }) }
  package var isValid: Bool { file.live.state.withLock { $0.byteChanges == byteChanges } }
}

// What a large commit leaves to be done: pages of its shadow go home, and pages beyond the file's end are given back.
// Each step is one mini-transaction that changes no byte of the file.
extension VolumeFileSystem {
  /// Bytes that one step moves.
  private static let moveBytes = 256 << 10
  /// Pages that one step gives back.
  private static let discardPages = 1024

  /// Takes one step; gives its LSN, or nil where the file is settled.
  ///
  /// No engine may commit to the file meanwhile. Nothing is done where the lease has ended.
  package func settleStep(_ lease: EngineLease) throws(FileSystemError) -> LSN? {
    try settleStep(try lease.file.check("settle", self), lease)
  }
  /// Takes all steps that are left: who changes a file by bytes knows nothing of shadows.
  func settle(_ live: LiveInode) throws(FileSystemError) {
    let isUnsettled = live.state.withLock { state in
      state.byteChanges += 1
      return state.attributes.isUnsettled
    }
    while isUnsettled, try settleStep(live) != nil {}
  }

  func settleStep(_ live: LiveInode, _ lease: EngineLease? = nil) throws(FileSystemError) -> LSN? {
    while true {
      let before = live.attributes
      guard before.isUnsettled, lease?.isValid ?? true else { return nil }
      var after = before
      var pages = MiniTransaction(pageSize: pageSize)
      do throws(FileSystemError) {
        try inVolume(live) { () throws(VolumeError) in
          if before.shadow != nil { try moveHome(&after, into: &pages) } else { try dropStale(&after, into: &pages) }
        }
      } catch {
        // Somebody else may have taken the last step meanwhile, and the shadow be gone.
        if live.attributes.shadow == before.shadow { throw error }
        continue
      }
      let lsn = try change("settle") { core throws(FileSystemError) in
        try core.commitStep(pages, of: live, from: before, to: after)
      }
      if let lsn { return lsn }
    }
  }

  private func moveHome(_ attributes: inout FileAttributes, into pages: inout MiniTransaction) throws(VolumeError) {
    guard let shadow = attributes.shadow else { return }
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: pageSize, alignment: 16)
    defer { buffer.deallocate() }
    var locator = PageLocator(pageSize: pageSize)
    var next = shadow.live.lowerBound
    while let run = try locator.run(from: next, in: shadow, readPage) {
      next = max(next, run.pages.lowerBound)
      guard next < shadow.live.upperBound else { break }
      guard pages.byteCount < min(Self.moveBytes, Int(options.writeBytesMax.value)) else {
        attributes.shadow?.live = next..<shadow.live.upperBound
        return
      }
      try readPage(PageID(object: ObjectID(shadow.object), index: run.position(of: next)), buffer)
      pages.write(PageID(object: ObjectID(attributes.object), index: next), at: 0, UnsafeRawBufferPointer(buffer))
      next += 1
    }
    attributes.shadow = nil
  }
  private func dropStale(_ attributes: inout FileAttributes, into discards: inout MiniTransaction) throws(VolumeError) {
    let (object, end) = (ObjectID(attributes.object), pages(in: attributes.size))
    let step = UInt64(min(Self.discardPages, options.discardPagesMax))
    let first = max(end, attributes.staleEnd - min(step, attributes.staleEnd))
    guard let used = try space.pagesInUse(of: object, from: first), used.lowerBound < attributes.staleEnd else {
      attributes.staleEnd = try lastInUse(of: object, in: end..<first)
      return
    }
    for page in used.lowerBound..<attributes.staleEnd { discards.discard(PageID(object: object, index: page)) }
    attributes.staleEnd = first > end ? first : 0
  }
  /// The end of the last pages of a range that may hold data, found by halving; 0 where there are none.
  private func lastInUse(of object: ObjectID, in range: Range<UInt64>) throws(VolumeError) -> UInt64 {
    var (low, high) = (range.lowerBound, range.upperBound)
    while low < high {
      let middle = (low + high) / 2
      if let used = try space.pagesInUse(of: object, from: middle), used.lowerBound < high {
        low = min(high, used.upperBound)
      } else {
        high = middle
      }
    }
    return low > range.lowerBound ? low : 0
  }
  /// Reads a page at the head.
  func readPage(_ page: PageID, _ buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) {
    _ = try space.read(page, into: buffer)
  }
}

extension FileSystemCore {
  /// Commits a step; nil where somebody else has taken it meanwhile.
  fileprivate mutating func commitStep(
    _ pages: MiniTransaction, of live: LiveInode, from before: FileAttributes, to after: FileAttributes
  ) throws(FileSystemError) -> LSN? {
    try live.order.withLock { _ throws(FileSystemError) in
      var attributes = live.attributes
      guard attributes.layout == before.layout, attributes.staleEnd == before.staleEnd else { return nil }
      (attributes.shadow, attributes.staleEnd) = (after.shadow, after.staleEnd)
      tree.transaction.append(pages) { $0 }
      if after.shadow == nil, let shadow = before.shadow { try doomAfterReaders(shadow.object) }
      try stageLayout(attributes, of: live)
      return try live.cut { () throws(FileSystemError) in try finish() }
    }
  }
  /// `stage` for attributes whose record may change its length.
  mutating func stageLayout(_ attributes: FileAttributes, of live: LiveInode) throws(FileSystemError) {
    guard attributes.isUnsettled != live.isUnsettled else { return try stage(attributes) }
    try tree.remove(TreeKey.attributes(attributes.inode))
    try add(attributes)
  }
}

extension MiniTransaction {
  /// Adds the writes and discards of another one, each for the page that `place` gives.
  mutating func append<E: Error>(_ other: MiniTransaction, to place: (PageID) throws(E) -> PageID) throws(E) {
    try other.forEach { page, offset, bytes throws(E) in
      if let bytes { write(try place(page), at: offset, bytes) } else { discard(try place(page)) }
    }
  }
}
