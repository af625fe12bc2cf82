public import BorealisCore
import BorealisSystem

/// The place and the size of the caches that a cluster's instances keep on a local disk.
///
/// By default, PostgreSQL and MySQL keep them in the engine's directory, unless that is in memory or on a network file
/// system, or the volume is in memory. With a `directory` or a `size`, the instances of every engine have caches.
public struct LocalCacheOptions: Hashable, Sendable {
  /// Whether the instances may have local caches.
  public var isEnabled: Bool = true
  /// An existing directory on the disk that is to hold the caches, or nil for the default.
  public var directory: String?
  /// The space that the caches may take together, or nil to derive it from the disk's free space.
  public var size: ByteCount?
  /// The directory of a cluster that has one, which is the default place for SQLite.
  package var clusterDirectory: String?
  /// The file in which the processes that share `size` announce their use, or nil if this process has all of it.
  package var budgetFile: String?

  /// Creates the defaults.
  public init() {}

  /// Why caches cannot be created with these options, or nil if they can; blocks.
  package var problem: String? {
    guard isEnabled else { return nil }
    if let size, size < .mebibytes(16) { return "its size must be at least 16 MiB" }
    guard let directory else { return nil }
    let path: String = "\(directory)/local-cache-\(UInt64.random(in: 0...UInt64.max))"
    let trial: Int32 = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0o400)
    guard trial >= 0 else {
      return "no file can be created in \(directory) (\(Files.reason())); specify an existing, writable directory"
    }
    close(trial)
    unlink(path)
    var status: stat = stat()
    guard stat(directory, &status) == 0, status.st_mode & (S_IWOTH | S_ISVTX) == S_IWOTH else { return nil }
    return "every user can replace the files in \(directory); run `chmod o-w` on it, or specify another directory"
  }
}
