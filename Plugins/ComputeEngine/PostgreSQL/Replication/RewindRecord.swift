import BorealisFileSystem
import BorealisVolumeHost

/// The contents of the volume's file `/rewind`, which says what remains to be done and reported after a rewind.
///
/// A database that has nothing to record has no such file. Release 0.5.0 and earlier ignore it.
struct RewindRecord: Equatable, Sendable {
  /// The rewind whose handling has begun but is not complete.
  var pending: Rewind?
  /// The OIDs of the subscriptions that a rewind has ended, and that are reported as failed.
  var ended: [Int] = []

  private static let (file, nextFile): (FileName, FileName) = ("rewind", "rewind.next")

  /// Format 1 has three lines: the format, the number of the pending rewind or 0, and the OIDs.
  var text: String { "1\npending \(pending?.rawValue ?? 0)\nended\(ended.map { " \($0)" }.joined())\n" }
}

extension RewindRecord {
  /// Parses a record, and returns nil if its format is unknown.
  init?(text: String) {
    let numbers: [Int] = text.split(whereSeparator: \.isWhitespace).compactMap { Int($0) }
    guard numbers.count >= 2 else { return nil }
    self.init(pending: Rewind(rawValue: UInt8(clamping: numbers[1])), ended: Array(numbers[2...]))
    guard self.text == text else { return nil }
  }

  static func read(from files: VolumeFileSystem) throws -> RewindRecord {
    guard let text = try files.text(ofRootFile: file) else { return RewindRecord() }
    guard let record = RewindRecord(text: text) else {
      throw ServerError(
        .unusableData, "the volume's file /\(file)", "has an unknown format; use the release that wrote it")
    }
    return record
  }
  /// Replaces the record atomically and durably.
  func write(to files: VolumeFileSystem) throws(FileSystemError) {
    try files.replaceRootFile(Self.file, with: self == RewindRecord() ? nil : text, through: Self.nextFile)
  }
}
