/// The LZ4 block format, for blocks of up to 64 KiB.
///
/// A block is a list of sequences. Each consists of a token byte, *literals* (bytes that are output unchanged), and the
/// distance back to a *match* (earlier output to repeat). The token has four bits for the length of the literals and
/// four for that of the match; larger lengths continue in extra bytes. The last sequence has no match.
package struct LZ4: Sendable {
  /// The size of the largest input.
  package static let inputMax = 1 << 16
  private static let matchMin = 4
  /// The format requires that the last match starts at least 12 bytes before the end, and that at least 5 literals
  /// follow it.
  private static let (matchMargin, literalMargin) = (12, 5)
  private static let hashBits: UInt32 = 12

  /// For each hash value, the latest input offset at which four bytes with that hash were seen.
  private var positions = [UInt16](repeating: 0, count: 1 << hashBits)

  package init() {}

  /// Compresses `input` into `output`, and returns the size of the block, or nil if it does not fit.
  package mutating func compress(_ input: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer) -> Int? {
    precondition(input.count <= Self.inputMax)
    guard let source = input.baseAddress, let target = output.baseAddress else { return nil }
    var block = Block(bytes: target, capacity: output.count)
    return positions.withUnsafeMutableBufferPointer { positions in
      positions.update(repeating: 0)
      let (lastStart, matchEnd) = (input.count - Self.matchMargin, input.count - Self.literalMargin)
      var (anchor, at, misses) = (0, 1, 0)
      while at <= lastStart {
        let word = source.loadUnaligned(fromByteOffset: at, as: UInt32.self)
        let slot = Int((word &* 2_654_435_761) &>> (32 &- Self.hashBits))
        var from = Int(positions[slot])
        positions[slot] = UInt16(truncatingIfNeeded: at)
        guard source.loadUnaligned(fromByteOffset: from, as: UInt32.self) == word else {
          // The steps grow in data that does not compress, so that little time is lost on it.
          misses &+= 1
          at &+= 1 &+ misses &>> 5
          continue
        }
        let end = Self.endOfMatch(in: source, at: at &+ Self.matchMin, distance: at &- from, limit: matchEnd)
        while at > anchor, from > 0,
          source.load(fromByteOffset: at &- 1, as: UInt8.self) == source.load(fromByteOffset: from &- 1, as: UInt8.self)
        {
          (at, from) = (at &- 1, from &- 1)
        }
        guard block.append(source + anchor, count: at &- anchor, match: (at &- from, end &- at)) else { return nil }
        (anchor, at, misses) = (end, end, 0)
      }
      return block.append(source + anchor, count: input.count - anchor, match: nil) ? block.count : nil
    }
  }
  @inline(__always)
  private static func endOfMatch(in source: UnsafeRawPointer, at start: Int, distance: Int, limit: Int) -> Int {
    var at = start
    while at &+ 8 <= limit {
      let difference =
        source.loadUnaligned(fromByteOffset: at, as: UInt64.self)
        ^ source.loadUnaligned(fromByteOffset: at &- distance, as: UInt64.self)
      if difference != 0 { return at &+ UInt64(littleEndian: difference).trailingZeroBitCount &>> 3 }
      at &+= 8
    }
    while at < limit,
      source.load(fromByteOffset: at, as: UInt8.self) == source.load(fromByteOffset: at &- distance, as: UInt8.self)
    {
      at &+= 1
    }
    return at
  }

  /// A block that is being written.
  private struct Block {
    let bytes: UnsafeMutableRawPointer
    let capacity: Int
    var count = 0

    /// Appends a sequence, and returns false if it might not fit.
    @inline(__always)
    mutating func append(_ literals: UnsafeRawPointer, count length: Int, match: (distance: Int, length: Int)?) -> Bool
    {
      let extra = match.map { $0.length &- LZ4.matchMin } ?? 0
      guard count &+ length &+ (length &+ extra) / 255 &+ 5 <= capacity else { return false }
      put(min(length, 15) &<< 4 | min(extra, 15))
      putRest(of: length)
      (bytes + count).copyMemory(from: literals, byteCount: length)
      count &+= length
      guard let match else { return true }
      put(match.distance)
      put(match.distance &>> 8)
      putRest(of: extra)
      return true
    }
    @inline(__always) private mutating func put(_ byte: Int) {
      bytes.storeBytes(of: UInt8(truncatingIfNeeded: byte), toByteOffset: count, as: UInt8.self)
      count &+= 1
    }
    @inline(__always) private mutating func putRest(of length: Int) {
      var rest = length &- 15
      while rest >= 0 {
        put(min(rest, 255))
        rest &-= 255
      }
    }
  }

  /// Returns the decompressed size of a block, or nil if the block is malformed or that size exceeds `limit`.
  package static func size(of block: UnsafeRawBufferPointer, limit: Int) -> Int? {
    walk(block, limit: limit, literals: { _, _, _ in }, match: { _, _, _ in })
  }
  /// Decompresses a block, and returns the size of its contents, or nil for a malformed block or too small an `output`.
  ///
  /// The bytes of `output` after the contents are undefined.
  package static func decompress(_ block: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer) -> Int? {
    guard let source = block.baseAddress, let target = output.baseAddress else { return nil }
    return walk(block, limit: output.count) { from, to, count in
      // A copy of a fixed size compiles to a few instructions instead of a call to `memmove`.
      if count <= 16, from &+ 16 <= block.count, to &+ 16 <= output.count {
        (target + to).copyMemory(from: source + from, byteCount: 16)
      } else {
        (target + to).copyMemory(from: source + from, byteCount: count)
      }
    } match: { from, to, count in
      if count <= 32, to &- from >= 32, to &+ 32 <= output.count {
        return (target + to).copyMemory(from: target + from, byteCount: 32)
      }
      // A match may overlap its own output, and each step doubles the part that can be repeated.
      var at = to
      while at < to &+ count {
        let step = min(at &- from, to &+ count &- at)
        (target + at).copyMemory(from: target + from, byteCount: step)
        at &+= step
      }
    }
  }

  /// Validates each sequence, and calls `literals` and `match` with a source offset, an output offset and a length.
  @inline(__always)
  private static func walk(
    _ block: UnsafeRawBufferPointer, limit: Int, literals: (Int, Int, Int) -> Void, match: (Int, Int, Int) -> Void
  ) -> Int? {
    var (at, size) = (0, 0)
    @inline(__always) func length(_ first: UInt8) -> Int? {
      var (sum, last) = (Int(first), first == 15 ? UInt8.max : 0)
      while last == .max {
        guard at < block.count else { return nil }
        last = block[at]
        (sum, at) = (sum &+ Int(last), at &+ 1)
      }
      return sum
    }
    while at < block.count {
      let token = block[at]
      at &+= 1
      guard let count = length(token &>> 4), count <= block.count &- at, count <= limit &- size else { return nil }
      literals(at, size, count)
      (at, size) = (at &+ count, size &+ count)
      if at == block.count { return size }
      guard at &+ 2 <= block.count else { return nil }
      let distance = Int(block[at]) | Int(block[at &+ 1]) &<< 8
      at &+= 2
      guard let extra = length(token & 15), distance > 0, distance <= size, extra &+ matchMin <= limit &- size else {
        return nil
      }
      match(size &- distance, size, extra &+ matchMin)
      size &+= extra &+ matchMin
    }
    return nil
  }
}
