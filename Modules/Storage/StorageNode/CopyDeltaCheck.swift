import BorealisCore
import BorealisWire

/// The pages that the scrubber has built in its current pass over a segment's log, so that it builds each only once.
struct CheckedPages: Sendable {
  /// The number of pages at which all are forgotten, which bounds the memory to a few megabytes.
  private static let countMax: Int = 1 << 16

  /// The read point at which each page was built; the dictionary must not be iterated.
  private var points: [PageID: LSN] = [:]

  mutating func removeAll() { points = [:] }
  fileprivate func includes(_ record: RecordEntry) -> Bool { points[record.page] ?? .zero >= record.lsn }
  fileprivate mutating func insert(_ page: PageID, at point: LSN) {
    if points.count == Self.countMax { removeAll() }
    points[page] = point
  }
}

extension PageReader {
  /// Builds the latest version of a record's page if the record is a copy delta, and returns the bytes that this read.
  ///
  /// A copy delta is the only record that can fail to apply although its checksum is correct. A failure is handled as
  /// in any other read of the page. `encoded` is the record, and `i` is the index of its segment.
  mutating func checkCopyDelta(
    _ entry: RecordEntry, encoded: [UInt8], _ i: Int, _ state: ProtocolState, _ store: inout NodeStore
  ) -> Int {
    let point: LSN = settled(i, state)
    // A record that has not been fetched yet has no payload, and is checked in the next run.
    let isCopyDelta: Bool = encoded.dropFirst(RecordHeader.encodedSize).withUnsafeBytes {
      CopyDelta.isOne(kind: entry.kind, payload: $0)
    }
    guard isCopyDelta, entry.lsn <= point, state.configuration.plantedBug != .scrubOmitsCopyDeltas,
      !checkedPages.includes(entry), store.pages.version(entry.group, entry.page) ?? .zero < entry.lsn
    else { return 0 }
    // The scrubber is iterating over `entries`.
    let scrubbed: [RecordEntry] = exchange(&entries, with: [])
    defer { entries = scrubbed }
    _ = makePage(i, entry.page, at: point, state, &store)
    if !isLacking { checkedPages.insert(entry.page, at: point) }
    return entries.reduce(page.count) { $0 + Int($1.length) }
  }
}
