import BorealisCore

/// Makes and reads the payload of a copy delta, which is `u32 0xFFFFFFFE | u64 checksum of the base | PageDifference`.
///
/// A copy delta expresses bytes that have moved within a page. Unlike every other record, it is not idempotent: it
/// applies only to its *base*, which is exactly the previous version of the page. Its record has the kind `delta`, and
/// the version `RecordHeader.versionCopyDelta`. The marker is never the offset of a range, so the payload alone says
/// how to apply it.
package struct CopyDelta: Sendable {
  private static let marker = UInt32.max - 1
  private static let (checksumOffset, headSize) = (4, 12)
  /// The number of places at which a write is examined for moved bytes, and how many of them must have such bytes.
  private static let (samples, samplesNeeded) = (8, 2)

  private var difference: PageDifference
  /// The payload that `encode` made last.
  package private(set) var payload: [UInt8] = []

  package init(pageSize: Int) { difference = PageDifference(pageSize: pageSize) }

  /// Encodes a write of `new` at `offset` of `base`; returns false if little has moved or the size exceeds `limit`.
  ///
  /// - Parameter sample: Returns the page offset of a changed byte, from the given one of `count` equal shares of them.
  package mutating func encode(
    _ new: UnsafeRawBufferPointer, at offset: Int, base: UnsafeRawBufferPointer, limit: Int,
    sample: (_ share: Int, _ count: Int) -> Int
  ) -> Bool {
    var (found, isIndexed) = (0, false)
    for share in 0..<Self.samples where found < Self.samplesNeeded {
      let at = sample(share, Self.samples)
      // New pages and appends overwrite zeros, and are thus rejected without indexing the base.
      guard base.loadUnaligned(fromByteOffset: at & ~7, as: UInt64.self) != 0 else { continue }
      if !isIndexed { difference.index(base) }
      isIndexed = true
      if difference.finds(new, near: at - offset, in: base) { found += 1 }
    }
    return found == Self.samplesNeeded && encodeIndexed(new, at: offset, base: base, limit: limit)
  }
  private mutating func encodeIndexed(
    _ new: UnsafeRawBufferPointer, at offset: Int, base: UnsafeRawBufferPointer, limit: Int
  ) -> Bool {
    payload.removeAll(keepingCapacity: true)
    payload.appendInteger(Self.marker)
    payload.appendInteger(PageDifference.checksum(of: base))
    return difference.encode(new, at: offset, base: base, limit: limit, into: &payload)
  }
  /// Returns the payload that turns the page `base` into the page `new`, however large it is.
  package static func payload(from base: [UInt8], to new: [UInt8]) -> [UInt8] {
    var delta = CopyDelta(pageSize: base.count)
    base.withUnsafeBytes { base in
      delta.difference.index(base)
      _ = new.withUnsafeBytes { delta.encodeIndexed($0, at: 0, base: base, limit: .max) }
    }
    return delta.payload
  }

  /// Returns whether a payload is a copy delta, which need not be well formed.
  package static func isOne(kind: RecordKind, payload: UnsafeRawBufferPointer) -> Bool {
    kind == .delta && payload.count >= checksumOffset
      && UInt32(littleEndian: payload.loadUnaligned(as: UInt32.self)) == marker
  }
  static func validate(_ payload: UnsafeRawBufferPointer, pageSize: Int) throws(DecodeError) {
    guard payload.count > headSize, PageDifference.isValid(.init(rebasing: payload[headSize...]), pageSize: pageSize)
    else { throw DecodeError(.invalidField, "record.copyDelta") }
  }
  /// Applies a payload, or leaves `page` unchanged and throws if the payload is malformed or has another base.
  static func apply(_ payload: UnsafeRawBufferPointer, to page: UnsafeMutableRawBufferPointer) throws(DecodeError) {
    try validate(payload, pageSize: page.count)
    let checksum = UInt64(littleEndian: payload.loadUnaligned(fromByteOffset: checksumOffset, as: UInt64.self))
    guard PageDifference.checksum(of: UnsafeRawBufferPointer(page)) == checksum else {
      throw DecodeError(.checksumMismatch, "record.copyDelta.base", offset: checksumOffset)
    }
    PageDifference.apply(.init(rebasing: payload[headSize...]), to: page)
  }
}
