public import BorealisCore

/// LSNs above `after` up to and including `through`.
@usableFromInline package struct LSNRange: Hashable, Sendable, CustomStringConvertible {
  /// Exclusive lower bound.
  @usableFromInline package var after: LSN
  /// Inclusive upper bound.
  @usableFromInline package var through: LSN
  /// Creates a range; `after` must not be above `through`.
  @usableFromInline package init(after: LSN, through: LSN) {
    self.after = after
    self.through = through
  }
  /// Whether the range holds `lsn`.
  @inlinable package func contains(_ lsn: LSN) -> Bool { after < lsn && lsn <= through }
  /// The range in interval notation, such as `(10, 20]`.
  @usableFromInline package var description: String { "(\(after), \(through)]" }
}

/// The complete list of truncation ranges of a volume, stamped with the volume epoch that wrote it.
///
/// A list completely replaces any list with a lower epoch. Every record inside a range is void for ever. Source: P17
/// §4.3, P18 §2.4, protocol §6.
@usableFromInline package struct TruncationList: Hashable, Sendable {
  /// The volume epoch whose recovery wrote this list.
  package var epoch: VolumeEpoch
  /// Ascending, not overlapping.
  package var ranges: [LSNRange]
  /// Creates a list.
  @usableFromInline package init(epoch: VolumeEpoch = .zero, ranges: [LSNRange] = []) {
    self.epoch = epoch
    self.ranges = ranges
  }
  /// Whether the record at `lsn` is void.
  @usableFromInline package func isVoid(_ lsn: LSN) -> Bool {
    // Nearly always the LSN is above the last range.
    guard let last = ranges.last, lsn <= last.through else { return false }
    for range in ranges where range.contains(lsn) { return true }
    return false
  }
}

/// Specifies which records a segment applies to pages, and which old page versions it must keep.
///
/// Reads apply a record only if its LSN lies in one of the `visible` intervals, which by default cover all LSNs. The
/// version visible at each pin, and every version at or above `floor`, must be kept. A retention replaces any retention
/// with a lower `epoch`, or with the same `epoch` and a lower `sequence`.
///
/// No writer sets a retention at present, so all LSNs are visible and nothing is pinned (protocol §12).
@usableFromInline package struct Retention: Hashable, Sendable {
  /// The volume epoch; a retention with a higher one replaces this one completely.
  package var epoch: VolumeEpoch
  /// The number that orders retentions within an epoch.
  package var sequence: UInt32
  /// Visible intervals, ascending, not overlapping; `[(0, max]]` if no record is hidden.
  package var visible: [LSNRange]
  /// The read points that stay readable after PGMRPL has passed them, in ascending order.
  package var pins: [LSN]
  /// The LSN above which no record may be coalesced, or `.max` for no such limit.
  package var floor: LSN

  /// Creates a retention; by default everything is visible and nothing is pinned.
  @usableFromInline package init(
    epoch: VolumeEpoch = .zero, sequence: UInt32 = 0,
    visible: [LSNRange] = [LSNRange(after: .zero, through: .max)], pins: [LSN] = [], floor: LSN = .max
  ) {
    self.epoch = epoch
    self.sequence = sequence
    self.visible = visible
    self.pins = pins
    self.floor = floor
  }
  /// Whether the record at `lsn` is visible.
  @usableFromInline package func isVisible(_ lsn: LSN) -> Bool {
    if visible.count == 1 { return visible[0].contains(lsn) }
    for interval in visible where interval.contains(lsn) { return true }
    return false
  }
  /// Whether this one replaces `other`.
  @usableFromInline package func supersedes(_ other: Retention) -> Bool {
    epoch == other.epoch ? sequence > other.sequence : epoch > other.epoch
  }
}

extension LSNRange {
  init(from r: inout ByteReader) throws(DecodeError) {
    let at = r.offset
    after = try r.lsn()
    through = try r.lsn()
    guard after <= through else { throw DecodeError(.invalidField, "range", offset: at) }
  }
  static func list(from r: inout ByteReader) throws(DecodeError) -> [LSNRange] {
    var result: [LSNRange] = []
    for _ in 0..<(try r.count(itemSize: 16)) {
      let at = r.offset
      let range = try LSNRange(from: &r)
      if let last = result.last, range.after < last.through { throw DecodeError(.invalidField, "ranges", offset: at) }
      result.append(range)
    }
    return result
  }
  static func encode(_ ranges: [LSNRange], into b: inout [UInt8]) {
    b.appendInteger(UInt32(ranges.count))
    for range in ranges {
      b.append(range.after)
      b.append(range.through)
    }
  }
}

extension TruncationList {
  /// Appends the encoded form.
  @usableFromInline package func encode(into b: inout [UInt8]) {
    b.appendInteger(epoch.value)
    LSNRange.encode(ranges, into: &b)
  }
  /// Reads the encoded form.
  @usableFromInline package init(from r: inout ByteReader) throws(DecodeError) {
    epoch = VolumeEpoch(try r.u32())
    ranges = try LSNRange.list(from: &r)
  }
}

extension Retention {
  /// Appends the encoded form.
  @usableFromInline package func encode(into b: inout [UInt8]) {
    b.appendInteger(epoch.value)
    b.appendInteger(sequence)
    LSNRange.encode(visible, into: &b)
    b.appendInteger(UInt32(pins.count))
    for pin in pins { b.append(pin) }
    b.append(floor)
  }
  /// Reads the encoded form.
  @usableFromInline package init(from r: inout ByteReader) throws(DecodeError) {
    epoch = VolumeEpoch(try r.u32())
    sequence = try r.u32()
    visible = try LSNRange.list(from: &r)
    pins = []
    for _ in 0..<(try r.count(itemSize: 8)) {
      let pin = try r.lsn()
      if let last = pins.last, pin <= last { throw DecodeError(.invalidField, "retention.pins", offset: r.offset) }
      pins.append(pin)
    }
    floor = try r.lsn()
  }
}
