import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisControl
import Foundation

/// `borealis fs put`.
struct PutCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "put", abstract: "Copy a local file to the volume. The file is durable when the command returns.")
  @Argument(help: "The volume directory.") var directory: String
  @Argument(help: "The local file to copy.") var source: String
  @Argument(help: "The destination path on the volume. An existing file is replaced atomically.") var path: String

  func run() throws {
    let (handle, first) = try openSource()
    try checkDatabase()
    try MountedDirectory.with(directory) { files in
      // As with `cp`, a destination that is a directory receives the file under the source's name.
      let isFolder = (try? files.attributes(at: path))?.type == .directory
      let path = isFolder ? "\(path)/\(URL(fileURLWithPath: source).lastPathComponent)" : path
      try checkReplaced(path, first, files)
      // The file is written under a temporary name first, so that it is never visible in part.
      let (parent, name) = try files.parent(of: path)
      let temporary = FileName(bytes: Array(".put.".utf8) + name.bytes.prefix(200))
      let owner = try owner(in: files, path)
      let inode = try files.create(temporary, in: parent, .openExisting, owner: owner)
      do { try copy(first, handle, to: inode, owner, files) } catch {
        // If the cleanup fails too, only the temporary file remains, which the next attempt reuses.
        try? files.unlink(temporary, in: parent)
        try? files.syncAll()
        throw error
      }
      try files.rename(temporary, in: parent, to: name, in: parent)
    }
  }
  /// Opens the source file, and returns it with its first `copyBytes` bytes.
  private func openSource() throws -> (FileHandle, Data) {
    var isFolder: ObjCBool = false
    guard FileManager.default.fileExists(atPath: source, isDirectory: &isFolder) else {
      throw ControlError("file \(source) does not exist")
    }
    guard !isFolder.boolValue else { throw ControlError("\(source) is a directory; only files can be copied") }
    guard let handle = FileHandle(forReadingAtPath: source) else {
      throw ControlError("cannot read \(source): \(String(cString: strerror(errno)))")
    }
    return (handle, try read(handle))
  }
  private func read(_ handle: FileHandle) throws -> Data {
    do { return try handle.read(upToCount: VolumeFileSystem.copyBytes) ?? Data() } catch {
      throw ControlError("cannot read \(source) completely: \(error.localizedDescription)")
    }
  }
  /// Replaces the contents of `inode` with `first` and the rest of `handle`.
  private func copy(
    _ first: Data, _ handle: FileHandle, to inode: InodeNumber, _ owner: FileOwner, _ files: VolumeFileSystem
  ) throws {
    try files.setAttributes(of: inode, AttributeChange(owner))
    let file = try files.open(inode)
    try files.truncate(file, to: 0)
    var (at, part): (UInt64, Data) = (0, first)
    while !part.isEmpty {
      try files.write(file, at: at, Array(part))
      at += UInt64(part.count)
      part = try read(handle)
    }
    try files.close(file)
    // The length is checked last, because it is not known in advance if the source is a pipe.
    try checkLength(at, ofFileWith: Array(first.prefix(100)))
  }
  /// The first bytes of every SQLite database.
  private static let sqliteMagic = Array("SQLite format 3\0".utf8)
  /// Refuses a SQLite database that is shorter than its header says: no cluster would start with it.
  ///
  /// Source: SQLite's "Database File Format", section 1.3.
  private func checkLength(_ length: UInt64, ofFileWith header: [UInt8]) throws {
    guard header.starts(with: Self.sqliteMagic) else { return }
    func refusal(_ why: String) -> ControlError {
      ControlError("\(source) is an incomplete SQLite database: \(why); copy it again from its source")
    }
    func number(_ place: Range<Int>) -> UInt64 { header[place].reduce(0) { $0 << 8 | UInt64($1) } }
    guard header.count == 100 else { throw refusal("its header is truncated") }
    let pageSize = number(16..<18) == 1 ? 65536 : number(16..<18)
    guard pageSize >= 512, pageSize.nonzeroBitCount == 1 else { throw refusal("its header has an invalid page size") }
    // SQLite before 3.7.0 does not update the page count. The count is therefore valid only if the change counter
    // (offset 24) equals the version-valid-for number (offset 92).
    let isCounted = number(28..<32) > 0 && number(24..<28) == number(92..<96)
    let pages = isCounted ? number(28..<32) : (length + pageSize - 1) / pageSize
    guard length >= pages * pageSize else { throw refusal("it has \(length) of \(pages * pageSize) bytes") }
  }
  /// Refuses to overwrite a SQLite database with a file that is not one, which is probably a mistake.
  private func checkReplaced(_ path: String, _ first: Data, _ files: VolumeFileSystem) throws {
    let sqliteMagic = Self.sqliteMagic
    guard !first.starts(with: sqliteMagic), let old = try? files.attributes(at: path), old.type == .file else { return }
    let file = try files.open(old.inode)
    let head = try files.read(file, at: 0, count: sqliteMagic.count)
    try files.close(file)
    guard head.starts(with: sqliteMagic) else { return }
    throw ControlError(
      """
      cannot replace the SQLite database \(path): \(source) is \
      \(first.isEmpty ? "empty" : "not a SQLite database"); to replace it anyway, remove it first: borealis fs rm \
      \(ShellWord.quoted(directory)) \(ShellWord.quoted(path))
      """)
  }
  /// Refuses a SQLite database with a WAL or a rollback journal, because its main file alone may be incomplete.
  private func checkDatabase() throws {
    for suffix in ["-wal", "-journal"] {
      let size = (try? FileManager.default.attributesOfItem(atPath: source + suffix))?[.size] as? Int ?? 0
      guard size == 0 else {
        throw ControlError(
          """
          cannot copy the database, because part of it is in \(source)\(suffix); close the program that uses it, \
          or run 'sqlite3 \(source) \"PRAGMA wal_checkpoint(TRUNCATE)\"', and then copy it again
          """)
      }
    }
  }
}

extension PutCommand {
  /// Returns the mode and owner of the file to be replaced, or else the source's mode and the current user.
  private func owner(in files: VolumeFileSystem, _ path: String) throws -> FileOwner {
    if let old = try? files.attributes(at: path), old.type == .file {
      return FileOwner(mode: old.mode, uid: old.uid, gid: old.gid)
    }
    var status = stat()
    guard stat(source, &status) == 0 else { throw ControlError("cannot read the attributes of \(source)") }
    return FileOwner(mode: UInt16(status.st_mode & 0o777), uid: geteuid(), gid: getegid())
  }
}

extension AttributeChange {
  fileprivate init(_ owner: FileOwner) {
    self.init()
    (mode, uid, gid) = (owner.mode, owner.uid, owner.gid)
  }
}

/// `borealis fs rm`.
struct RemoveCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "rm", abstract: "Remove a file, a symbolic link or an empty directory.")
  @Argument(help: "The volume directory.") var directory: String
  @Argument(help: "A path on the volume.") var path: String
  @Flag(name: .shortAndLong, help: "Remove a directory and all of its contents.") var recursive = false

  func run() throws {
    try MountedDirectory.with(directory) { files in
      let (parent, name) = try files.parent(of: path)
      try remove(name, in: parent, files)
      try files.reclaim()
    }
  }
  private func remove(_ name: FileName, in parent: InodeNumber, _ files: VolumeFileSystem) throws {
    let found = try files.lookup(name, in: parent)
    guard found.type == .directory else { return try files.unlink(name, in: parent) }
    if recursive { try files.forEachEntry(of: found.inode) { try remove($0.name, in: found.inode, files) } }
    try files.removeDirectory(name, in: parent)
  }
}

/// `borealis fs mkdir`.
struct MakeDirectoryCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "mkdir", abstract: "Create a directory, including any missing parent directories.")
  @Argument(help: "The volume directory.") var directory: String
  @Argument(help: "A path on the volume.") var path: String

  func run() throws {
    try MountedDirectory.with(directory) { files in try files.makeDirectories(at: path) }
  }
}
