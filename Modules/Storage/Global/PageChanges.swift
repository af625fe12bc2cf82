import BorealisCore
import BorealisVolume
import BorealisWire

/// Changes of pages one after the other, as they travel between Regions and lie in a spool.
///
/// Each one sets bytes, and none depends on what the page held. So applying a run of them again, from any earlier
/// place, ends in the same pages.
package enum PageChanges {
  package enum Entry {
    /// A record of the primary's log without its links, or the image of a page that differs.
    case change(PageID, RecordKind, payload: UnsafeRawBufferPointer)
    /// These pages are zeros, and the primary has given their room back.
    case release(PageID, count: UInt64)
    /// With all that came before, the pages are as the primary had them at this LSN.
    case commit(LSN, time: UInt64)
    /// The changes from here to the next commit are records of the primary's log, with this LSN and those after it.
    case next(LSN)
  }
  /// An entry is its kind, two numbers, and the length of its payload.
  private static let headBytes = 21
  private static let (release, commit, next): (UInt8, UInt8, UInt8) = (4, 5, 6)
  /// What a record takes of a node's log besides its bytes.
  private static let recordBytes = 160

  package static func append(_ entry: Entry, to b: inout [UInt8]) {
    switch entry {
    case .change(let page, let kind, let payload):
      b.append(kind.rawValue)
      b.append(page)
      b.appendInteger(UInt32(payload.count))
      b.append(contentsOf: payload)
    case .release(let page, let count):
      b.append(release)
      b.append(page)
      b.appendInteger(UInt32(8))
      b.appendInteger(count)
    case .commit(let lsn, let time):
      b.append(commit)
      b.append(lsn)
      b.appendInteger(time)
      b.appendInteger(UInt32(0))
    case .next(let lsn):
      b.append(next)
      b.append(lsn)
      b.appendInteger(UInt64(0))
      b.appendInteger(UInt32(0))
    }
  }

  /// Calls `body` with each entry that is whole, and the offset of its end; gives that of the last one.
  @discardableResult
  package static func forEach(in bytes: [UInt8], pageSize: Int, _ body: (Entry, _ end: Int) -> Void) throws(DecodeError)
    -> Int
  {
    try bytes.withUnsafeBytesTyped { raw throws(DecodeError) in
      var (r, end) = (ByteReader(raw, structure: "changes"), 0)
      while r.remaining >= headBytes {
        let (kind, page, count) = (try r.u8(), try r.page(), Int(try r.u32()))
        let invalid = DecodeError(.invalidField, "changes", offset: end)
        let isLSN = kind == commit || kind == next
        let isInRange = isLSN ? page.object.value <= .max / 2 : page.object.isShared && page.index <= .max / 2
        guard count <= RecordHeader.encodedSizeMax, isInRange else { throw invalid }
        guard r.remaining >= count else { break }
        let payload = try r.raw(count)
        end = r.offset
        if let kind = RecordKind(rawValue: kind) {
          try RecordPayload.validate(kind: kind, payload: payload, pageSize: pageSize)
          body(.change(page, kind, payload: payload), end)
        } else if isLSN {
          let lsn = LSN(page.object.value)
          body(kind == next ? .next(lsn) : .commit(lsn, time: page.index), end)
        } else {
          var number = ByteReader(payload, structure: "changes")
          let count = try number.u64()
          guard kind == release, count <= 1 << 32 else { throw invalid }
          body(.release(page, count: count), end)
        }
      }
      return end
    }
  }

  /// The most bytes of log that applying an entry makes.
  package static func weight(of entry: Entry, pageSize: Int) -> Int {
    guard case .change(_, let kind, let payload) = entry else { return headBytes }
    guard kind == .delta else { return recordBytes + (kind == .image ? pageSize : 0) }
    var ranges = 0
    forEachRange(payload) { _, _ in ranges += 1 }
    return payload.count + ranges * recordBytes
  }
  /// Adds a change, which `forEach` has checked, to a mini-transaction; `scratch` is a page's room.
  package static func add(_ entry: Entry, to transaction: inout MiniTransaction, scratch: UnsafeMutableRawBufferPointer)
  {
    guard case .change(let page, let kind, let payload) = entry else { return }
    switch kind {
    case .discard: transaction.discard(page)
    case .delta: forEachRange(payload) { transaction.write(page, at: $0, $1) }
    case .image:
      try? RecordPayload.apply(kind: .image, payload: payload, to: scratch)
      transaction.write(page, at: 0, UnsafeRawBufferPointer(scratch))
    }
  }
  private static func forEachRange(_ delta: UnsafeRawBufferPointer, _ body: (Int, UnsafeRawBufferPointer) -> Void) {
    var r = ByteReader(delta, structure: "changes")
    while let offset = try? r.u32(), let count = try? r.u32(), let bytes = try? r.raw(Int(count)) {
      body(Int(offset), bytes)
    }
  }
}
