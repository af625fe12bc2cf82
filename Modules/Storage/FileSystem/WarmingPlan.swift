import BorealisCore

/// An aligned range of a file that is loaded into a cache as a whole.
package struct FileRegion: Hashable, Sendable {
  package static let bytes: UInt64 = 8 << 20

  package let inode: InodeNumber
  /// The components of the file's path, from the root.
  package let path: [FileName]
  /// The offset in the file, divided by `bytes`.
  package let number: UInt64
}

/// A mount that can load parts of its files into the kernel's page cache.
package protocol PrefetchingMount: MountedFileSystem {
  /// Loads a region if `MountOptions.prefetches` allows it, and ignores errors; blocks.
  func prefetch(_ region: FileRegion)
}

/// The parts of a database that a new reader loads into memory.
package struct WarmingPlan: Sendable {
  /// The size below which a file is left to ordinary cache misses.
  private static let fileBytesMin: UInt64 = 1 << 20
  /// The size below which ordinary cache misses load a database within seconds.
  private static let totalBytesMin: UInt64 = 128 << 20

  package private(set) var regions: [FileRegion] = []
  package private(set) var bytes: UInt64 = 0

  /// Selects up to `budget` bytes of the files for which `isData` is true, beginning with the smallest; blocks.
  ///
  /// The plan is empty for a small database, and for one of more than twice the budget, of which an arbitrary part
  /// would prevent few misses.
  package init(_ files: VolumeFileSystem, budget: UInt64, isData: (FileName) -> Bool) throws(FileSystemError) {
    let large = try files.allInodes().0.filter { $0.type == .file && $0.size >= Self.fileBytesMin }
    guard large.reduce(0, { $0 &+ $1.size }) >= Self.totalBytesMin else { return }
    var sizes = Dictionary(uniqueKeysWithValues: large.map { ($0.inode, $0.size) })
    var found: [(size: UInt64, inode: InodeNumber, path: [FileName])] = []
    var directories: [(InodeNumber, [FileName])] = [(.root, [])]
    while let (directory, path) = directories.popLast() {
      var entries = try files.list(directory)
      while let last = entries.last {
        for entry in entries {
          if entry.type == .directory {
            directories.append((entry.inode, path + [entry.name]))
          } else if let size = sizes.removeValue(forKey: entry.inode), isData(entry.name) {
            found.append((size, entry.inode, path + [entry.name]))
          }
        }
        entries = try files.list(directory, after: last.cookie)
      }
    }
    let total = found.reduce(0) { $0 &+ $1.size }
    guard total >= Self.totalBytesMin, total / 2 <= budget else { return }
    for file in found.sorted(by: { ($0.size, $0.inode) < ($1.size, $1.inode) }) {
      for number in 0...(file.size - 1) / FileRegion.bytes {
        let count = min(FileRegion.bytes, file.size - number * FileRegion.bytes)
        guard bytes + count <= budget else { return }
        regions.append(FileRegion(inode: file.inode, path: file.path, number: number))
        bytes += count
      }
    }
  }
}
