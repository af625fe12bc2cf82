import BorealisCore

/// Encodes and decodes the values of the metadata tree: inode attributes and directory entries.
///
/// Modules/Storage/Formats-FileSystem.md specifies the format.
enum InodeRecord {
  static let version: UInt8 = 1
  static let size = 80
  /// The version and size of the record of a file that has shadow pages or stale pages from a large commit.
  static let (unsettledVersion, unsettledSize) = (UInt8(2), 120)
  static let entrySize = 9

  static func encode(_ a: FileAttributes) -> [UInt8] {
    var b: [UInt8] = []
    b.reserveCapacity(size)
    b.append(a.isUnsettled ? unsettledVersion : version)
    b.append(a.type.rawValue)
    b.appendInteger(a.mode)
    b.appendInteger(a.links)
    b.appendInteger(a.uid)
    b.appendInteger(a.gid)
    b.appendInteger(a.size)
    b.appendInteger(a.object)
    b.appendInteger(a.parent.value)
    b.appendInteger(a.modified)
    b.appendInteger(a.changed)
    b.appendInteger(a.accessed)
    b.appendInteger(a.created)
    b.appendInteger(a.staleEnd)
    guard a.isUnsettled else { return b }
    let shadow = a.shadow ?? ShadowPages(object: 0, runs: 0, pageCount: 0, live: 0..<0)
    for number in [shadow.object, shadow.runs, shadow.pageCount, shadow.live.lowerBound, shadow.live.upperBound] {
      b.appendInteger(number)
    }
    return b
  }
  static func decode(_ value: ArraySlice<UInt8>, _ inode: InodeNumber) throws(DecodeError) -> FileAttributes {
    let name: StaticString = "inode"
    let isUnsettled = value.first == unsettledVersion
    guard value.count == (isUnsettled ? unsettledSize : size) else { throw DecodeError(.truncated, name) }
    let result: Result<FileAttributes, DecodeError> = value.withUnsafeBytes { raw in
      Result { () throws(DecodeError) in
        var r = ByteReader(raw, structure: name)
        guard try r.u8() == version || isUnsettled else { throw DecodeError(.unsupportedVersion, name) }
        guard let type = FileType(rawValue: try r.u8()) else { throw DecodeError(.invalidField, name, offset: 1) }
        let (mode, links, uid, gid) = (try r.u16(), try r.u32(), try r.u32(), try r.u32())
        let (size, object, parent) = (try r.u64(), try r.u64(), try r.u64())
        let times = (try r.u64(), try r.u64(), try r.u64(), try r.u64())
        let staleEnd = try r.u64()
        let shadow = isUnsettled ? try decodeShadow(&r) : nil
        // Object 1 holds the metadata tree, so no inode may refer to it.
        guard isUnsettled == (staleEnd != 0 || shadow != nil), !isUnsettled || (type == .file && object != 0),
          staleEnd <= VolumeFileSystem.fileSizeMax, mode <= 0o7777, size <= VolumeFileSystem.fileSizeMax, object != 1,
          (type == .directory) == (parent != 0), type != .directory || (size == 0 && object == 0)
        else { throw DecodeError(.invalidField, name, offset: 2) }
        return FileAttributes(
          inode: inode, type: type, mode: mode, links: links, uid: uid, gid: gid, size: size,
          modified: Int64(bitPattern: times.0), changed: Int64(bitPattern: times.1),
          accessed: Int64(bitPattern: times.2), created: Int64(bitPattern: times.3), parent: InodeNumber(parent),
          object: object, shadow: shadow, staleEnd: staleEnd)
      }
    }
    return try result.get()
  }
  private static func decodeShadow(_ r: inout ByteReader) throws(DecodeError) -> ShadowPages? {
    let (object, runs, count, first, end) = (try r.u64(), try r.u64(), try r.u64(), try r.u64(), try r.u64())
    if object | runs | count | first | end == 0 { return nil }
    guard object > 1, runs > 0, runs < count, first <= end, max(count, end) <= VolumeFileSystem.fileSizeMax else {
      throw DecodeError(.invalidField, "inode.shadow", offset: size)
    }
    return ShadowPages(object: object, runs: runs, pageCount: count, live: first..<end)
  }

  static func encodeEntry(_ inode: InodeNumber, _ type: FileType) -> [UInt8] {
    var b: [UInt8] = []
    b.reserveCapacity(entrySize)
    b.appendInteger(inode.value)
    b.append(type.rawValue)
    return b
  }
  static func decodeEntry(_ value: ArraySlice<UInt8>) throws(DecodeError) -> (inode: InodeNumber, type: FileType) {
    guard value.count == entrySize else { throw DecodeError(.truncated, "entry") }
    let inode = value.prefix(8).reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
    guard inode != 0, let type = FileType(rawValue: value[value.startIndex + 8]) else {
      throw DecodeError(.invalidField, "entry")
    }
    return (InodeNumber(inode), type)
  }
}
