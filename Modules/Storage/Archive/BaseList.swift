import BorealisCore

/// The parts of a base backup, in the order of their pages.
///
/// A part covers the pages after the last page of the previous part, up to its own last page. An incremental base
/// backup reuses each part of its predecessor in whose range no page has changed.
package struct BaseList: ArchiveDocument {
  package struct Part: Sendable {
    /// The run and the first LSN of the base backup for which a part was written, and the part's number there.
    package typealias Origin = (run: UInt32, begin: LSN, number: Int)
    package let last: PageID
    package let size: Int
    /// The origin of a reused part, or nil if the part belongs to this base backup and is numbered by its position.
    package var origin: Origin?

    package init(last: PageID, size: Int) { (self.last, self.size) = (last, size) }
  }
  package static let kind: UInt16 = 2
  private static let versionOfIncremental: UInt16 = 2
  package var parts: [Part] = []
  /// The number of incremental base backups since the last full one, including this one; 0 for a full base backup.
  package var generation: UInt32 = 0
  package var version: UInt16 { generation > 0 ? Self.versionOfIncremental : 1 }

  package init() {}
  package init(from r: inout ByteReader) throws(DecodeError) {
    for _ in 0..<(try r.count(itemSize: 20)) { parts.append(Part(last: try r.page(), size: Int(try r.u32()))) }
  }
  package mutating func adopt(version: UInt16, from r: inout ByteReader) throws(DecodeError) -> Bool {
    guard version == Self.versionOfIncremental else { return version == 1 }
    generation = try r.u32()
    for i in parts.indices {
      let origin = (run: try r.u32(), begin: try r.lsn(), number: Int(try r.u32()))
      if origin.run != 0 { parts[i].origin = origin }
    }
    return true
  }
  package func encode(into b: inout [UInt8]) {
    b.appendInteger(UInt32(parts.count))
    for part in parts {
      b.append(part.last)
      b.appendInteger(UInt32(part.size))
    }
    guard generation > 0 else { return }
    b.appendInteger(generation)
    for part in parts {
      b.appendInteger(part.origin?.run ?? 0)
      b.append(part.origin?.begin ?? .zero)
      b.appendInteger(UInt32(part.origin?.number ?? 0))
    }
  }

  /// Returns the object name of a part; `self` must be the list of `base`.
  package func name(ofPart number: Int, of base: ArchiveBase) -> String {
    guard let origin = parts[number].origin else { return base.partName(number) }
    return ArchiveBase(begin: origin.begin, end: .zero, run: origin.run, time: 0).partName(origin.number)
  }
  /// Returns the entry with which a later base backup reuses a part; `self` must be the list of `base`.
  package func reusing(_ number: Int, of base: ArchiveBase) -> Part {
    var part = parts[number]
    part.origin = part.origin ?? (base.run, base.begin, number)
    return part
  }
  /// The position of the part whose range contains a page; the last part also covers all later pages.
  package func position(of page: PageID) -> Int { partitionPoint(max(0, parts.count - 1)) { parts[$0].last >= page } }
  /// The first page of the range of a part.
  package func first(ofPart number: Int) -> PageID {
    guard number > 0 else { return PageID(object: ObjectID(1), index: 0) }
    return PageSpan(first: parts[number - 1].last, count: 1).end
  }
}
