import BorealisCore

/// The layout of `pg_control` in the supported versions on 64-bit machines.
enum ControlFile {
  static let path: String = "global/pg_control"
  static let bytesMax: Int = 512
  private static let minRecoveryPoint: Range<Int> = 136..<144
  private static let backupStartPoint: Range<Int> = 152..<160
  private static let walLevel: Range<Int> = 172..<176
  private static let checksumVersion: Range<Int> = 252..<256
  /// The offsets of the file's own CRC, up to version 17 and in version 18.
  private static let crcOffsets: [Int] = [288, 292]
  /// The aligned length of the WAL record with which a server announces its `wal_level` and its limits.
  private static let parameterChangeBytes: UInt64 = 56

  /// Returns the start of the file with data checksums turned off, or nil if they are off or the file is invalid.
  static func withoutChecksums(_ control: [UInt8]) -> [UInt8]? {
    guard var fields = fields(of: control), number(checksumVersion, in: fields) != 0 else { return nil }
    set(checksumVersion, to: 0, in: &fields)
    return fields + crc(fields)
  }
  /// Returns the position of the record that announces `wal_level=minimal`, if replay has failed there.
  static func startOfMinimalWAL(in control: [UInt8]) -> UInt64? {
    guard let fields = fields(of: control), number(walLevel, in: fields) == 0 else { return nil }
    let end: UInt64 = number(minRecoveryPoint, in: fields)
    guard end >= WALPosition.segmentBytes else { return nil }
    let isSplit: Bool = end % 8192 != 0 && end % 8192 < headerBytes(at: end) + parameterChangeBytes
    return end - parameterChangeBytes - (isSplit ? headerBytes(at: end) : 0)
  }
  /// Returns the start of a file with which recovery can stop before a record, or nil if no change is needed or safe.
  static func stopping(_ control: [UInt8], before position: UInt64) -> [UInt8]? {
    // The previous record ends before the header of a page that this one begins.
    let previous: UInt64 = position % 8192 == headerBytes(at: position) ? position - position % 8192 : position
    guard var fields = fields(of: control), number(backupStartPoint, in: fields) == 0,
      number(minRecoveryPoint, in: fields) > previous
    else { return nil }
    set(minRecoveryPoint, to: previous, in: &fields)
    set(walLevel, to: max(1, number(walLevel, in: fields)), in: &fields)
    return fields + crc(fields)
  }

  /// Returns the length of the header of the WAL page that contains a position.
  private static func headerBytes(at position: UInt64) -> UInt64 {
    position % WALPosition.segmentBytes < 8192 ? 40 : 24
  }
  /// Returns the bytes before the CRC, or nil if the file is invalid.
  private static func fields(of control: [UInt8]) -> [UInt8]? {
    guard control.count == bytesMax else { return nil }
    return crcOffsets.first { control[$0...].starts(with: crc(control[..<$0])) }.map { Array(control[..<$0]) }
  }
  private static func crc(_ bytes: some Sequence<UInt8>) -> [UInt8] {
    withUnsafeBytes(of: CRC32C.checksum(Array(bytes))) { Array($0) }
  }
  private static func number(_ field: Range<Int>, in fields: [UInt8]) -> UInt64 {
    fields[field].reversed().reduce(0) { $0 << 8 | UInt64($1) }
  }
  private static func set(_ field: Range<Int>, to value: UInt64, in fields: inout [UInt8]) {
    fields.replaceSubrange(field, with: withUnsafeBytes(of: value) { Array($0.prefix(field.count)) })
  }
}
