import BorealisCore
import BorealisFileSystem
import BorealisSystem
import BorealisVolume
import CBorealisFUSE

/// Lets a server append pages to its files without FUSE requests.
///
/// A *grant* allows a number of appends. The server counts them in the file's *shared size*, which is ahead of the size
/// on the volume until `settle`, and ahead of the kernel's until the next request. The true size is the larger one.
/// Plugins/FileSystemMounter/SharedIO.md describes the protocol.
final class SharedGrowth: Sendable {
  private static let pageSize: UInt64 = UInt64(SIO_PAGE)
  /// The size from which a file gets grants, which is the one from which a full disk normally stops its growth.
  private static let bytesMin: UInt64 = 1 << 20
  /// The pages of a grant and the files with one, which bound the growth that no check of the free space has preceded.
  private static let (pagesMax, grantsMax): (UInt64, Int) = (64, 16)

  /// The file that has a shared size, and the number of blocks that the server cannot make it exceed.
  private struct Owner: Sendable {
    let inode: InodeNumber
    let blocksMax: UInt64
  }
  private let files: VolumeFileSystem
  private let control: SharedControl
  private let promised: PromisedSpace?
  /// The owners by their place in the shared memory.
  ///
  /// A file keeps its place for as long as it exists, because the mount cannot tell when the kernel has the true size.
  private let owners: Guarded<[UInt64: Owner]> = Guarded([:])
  /// The files with a grant, oldest first; this lock also serializes `settle`, `grant` and `truncating`.
  private let granted: Guarded<[InodeNumber]> = Guarded([])

  init(_ files: VolumeFileSystem, _ control: SharedControl, _ promised: PromisedSpace?) {
    (self.files, self.control, self.promised) = (files, control, promised)
  }

  /// Returns a file's shared size in bytes, or 0 if it has none; it never waits for the volume.
  func size(of inode: InodeNumber) -> UInt64 {
    let blocks: UInt64 = sio_shared_blocks(control.map, inode.value)
    guard blocks > 0, let owner = owner(ofPlaceFor: inode), owner.inode == inode else { return 0 }
    return min(blocks, owner.blocksMax) * Self.pageSize
  }
  /// Extends a file on the volume to its shared size, and publishes the new pages, which are zeros.
  func settle(_ file: OpenFile) throws(FileSystemError) {
    let grown: UInt64 = size(of: file.inode)
    guard grown > 0, try files.attributes(of: file).size < grown else { return }
    try granted.withLock { _ throws(FileSystemError) in
      let (old, new): (UInt64, UInt64) = (try files.attributes(of: file).size, size(of: file.inode))
      guard old < new else { return }
      promised?.grew(file.inode, by: old..<new)
      try files.allocate(file, to: new)
      files.publishUntouched(file, from: old / Self.pageSize, count: (new - old) / Self.pageSize)
    }
  }

  /// Allows further appends after a request has appended the bytes in `range`, and so has found free space.
  ///
  /// The grant ends with the extent of the last page, because mapping another one fails if the volume is full.
  ///
  /// - Parameter isGone: Returns whether a file is deleted and closed.
  func grant(_ file: OpenFile, after range: Range<UInt64>, isGone: (InodeNumber) -> Bool) {
    guard range.lowerBound >= Self.bytesMin, range.upperBound % Self.pageSize == 0 else { return }
    let (inode, blocks): (InodeNumber, UInt64) = (file.inode, range.upperBound / Self.pageSize)
    granted.withLock { granted in
      let object: UInt64 = files.soleObject(of: file)
      guard object != 0, (try? files.attributes(of: file))?.size == range.upperBound,
        owner(ofPlaceFor: inode).map({ $0.inode == inode || isGone($0.inode) }) != false,
        let extent = try? files.space.pagesInUse(of: ObjectID(object), from: blocks - 1), extent.contains(blocks - 1)
      else { return }
      let end: UInt64 = min(blocks + Self.pagesMax, extent.upperBound)
      guard sio_can_grant(inode.value, end) else { return }
      owners.withLock { $0[Self.place(of: inode)] = Owner(inode: inode, blocksMax: end) }
      sio_grant(control.map, inode.value, blocks, end - blocks)
      granted = granted.filter { $0 != inode } + [inode]
      if granted.count > Self.grantsMax { revoke(granted.removeFirst()) }
    }
  }
  /// Sends further appends to FUSE.
  func revoke(_ inode: InodeNumber) { sio_revoke(control.map, inode.value) }

  /// Runs `body`, which sets a file's size to `size`, and lowers the shared size with it.
  func truncating(_ inode: InodeNumber, to size: UInt64, _ body: () throws(FileSystemError) -> Void)
    throws(FileSystemError)
  {
    try granted.withLock { _ throws(FileSystemError) in
      guard owner(ofPlaceFor: inode)?.inode == inode else { return try body() }
      revoke(inode)
      let old: UInt64 = self.size(of: inode)
      // This comes first, so that no read takes the removed pages for new ones, which are zeros.
      sio_set_blocks(control.map, inode.value, min(old, size) / Self.pageSize)
      do throws(FileSystemError) { try body() } catch {
        let left: UInt64 = (try? files.attributes(of: inode))?.size ?? old
        sio_set_blocks(control.map, inode.value, min(old, left) / Self.pageSize)
        throw error
      }
    }
  }

  private static func place(of inode: InodeNumber) -> UInt64 { inode.value % UInt64(SIO_FILES) }
  private func owner(ofPlaceFor inode: InodeNumber) -> Owner? { owners.withLock { $0[Self.place(of: inode)] } }
}

extension FUSEMount {
  /// Runs `body`, which sets a file's size to `size` unless that is nil.
  func truncating(_ inode: InodeNumber, to size: UInt64?, _ body: () throws(FileSystemError) -> Void)
    throws(FileSystemError)
  {
    guard let size, let growth = shared?.growth else { return try body() }
    try growth.truncating(inode, to: size, body)
  }
}
