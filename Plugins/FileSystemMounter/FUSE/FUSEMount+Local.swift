import BorealisFileSystem
import BorealisSystem
import CBorealisFUSE

// Requests for local files, which are not stored on the volume.
extension FUSEMount {
  func entry(_ own: LocalFile) -> Answer {
    own.markReferenced()
    return .entry(own.attributes)
  }
  /// Finds or creates a local file.
  ///
  /// Returns nil if the name matches none of the patterns that select local files (`ScratchFiles`), or already exists
  /// on the volume.
  func makeLocal(
    _ name: FileName, in directory: InodeNumber, _ owner: FileOwner, isExclusive: Bool
  ) throws(FileSystemError) -> LocalFile? {
    guard let localFiles else { return nil }
    if let own = localFiles.find(name, in: directory) {
      guard !isExclusive else { throw FileSystemError(.exists, operation: "create", path: name.description) }
      return own
    }
    guard localFiles.isIncluded(name, in: directory), try stored(name, in: directory) == nil else { return nil }
    return localFiles.make(name, in: directory, owner)
  }
  func open(_ own: LocalFile, _ information: fuse_file_info) throws(FileSystemError) -> fuse_file_info {
    if information.flags & O_TRUNC != 0 { try own.resize(to: 0) }
    own.markReferenced()
    own.opened()
    return opened(information, as: own.inode.value)
  }
  func setAttributes(
    _ own: LocalFile, _ change: AttributeChange, isOpen: Bool
  ) throws(FileSystemError) -> Answer {
    // If the size is unchanged, ftruncate(2) updates the modification time, but truncate(2) does not.
    if let size = change.size, isOpen || size != own.attributes.size { try own.resize(to: size) }
    own.change { $0.apply(change) }
    return .attributes(own.attributes)
  }
  func allocate(
    _ own: LocalFile, _ mode: Int32, at offset: UInt64, count: UInt64
  ) throws(FileSystemError) -> Answer {
    let clears = mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE) != 0
    let known = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE
    guard mode & ~known == 0, mode & known != FALLOC_FL_PUNCH_HOLE else { return .error(EOPNOTSUPP) }
    if clears { try own.punchHole(at: offset, count: count) }
    if mode & FALLOC_FL_KEEP_SIZE == 0 { try own.resize(to: offset + count, onlyGrowing: true) }
    return .done
  }
  /// Implements SEEK_DATA and SEEK_HOLE as if the file had no holes.
  func seek(_ own: LocalFile, from offset: UInt64, _ whence: Int32) -> Answer {
    let size = own.attributes.size
    guard offset < size else { return .error(ENXIO) }
    switch whence {
    case SEEK_DATA: return .offset(offset)
    case SEEK_HOLE: return .offset(size)
    default: return .error(EINVAL)
    }
  }

  /// Creates a hard link, which is local if and only if the file is.
  func link(_ inode: InodeNumber, as name: FileName, in directory: InodeNumber) throws(FileSystemError) -> Answer {
    guard LocalFiles.owns(inode.value) else {
      try shared?.drain()
      try files.link(inode, as: name, in: directory)
      return .entry(try files.attributes(of: inode))
    }
    guard let localFiles, let own = localFiles.file(inode.value), own.attributes.links > 0 else {
      return .error(ENOENT)
    }
    guard localFiles.isIncluded(name, in: directory) else { return .error(EXDEV) }
    localFiles.link(own, as: name, in: directory)
    return entry(own)
  }
}
