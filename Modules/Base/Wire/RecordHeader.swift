public import BorealisCore

/// What a log record does to its page.
@usableFromInline package enum RecordKind: UInt8, Sendable, Hashable {
  /// Overwrites byte ranges of the page.
  case delta = 1
  /// Replaces the whole page; missing trailing bytes are zero.
  case image = 2
  /// Frees the page, which then reads as absent (all zeros) until it is written again.
  case discard = 3
}

/// The fixed part of a log record: one change of one page, with its three back-links.
///
/// `Modules/Storage/Formats.md` specifies the layout. The back-links are the three `previous…` properties, which follow
/// P18 §2.2.
@usableFromInline package struct RecordHeader: Hashable, Sendable {
  /// Bytes of the header on the wire and in the log; the payload follows.
  @usableFromInline package static let encodedSize = 80
  /// The size of the largest record, which is a header plus twice the largest page size of 64 KiB.
  ///
  /// A delta can be larger than its page, because it also stores the offset and length of each changed byte range.
  @usableFromInline package static let encodedSizeMax = 80 + 2 * 65536

  /// Position in the volume's order.
  @usableFromInline package var lsn: LSN
  /// The LSN of the previous record of the volume that is not void.
  @usableFromInline package var previousInVolume: LSN
  /// LSN of the previous record of this protection group; a segment follows these links to compute its SCL.
  @usableFromInline package var previousInGroup: LSN
  /// The LSN of the previous record of this page, which is only a diagnostic hint.
  ///
  /// It is `.zero` for the page's first record, and also if the writer changed the page without having it in its cache.
  @usableFromInline package var previousOfPage: LSN
  /// The page that changes.
  @usableFromInline package var page: PageID
  /// The protection group that holds the page.
  @usableFromInline package var group: ProtectionGroupID
  /// The volume epoch of the writer that issued the record.
  @usableFromInline package var epoch: VolumeEpoch
  /// What the payload is.
  @usableFromInline package var kind: RecordKind
  /// Whether this is a consistency point (CPL): the last record of its mini-transaction.
  @usableFromInline package var isConsistencyPoint: Bool
  /// The time of the mini-transaction in nanoseconds since 1970 if this record is a consistency point, or else 0.
  @usableFromInline package var timestamp: UInt64
  /// Bytes of payload after the header.
  @usableFromInline package var payloadSize: Int
  /// Whether the payload is a `CompressedImage`.
  ///
  /// Such a record replaces the whole page, although its kind is `delta`. Its payload begins with a marker that
  /// distinguishes it from an ordinary delta.
  package var isCompressed = false
  /// Whether the payload is a `CopyDelta`.
  package var isCopyDelta = false

  /// Creates a header.
  @usableFromInline package init(
    lsn: LSN, previousInVolume: LSN, previousInGroup: LSN, previousOfPage: LSN, page: PageID,
    group: ProtectionGroupID, epoch: VolumeEpoch, kind: RecordKind, isConsistencyPoint: Bool,
    timestamp: UInt64 = 0, payloadSize: Int
  ) {
    self.lsn = lsn
    self.previousInVolume = previousInVolume
    self.previousInGroup = previousInGroup
    self.previousOfPage = previousOfPage
    self.page = page
    self.group = group
    self.epoch = epoch
    self.kind = kind
    self.isConsistencyPoint = isConsistencyPoint
    self.timestamp = timestamp
    self.payloadSize = payloadSize
  }

  /// Bytes of header and payload together.
  @inlinable package var encodedSize: Int { RecordHeader.encodedSize + payloadSize }
}

extension RecordHeader {
  // Layout: 0 crc32c(4..<length) | 4 length | 8 lsn | 16 prevVolume | 24 prevGroup | 32 prevPage | 40 object
  // | 48 page index | 56 epoch | 60 group | 64 kind | 65 flags (bit 0: consistency point) | 66 version (1 to 3)
  // | 67 zero | 68 zero u32 | 72 timestamp | 80 payload.
  static let version: UInt8 = 1
  /// The version of records with a compressed image.
  package static let versionCompressed: UInt8 = 2
  /// The version of records with a copy delta.
  package static let versionCopyDelta: UInt8 = 3

  /// Appends header and payload to `buffer`; `payload.count` must equal `payloadSize`.
  @usableFromInline package func encode(payload: UnsafeRawBufferPointer, into buffer: inout [UInt8]) {
    precondition(payload.count == payloadSize)
    let start = beginEncoding(into: &buffer)
    buffer.append(contentsOf: payload)
    RecordHeader.seal(at: start, in: &buffer)
  }

  /// Appends the header only and returns its offset; the caller appends the payload, then calls `seal`.
  @usableFromInline package func beginEncoding(into buffer: inout [UInt8]) -> Int {
    let start = buffer.count
    let version = isCopyDelta ? Self.versionCopyDelta : isCompressed ? Self.versionCompressed : Self.version
    withUnsafeTemporaryAllocation(byteCount: RecordHeader.encodedSize, alignment: 8) { raw in
      raw.storeBytes(of: 0, as: UInt64.self)
      raw.storeBytes(of: lsn.value.littleEndian, toByteOffset: 8, as: UInt64.self)
      raw.storeBytes(of: previousInVolume.value.littleEndian, toByteOffset: 16, as: UInt64.self)
      raw.storeBytes(of: previousInGroup.value.littleEndian, toByteOffset: 24, as: UInt64.self)
      raw.storeBytes(of: previousOfPage.value.littleEndian, toByteOffset: 32, as: UInt64.self)
      raw.storeBytes(of: page.object.value.littleEndian, toByteOffset: 40, as: UInt64.self)
      raw.storeBytes(of: page.index.littleEndian, toByteOffset: 48, as: UInt64.self)
      raw.storeBytes(of: epoch.value.littleEndian, toByteOffset: 56, as: UInt32.self)
      raw.storeBytes(of: group.value.littleEndian, toByteOffset: 60, as: UInt32.self)
      raw.storeBytes(of: kind.rawValue, toByteOffset: 64, as: UInt8.self)
      raw.storeBytes(of: isConsistencyPoint ? 1 : 0, toByteOffset: 65, as: UInt8.self)
      raw.storeBytes(of: version, toByteOffset: 66, as: UInt8.self)
      raw.storeBytes(of: 0, toByteOffset: 67, as: UInt8.self)
      raw.storeBytes(of: 0, toByteOffset: 68, as: UInt32.self)
      raw.storeBytes(of: timestamp.littleEndian, toByteOffset: 72, as: UInt64.self)
      buffer.append(contentsOf: UnsafeRawBufferPointer(raw))
    }
    return start
  }

  /// Fills in the length and the checksum of the record that extends from `start` to the end of `buffer`.
  @usableFromInline package static func seal(at start: Int, in buffer: inout [UInt8]) {
    let length = buffer.count - start
    precondition(length >= encodedSize && length <= encodedSizeMax)
    buffer.withUnsafeMutableBytes { raw in
      raw.storeBytes(of: UInt32(length).littleEndian, toByteOffset: start + 4, as: UInt32.self)
      let sum = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: raw[(start + 4)..<(start + length)]))
      raw.storeBytes(of: sum.littleEndian, toByteOffset: start, as: UInt32.self)
    }
  }

  /// Reads and checks the record at `offset`: length, version, fields, and (unless told not to) the checksum.
  ///
  /// - Parameter verifying: Whether to verify the checksum. Pass false only if the same bytes were verified before in
  ///   this process.
  @usableFromInline package static func decode(
    _ bytes: UnsafeRawBufferPointer, at offset: Int = 0, verifying: Bool = true
  ) throws(DecodeError) -> RecordHeader {
    guard offset >= 0, bytes.count - offset >= encodedSize else {
      throw DecodeError(.truncated, "record", offset: offset)
    }
    @inline(__always) func u64(_ at: Int) -> UInt64 {
      UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset + at, as: UInt64.self))
    }
    @inline(__always) func u32(_ at: Int) -> UInt32 {
      UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: offset + at, as: UInt32.self))
    }
    let length = Int(u32(4))
    guard length >= encodedSize, length <= encodedSizeMax else {
      throw DecodeError(.invalidField, "record.length", offset: offset + 4)
    }
    guard length <= bytes.count - offset else { throw DecodeError(.truncated, "record", offset: offset) }
    if verifying {
      let body = UnsafeRawBufferPointer(rebasing: bytes[(offset + 4)..<(offset + length)])
      guard CRC32C.checksum(body) == u32(0) else { throw DecodeError(.checksumMismatch, "record", offset: offset) }
    }
    let found = bytes[offset + 66]
    guard found >= version, found <= versionCopyDelta else {
      throw DecodeError(.unsupportedVersion, "record", offset: offset + 66)
    }
    guard let kind = RecordKind(rawValue: bytes[offset + 64]), found == version || kind == .delta else {
      throw DecodeError(.invalidField, "record.kind", offset: offset + 64)
    }
    let flags = bytes[offset + 65]
    guard flags & ~1 == 0, bytes[offset + 67] == 0, u32(68) == 0 else {
      throw DecodeError(.invalidField, "record.flags", offset: offset + 65)
    }
    let lsn = LSN(u64(8))
    let (volume, group, page) = (LSN(u64(16)), LSN(u64(24)), LSN(u64(32)))
    guard volume < lsn, group <= volume, page <= group, lsn != .max else {
      throw DecodeError(.invalidField, "record.backLinks", offset: offset + 8)
    }
    var header = RecordHeader(
      lsn: lsn, previousInVolume: volume, previousInGroup: group, previousOfPage: page,
      page: PageID(object: ObjectID(u64(40)), index: u64(48)), group: ProtectionGroupID(u32(60)),
      epoch: VolumeEpoch(u32(56)), kind: kind, isConsistencyPoint: flags & 1 != 0, timestamp: u64(72),
      payloadSize: length - encodedSize)
    (header.isCompressed, header.isCopyDelta) = (found == versionCompressed, found == versionCopyDelta)
    return header
  }
}
