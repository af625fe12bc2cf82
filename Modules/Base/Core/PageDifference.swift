/// Encodes a changed part of a page as new bytes and copies from the page's previous version, its *base*.
///
/// A difference is the offset at which the part begins, followed by steps that produce its bytes in order. A step is a
/// number of new bytes, those bytes, the length of a copy, and its source. The source is 0 for zeros, and otherwise one
/// more than an offset in the base. All numbers are unsigned LEB128 of at most three bytes.
package struct PageDifference: Sendable {
  /// The size of the words by which the base is indexed, which is also the length of the shortest copy.
  private static let wordSize = 8
  private static let multiplier: UInt64 = 0x9E37_79B1_85EB_CA87

  /// For each hash value, the offset of an aligned word of the base.
  ///
  /// The entries of earlier bases are not removed, because the bytes at an offset are always compared.
  private var offsets: [UInt16]
  private let pageSize: Int

  /// Creates an encoder for pages whose size is a power of two, up to 64 KiB.
  package init(pageSize: Int) {
    precondition(pageSize.nonzeroBitCount == 1 && (32...1 << 16).contains(pageSize))
    self.pageSize = pageSize
    offsets = [UInt16](repeating: 0, count: pageSize / 2)
  }

  /// Prepares `finds` and `encode` for a base.
  package mutating func index(_ base: UnsafeRawBufferPointer) {
    precondition(base.count == pageSize)
    offsets.withUnsafeMutableBufferPointer { offsets in
      var at = 0
      while at < base.count {
        offsets[Self.slot(of: base.word(at: at), among: offsets.count)] = UInt16(truncatingIfNeeded: at)
        at &+= Self.wordSize
      }
    }
  }
  @inline(__always) private static func slot(of word: UInt64, among count: Int) -> Int {
    Int(truncatingIfNeeded: (word &* multiplier) &>> UInt64(truncatingIfNeeded: count.leadingZeroBitCount &+ 1))
  }

  /// Returns whether the base has 16 consecutive bytes of `new` that begin shortly after `start` and are not zeros.
  package func finds(_ new: UnsafeRawBufferPointer, near start: Int, in base: UnsafeRawBufferPointer) -> Bool {
    precondition(base.count == pageSize && start >= 0)
    return stride(from: start, to: min(start + 24, new.count - 15), by: 1).contains { at in
      let word = new.word(at: at)
      let from = Int(offsets[Self.slot(of: word, among: offsets.count)])
      return base.word(at: from) == word && word != 0 && from + 16 <= base.count
        && base.word(at: from + 8) == new.word(at: at + 8)
    }
  }

  /// Appends the difference that writes `new` at `offset`, and returns whether `output` has at most `limit` bytes.
  ///
  /// If the result is false, the contents of `output` must not be used.
  package func encode(
    _ new: UnsafeRawBufferPointer, at offset: Int, base: UnsafeRawBufferPointer, limit: Int, into output: inout [UInt8]
  ) -> Bool {
    precondition(base.count == pageSize && offset >= 0 && offset + new.count <= pageSize)
    output.appendNumber(offset)
    var (anchor, at, shift) = (0, 0, offset)
    while at &+ Self.wordSize <= new.count {
      guard output.count &+ at &- anchor <= limit else { return false }
      let word = new.word(at: at)
      var (from, length) = (-1, 0)
      while word == 0, at &+ length < new.count, new[at &+ length] == 0 { length &+= 1 }
      @inline(__always) func consider(_ source: Int) {
        guard source &+ Self.wordSize <= base.count, base.word(at: source) == word, source != from else { return }
        let count = new.commonLength(from: at, with: base, from: source)
        if count > length { (from, length) = (source, count) }
      }
      // The bytes may have moved as far as those of the previous copy, not at all, or by a new distance.
      consider(at &+ shift)
      consider(at &+ offset)
      consider(Int(offsets[Self.slot(of: word, among: offsets.count)]))
      guard length > 0 else {
        at &+= 1
        continue
      }
      while at > anchor, from > 0, new[at - 1] == base[from - 1] { (at, from, length) = (at - 1, from - 1, length + 1) }
      output.appendStep(.init(rebasing: new[anchor..<at]), length: length, source: from + 1)
      if from >= 0 { shift = from - at }
      at += length
      anchor = at
    }
    if anchor < new.count { output.appendStep(.init(rebasing: new[anchor...]), length: 0, source: 0) }
    return output.count <= limit
  }

  /// Returns whether a difference is well formed for pages of this size.
  package static func isValid(_ difference: UnsafeRawBufferPointer, pageSize: Int) -> Bool {
    walk(difference, pageSize: pageSize) { _, _, _, _ in }
  }
  /// Applies a difference that `isValid` has accepted to its base.
  package static func apply(_ difference: UnsafeRawBufferPointer, to page: UnsafeMutableRawBufferPointer) {
    withUnsafeTemporaryAllocation(byteCount: page.count, alignment: 16) { base in
      base.copyMemory(from: UnsafeRawBufferPointer(page))
      _ = walk(difference, pageSize: page.count) { offset, bytes, length, source in
        let end = offset + bytes.count
        UnsafeMutableRawBufferPointer(rebasing: page[offset..<end]).copyMemory(from: bytes)
        let target = UnsafeMutableRawBufferPointer(rebasing: page[end..<(end + length)])
        if source == 0 {
          target.initializeMemory(as: UInt8.self, repeating: 0)
        } else {
          target.copyMemory(from: UnsafeRawBufferPointer(rebasing: base[(source - 1)..<(source - 1 + length)]))
        }
      }
    }
  }
  /// Calls `step` with each step up to the first malformed one, and returns whether all are well formed.
  private static func walk(
    _ difference: UnsafeRawBufferPointer, pageSize: Int,
    step: (_ offset: Int, _ bytes: UnsafeRawBufferPointer, _ length: Int, _ source: Int) -> Void
  ) -> Bool {
    var at = 0
    guard var offset = difference.number(at: &at) else { return false }
    repeat {
      guard let count = difference.number(at: &at), count <= difference.count - at else { return false }
      let bytes = UnsafeRawBufferPointer(rebasing: difference[at..<(at + count)])
      at += count
      guard let length = difference.number(at: &at), let source = difference.number(at: &at),
        offset + count + length <= pageSize, source - 1 + length <= pageSize
      else { return false }
      step(offset, bytes, length, source)
      offset += count + length
    } while at < difference.count
    return true
  }

  /// Returns the checksum that identifies a base, whose size is a multiple of 32 bytes.
  ///
  /// CRC32C is unsuitable, because it is the same for all versions of a page that ends with its own CRC32C.
  package static func checksum(of page: UnsafeRawBufferPointer) -> UInt64 {
    @inline(__always) func mix(_ state: UInt64, _ word: UInt64) -> UInt64 {
      let product = (state ^ word) &* multiplier
      return (product ^ product &>> 32) &* multiplier
    }
    var (a, b, c, d): (UInt64, UInt64, UInt64, UInt64) = (1, 2, 3, 4)
    var at = 0
    while at &+ 32 <= page.count {
      (a, b) = (mix(a, page.word(at: at)), mix(b, page.word(at: at &+ 8)))
      (c, d) = (mix(c, page.word(at: at &+ 16)), mix(d, page.word(at: at &+ 24)))
      at &+= 32
    }
    return mix(mix(mix(mix(0, a), b), c), d)
  }
}

extension UnsafeRawBufferPointer {
  @inline(__always) fileprivate func word(at offset: Int) -> UInt64 {
    UInt64(littleEndian: loadUnaligned(fromByteOffset: offset, as: UInt64.self))
  }
  fileprivate func commonLength(from start: Int, with other: UnsafeRawBufferPointer, from otherStart: Int) -> Int {
    let most = Swift.min(count - start, other.count - otherStart)
    var length = 0
    while length &+ 8 <= most, word(at: start &+ length) == other.word(at: otherStart &+ length) { length &+= 8 }
    while length < most, self[start &+ length] == other[otherStart &+ length] { length &+= 1 }
    return length
  }
  fileprivate func number(at offset: inout Int) -> Int? {
    var value = 0
    for place in 0..<3 where offset < count {
      let byte = self[offset]
      offset += 1
      value |= Int(byte & 0x7F) << (7 * place)
      if byte < 0x80 { return value }
    }
    return nil
  }
}

extension [UInt8] {
  fileprivate mutating func appendNumber(_ number: Int) {
    var rest = number
    while rest >= 0x80 {
      append(UInt8(truncatingIfNeeded: rest) | 0x80)
      rest >>= 7
    }
    append(UInt8(rest))
  }
  fileprivate mutating func appendStep(_ bytes: UnsafeRawBufferPointer, length: Int, source: Int) {
    appendNumber(bytes.count)
    append(contentsOf: bytes)
    appendNumber(length)
    appendNumber(source)
  }
}
