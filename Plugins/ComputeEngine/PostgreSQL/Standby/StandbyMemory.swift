import BorealisCore
import BorealisFileSystem

/// What a standby has seen of its source and cannot read from its own WAL: the volume's file `/standby-memory`.
struct StandbyMemory: Equatable {
  /// A server of the source that lacks WAL which the standby has.
  struct Divergence: Equatable {
    var reason: String
    /// The standby's `WALTail.checksum` at that time.
    var checksum: UInt32
  }

  /// The position at or after which the source's final shutdown checkpoint ends.
  var needed: UInt64 = 0
  /// The highest timeline on which a primary was seen.
  var timeline: UInt64 = 0
  /// The host whose answer has last raised `needed`.
  var witness: String = ""
  var divergence: Divergence?
}

extension StandbyMemory {
  private static let (file, nextFile): (FileName, FileName) = ("standby-memory", "standby-memory.next")

  /// Returns a number that identifies the base backup from which the database comes.
  ///
  /// A memory applies only to the copy that it names, because an earlier release can replace the copy without it.
  static func copy(on files: VolumeFileSystem) throws(FileSystemError) -> UInt32 {
    // The first server renames the label.
    for name in ["backup_label", "backup_label.old"] {
      do throws(FileSystemError) {
        return CRC32C.checksum(try files.head(of: "/\(ServedDatabase.folder)/\(name)", count: 4096))
      } catch { guard error.code == .notFound else { throw error } }
    }
    return 0
  }

  /// Format 1 is a line with the format, the copy, `needed`, the timeline and the checksum of a divergence, a line with
  /// the witness, and the reason of the divergence, if there is one.
  func text(copy: UInt32) -> String {
    "1 \(copy) \(needed) \(timeline) \(divergence?.checksum ?? 0)\n\(witness)\n\(divergence?.reason ?? "")"
  }
  static func read(from files: VolumeFileSystem) throws -> StandbyMemory {
    guard let text = try files.text(ofRootFile: file) else { return StandbyMemory() }
    let lines: [Substring] = text.split(separator: "\n", maxSplits: 2, omittingEmptySubsequences: false)
    let numbers: [UInt64] = lines[0].split(separator: " ").compactMap { UInt64($0) }
    guard lines.count == 3, numbers.count == 5, numbers[0] == 1, let checksum = UInt32(exactly: numbers[4]) else {
      throw ServerError(
        .unusableData, "the volume's file /\(file)", "has an unknown format; use the release that wrote it")
    }
    guard try numbers[1] == copy(on: files) else { return StandbyMemory() }
    return StandbyMemory(
      needed: numbers[2], timeline: numbers[3], witness: String(lines[1]),
      divergence: lines[2].isEmpty ? nil : Divergence(reason: String(lines[2]), checksum: checksum))
  }
  /// Replaces the file atomically and durably.
  func write(to files: VolumeFileSystem) throws(FileSystemError) {
    try files.replaceRootFile(Self.file, with: text(copy: Self.copy(on: files)), through: Self.nextFile)
  }
  static func remove(from files: VolumeFileSystem) throws(FileSystemError) {
    try files.replaceRootFile(file, with: nil, through: nextFile)
  }
}
