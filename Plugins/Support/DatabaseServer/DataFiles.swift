import BorealisCore
import BorealisFileSystem

/// Measures the files of a writer's database, without going through its mount.
package struct DataFiles: Sendable {
  /// The write-ahead logs of the engines, which no statement can shrink.
  private static let logs: Set<String> = ["pg_wal", "#innodb_redo", "ib_logfile0"]

  weak var files: VolumeFileSystem?

  /// Returns the size of all files but the write-ahead log, or nil if the writer has stopped; blocks.
  package func bytes() throws(FileSystemError) -> UInt64? {
    guard let files else { return nil }
    var pending: [(directory: InodeNumber, cookie: UInt64)] = [(try files.attributes(at: "/").inode, 0)]
    var total: UInt64 = 0
    while let (directory, cookie) = pending.popLast() {
      let entries: [DirectoryEntry] = try files.list(directory, after: cookie)
      if let last = entries.last { pending.append((directory, last.cookie)) }
      for entry in entries where !Self.logs.contains(entry.name.description) {
        if entry.type == .directory { pending.append((entry.inode, 0)) }
        do { total += try files.attributes(of: entry.inode).size } catch { if error.code != .notFound { throw error } }
      }
    }
    return total
  }
}
