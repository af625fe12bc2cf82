import BorealisCore
import BorealisWire

/// A small metadata object of a backup.
///
/// Its encoding consists of a magic number, the kind, the version, the fields, and a CRC32C of all preceding bytes.
package protocol ArchiveDocument: Sendable {
  static var kind: UInt16 { get }
  /// The version with which the document is written; the default is 1.
  var version: UInt16 { get }
  /// Decodes any fields that `version` adds, and returns whether that version is supported.
  mutating func adopt(version: UInt16, from r: inout ByteReader) throws(DecodeError) -> Bool
  init(from r: inout ByteReader) throws(DecodeError)
  func encode(into b: inout [UInt8])
}

extension ArchiveDocument {
  private static var magic: UInt32 { 0x4344_5242 }
  package var version: UInt16 { 1 }
  package func adopt(version: UInt16, from r: inout ByteReader) -> Bool { version == 1 }

  package var encoded: [UInt8] {
    var b: [UInt8] = []
    b.appendInteger(Self.magic)
    b.appendInteger(Self.kind)
    b.appendInteger(version)
    encode(into: &b)
    b.appendInteger(CRC32C.checksum(b))
    return b
  }
  /// Reads a document at the start of `bytes`.
  package init(decoding bytes: [UInt8]) throws(DecodeError) {
    self = try bytes.reading("archive.document") { r throws(DecodeError) in
      guard try r.u32() == Self.magic, try r.u16() == Self.kind else { throw DecodeError(.badMagic, r.structure) }
      let (version, unknown) = (try r.u16(), DecodeError(.unsupportedVersion, r.structure, offset: 6))
      guard version <= 2 else { throw unknown }
      var document = try Self(from: &r)
      guard try document.adopt(version: version, from: &r) else { throw unknown }
      let checksum = CRC32C.checksum(Array(bytes[..<r.offset]))
      guard try r.u32() == checksum else { throw DecodeError(.checksumMismatch, r.structure) }
      return document
    }
  }
}

/// The manifest of a history (the backup of one volume), which identifies the cluster that it belongs to.
package struct HistoryManifest: ArchiveDocument, Hashable {
  package static let kind: UInt16 = 1
  package var cluster: String
  package var engine: String
  package var pageSize: Int
  /// Whether the history's objects are encrypted.
  ///
  /// This is encoded as version 2, so that earlier releases refuse an encrypted history.
  package var isEncrypted = false
  package var version: UInt16 { isEncrypted ? 2 : 1 }

  package mutating func adopt(version: UInt16, from r: inout ByteReader) -> Bool {
    isEncrypted = version == 2
    return version > 0
  }
  package init(cluster: String, engine: String, pageSize: Int) {
    (self.cluster, self.engine, self.pageSize) = (cluster, engine, pageSize)
  }
  package init(from r: inout ByteReader) throws(DecodeError) {
    self.init(cluster: try r.text(), engine: try r.text(), pageSize: Int(try r.u32()))
  }
  package func encode(into b: inout [UInt8]) {
    b.append(text: cluster)
    b.append(text: engine)
    b.appendInteger(UInt32(pageSize))
  }
}

/// A snapshot or a hold, which prevents the deletion of the objects that are needed to restore its position.
package struct ArchivePin: ArchiveDocument, Hashable {
  package static let kind: UInt16 = 3
  package var position: ArchivePosition
  /// The time of the commit at the position, in nanoseconds since 1970.
  package var time: UInt64
  /// The expiry time in nanoseconds since 1970, or `.max` if the pin does not expire.
  package var expires: UInt64
  /// A human-readable description of what depends on the pin.
  package var owner: String

  package init(_ position: ArchivePosition, time: UInt64, expires: UInt64 = .max, owner: String) {
    (self.position, self.time, self.expires, self.owner) = (position, time, expires, owner)
  }
  package init(from r: inout ByteReader) throws(DecodeError) {
    self.init(
      ArchivePosition(try r.lsn(), run: try r.u32()), time: try r.u64(), expires: try r.u64(), owner: try r.text())
  }
  package func encode(into b: inout [UInt8]) {
    b.append(position.lsn)
    b.appendInteger(position.run)
    b.appendInteger(time)
    b.appendInteger(expires)
    b.append(text: owner)
  }
}

/// An announcement of the objects that garbage collection is about to delete, which restores must not use.
package struct TrashList: ArchiveDocument {
  package static let kind: UInt16 = 4
  package var names: [String]

  package init(_ names: [String]) { self.names = names }
  package init(from r: inout ByteReader) throws(DecodeError) {
    names = try (0..<(try r.count(itemSize: 4))).map { _ throws(DecodeError) in try r.text() }
  }
  package func encode(into b: inout [UInt8]) {
    b.appendInteger(UInt32(names.count))
    for name in names { b.append(text: name) }
  }
}

/// Records, in a page of the volume, the volume's backup history and the archiver runs of that history.
package struct VolumeLineage: ArchiveDocument {
  package static let kind: UInt16 = 5
  package static let page = PageID(object: ObjectID(.max), index: 0)
  /// The maximum number of recorded runs, chosen so that the document fits in the smallest page.
  ///
  /// Beyond this number, the oldest runs are dropped.
  package static let runsMax = 120
  package var history: UInt64
  /// The run numbers, oldest first.
  package var runs: [UInt32] = []

  package init(history: UInt64) { self.history = history }
  package init(from r: inout ByteReader) throws(DecodeError) {
    history = try r.u64()
    for _ in 0..<(try r.count(itemSize: 4)) { runs.append(try r.u32()) }
  }
  package func encode(into b: inout [UInt8]) {
    b.appendInteger(history)
    b.appendInteger(UInt32(runs.count))
    for run in runs { b.appendInteger(run) }
  }
}

/// Records, in a volume that inherits pages, the backup and the commit from which it inherits them.
package struct VolumeOrigin: ArchiveDocument, Hashable {
  package static let kind: UInt16 = 6
  /// The backup destination, or an empty string for the volume's own destination.
  ///
  /// The address of the volume's own destination is not stored, because it may change when the cluster directory moves.
  package var address: String
  package var history: UInt64
  package var commit: ArchivedCommit
  package var run: UInt32
  /// The name of the hold that keeps the commit restorable.
  package var hold: String
  /// Whether the inherited pages are copied in the background, which makes the volume independent of the backup.
  package var isCopied: Bool
  /// The position of the volume before a backtrack, or nil if the origin is not a backtrack.
  package var left: ArchivePosition?

  package var position: ArchivePosition { ArchivePosition(commit.lsn, run: run) }

  package init(address: String, history: UInt64, commit: ArchivedCommit, run: UInt32, hold: String, isCopied: Bool) {
    (self.address, self.history, self.commit) = (address, history, commit)
    (self.run, self.hold, self.isCopied) = (run, hold, isCopied)
  }
  package init(from r: inout ByteReader) throws(DecodeError) {
    self.init(
      address: try r.text(), history: try r.u64(), commit: ArchivedCommit(lsn: try r.lsn(), time: try r.u64()),
      run: try r.u32(), hold: try r.text(), isCopied: try r.u8() == 1)
    let position = ArchivePosition(try r.lsn(), run: try r.u32())
    left = position.run == 0 ? nil : position
  }
  package func encode(into b: inout [UInt8]) {
    b.append(text: address)
    b.appendInteger(history)
    b.append(commit.lsn)
    b.appendInteger(commit.time)
    b.appendInteger(run)
    b.append(text: hold)
    b.append(isCopied ? 1 : 0)
    b.append(left?.lsn ?? .zero)
    b.appendInteger(left?.run ?? 0)
  }
}

extension ByteReader {
  fileprivate mutating func text() throws(DecodeError) -> String {
    String(decoding: try raw(try count(itemSize: 1)), as: UTF8.self)
  }
  mutating func page() throws(DecodeError) -> PageID {
    PageID(object: ObjectID(try u64()), index: try u64())
  }
}

extension [UInt8] {
  func reading<T>(_ structure: StaticString, _ body: (inout ByteReader) throws(DecodeError) -> T) throws(DecodeError)
    -> T
  {
    try withUnsafeBytesTyped { raw throws(DecodeError) in
      var reader = ByteReader(raw, structure: structure)
      return try body(&reader)
    }
  }
  fileprivate mutating func append(text: String) {
    appendInteger(UInt32(text.utf8.count))
    append(contentsOf: text.utf8)
  }
  mutating func append(_ page: PageID) {
    appendInteger(page.object.value)
    appendInteger(page.index)
  }
}
