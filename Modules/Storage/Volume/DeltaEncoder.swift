import BorealisCore
import BorealisWire

/// Computes the byte ranges of a page that a write changes, so that its log record (a *delta*) need not hold the whole
/// page.
struct DeltaEncoder: Sendable {
  /// The minimum number of equal bytes that separates two ranges.
  ///
  /// A range has 8 bytes of overhead, so omitting 8 to 15 equal bytes would save little space, and would give every
  /// segment one more range to apply.
  static let gapMin = 16

  struct Span: Sendable, Equatable {
    var offset: Int32
    var count: Int32
  }
  /// The result of the last `compare` or `set`, with offsets relative to the page.
  private(set) var spans: [Span] = []

  /// The size in bytes of a delta payload with these ranges.
  var payloadSize: Int {
    var size = 0
    for span in spans { size += Int(span.count) + RecordPayload.rangeOverhead }
    return size
  }
  /// Returns the page offset of the byte in the middle of one of `count` equal shares of the bytes in `spans`.
  func sample(_ share: Int, of count: Int) -> Int {
    var rest = (payloadSize - spans.count * RecordPayload.rangeOverhead) * (2 * share + 1) / (2 * count)
    for span in spans {
      if rest < span.count { return Int(span.offset) + rest }
      rest -= Int(span.count)
    }
    preconditionFailure("a sample of a delta without bytes was requested")
  }
  mutating func set(offset: Int, count: Int) {
    spans.removeAll(keepingCapacity: true)
    spans.append(Span(offset: Int32(offset), count: Int32(count)))
  }

  /// Sets `spans` to the differences in `count` bytes that start at `offset` within the page.
  mutating func compare(
    old: UnsafeRawPointer, new: UnsafeRawPointer, count: Int, at offset: Int
  ) {
    spans.removeAll(keepingCapacity: true)
    var at = DeltaEncoder.difference(old, new, from: 0, limit: count)
    while at < count {
      let start = at
      var end = at + 1
      while true {
        // Extend the range to the next difference within `gapMin` bytes, a word at a time if possible.
        if end + 8 <= count {
          let word =
            old.loadUnaligned(fromByteOffset: end, as: UInt64.self)
            ^ new.loadUnaligned(fromByteOffset: end, as: UInt64.self)
          if word != 0 {
            end += 8 - UInt64(littleEndian: word).leadingZeroBitCount / 8
            continue
          }
        }
        at = DeltaEncoder.difference(old, new, from: end, limit: min(count, end + DeltaEncoder.gapMin))
        if at >= min(count, end + DeltaEncoder.gapMin) { break }
        end = at + 1
      }
      spans.append(Span(offset: Int32(offset + start), count: Int32(end - start)))
      at = DeltaEncoder.difference(old, new, from: end, limit: count)
    }
  }
  /// Estimates from 16 samples of 16 bytes whether two pages differ too much for a delta to be useful.
  static func areUnlike(_ old: UnsafeRawPointer, _ new: UnsafeRawPointer, count: Int) -> Bool {
    var equal = 0
    for sample in 0..<16 {
      // The offsets are staggered so that they do not hit the same column of rows whose length is a power of two.
      let at = sample * (count / 16) + sample * 40 % (count / 16 - 15)
      if difference(old, new, from: at, limit: at + 16) == at + 16 { equal += 1 }
      if equal > 1 { return false }
    }
    return true
  }
  /// Returns the offset of the first differing byte at or after `from`, or `limit` if there is none.
  private static func difference(_ old: UnsafeRawPointer, _ new: UnsafeRawPointer, from: Int, limit: Int) -> Int {
    var at = from
    // Most of a page is usually unchanged, and one branch for 64 bytes skips it faster.
    while at + 64 <= limit {
      var changed: UInt64 = 0
      for word in 0..<8 {
        let place = at &+ word &* 8
        changed |=
          old.loadUnaligned(fromByteOffset: place, as: UInt64.self)
          ^ new.loadUnaligned(fromByteOffset: place, as: UInt64.self)
      }
      if changed != 0 { break }
      at += 64
    }
    while at + 8 <= limit {
      let word =
        old.loadUnaligned(fromByteOffset: at, as: UInt64.self) ^ new.loadUnaligned(fromByteOffset: at, as: UInt64.self)
      if word != 0 { return at + UInt64(littleEndian: word).trailingZeroBitCount / 8 }
      at += 8
    }
    while at < limit {
      if old.load(fromByteOffset: at, as: UInt8.self) != new.load(fromByteOffset: at, as: UInt8.self) { return at }
      at += 1
    }
    return limit
  }
  /// Returns the length of `page` without its trailing zeros.
  static func trimmedCount(_ page: UnsafeRawBufferPointer) -> Int {
    var end = page.count
    while end >= 8, page.loadUnaligned(fromByteOffset: end - 8, as: UInt64.self) == 0 { end -= 8 }
    while end > 0, page[end - 1] == 0 { end -= 1 }
    return end
  }
}
