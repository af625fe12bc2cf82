/// The attributes of an inode, comparable to `struct stat`.
public struct FileAttributes: Hashable, Sendable {
  /// The inode's number.
  public var inode: InodeNumber
  /// The type of the inode, which never changes.
  public var type: FileType
  /// The permission bits in 0...0o7777, which are stored but not enforced.
  public var mode: UInt16
  /// The number of hard links, which is 0 for an open file that was unlinked, and 1 for a directory.
  public var links: UInt32
  /// The owner's user ID.
  public var uid: UInt32
  /// The owner's group ID.
  public var gid: UInt32
  /// The size in bytes, which is 0 for a directory and the length of the target for a symbolic link.
  public var size: UInt64
  /// The time of the last change of the data (mtime), in nanoseconds since 1970.
  public var modified: Int64
  /// The time of the last change of the data or attributes (ctime), in nanoseconds since 1970.
  public var changed: Int64
  /// The access time (atime) in nanoseconds since 1970, which `setAttributes` changes but reads do not.
  public var accessed: Int64
  /// The creation time, in nanoseconds since 1970.
  public var created: Int64
  /// The parent of a directory, or 0 for other inodes; the root is its own parent.
  public var parent: InodeNumber
  /// The volume object that holds the data, or 0 if the file has none.
  var object: UInt64
  /// The pages that a large commit wrote to a separate object, and that have not been merged into `object` yet.
  var shadow: ShadowPages?
  /// The exclusive end of the stale pages that `object` may have beyond the end of the file, or 0 if it has none.
  var staleEnd: UInt64 = 0
}

extension FileAttributes {
  /// Creates the attributes of an empty file that is not stored on a volume.
  package init(_ inode: InodeNumber, _ owner: FileOwner, at time: Int64) {
    self.init(
      inode: inode, type: .file, mode: owner.mode, links: 1, uid: owner.uid, gid: owner.gid, size: 0, modified: time,
      changed: time, accessed: time, created: time, parent: InodeNumber(0), object: 0)
  }
}

/// A change of attributes, in which nil leaves an attribute unchanged.
public struct AttributeChange: Hashable, Sendable {
  /// The permission bits, in 0...0o7777.
  public var mode: UInt16?
  /// The owner's user ID.
  public var uid: UInt32?
  /// The owner's group ID.
  public var gid: UInt32?
  /// The size in bytes to which the file is truncated or extended.
  public var size: UInt64?
  /// The modification time, in nanoseconds since 1970.
  public var modified: Int64?
  /// The access time, in nanoseconds since 1970.
  public var accessed: Int64?
  /// Creates an empty change.
  public init() {}
}

/// The owner and the permission bits of a new inode.
public struct FileOwner: Hashable, Sendable {
  /// The permission bits, in 0...0o7777.
  public var mode: UInt16
  /// The owner's user ID.
  public var uid: UInt32
  /// The owner's group ID.
  public var gid: UInt32
  /// Creates an owner, which is root by default.
  public init(mode: UInt16, uid: UInt32 = 0, gid: UInt32 = 0) {
    self.mode = mode
    self.uid = uid
    self.gid = gid
  }
  /// rw-r--r--, owned by user 0.
  public static let file = FileOwner(mode: 0o644)
  /// rwxr-xr-x, owned by user 0.
  public static let directory = FileOwner(mode: 0o755)
}

/// An entry of a directory.
public struct DirectoryEntry: Hashable, Sendable {
  /// The name within the directory.
  public var name: FileName
  /// The inode to which the entry refers.
  public var inode: InodeNumber
  /// The type of that inode.
  public var type: FileType
  /// The position at which a listing resumes after this entry, in 16...2^63-1; it is stable while the entry exists.
  public var cookie: UInt64

  package init(name: FileName, inode: InodeNumber, type: FileType, cookie: UInt64) {
    self.name = name
    self.inode = inode
    self.type = type
    self.cookie = cookie
  }
}
