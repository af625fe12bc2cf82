import BorealisFileSystem

/// The contents of the volume's file `/collation`, which says in which order the indexes are and what a rebuild has
/// left to do.
///
/// Format 1 is one line with the version. Format 2 adds one line for each other property, and is written only during
/// a rebuild and until all indexes are valid again. Release 0.5.0 refuses it, which is intended, because that release
/// would admit all clients while a unique index is not enforced.
struct CollationRecord: Equatable, Sendable {
  /// The version of glibc that has sorted the valid indexes, or `Collation.incomplete`.
  var version: String
  /// Whether prepared transactions have kept the rebuild from starting.
  var isPostponed: Bool = false
  /// The OIDs of the databases that have indexes which are not rebuilt.
  var invalid: [Int] = []
  /// The OIDs of the databases that admit only the master user.
  var restricted: [Int] = []
  /// One entry `DATABASE/INDEX` with two OIDs for each time that the server has ended while it rebuilt an index.
  var crashes: [String] = []

  private static let (file, nextFile): (FileName, FileName) = ("collation", "collation.next")
  /// The text between the number of the format and the version.
  private static let header: String = " \(Collation.linguistic) glibc "

  /// Whether the last rebuild has left nothing to do.
  var isSettled: Bool { version != Collation.incomplete && self == CollationRecord(version: version) }

  var text: String {
    guard !isSettled else { return "1\(Self.header)\(version)\n" }
    let lines: [[String]] = [
      ["postponed", "\(isPostponed)"], ["invalid"] + invalid.map(String.init),
      ["restricted"] + restricted.map(String.init), ["crashes"] + crashes,
    ]
    return "2\(Self.header)\(version)\n" + lines.map { $0.joined(separator: " ") + "\n" }.joined()
  }
}

extension CollationRecord {
  /// Parses a record, and returns nil if its format is unknown.
  init?(text: String) {
    let lines: [Substring] = text.split(separator: "\n")
    guard text.hasSuffix("\n"), let first = lines.first, first.dropFirst().hasPrefix(Self.header) else { return nil }
    self.init(version: String(first.dropFirst(1 + Self.header.count)))
    if first.hasPrefix("1"), lines.count == 1 { return }
    guard lines.count == 5 else { return nil }
    let values: [[String]] = lines.dropFirst().map { $0.split(separator: " ").dropFirst().map(String.init) }
    (isPostponed, crashes) = (values[0] == ["true"], values[3])
    (invalid, restricted) = (values[1].compactMap { Int($0) }, values[2].compactMap { Int($0) })
    guard self.text == text else { return nil }
  }

  /// Returns the record of a volume, or nil for a database with the locale C.UTF-8.
  static func read(from files: VolumeFileSystem) throws -> CollationRecord? {
    guard let text = try files.text(ofRootFile: file) else { return nil }
    guard let record = CollationRecord(text: text) else {
      throw ServerError(
        .unusableData, "the volume's file /\(file)", "has an unknown format; use the release that wrote it")
    }
    return record
  }
  /// Replaces the record atomically and durably, or removes it if `record` is nil.
  static func write(_ record: CollationRecord?, to files: VolumeFileSystem) throws(FileSystemError) {
    try files.replaceRootFile(file, with: record?.text, through: nextFile)
  }
}
