/// The identifier of a file, directory or symbolic link, which is never reused.
public struct InodeNumber: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The number, where 1 is the root directory and 0 means no inode.
  public let value: UInt64
  /// Creates an inode number from its raw value.
  public init(_ value: UInt64) { self.value = value }
  /// The root directory.
  public static let root = InodeNumber(1)
  /// Orders inodes by their numbers.
  public static func < (lhs: InodeNumber, rhs: InodeNumber) -> Bool { lhs.value < rhs.value }
  /// The number in decimal.
  public var description: String { String(value) }
}

/// The type of an inode.
public enum FileType: UInt8, Sendable, Hashable {
  /// A regular file.
  case file = 1
  /// A directory.
  case directory = 2
  /// A symbolic link.
  case symbolicLink = 3
}
