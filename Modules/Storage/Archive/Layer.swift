import BorealisCore
import BorealisWire

// A layer is the file format of both log files and the parts of base backups. Its changes are sorted by page, so that
// one range read returns all changes of a page. Modules/Storage/Formats-Archive.md specifies the format.

/// The end of a mini-transaction: a state that can be restored.
package struct ArchivedCommit: Hashable, Sendable {
  package var lsn: LSN
  /// The commit time in nanoseconds since 1970, which never decreases within a layer.
  package var time: UInt64
  package init(lsn: LSN, time: UInt64) { (self.lsn, self.time) = (lsn, time) }
}

/// Encodes a layer; pages must be added in ascending order.
package struct LayerWriter: Sendable {
  /// The encoded changes; with a compressor, only those of the current *frame*, which is the unit of compression.
  private var data: [UInt8] = []
  private var index: [UInt8] = []
  private var open: (page: PageID, start: Int)?
  /// Whether a change is a `CopyDelta`, which needs a later version of the format.
  fileprivate var hasCopyDeltas = false
  private let pageSize: Int
  private let compressor: Zstandard?
  /// The finished frames, the table of their end offsets, their count, and their total size before compression.
  private var frames: (stored: [UInt8], table: [UInt8], count: UInt32, size: Int) = ([], [], 0, 0)
  /// Whether data that compresses poorly is compressed with less effort.
  package var prefersSpeed = false
  /// See `ArchiveLimits.frameBytes`.
  package var frameBytes: Int = ArchiveLimits().frameBytes
  /// The number of frames that are compressed with less effort before the normal level is tried again.
  private var fastFrames = 0

  /// Starts a layer, in the compressed format (version 2) if `compresses` is true and libzstd is installed.
  ///
  /// The result of `finish` reuses the memory of `buffer`.
  package init(pageSize: Int, capacity: Int = 0, compresses: Bool = false, reusing buffer: consuming [UInt8] = []) {
    self.pageSize = pageSize
    compressor = compresses ? Zstandard.installed : nil
    buffer.removeAll(keepingCapacity: true)
    buffer.reserveCapacity(capacity)
    if compressor == nil { data = buffer } else { frames.stored = buffer }
  }
  /// The number of bytes added so far, before compression.
  package var size: Int { frames.size + data.count + index.count }

  /// Adds a change of the most recently added page or of a later one.
  package mutating func add(_ page: PageID, lsn: LSN, kind: RecordKind, payload: UnsafeRawBufferPointer) {
    ensure(payload.count < 1 << 24, "a change is too large for its length field in a log file")
    begin(page)
    if CopyDelta.isOne(kind: kind, payload: payload) { hasCopyDeltas = true }
    data.append(lsn)
    data.appendInteger(UInt32(payload.count) << 8 | UInt32(kind.rawValue))
    data.append(contentsOf: payload)
  }
  /// Adds already encoded changes from another layer.
  package mutating func add(_ page: PageID, changes: ArraySlice<UInt8>) {
    begin(page)
    data.append(contentsOf: changes)
  }
  private mutating func begin(_ page: PageID) {
    guard open?.page != page else { return }
    precondition(open.map { $0.page < page } ?? true, "the pages of a log file must be in ascending order")
    endPage()
    open = (page, data.count)
  }
  private mutating func endPage() {
    guard let (page, start) = open else { return }
    index.append(page)
    index.appendInteger(UInt32(frames.size + start))
    index.appendInteger(UInt32(data.count - start))
    index.appendInteger(data[start...].withUnsafeBytes { CRC32C.checksum($0) })
    if data.count >= frameBytes { endFrame() }
  }
  private mutating func endFrame() {
    guard let compressor, !data.isEmpty else { return }
    let start = frames.stored.count
    frames.stored += compressor.compressed(data[...], isFast: fastFrames > 0) ?? data
    if fastFrames > 0 {
      fastFrames -= 1
    } else if prefersSpeed, frames.stored.count - start > data.count / 2 {
      fastFrames = 15
    }
    (frames.count, frames.size) = (frames.count + 1, frames.size + data.count)
    frames.table.appendInteger(UInt32(frames.size))
    frames.table.appendInteger(UInt32(frames.stored.count))
    data.removeAll(keepingCapacity: true)
  }

  /// Returns the encoded layer: the changes, the table of `commits`, the index of the pages, and the footer.
  ///
  /// The writer cannot be used afterward. A consuming method would copy all bytes if a closure had captured the writer.
  package mutating func finish(commits: [ArchivedCommit]) -> [UInt8] {
    endPage()
    endFrame()
    var version: UInt32 = 1
    if compressor != nil {
      (data, version) = (exchange(&frames.stored, with: []), 2)
      index += frames.table
      index.appendInteger(frames.count)
    }
    if hasCopyDeltas { version += 2 }
    var table: [UInt8] = []
    for commit in commits {
      table.append(commit.lsn)
      table.appendInteger(commit.time)
    }
    var foot: [UInt8] = []
    for number in [LayerFooter.magic, version, UInt32(pageSize), UInt32(data.count)] {
      foot.appendInteger(number)
    }
    for part in [table, index] {
      foot.appendInteger(UInt32(part.count))
      foot.appendInteger(CRC32C.checksum(part))
    }
    foot.appendInteger(CRC32C.checksum(foot))
    data += table
    data += index
    data += foot
    return exchange(&data, with: [])
  }
}

/// The footer of a layer, with the locations and checksums of its commit table and index.
package struct LayerFooter: Sendable {
  package static let size = 36
  static let magic: UInt32 = 0x594C_5242
  package let isCompressed: Bool
  package let hasCopyDeltas: Bool
  package let pageSize: Int
  package let commitRange: Range<Int>
  package let indexRange: Range<Int>
  private let commitChecksum: UInt32
  private let indexChecksum: UInt32

  /// Decodes the footer from `tail`, the last bytes of an object of `objectSize` bytes.
  package init(tail: [UInt8], objectSize: Int) throws(DecodeError) {
    guard tail.count >= Self.size else { throw DecodeError(.truncated, "layer.foot") }
    let bytes = Array(tail.suffix(Self.size))
    let n = try bytes.reading("layer.foot") { r throws(DecodeError) in
      try (0..<9).map { _ throws(DecodeError) in try r.u32() }
    }
    guard n[0] == Self.magic else { throw DecodeError(.badMagic, "layer.foot") }
    guard n[8] == CRC32C.checksum(bytes.dropLast(4)) else { throw DecodeError(.checksumMismatch, "layer.foot") }
    guard (1...4).contains(n[1]) else { throw DecodeError(.unsupportedVersion, "layer.foot", offset: 4) }
    (pageSize, isCompressed, hasCopyDeltas) = (Int(n[2]), n[1] % 2 == 0, n[1] > 2)
    commitRange = Int(n[3])..<(Int(n[3]) + Int(n[4]))
    indexRange = commitRange.upperBound..<(commitRange.upperBound + Int(n[6]))
    (commitChecksum, indexChecksum) = (n[5], n[7])
    guard indexRange.upperBound + Self.size == objectSize, commitRange.count % 16 == 0 else {
      throw DecodeError(.invalidField, "layer.foot", offset: 12)
    }
  }
  /// Verifies and decodes the bytes of `commitRange`.
  package func commits(_ bytes: [UInt8]) throws(DecodeError) -> [ArchivedCommit] {
    guard CRC32C.checksum(bytes) == commitChecksum else { throw DecodeError(.checksumMismatch, "layer.commits") }
    return try bytes.reading("layer.commits") { r throws(DecodeError) in
      try (0..<bytes.count / 16).map { _ throws(DecodeError) in ArchivedCommit(lsn: try r.lsn(), time: try r.u64()) }
    }
  }
  /// Verifies and decodes the bytes of `indexRange`.
  package func index(_ bytes: [UInt8]) throws(DecodeError) -> LayerIndex {
    guard CRC32C.checksum(bytes) == indexChecksum else { throw DecodeError(.checksumMismatch, "layer.index") }
    var entries = bytes
    let frames = isCompressed ? try LayerFrame.takeTable(from: &entries, storedSize: commitRange.lowerBound) : []
    guard entries.count % LayerIndex.entrySize == 0 else { throw DecodeError(.invalidField, "layer.index") }
    let index = LayerIndex(bytes: entries, frames: frames, hasCopyDeltas: hasCopyDeltas)
    for i in 0..<index.count {
      let range = index[i].range
      let end = isCompressed ? index.frame(at: range.lowerBound)?.contents.upperBound ?? -1 : commitRange.lowerBound
      guard range.upperBound > end else { continue }
      throw DecodeError(.invalidField, "layer.index", offset: i * LayerIndex.entrySize)
    }
    return index
  }
}

/// Maps each page of a layer to the byte range of its changes.
package struct LayerIndex: Sendable {
  package struct Entry: Sendable {
    package let page: PageID
    package let range: Range<Int>
    let checksum: UInt32

    /// Verifies and decodes the bytes of `range`, and returns the changes oldest first.
    package func changes(in bytes: ArraySlice<UInt8>) throws(DecodeError) -> [PageChange] {
      guard bytes.withUnsafeBytes({ CRC32C.checksum($0) }) == checksum else {
        throw DecodeError(.checksumMismatch, "layer.changes", offset: range.lowerBound)
      }
      var (found, at): ([PageChange], Int) = ([], bytes.startIndex)
      while at < bytes.endIndex {
        guard bytes.endIndex - at >= 12 else { throw DecodeError(.truncated, "layer.changes") }
        let (lsn, word): (UInt64, UInt32) = bytes[at...].withUnsafeBytes { ($0.integer(at: 0), $0.integer(at: 8)) }
        let end = at + 12 + Int(word >> 8)
        guard let kind = RecordKind(rawValue: UInt8(truncatingIfNeeded: word)), end <= bytes.endIndex else {
          throw DecodeError(.invalidField, "layer.changes", offset: range.lowerBound)
        }
        found.append(PageChange(lsn: LSN(lsn), kind: kind, payload: bytes[(at + 12)..<end]))
        at = end
      }
      return found
    }
  }
  static let entrySize = 28
  let bytes: [UInt8]
  /// The compression frames, or an empty array if the layer is not compressed.
  package let frames: [LayerFrame]
  package let hasCopyDeltas: Bool

  /// Returns the frame that contains an offset of the uncompressed changes, or nil if there is no such frame.
  package func frame(at position: Int) -> LayerFrame? {
    let at = partitionPoint(frames.count) { frames[$0].contents.upperBound > position }
    return at < frames.count ? frames[at] : nil
  }
  package var count: Int { bytes.count / Self.entrySize }
  package subscript(i: Int) -> Entry {
    bytes.withUnsafeBytes { raw in
      let at = i * Self.entrySize
      let (start, length): (UInt32, UInt32) = (raw.integer(at: at + 16), raw.integer(at: at + 20))
      return Entry(
        page: PageID(object: ObjectID(raw.integer(at: at)), index: raw.integer(at: at + 8)),
        range: Int(start)..<(Int(start) + Int(length)), checksum: raw.integer(at: at + 24))
    }
  }
  /// Returns the position of the first entry at or after `page`.
  package func place(of page: PageID) -> Int { partitionPoint(count) { self[$0].page >= page } }
  package func entry(of page: PageID) -> Entry? {
    let at = place(of: page)
    return at < count && self[at].page == page ? self[at] : nil
  }
  /// Returns the layer's first span of up to 256 consecutive pages at or after `page`.
  package func span(from page: PageID) -> PageSpan? {
    let at = place(of: page)
    guard at < count else { return nil }
    var span = PageSpan(first: self[at].page, count: 1)
    while span.count < 256, at + span.count < count, self[at + span.count].page == span.end { span.count += 1 }
    return span
  }
}

/// Consecutive pages of one object.
package struct PageSpan: Hashable, Sendable {
  package var first: PageID
  package var count: Int
  package init(first: PageID, count: Int) { (self.first, self.count) = (first, count) }
  /// The page after the last one.
  package var end: PageID { PageID(object: first.object, index: first.index + UInt64(count)) }
  package var pages: [PageID] { (first.index..<end.index).map { PageID(object: first.object, index: $0) } }
}

/// A log record in the form in which a layer stores it.
package struct PageChange: Sendable {
  package let lsn: LSN
  package let kind: RecordKind
  package let payload: ArraySlice<UInt8>

  /// Returns the changes that produce a page, newest first, from its logged changes and its image in a base backup.
  ///
  /// The image already contains the changes up to `begin`, at which the base backup began, and up to its own LSN.
  /// They are left out, because a copy delta must be applied exactly once.
  ///
  /// Migration: the base backups of releases up to 0.4.0, whose images all have the LSN 0. They contain no copy delta,
  /// and other changes can be applied again.
  ///
  /// - Parameter logged: The changes in the log files, newest first.
  package static func needed(of logged: [PageChange], base image: PageChange?, begin: LSN) -> [PageChange] {
    if let whole = logged.firstIndex(where: { $0.kind != .delta }) { return Array(logged[...whole]) }
    guard let image else { return logged }
    return logged.filter { $0.lsn > max(begin, image.lsn) } + [image]
  }

  /// Applies `changes`, given newest first, to a page of zeros.
  ///
  /// It returns nil for an absent page: either the newest change is a discard, or there are no changes.
  package static func page(from changes: [PageChange], size: Int) throws(DecodeError) -> [UInt8]? {
    guard let newest = changes.first, newest.kind != .discard else { return nil }
    var page = [UInt8](repeating: 0, count: size)
    var failure: DecodeError?
    page.withUnsafeMutableBytes { page in
      for change in changes.reversed() {
        change.payload.withUnsafeBytes { payload in
          do throws(DecodeError) { try RecordPayload.apply(kind: change.kind, payload: payload, to: page) } catch {
            failure = error
          }
        }
      }
    }
    if let failure { throw failure }
    return page
  }
}

/// A layer that is entirely in memory and whose checksums have all been verified.
package struct WholeLayer: Sendable {
  package let commits: [ArchivedCommit]
  package let index: LayerIndex
  private let pageSize: Int
  private let hasCopyDeltas: Bool
  /// The bytes to which the index refers.
  private let bytes: [UInt8]

  package init(_ object: [UInt8]) throws(DecodeError) {
    let foot = try LayerFooter(tail: object, objectSize: object.count)
    (pageSize, hasCopyDeltas) = (foot.pageSize, foot.hasCopyDeltas)
    commits = try foot.commits(Array(object[foot.commitRange]))
    index = try foot.index(Array(object[foot.indexRange]))
    var changes = foot.isCompressed ? [] : object
    for frame in index.frames { changes += try frame.decompress(object[frame.stored]) }
    bytes = changes
    for i in 0..<index.count { _ = try index[i].changes(in: bytes[index[i].range]) }
  }
  /// The changes of a page, the oldest first.
  package func changes(of page: PageID) -> [PageChange] {
    // Decoding cannot fail, because the initializer has decoded every entry.
    index.entry(of: page).flatMap { try? $0.changes(in: bytes[$0.range]) } ?? []
  }
  /// Returns the index entries of the pages that have a change after `lsn` and not after `end`.
  package func index(after lsn: LSN, upTo end: LSN = .max) -> LayerIndex {
    let kept = (0..<index.count).filter { changes(of: index[$0].page).contains { lsn < $0.lsn && $0.lsn <= end } }
    let entries = kept.flatMap { index.bytes[($0 * LayerIndex.entrySize)...].prefix(LayerIndex.entrySize) }
    return LayerIndex(bytes: entries, frames: index.frames, hasCopyDeltas: hasCopyDeltas)
  }
  /// Merges `layers`, which must be consecutive in the log, into one encoded layer.
  package static func join(_ layers: [WholeLayer], compresses: Bool = false) -> [UInt8] {
    let entries = layers.indices.flatMap { n in (0..<layers[n].index.count).map { (n, layers[n].index[$0]) } }
    let capacity = layers.reduce(0) { $0 + $1.bytes.count }
    var writer = LayerWriter(pageSize: layers[0].pageSize, capacity: capacity, compresses: compresses)
    writer.hasCopyDeltas = layers.contains(where: \.hasCopyDeltas)
    for (n, entry) in entries.sorted(by: { ($0.1.page, $0.0) < ($1.1.page, $1.0) }) {
      writer.add(entry.page, changes: layers[n].bytes[entry.range])
    }
    return writer.finish(commits: layers.flatMap(\.commits))
  }
}

/// Returns the first index in `0..<count` that satisfies `holds`, or `count` if none does.
///
/// This is a binary search, so `holds` must also be true for all later indexes.
package func partitionPoint(_ count: Int, where holds: (Int) -> Bool) -> Int {
  var (low, high) = (0, count)
  while low < high {
    let middle = (low + high) / 2
    if holds(middle) { high = middle } else { low = middle + 1 }
  }
  return low
}

extension UnsafeRawBufferPointer {
  fileprivate func integer<T: FixedWidthInteger & BitwiseCopyable>(at offset: Int) -> T {
    T(littleEndian: loadUnaligned(fromByteOffset: offset, as: T.self))
  }
}
