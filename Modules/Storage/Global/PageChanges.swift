import BorealisCore
import BorealisVolume
import BorealisWire

/// The encoding of the page changes that the primary Region sends, and that a secondary may stage on its volume.
///
/// Each change sets bytes regardless of the page's previous contents. Replay is therefore idempotent: going back to an
/// entry that was already applied and replaying everything from there produces the same pages. A `CopyDelta` lacks
/// that property, and is refused.
package enum PageChanges {
  package enum Entry {
    /// A record of the primary's log without its back-links, or a page image.
    ///
    /// Images are sent to a secondary that cannot catch up from the log, for each page that differs from the primary's.
    case change(PageID, RecordKind, payload: UnsafeRawBufferPointer)
    /// The primary has freed these pages, which now read as zeros.
    case release(PageID, count: UInt64)
    /// After all preceding entries, the pages equal those of the primary at this LSN.
    case commit(LSN, time: UInt64)
    /// The following changes, up to the next commit, are log records with consecutive LSNs that start at this one.
    case next(LSN)
  }
  /// The size of an entry's header: a 1-byte kind, two 8-byte numbers and a 4-byte payload length.
  private static let headBytes = 21
  private static let (release, commit, next): (UInt8, UInt8, UInt8) = (4, 5, 6)
  /// The overhead of a record in a storage node's log, in bytes.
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

  /// Calls `body` with each complete entry and its end offset, and returns the end offset of the last one.
  @discardableResult
  package static func forEach(in bytes: [UInt8], pageSize: Int, _ body: (Entry, _ end: Int) -> Void) throws(DecodeError)
    -> Int
  {
    try bytes.withUnsafeBytesTyped { raw throws(DecodeError) in
      var (r, end) = (ByteReader(raw, structure: "changes"), 0)
      while r.remaining >= headBytes {
        let (kind, page, count) = (try r.u8(), try r.page(), Int(try r.u32()))
        let invalid = DecodeError(.invalidField, "changes", offset: end)
        // In `commit` and `next` entries, the two numbers that were read as `page` are an LSN and a time (0 for
        // `next`).
        let isLSN = kind == commit || kind == next
        let isInRange = isLSN ? page.object.value <= .max / 2 : page.object.isShared && page.index <= .max / 2
        guard count <= RecordHeader.encodedSizeMax, isInRange else { throw invalid }
        guard r.remaining >= count else { break }
        let payload = try r.raw(count)
        end = r.offset
        if let kind = RecordKind(rawValue: kind) {
          guard !CopyDelta.isOne(kind: kind, payload: payload) else { throw invalid }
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

  /// Returns an upper bound on the bytes of log that applying a `change` produces, or `headBytes` for other entries.
  package static func weight(of entry: Entry, pageSize: Int) -> Int {
    guard case .change(_, let kind, let payload) = entry else { return headBytes }
    guard kind == .delta else { return recordBytes + (kind == .image ? pageSize : 0) }
    var ranges = 0
    forEachRange(payload) { _, _ in ranges += 1 }
    return payload.count + ranges * recordBytes
  }
  /// Adds a change that `forEach` has validated to a mini-transaction; `scratch` must have the size of a page.
  package static func add(_ entry: Entry, to transaction: inout MiniTransaction, scratch: UnsafeMutableRawBufferPointer)
  {
    guard case .change(let page, let kind, let payload) = entry else { return }
    switch kind {
    case .discard: transaction.discard(page)
    case .delta: forEachRange(payload) { transaction.write(page, at: $0, $1) }
    case .image:
      // This cannot fail, because `forEach` has validated the payload for the same page size.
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
