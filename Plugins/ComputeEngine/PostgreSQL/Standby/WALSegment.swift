import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem

/// The whole records at the beginning of a segment in a standby's `pg_wal`.
struct WALSegment {
  private static let (pageBytes, recordHeaderBytes): (Int, Int) = (8192, 24)
  /// The flags of a page that continues a record, and of one that replaces the rest of a record after a crash.
  private static let (continues, overwrites): (UInt16, UInt16) = (1, 8)

  let timeline: UInt64
  let start: UInt64
  let bytes: [UInt8]
  var end: UInt64 { start + UInt64(bytes.count) }
  var tail: WALTail { WALTail(timeline: timeline, end: end, checksum: CRC32C.checksum(bytes)) }

  /// Returns the segments of a standby's last WAL, the newest first; blocks.
  ///
  /// A segment that has only begun is followed by its predecessor, because a few records can be equal in two histories.
  static func last(on files: VolumeFileSystem) throws -> [WALSegment] {
    let folder: String = "/\(ServedDatabase.folder)/pg_wal"
    func read(_ name: String) throws(FileSystemError) -> WALSegment? {
      let numbers: [UInt64] = [0, 8, 16].compactMap { UInt64(name.dropFirst($0).prefix(8), radix: 16) }
      guard name.count == 24, numbers.count == 3 else { return nil }
      let start: UInt64 = numbers[1] << 32 | numbers[2] * WALPosition.segmentBytes
      do throws(FileSystemError) {
        // A recycled file has the address of an earlier segment.
        let head: [UInt8] = try files.head(of: "\(folder)/\(name)", count: 16)
        guard head.count == 16, head.withUnsafeBytes({ $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self) }) == start
        else { return nil }
        let bytes: [UInt8] = try files.head(of: "\(folder)/\(name)", count: Int(WALPosition.segmentBytes))
        let length: Int = bytes.withUnsafeBytes { wholeLength(of: $0, at: start) }
        return length == 0 ? nil : WALSegment(timeline: numbers[0], start: start, bytes: Array(bytes[..<length]))
      } catch {
        guard error.code == .notFound else { throw error }
        return nil
      }
    }
    for name in try files.all(of: files.attributes(at: folder).inode).map({ "\($0.name)" }).sorted(by: >) {
      guard let last = try read(name) else { continue }
      guard last.bytes.count < 1 << 20, last.start > 0,
        let before = try read(WALPosition.fileName(last.start - 1, timeline: last.timeline))
      else { return [last] }
      return [last, before]
    }
    throw ServerError(.unusableData, "the standby", "has no WAL; \(StandbyWatch.copyRemedy)")
  }

  /// Returns the offset after the last whole record of a segment, or 0 if it has none.
  ///
  /// The remains of an earlier segment can follow, so every page address, link and checksum is verified.
  static func wholeLength(of bytes: UnsafeRawBufferPointer, at start: UInt64) -> Int {
    func flags(ofPage offset: Int) -> UInt16? {
      guard offset + 40 <= bytes.count,
        bytes.loadUnaligned(fromByteOffset: offset + 8, as: UInt64.self) == start + UInt64(offset)
      else { return nil }
      return bytes.loadUnaligned(fromByteOffset: offset + 2, as: UInt16.self)
    }
    var (offset, record): (Int, [UInt8]) = (40, [])
    /// Fills `record` up to a length, or stops at the page that does not continue it.
    func gather(_ length: Int) -> Bool {
      while record.count < length {
        if offset % pageBytes == 0 {
          guard let flags = flags(ofPage: offset), (flags & continues == 0) == record.isEmpty else { return false }
          offset += 24
        }
        let count: Int = min(length - record.count, pageBytes - offset % pageBytes)
        guard offset + count <= bytes.count else { return false }
        record += bytes[offset..<offset + count]
        offset += count
      }
      return true
    }
    func field<Value: BitwiseCopyable>(at offset: Int) -> Value {
      record.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: Value.self) }
    }
    func isOverwritten() -> Bool { offset % pageBytes == 0 && (flags(ofPage: offset) ?? 0) & overwrites != 0 }

    guard let first = flags(ofPage: 0) else { return 0 }
    var (end, previous): (Int, UInt64?) = (0, nil)
    if first & continues != 0 {
      guard gather(Int(bytes.loadUnaligned(fromByteOffset: 16, as: UInt32.self))) || isOverwritten() else { return 0 }
      // Without its beginning, only a rest that shares the page with the header is certain to have arrived.
      offset = (offset + 7) & ~7
      if offset < pageBytes { end = offset }
    }
    while true {
      record.removeAll(keepingCapacity: true)
      let position: UInt64 = start + UInt64(offset % pageBytes == 0 ? offset + 24 : offset)
      guard gather(recordHeaderBytes), gather(Int(field(at: 0) as UInt32)) else {
        guard !record.isEmpty, isOverwritten() else { return end }
        continue
      }
      let link: UInt64 = field(at: 8)
      let checksum: UInt32 = record.withUnsafeBytes {
        CRC32C.checksum(.init(rebasing: $0[..<20]), seed: CRC32C.checksum(.init(rebasing: $0[recordHeaderBytes...])))
      }
      guard checksum == field(at: 20) as UInt32,
        previous.map({ link == $0 }) ?? (link < position && link + WALPosition.segmentBytes >= start)
      else { return end }
      offset = (offset + 7) & ~7
      (end, previous) = (min(offset, bytes.count), position)
    }
  }
}

extension WALComparison {
  /// The time without WAL after which the source counts as hung.
  private static let silence: Duration = .seconds(15)
  /// The size of the type and the three numbers that precede the WAL in a message.
  private static let headerBytes: Int = 25

  /// Compares a standby's last segments, the newest first, with the WAL of a server; blocks.
  init(of segments: [WALSegment], with host: StandbySource.Host, of source: StandbySource) throws(SQLError) {
    self = .removed
    for segment in segments {
      let session: SourceSession = try SourceSession(source, host, isReplication: true)
      let obstacle: WALComparison? = try Self.obstacle(to: segment, on: session)
      let found: WALComparison = if let obstacle { obstacle } else { try Self.compare(segment, on: session) }
      if found != .removed { self = found }
      guard found == .same else { return }
    }
  }
  /// Returns why the server's history cannot contain a segment.
  private static func obstacle(to segment: WALSegment, on session: SourceSession) throws(SQLError) -> WALComparison? {
    guard let row = try session.rows("IDENTIFY_SYSTEM").first, row.count >= 3, let timeline = UInt64(row[1]),
      let position = WALPosition.parse(row[2])
    else { throw SQLError(.engine, "\(session.host) has not reported its position") }
    if timeline == segment.timeline { return position < segment.end ? .behind(position) : nil }
    guard timeline > segment.timeline else { return .forked(timeline) }
    // Each line has an earlier timeline, and the position at which that has ended.
    let history: String = try session.rows("TIMELINE_HISTORY \(timeline)").first?.last ?? ""
    let line: [Substring]? = history.split(separator: "\n").map { $0.split(whereSeparator: \.isWhitespace) }
      .first { $0.count >= 2 && UInt64($0[0]) == segment.timeline }
    return line.flatMap { WALPosition.parse(String($0[1])) } ?? 0 < segment.end ? .forked(timeline) : nil
  }
  private static func compare(_ segment: WALSegment, on session: SourceSession) throws(SQLError) -> WALComparison {
    var (deadline, done): (ContinuousClock.Instant, Int) = (.now + silence, 0)
    do throws(SQLError) {
      try session.send("START_REPLICATION PHYSICAL \(WALPosition.text(segment.start)) TIMELINE \(segment.timeline)")
      _ = try session.nextResult { .now < deadline }
      while done < segment.bytes.count {
        guard .now < deadline else { throw SQLError(.unavailable, "\(session.host) has stopped sending WAL") }
        switch try session.receive() {
        case .none: SourceSession.wait(for: [session])
        case .end:
          _ = try session.nextResult { false }
          throw SQLError(.connectionLost, "\(session.host) has ended its stream")
        case .data(let message):
          guard message.first == UInt8(ascii: "w") else { continue }
          let part: ArraySlice<UInt8> = message.dropFirst(headerBytes).prefix(segment.bytes.count - done)
          guard part == segment.bytes[done..<done + part.count] else { return .different }
          (done, deadline) = (done + part.count, .now + silence)
        }
      }
      return .same
    } catch {
      // The state is `undefined_file`.
      guard error.state == "58P01" else { throw error }
      return .removed
    }
  }
}

extension VolumeFileSystem {
  /// Reads the first bytes of a file, or all of a shorter one.
  func head(of path: String, count: Int) throws(FileSystemError) -> [UInt8] {
    let file: OpenFile = try file(at: path)
    let bytes: [UInt8] = try read(file, at: 0, count: count)
    try close(file)
    return bytes
  }
}
