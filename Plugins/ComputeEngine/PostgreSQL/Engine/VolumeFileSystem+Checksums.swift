import BorealisCore
import BorealisFileSystem

extension VolumeFileSystem {
  /// Turns data checksums off in the control file of a reader's private view; the writer keeps them.
  ///
  /// A block that a reader reads can mix two versions that differ in hint bits. It is intact, but has the checksum of
  /// neither. The volume verifies every page with its own checksum.
  func turnOffDataChecksums() throws(FileSystemError) {
    let file: OpenFile = try file(at: "/\(ServedDatabase.folder)/global/pg_control")
    if let control = ControlFile.withoutChecksums(try read(file, at: 0, count: ControlFile.bytesMax)) {
      _ = try write(file, at: 0, control)
    }
    try close(file)
  }
}

/// The layout of `pg_control` in the supported versions on 64-bit machines.
enum ControlFile {
  static let bytesMax: Int = 512
  private static let checksumVersion: Range<Int> = 252..<256
  /// The offsets of the file's own CRC, up to version 17 and in version 18.
  private static let crcOffsets: [Int] = [288, 292]

  /// Returns the start of the file with data checksums turned off, or nil if they are off or the file is invalid.
  static func withoutChecksums(_ control: [UInt8]) -> [UInt8]? {
    func crc(_ bytes: some Sequence<UInt8>) -> [UInt8] {
      withUnsafeBytes(of: CRC32C.checksum(Array(bytes))) { Array($0) }
    }
    guard control.count == bytesMax, control[checksumVersion].contains(where: { $0 != 0 }),
      let end = crcOffsets.first(where: { control[$0...].starts(with: crc(control[..<$0])) })
    else { return nil }
    var changed: [UInt8] = Array(control[..<end])
    changed.replaceSubrange(checksumVersion, with: [0, 0, 0, 0])
    return changed + crc(changed)
  }
}
