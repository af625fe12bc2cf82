public import BorealisVolume
import BorealisSystem

/// An error from an operation of the file system.
public struct FileSystemError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Hashable, Sendable, CaseIterable {
    /// No such file or directory, or no file system on the volume.
    case notFound
    /// The name already exists.
    case exists
    /// The operation requires a directory.
    case notDirectory
    /// The operation does not accept a directory.
    case isDirectory
    /// The directory has entries.
    case notEmpty
    /// A name is longer than 255 bytes, or a symbolic link's target is longer than 4,095 bytes.
    case nameTooLong
    /// An argument is outside its range.
    case invalidArgument
    /// The file system was mounted for reading only.
    case readOnly
    /// The overlay or the volume has no free space.
    case noSpace
    /// A file would exceed 16 TiB, or a change does not fit in one mini-transaction.
    case tooLarge
    /// A file already has the maximum of 4,294,967,295 hard links, or the target of a new hard link is a directory.
    case tooManyLinks
    /// Too many symbolic links in a path.
    case linkLoop
    /// The file is closed, or belongs to another file system.
    case badHandle
    /// `seekData` or `seekHole` found no data or hole at or after the offset.
    case noSuchOffset
    /// The pages of the file system are malformed.
    case corrupt
    /// The volume failed, and `volumeError` has the cause.
    case volume
  }
  /// The kind of failure.
  public let code: Code
  /// The name of the operation that failed, such as `rename`.
  public let operation: StaticString
  /// The affected file or directory, if any.
  public let inode: InodeNumber?
  /// The affected name or path, if any.
  public let path: String?
  /// A human-readable explanation, which may be empty.
  public let detail: String
  /// The volume's error, or nil if the volume was not the cause.
  public let volumeError: VolumeError?

  /// Creates an error that was not caused by the volume.
  public init(
    _ code: Code, operation: StaticString, inode: InodeNumber? = nil, path: String? = nil, detail: String = ""
  ) {
    self.code = code
    self.operation = operation
    self.inode = inode
    self.path = path
    self.detail = detail
    volumeError = nil
  }
  /// Creates an error from a failure of the volume.
  public init(_ error: VolumeError, operation: StaticString, inode: InodeNumber? = nil) {
    code =
      if error.isFull { .noSpace } else if error.code == .tooLarge { .tooLarge } else { .volume }
    self.operation = operation
    self.inode = inode
    path = nil
    detail = error.description
    volumeError = error
  }
  /// Copies an error, including its cause, but replaces its operation and its path.
  init(copying error: FileSystemError, operation: StaticString, path: String) {
    code = error.code
    self.operation = operation
    inode = error.inode
    self.path = path
    detail = error.detail
    volumeError = error.volumeError
  }

  /// Whether the volume rejected the change because of backpressure, so that nothing changed and it can be retried.
  var isBackpressure: Bool { volumeError?.code == .wouldBlock }

  /// The corresponding POSIX error number.
  ///
  /// A volume that another writer has fenced yields `EIO`, because the engine must stop instead of retrying.
  public var errno: Int32 {
    switch code {
    case .notFound: ENOENT
    case .exists: EEXIST
    case .notDirectory: ENOTDIR
    case .isDirectory: EISDIR
    case .notEmpty: ENOTEMPTY
    case .nameTooLong: ENAMETOOLONG
    case .invalidArgument: EINVAL
    case .readOnly: EROFS
    case .noSpace: ENOSPC
    case .tooLarge: EFBIG
    case .tooManyLinks: EMLINK
    case .linkLoop: ELOOP
    case .badHandle: EBADF
    case .noSuchOffset: ENXIO
    case .corrupt: EIO
    case .volume:
      switch volumeError?.code {
      case .wouldBlock: EAGAIN
      case .conflict: EBUSY
      case .readPointTooOld: ESTALE
      case .fenced, .unavailable, .closed, .damaged, .notFound, .invalidArgument, .tooLarge, nil: EIO
      }
    }
  }
  /// A one-line message with the operation, the code and any details.
  public var description: String {
    var text = "file system \(operation) failed: \(code.rawValue)"
    if let path { text += ", \(path)" }
    if let inode { text += ", inode \(inode)" }
    if !detail.isEmpty { text += " (\(detail))" }
    return text
  }
  /// Compares all properties except `detail`.
  public static func == (lhs: FileSystemError, rhs: FileSystemError) -> Bool {
    lhs.code == rhs.code && lhs.inode == rhs.inode && lhs.path == rhs.path
      && lhs.operation.description == rhs.operation.description && lhs.volumeError == rhs.volumeError
  }
  /// Hashes code, inode and path.
  public func hash(into hasher: inout Hasher) {
    hasher.combine(code)
    hasher.combine(inode)
    hasher.combine(path)
  }
}
