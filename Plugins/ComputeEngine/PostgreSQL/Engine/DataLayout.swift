import BorealisFileSystem

/// Classifies the files of a data directory by their names.
struct DataLayout {
  /// Main forks of tables and indexes, by their paths: `base/5/16384`, `base/5/16384.1`, `global/1260`.
  private(set) var relations: [[UInt8]: InodeNumber] = [:]
  /// The free space maps, whose contents a reader drops from its view to keep its overlay small.
  ///
  /// A map takes up to 24 KiB even for a small table. Dropping the contents is safe, because queries on a reader do not
  /// read them, and WAL replay accepts zeroed pages in them.
  private(set) var spaceMaps: Set<InodeNumber> = []
  /// The WAL segment files, whose names have 24 hexadecimal digits.
  private var segments: [(name: [UInt8], inode: InodeNumber)] = []

  /// Scans the data directory in `files`.
  init(of files: VolumeFileSystem) throws(FileSystemError) {
    let data = try files.lookup(ServedDatabase.folder, in: .root).inode
    let base = try files.lookup("base", in: data).inode
    var directories = [(path: Array("global/".utf8), inode: try files.lookup("global", in: data).inode)]
    for entry in try files.all(of: base) where entry.type == .directory && Self.isNumber(entry.name.bytes[...]) {
      directories.append((Array("base/".utf8) + entry.name.bytes + [47], entry.inode))
    }
    directories += try files.tablespaceDirectories(in: data)
    for (path, directory) in directories {
      for entry in try files.all(of: directory) where entry.type == .file {
        if Self.isRelation(entry.name.bytes) {
          relations[path + entry.name.bytes] = entry.inode
        } else if entry.name.bytes.suffix(4) == Array("_fsm".utf8)[...] {
          spaceMaps.insert(entry.inode)
        }
      }
    }
    segments = try files.logSegments()
  }
  /// Returns the inodes of the relations that exist both in a reader's view (`own`) and on the volume (`base`).
  ///
  /// `self` describes the view, and `other` the volume. Equal paths identify the same relation, because PostgreSQL
  /// assigns a relfilenode only if no file has that number, and keeps the files of dropped relations until the next
  /// checkpoint.
  func pairs(with other: DataLayout) -> [(own: InodeNumber, base: InodeNumber)] {
    relations.compactMap { path, own in other.relations[path].map { (own, $0) } }.sorted { $0.own < $1.own }
  }
  private static func isNumber(_ name: ArraySlice<UInt8>) -> Bool {
    !name.isEmpty && name.allSatisfy { (48...57).contains($0) }
  }
  /// The relation forks, whose blocks must be written atomically because `full_page_writes` is off.
  static let wholeBlocks = WholeBlocks(
    size: 8192, in: [["*", "base", "*"], ["*", "global"], ["*", "pg_tblspc", "*", "*", "*"]]
  ) { name in
    let parts = name.bytes.split(separator: 46, maxSplits: 1, omittingEmptySubsequences: false)
    let fork = parts[0].split(separator: 95, maxSplits: 1, omittingEmptySubsequences: false)
    return isNumber(fork[0]) && (fork.count == 1 || forks.contains(Array(fork[1])))
      && (parts.count == 1 || isNumber(parts[1]))
  }
  /// The files that a writer accesses through shared memory: the relation forks and the WAL.
  static let sharedFiles = [wholeBlocks, WholeBlocks(size: 8192, in: [["*", "pg_wal"]]) { _ in true }]
  private static let forks: Set<[UInt8]> = [Array("fsm".utf8), Array("vm".utf8), Array("init".utf8)]
  /// The temporary files that the server removes at startup.
  ///
  /// They hold data that sorts, hash tables, cursors and the logical decoding of long transactions spill to disk.
  static let scratch = [
    ScratchFiles.Place(["*", "base", "pgsql_tmp", "**"]),
    ScratchFiles.Place(["*", "pg_tblspc", "*", "*", "pgsql_tmp", "**"]),
    ScratchFiles.Place(["*", "pg_replslot", "*"]) { name in
      name.bytes.starts(with: Array("xid-".utf8)) && name.bytes.suffix(6) == Array(".spill".utf8)[...]
    },
  ]
  /// Returns whether a file name is that of a main fork, which has no suffix such as `_fsm`.
  ///
  /// A reader compares the page LSNs of the blocks in its overlay with those on the volume, to find the blocks that it
  /// can drop and read from the volume instead. That works only for main forks, because the blocks of other files have
  /// no LSN or can change without getting a new one.
  static func isRelation(_ name: [UInt8]) -> Bool {
    let parts = name.split(separator: 46, maxSplits: 1, omittingEmptySubsequences: false)
    return parts.allSatisfy(isNumber)
  }
  /// Returns the WAL files whose segment numbers are below `segment`.
  func logFiles(before segment: UInt64, segmentSize: UInt64) -> Set<InodeNumber> {
    Set(segments.filter { LogSegment.number($0.name, size: segmentSize).map { $0 < segment } ?? false }.map(\.inode))
  }
}

/// Parses the names of WAL segment files.
enum LogSegment {
  /// Returns the segment number, or nil if `name` is not the name of a WAL file.
  ///
  /// The first 8 digits of the name are the timeline, and are ignored.
  static func number(_ name: [UInt8], size: UInt64) -> UInt64? {
    guard name.count == 24, size > 0, let text = String(validating: name, as: UTF8.self),
      let high = UInt64(text.dropFirst(8).prefix(8), radix: 16), let low = UInt64(text.suffix(8), radix: 16)
    else { return nil }
    return high * ((1 << 32) / size) + low
  }
}

/// Frees the contents of the WAL files that a reader has replayed.
///
/// They are never read again, because a reader always restarts at a new read point. The files remain until the server
/// removes them.
final class LogEmptier {
  /// Identifies a WAL file by both name and inode, because a recycled file has a new name and new contents.
  private struct Segment: Hashable {
    var name: [UInt8]
    var inode: InodeNumber
  }
  private let files: VolumeFileSystem
  private var done: Set<Segment> = []

  init(_ files: VolumeFileSystem) { self.files = files }

  /// Empties the segments before `segment`, which is being replayed, and returns their count.
  func empty(before segment: UInt64, segmentSize: UInt64) throws(FileSystemError) -> Int {
    let all = try files.logSegments().map { Segment(name: $0.name, inode: $0.inode) }
    done.formIntersection(all)
    var count = 0
    for one in all where !done.contains(one) {
      guard let number = LogSegment.number(one.name, size: segmentSize), number < segment else { continue }
      let file: OpenFile
      do throws(FileSystemError) { file = try files.open(one.inode) } catch {
        // The server has already removed the file.
        guard error.code == .notFound else { throw error }
        continue
      }
      let size = try files.attributes(of: file).size
      try files.punchHole(file, at: 0, count: size)
      try files.close(file)
      done.insert(one)
      count += 1
    }
    return count
  }
}

extension VolumeFileSystem {
  /// Returns whether the data directory has in-place tablespaces.
  func hasOwnTablespaces() throws(FileSystemError) -> Bool {
    try !tablespaces(.directory, in: try lookup(ServedDatabase.folder, in: .root).inode).isEmpty
  }
  /// Returns the entries of `pg_tblspc` of one type: directories are in-place tablespaces, and links are external ones.
  func tablespaces(_ type: FileType, in data: InodeNumber) throws(FileSystemError) -> [DirectoryEntry] {
    let folder: InodeNumber
    do throws(FileSystemError) { folder = try lookup("pg_tblspc", in: data).inode } catch {
      guard error.code == .notFound else { throw error }
      return []
    }
    return try all(of: folder).filter { $0.type == type }
  }
  /// Returns the database directories of in-place tablespaces, such as `pg_tblspc/16400/PG_15_202209061/5/`.
  fileprivate func tablespaceDirectories(
    in data: InodeNumber
  ) throws(FileSystemError) -> [(path: [UInt8], inode: InodeNumber)] {
    var found: [(path: [UInt8], inode: InodeNumber)] = []
    for space in try tablespaces(.directory, in: data) {
      for version in try all(of: space.inode) where version.type == .directory {
        for database in try all(of: version.inode) where database.type == .directory {
          let names = [Array("pg_tblspc".utf8), space.name.bytes, version.name.bytes, database.name.bytes, []]
          found.append((Array(names.joined(separator: [47])), database.inode))
        }
      }
    }
    return found
  }
  /// Returns the segment files in `pg_wal`.
  fileprivate func logSegments() throws(FileSystemError) -> [(name: [UInt8], inode: InodeNumber)] {
    let data = try lookup(ServedDatabase.folder, in: .root).inode
    return try all(of: try lookup("pg_wal", in: data).inode)
      .filter { $0.type == .file && $0.name.bytes.count == 24 }.map { ($0.name.bytes, $0.inode) }
  }
}
