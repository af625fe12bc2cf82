import BorealisFileSystem
import BorealisSystem
import CBorealisFUSE

// Files that stay on this machine, as the kernel asks for them.
extension FUSEMount {
  func entry(_ own: LocalFile) -> Answer {
    own.told()
    return .entry(own.attributes)
  }
  /// A file that is to stay here, made where there is none; nil where it is not to, or the volume has one of that name.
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
    own.told()
    own.opened()
    return opened(information, as: own.inode.value)
  }
  func setAttributes(
    _ own: LocalFile, _ change: AttributeChange, isOpen: Bool
  ) throws(FileSystemError) -> Answer {
    // ftruncate(2) is a change of a file that has that size already, truncate(2) is not.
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
  /// All of it counts as data.
  func seek(_ own: LocalFile, from offset: UInt64, _ whence: Int32) -> Answer {
    let size = own.attributes.size
    guard offset < size else { return .error(ENXIO) }
    switch whence {
    case SEEK_DATA: return .offset(offset)
    case SEEK_HOLE: return .offset(size)
    default: return .error(EINVAL)
    }
  }

  /// Gives a file another name, on the side where it is.
  func link(_ inode: InodeNumber, as name: FileName, in directory: InodeNumber) throws(FileSystemError) -> Answer {
    guard LocalFiles.owns(inode.value) else {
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
