import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

/// A token that becomes invalid when `write`, `truncate` or a similar call changes a file.
///
/// A commit that an engine makes directly to the file's pages, without those calls, leaves the token valid.
///
/// An engine's background work on a database file, such as freeing unused pages, can outlast the last connection to
/// that database. Any caller may then change the file. The work uses this token, its *lease*, to detect that its
/// knowledge of the contents is out of date.
package struct EngineLease: Sendable {
  package let file: OpenFile
  private let byteChanges: UInt64

  package init(_ file: OpenFile) { (self.file, byteChanges) = (file, file.live.state.withLock { $0.byteChanges }) }
  package var isValid: Bool { file.live.state.withLock { $0.byteChanges == byteChanges } }
}

// Settling is the cleanup after a large commit: shadow pages are merged into the file's main object, and stale pages
// beyond the file's end are freed. Each step is one mini-transaction that leaves the file's contents unchanged.
extension VolumeFileSystem {
  /// The maximum number of bytes that one step merges.
  private static let mergeBytes = 256 << 10
  /// The maximum number of pages that one step frees.
  private static let discardPages = 1024

  /// Performs one step and returns its LSN, or returns nil if the file is settled or the lease is invalid.
  ///
  /// No engine may commit to the file concurrently.
  package func settleStep(_ lease: EngineLease) throws(FileSystemError) -> LSN? {
    try settleStep(try lease.file.check("settle", self), lease)
  }
  /// Invalidates all leases of a file, and performs all remaining steps.
  ///
  /// Calls such as `write` and `truncate` do this before they change the file, because they cannot handle shadow pages.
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
          if before.shadow != nil { try mergeShadow(&after, into: &pages) } else { try dropStale(&after, into: &pages) }
        }
      } catch {
        // A read can fail because another thread has completed the merge and freed the shadow pages. If the file's
        // shadow pages have changed, the error is therefore ignored and the step starts again.
        if live.attributes.shadow == before.shadow { throw error }
        continue
      }
      let lsn = try change("settle") { core throws(FileSystemError) in
        try core.commitStep(pages, of: live, from: before, to: after)
      }
      if let lsn { return lsn }
    }
  }

  private func mergeShadow(_ attributes: inout FileAttributes, into pages: inout MiniTransaction) throws(VolumeError) {
    guard let shadow = attributes.shadow else { return }
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: pageSize, alignment: 16)
    defer { buffer.deallocate() }
    var locator = PageLocator(pageSize: pageSize)
    var next = shadow.live.lowerBound
    while let run = try locator.run(from: next, in: shadow, readPage) {
      next = max(next, run.pages.lowerBound)
      guard next < shadow.live.upperBound else { break }
      guard pages.byteCount < min(Self.mergeBytes, Int(options.writeBytesMax.value)) else {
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
  /// Returns the index after the last page in `range` that may contain data, or 0 if there is no such page.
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
  /// Reads the latest version of a page.
  func readPage(_ page: PageID, _ buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) {
    _ = try space.read(page, into: buffer)
  }
}

extension FileSystemCore {
  /// Commits a step, or returns nil if another thread has changed the file's layout in the meantime.
  fileprivate mutating func commitStep(
    _ pages: MiniTransaction, of live: LiveInode, from before: FileAttributes, to after: FileAttributes
  ) throws(FileSystemError) -> LSN? {
    try live.order.withLock { _ throws(FileSystemError) in
      var attributes = live.attributes
      guard attributes.layout == before.layout, attributes.staleEnd == before.staleEnd else { return nil }
      (attributes.shadow, attributes.staleEnd) = (after.shadow, after.staleEnd)
      tree.transaction.append(pages) { $0 }
      if after.shadow == nil, let shadow = before.shadow { try queueDeletionAfterReaders(shadow.object) }
      try stageLayout(attributes, of: live)
      return try live.cut { () throws(FileSystemError) in try finish() }
    }
  }
  /// Adds a file's new attributes to the mini-transaction that is being built.
  ///
  /// The inode record is longer while the file is not settled. `stage` cannot change a record's length, so the record
  /// is removed and inserted again when the file becomes settled or unsettled.
  mutating func stageLayout(_ attributes: FileAttributes, of live: LiveInode) throws(FileSystemError) {
    guard attributes.isUnsettled != live.isUnsettled else { return try stage(attributes) }
    try tree.remove(TreeKey.attributes(attributes.inode))
    try add(attributes)
  }
}

extension MiniTransaction {
  /// Appends the writes and discards of `other`, with each page translated by `place`.
  mutating func append<E: Error>(_ other: MiniTransaction, to place: (PageID) throws(E) -> PageID) throws(E) {
    try other.forEach { page, offset, bytes throws(E) in
      if let bytes { write(try place(page), at: offset, bytes) } else { discard(try place(page)) }
    }
  }
}
