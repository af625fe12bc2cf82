import BorealisCore
import BorealisWire

/// A page version and its location, as recorded in the journal.
struct InstalledPage: Hashable, Sendable {
  var group: ProtectionGroupID
  var page: PageID
  var lsn: LSN
  /// The index in the node's table of page versions, which is also the slot in the page file unless `record` is set.
  var slot: UInt32
  /// The location of the image record that holds this version, if it is stored in the log file.
  var record: RecordPlace?

  static let encodedSize = 32
}

/// One entry of the journal, which holds a node's durable metadata.
///
/// `Modules/Storage/Formats-Node.md` specifies the layouts in this file.
enum JournalEntry: Hashable, Sendable {
  case fact(JournalFact)
  case chunkSealed(SealedChunk)
  case chunkRetired(UInt64)
  /// The highest sequence number of any chunk ever sealed.
  ///
  /// Only compaction writes this entry. A compacted journal omits the entries of retired chunks, so the number could
  /// otherwise be lost.
  case lastSealed(UInt64)
  case pagesInstalled([InstalledPage])
  case slotsFreed([UInt32])

  private enum Tag: UInt8 {
    case volumeEpoch = 1
    case configuration = 2
    case truncation = 3
    case retention = 4
    case segment = 5
    case segmentRemoved = 6
    case chunkSealed = 7
    case chunkRetired = 8
    case lastSealed = 9
    case pagesInstalled = 10
    case slotsFreed = 11
    case disks = 12
    /// Replaces `pagesInstalled` if at least one of the versions is stored in the log file.
    case pagesKept = 13
  }

  /// Appends the tag, three zero bytes, the length of the contents, and the contents.
  func encode(into b: inout [UInt8]) {
    let start = b.count
    b.append(contentsOf: [0, 0, 0, 0, 0, 0, 0, 0])
    let tag: Tag
    switch self {
    case .fact(.volumeEpoch(let epoch, let opening)):
      tag = .volumeEpoch
      b.appendInteger(epoch.value)
      if opening != .none { b.appendInteger(opening.value) }
    case .fact(.configuration(let configuration)):
      tag = .configuration
      b.append(contentsOf: configuration.encoded())
    case .fact(.truncation(let list)):
      tag = .truncation
      list.encode(into: &b)
    case .fact(.retention(let retention)):
      tag = .retention
      retention.encode(into: &b)
    case .fact(.segment(let facts)):
      tag = .segment
      facts.encode(into: &b)
    case .fact(.segmentRemoved(let group, let configuration)):
      tag = .segmentRemoved
      b.appendInteger(group.value)
      if let configuration { b.append(contentsOf: configuration.encoded()) }
    case .fact(.disks(let disks)):
      tag = .disks
      for disk in disks {
        b.appendInteger(disk.node.value)
        b.appendInteger(disk.incarnation)
      }
    case .chunkSealed(let chunk):
      tag = .chunkSealed
      chunk.encode(into: &b)
    case .chunkRetired(let sequence):
      tag = .chunkRetired
      b.appendInteger(sequence)
    case .lastSealed(let sequence):
      tag = .lastSealed
      b.appendInteger(sequence)
    case .pagesInstalled(let pages):
      tag = pages.contains { $0.record != nil } ? .pagesKept : .pagesInstalled
      for page in pages { page.encode(into: &b, withRecord: tag == .pagesKept) }
    case .slotsFreed(let slots):
      tag = .slotsFreed
      for slot in slots { b.appendInteger(slot) }
    }
    b[start] = tag.rawValue
    b.storeInteger(UInt32(b.count - start - 8), at: start + 4)
  }

  static func decode(from r: inout ByteReader) throws(DecodeError) -> JournalEntry {
    let at = r.offset
    guard let tag = Tag(rawValue: try r.u8()), try r.u8() == 0, try r.u16() == 0 else {
      throw DecodeError(.invalidField, "journal.entry", offset: at)
    }
    var e = ByteReader(try r.raw(Int(try r.u32())), structure: "journal.entry")
    let entry: JournalEntry
    switch tag {
    case .volumeEpoch:
      let epoch = VolumeEpoch(try e.u32())
      // Older journals omit the `OpeningID`, which distinguishes recoveries that have chosen the same epoch because
      // the metadata store was restored from an older copy.
      entry = .fact(.volumeEpoch(epoch, e.remaining > 0 ? OpeningID(try e.u32()) : .none))
    case .configuration:
      entry = .fact(.configuration(try GroupConfiguration.decode(try e.raw(e.remaining))))
    case .truncation: entry = .fact(.truncation(try TruncationList(from: &e)))
    case .retention: entry = .fact(.retention(try Retention(from: &e)))
    case .segment: entry = .fact(.segment(try SegmentFacts(from: &e)))
    case .segmentRemoved:
      let group = ProtectionGroupID(try e.u32())
      let configuration = e.remaining > 0 ? try GroupConfiguration.decode(try e.raw(e.remaining)) : nil
      entry = .fact(.segmentRemoved(group, by: configuration))
    case .disks:
      var disks: [NodeDisk] = []
      while e.remaining > 0 { disks.append(NodeDisk(node: NodeID(try e.u32()), incarnation: try e.u64())) }
      entry = .fact(.disks(disks))
    case .chunkSealed: entry = .chunkSealed(try SealedChunk(from: &e))
    case .chunkRetired: entry = .chunkRetired(try e.u64())
    case .lastSealed: entry = .lastSealed(try e.u64())
    case .pagesInstalled, .pagesKept:
      var pages: [InstalledPage] = []
      pages.reserveCapacity(e.remaining / InstalledPage.encodedSize)
      while e.remaining > 0 { pages.append(try InstalledPage(from: &e, withRecord: tag == .pagesKept)) }
      entry = .pagesInstalled(pages)
    case .slotsFreed:
      var slots: [UInt32] = []
      while e.remaining > 0 { slots.append(try e.u32()) }
      entry = .slotsFreed(slots)
    }
    try e.finish()
    return entry
  }
}

extension InstalledPage {
  func encode(into b: inout [UInt8], withRecord: Bool) {
    b.appendInteger(page.object.value)
    b.appendInteger(page.index)
    b.append(lsn)
    b.appendInteger(slot)
    b.appendInteger(group.value)
    if withRecord { b.appendInteger(record?.packed ?? 0) }
  }
  init(from r: inout ByteReader, withRecord: Bool) throws(DecodeError) {
    page = PageID(object: ObjectID(try r.u64()), index: try r.u64())
    lsn = try r.lsn()
    let at = r.offset
    slot = try r.u32()
    group = ProtectionGroupID(try r.u32())
    let packed = withRecord ? try r.u64() : 0
    record = RecordPlace(packed: packed)
    guard slot <= PageTable.slotMax, record != nil || packed == 0 else {
      throw DecodeError(.invalidField, "journal.slot", offset: at)
    }
  }
}

extension SegmentFacts {
  func encode(into b: inout [UInt8]) {
    b.appendInteger(group.value)
    b.appendInteger(flags)
    b.append(gcPoint)
    b.append(scl)
    b.append(knownVDL)
    b.append(minReadPoint)
    b.append(mark)
    b.appendInteger(logEnd.chunk)
    b.appendInteger(logEnd.blocks)
  }
  init(from r: inout ByteReader) throws(DecodeError) {
    group = ProtectionGroupID(try r.u32())
    flags = try r.u32()
    gcPoint = try r.lsn()
    scl = try r.lsn()
    knownVDL = try r.lsn()
    minReadPoint = try r.lsn()
    mark = try r.lsn()
    // Older journals omit the end of the log.
    logEnd = r.remaining > 0 ? LogEnd(chunk: try r.u64(), blocks: try r.u32()) : LogEnd()
  }
}

extension SealedChunk {
  func encode(into b: inout [UInt8]) {
    b.appendInteger(sequence)
    b.appendInteger(slot)
    b.appendInteger(usedBytes)
    b.appendInteger(flushCount)
    b.appendInteger(recordCount)
    b.appendInteger(indexOffset)
    b.appendInteger(UInt32(groups.count))
    for group in groups {
      b.appendInteger(group.group.value)
      b.appendInteger(group.count)
      b.append(group.minLSN)
      b.append(group.maxLSN)
      b.appendInteger(group.bytes)
    }
  }
  init(from r: inout ByteReader) throws(DecodeError) {
    sequence = try r.u64()
    slot = try r.u32()
    usedBytes = try r.u32()
    flushCount = try r.u32()
    recordCount = try r.u32()
    indexOffset = try r.u32()
    groups = []
    for _ in 0..<(try r.count(itemSize: 32)) {
      let at = r.offset
      let (id, count) = (ProtectionGroupID(try r.u32()), try r.u32())
      let (low, high) = (try r.lsn(), try r.lsn())
      guard low <= high, groups.last.map({ $0.group < id }) ?? true else {
        throw DecodeError(.invalidField, "journal.chunk", offset: at)
      }
      groups.append(ChunkGroup(group: id, minLSN: low, maxLSN: high, count: count, bytes: try r.u64()))
    }
  }
}

/// A group of journal entries that become durable atomically: a header, the entries, and padding to whole sectors.
enum JournalFrame {
  static let magic: UInt32 = 0x464A_4C42  // "BLJF"
  static let headerSize = 40

  /// Returns an empty frame, to which the caller appends entries before it calls `seal`.
  static func begin() -> [UInt8] { [UInt8](repeating: 0, count: headerSize) }
  /// Fills in the header and pads the frame to whole sectors.
  static func seal(_ bytes: inout [UInt8], count: Int, generation: UInt64, number: UInt64) {
    bytes.storeInteger(magic, at: 0)
    bytes.storeInteger(UInt32(bytes.count - headerSize), at: 4)
    bytes.storeInteger(generation, at: 8)
    bytes.storeInteger(number, at: 16)
    bytes.storeInteger(UInt32(count), at: 24)
    bytes.storeInteger(UInt64(0), at: 28)
    let sum = bytes.withUnsafeBytes { checksum($0, end: $0.count) }
    bytes.storeInteger(sum, at: 36)
    bytes.appendZeros((512 - bytes.count % 512) % 512)
  }
  private static func checksum(_ raw: UnsafeRawBufferPointer, end: Int) -> UInt32 {
    let head = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: raw[0..<36]))
    return CRC32C.checksum(UnsafeRawBufferPointer(rebasing: raw[headerSize..<end]), seed: head)
  }
  /// Returns the checksum in the header of a frame.
  static func storedChecksum(_ raw: UnsafeRawBufferPointer) -> UInt32 {
    UInt32(littleEndian: raw.loadUnaligned(fromByteOffset: 36, as: UInt32.self))
  }
  /// Returns the frame size that a header declares, rounded up to whole sectors, or nil if this is not a header.
  static func size(_ header: UnsafeRawBufferPointer) -> Int? {
    guard header.count >= headerSize,
      UInt32(littleEndian: header.loadUnaligned(fromByteOffset: 0, as: UInt32.self)) == magic
    else { return nil }
    let length = Int(UInt32(littleEndian: header.loadUnaligned(fromByteOffset: 4, as: UInt32.self)))
    return (headerSize + length + 511) & ~511
  }
  /// Verifies a frame, and returns its number, its entry count and the offset at which its entries end.
  ///
  /// Returns nil if the frame is incomplete, corrupt or from another generation of the journal (see `JournalHeader`).
  static func check(_ raw: UnsafeRawBufferPointer, generation: UInt64) -> (number: UInt64, count: Int, end: Int)? {
    guard let size = size(raw), size <= raw.count else { return nil }
    let end = headerSize + Int(UInt32(littleEndian: raw.loadUnaligned(fromByteOffset: 4, as: UInt32.self)))
    guard UInt64(littleEndian: raw.loadUnaligned(fromByteOffset: 8, as: UInt64.self)) == generation,
      storedChecksum(raw) == checksum(raw, end: end)
    else { return nil }
    return (
      UInt64(littleEndian: raw.loadUnaligned(fromByteOffset: 16, as: UInt64.self)),
      Int(UInt32(littleEndian: raw.loadUnaligned(fromByteOffset: 24, as: UInt32.self))), end
    )
  }
  /// The entries of a frame that `check` accepted.
  static func entries(
    _ raw: UnsafeRawBufferPointer, count: Int, end: Int
  ) throws(DecodeError) -> [JournalEntry] {
    var r = ByteReader(UnsafeRawBufferPointer(rebasing: raw[headerSize..<end]), structure: "journal.frame")
    var entries: [JournalEntry] = []
    for _ in 0..<count { entries.append(try JournalEntry.decode(from: &r)) }
    try r.finish()
    return entries
  }
}

/// The header of a journal file.
///
/// Compaction rewrites the journal without its obsolete entries into a second file, whose *generation* is one higher.
///
/// The header is written after the rewritten entries, so a valid header shows that the file has all of them.
struct JournalHeader: Hashable, Sendable {
  static let magic: UInt32 = 0x4E4A_4C42  // "BLJN"
  static let version: UInt16 = 1
  static let size = 64
  /// The offset of the first frame, after two copies of the header that take one sector each.
  static let framesStart: UInt64 = 1024

  var generation: UInt64
  var identity: StoreIdentity
  var pageSize: UInt32
  var chunkSize: UInt32
  /// The random disk identifier chosen at formatting, or 0 if the files predate disk identifiers.
  var incarnation: UInt64 = 0
  /// The number of frames in which a compaction has stored the state, or 0 if that is unknown or there was none.
  var compactedFrames: UInt64 = 0

  /// Returns two sectors, each with a copy of the header.
  func encoded() -> [UInt8] {
    var b: [UInt8] = []
    b.appendInteger(Self.magic)
    b.appendInteger(Self.version)
    b.appendInteger(UInt16(0))
    b.appendInteger(generation)
    b.appendInteger(identity.node.value)
    b.appendInteger(pageSize)
    b.appendInteger(identity.volume.value)
    b.appendInteger(chunkSize)
    b.appendInteger(incarnation)
    b.appendInteger(compactedFrames)
    b.appendZeros(60 - b.count)
    b.appendInteger(CRC32C.checksum(b))
    b.appendZeros(512 - b.count)
    return b + b
  }
  /// Decodes and verifies one copy of the header.
  static func decode(_ bytes: UnsafeRawBufferPointer) throws(DecodeError) -> JournalHeader {
    var r = ByteReader(bytes, structure: "journal")
    guard try r.u32() == magic else { throw DecodeError(.badMagic, "journal") }
    guard bytes.count >= size else { throw DecodeError(.truncated, "journal") }
    guard
      CRC32C.checksum(UnsafeRawBufferPointer(rebasing: bytes[0..<60]))
        == UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 60, as: UInt32.self))
    else { throw DecodeError(.checksumMismatch, "journal") }
    guard try r.u16() == version else { throw DecodeError(.unsupportedVersion, "journal", offset: 4) }
    _ = try r.u16()
    let (generation, node, pageSize) = (try r.u64(), NodeID(try r.u32()), try r.u32())
    let volume = VolumeID(try r.u64())
    return JournalHeader(
      generation: generation, identity: StoreIdentity(node: node, volume: volume), pageSize: pageSize,
      chunkSize: try r.u32(), incarnation: try r.u64(), compactedFrames: try r.u64())
  }
}
