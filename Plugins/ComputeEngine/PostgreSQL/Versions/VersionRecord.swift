import BorealisFileSystem
import BorealisSystem

/// The volume's file `/minor-version`, which names the oldest version of PostgreSQL that may write; all calls block.
///
/// Format 1 is a line such as `1 15.20`. The record of another major version is left from before an upgrade, and
/// means nothing.
enum VersionRecord {
  /// The setting on a writer's command line, and thus in `postmaster.opts`, which says that the record is complete.
  static let setting: String = "borealis.version_is_recorded"
  private static let (file, nextFile): (FileName, FileName) = ("minor-version", "minor-version.next")
  private static let data: String = "/\(ServedDatabase.folder)"

  static func text(_ version: MinorVersion) -> String { "1 \(version)\n" }
  /// Parses a record, and returns nil if its format is unknown.
  static func parse(_ text: String) -> MinorVersion? {
    MinorVersion(text.dropFirst(2)).flatMap { Self.text($0) == text ? $0 : nil }
  }

  /// Returns the oldest version that may write, or nil if the volume has no database.
  static func required(on files: VolumeFileSystem) throws -> MinorVersion? {
    guard let major = try Int(text(of: "PG_VERSION", files).prefix(while: \.isNumber)) else { return nil }
    let recorded: MinorVersion = try recorded(for: major, on: files)
    // Migration: releases up to 0.6.0 keep no record. Nor does `pg_upgrade`, or the source of a standby cluster.
    guard let boundary = MinorVersion.stampingTypes(of: major), recorded < boundary,
      try !text(of: "postmaster.opts", files).contains(setting), try hasStampedTypes(files)
    else { return recorded }
    return boundary
  }
  /// Records durably that a version is about to write.
  static func raise(to version: MinorVersion, on files: VolumeFileSystem) throws {
    guard try recorded(for: version.major, on: files) < version.floor else { return }
    try files.replaceRootFile(file, with: text(version.floor), through: nextFile)
  }
  static func remove(from files: VolumeFileSystem) throws(FileSystemError) {
    try files.replaceRootFile(file, with: nil, through: nextFile)
  }

  private static func recorded(for major: Int, on files: VolumeFileSystem) throws -> MinorVersion {
    guard let text = try files.text(ofRootFile: file) else { return MinorVersion(major, 0) }
    guard let version = parse(text) else {
      throw ServerError(
        .unusableData, "the volume's file /\(file)", "has an unknown format; use the release that wrote it")
    }
    return version.major == major ? version : MinorVersion(major, 0)
  }
  private static func text(of name: String, _ files: VolumeFileSystem) throws(FileSystemError) -> String {
    String(decoding: try bytes(of: "\(data)/\(name)", files), as: UTF8.self)
  }
  /// Reads up to 1 MiB of a file, which is empty if it does not exist.
  private static func bytes(of path: String, at offset: UInt64 = 0, _ files: VolumeFileSystem) throws(FileSystemError)
    -> [UInt8]
  {
    guard try files.has(path) else { return [] }
    let file: OpenFile = try files.file(at: path)
    let size: UInt64 = try files.attributes(of: file).size
    let bytes: [UInt8] = try files.read(file, at: offset, count: Int(min(1 << 20, size - min(size, offset))))
    try files.close(file)
    return bytes
  }

  // MARK: Volumes without a record

  /// Returns whether the catalog `pg_attribute` of any database has the column option with the version of a type.
  private static func hasStampedTypes(_ files: VolumeFileSystem) throws(FileSystemError) -> Bool {
    for database in try files.all(of: files.attributes(at: data + "/base").inode) where database.type == .directory {
      let folder: String = "\(data)/base/\(database.name)"
      guard let number = attributeFile(in: try bytes(of: folder + "/pg_filenode.map", files)) else { continue }
      // A row lies within one block, and a file of a table holds 1 GiB.
      for offset in stride(from: UInt64(0), to: .max, by: 1 << 20) {
        let path: String = "\(folder)/\(number)" + (offset >> 30 == 0 ? "" : ".\(offset >> 30)")
        let blocks: [UInt8] = try bytes(of: path, at: offset % (1 << 30), files)
        if blocks.isEmpty { break }
        if blocks.contains(text: "pg_attver=") { return true }
      }
    }
    return false
  }
  /// Returns the number of the file of `pg_attribute` from a database's map, in which pairs of an OID and such a number
  /// follow a header of 8 bytes.
  private static func attributeFile(in map: [UInt8]) -> UInt32? {
    map.withUnsafeBytes { bytes in
      stride(from: 8, through: bytes.count - 8, by: 8)
        .first { bytes.loadUnaligned(fromByteOffset: $0, as: UInt32.self) == 1249 }
        .map { bytes.loadUnaligned(fromByteOffset: $0 + 4, as: UInt32.self) }
    }
  }
}
