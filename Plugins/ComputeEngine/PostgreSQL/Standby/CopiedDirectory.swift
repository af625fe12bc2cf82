import BorealisFileSystem
import BorealisSystem

/// Writes a base backup into a folder of the volume, which may hold a part of an earlier one; all calls block.
///
/// Only the pages that differ are written, and `finish` removes whatever the base backup did not have.
final class CopiedDirectory {
  static let folder: FileName = "pgdata.copy"
  /// The bytes that are compared and written at a time.
  private static let batchBytes: Int = 256 << 10
  private static let blockBytes: Int = 8192
  /// The folders that PostgreSQL itself creates, besides those of the databases.
  private static let folders: Set<String> = [
    "base", "global", "pg_commit_ts", "pg_dynshmem", "pg_logical", "pg_logical/mappings", "pg_logical/snapshots",
    "pg_multixact", "pg_multixact/members", "pg_multixact/offsets", "pg_notify", "pg_replslot", "pg_serial",
    "pg_snapshots", "pg_stat", "pg_stat_tmp", "pg_subtrans", "pg_twophase", "pg_wal", "pg_wal/archive_status",
    "pg_wal/summaries", "pg_xact",
  ]

  private let files: VolumeFileSystem
  private let owner: FileOwner
  private var kept: Set<InodeNumber> = []
  /// The file of the archive that is being received, or nil if it is left out.
  private var current: (file: OpenFile, offset: UInt64, formerSize: UInt64)?
  private var batch: [UInt8] = []
  /// The entries that were left out, without their contents.
  private(set) var omitted: [String] = []
  /// The bytes that an earlier attempt had already stored.
  private(set) var reusedBytes: UInt64 = 0

  init(on files: VolumeFileSystem, owner: FileOwner) throws(FileSystemError) {
    (self.files, self.owner) = (files, owner)
    // The WAL of an earlier attempt could be of another history.
    try files.removeTree(at: "/\(Self.folder)/pg_wal")
    try makeDirectory("pg_wal")
  }

  /// Returns whether an entry of a data directory is data, and not configuration, a key or a log.
  ///
  /// The folder that contains the entry must be data.
  static func isData(_ path: [Substring], isDirectory: Bool) -> Bool {
    guard isDirectory else { return path.count > 1 || path == ["PG_VERSION"] || path == ["backup_label"] }
    let isDatabase: Bool = path.count == 2 && path[0] == "base" && path[1].allSatisfy(\.isNumber)
    return isDatabase || path[0] == "pg_tblspc" || folders.contains(path.joined(separator: "/"))
  }
  private func takes(_ path: String, isDirectory: Bool) -> Bool {
    let parts: [Substring] = path.split(separator: "/")
    let first: Int? = (1...parts.count).first {
      !Self.isData(Array(parts[..<$0]), isDirectory: isDirectory || $0 < parts.count)
    }
    if first == parts.count, path != "tablespace_map", path != "base/pgsql_tmp" { omitted.append(path) }
    return first == nil
  }

  func add(_ part: TarReader.Part) throws(FileSystemError) {
    switch part {
    case .directory(let path): if takes(path, isDirectory: true) { try makeDirectory(path) }
    case .file(let path, let size):
      guard takes(path, isDirectory: false) else { return }
      let file: OpenFile = try open(path)
      let formerSize: UInt64 = try files.attributes(of: file).size
      if formerSize > size { try files.truncate(file, to: size) }
      current = (file, 0, min(formerSize, size))
    case .contents(let bytes):
      guard current != nil else { return }
      batch += bytes
      if batch.count >= Self.batchBytes { try writeBatch() }
    case .endOfFile:
      guard let file = current?.file else { return }
      try writeBatch()
      current = nil
      try files.close(file)
    }
  }
  private func writeBatch() throws(FileSystemError) {
    guard let (file, offset, formerSize) = current else { return }
    let former: [UInt8] = offset < formerSize ? try files.read(file, at: offset, count: batch.count) : []
    var changed: [Range<Int>] = []
    for start in stride(from: 0, to: batch.count, by: Self.blockBytes) {
      let block: Range<Int> = start..<min(start + Self.blockBytes, batch.count)
      if block.upperBound <= former.count, isEqual(batch[block], former[block]) {
        reusedBytes += UInt64(block.count)
      } else if let last = changed.last, last.upperBound == start {
        changed[changed.count - 1] = last.lowerBound..<block.upperBound
      } else {
        changed.append(block)
      }
    }
    for range in changed { try files.write(file, at: offset + UInt64(range.lowerBound), Array(batch[range])) }
    current?.offset += UInt64(batch.count)
    batch.removeAll(keepingCapacity: true)
  }
  private func isEqual(_ one: ArraySlice<UInt8>, _ other: ArraySlice<UInt8>) -> Bool {
    one.withUnsafeBytes { one in other.withUnsafeBytes { memcmp(one.baseAddress!, $0.baseAddress!, one.count) == 0 } }
  }

  private func makeDirectory(_ path: String) throws(FileSystemError) {
    let directory: FileOwner = FileOwner(mode: 0o700, uid: owner.uid, gid: owner.gid)
    kept.insert(try files.makeDirectories(at: "/\(Self.folder)/\(path)", owner: directory))
  }
  private func open(_ path: String) throws(FileSystemError) -> OpenFile {
    let file: OpenFile = try files.file(at: "/\(Self.folder)/\(path)", .openExisting, owner: owner)
    kept.insert(file.inode)
    return file
  }
  /// Writes to a file of `pg_wal`; a segment gets its full size.
  func writeWAL(_ bytes: [UInt8], to name: String, at offset: UInt64) throws(FileSystemError) {
    let file: OpenFile = try open("pg_wal/\(name)")
    if offset == 0, name.count == 24 { try files.allocate(file, to: WALPosition.segmentBytes) }
    try files.write(file, at: offset, bytes)
    try files.close(file)
  }

  /// Removes the files that the source no longer has.
  func finish() throws(FileSystemError) { try prune(files.lookup(Self.folder, in: .root).inode) }
  private func prune(_ directory: InodeNumber) throws(FileSystemError) {
    for entry in try files.all(of: directory) {
      if !kept.contains(entry.inode) {
        try files.removeTree(entry, in: directory)
      } else if entry.type == .directory {
        try prune(entry.inode)
      }
    }
  }
}
