/// An ordered set of the page indexes of one object, stored as a sparse bitmap.
///
/// Adjacent pages cost one bit each, and finding the next member does not scan the whole set.
package struct PageSet: Sendable {
  private struct Chunk: Sendable {
    var number: UInt64
    /// The bitmap, which is extended only as far as the highest page requires.
    var words: [UInt64] = []
    var count = 0
  }
  /// The number of pages per chunk: 64 words of 64 bits.
  private static let chunkPages: UInt64 = 4096

  /// The chunks in ascending order, none of which is empty.
  private var chunks: [Chunk] = []
  /// The number of pages in the set.
  package private(set) var count = 0

  package init() {}

  package var isEmpty: Bool { count == 0 }
  /// The approximate memory use in bytes.
  var byteCount: Int { chunks.reduce(0) { $0 + 48 + 8 * $1.words.count } }

  /// Returns the position of the first chunk whose number is at least `number`.
  private func place(of number: UInt64) -> Int {
    var (low, high) = (0, chunks.count)
    while low < high {
      let middle = (low + high) / 2
      if chunks[middle].number < number { low = middle + 1 } else { high = middle }
    }
    return low
  }
  private static func parts(_ index: UInt64) -> (number: UInt64, word: Int, bit: UInt64) {
    let inside = Int(index % chunkPages)
    return (index / chunkPages, inside / 64, 1 << UInt64(inside % 64))
  }

  package func contains(_ index: UInt64) -> Bool {
    let (number, word, bit) = PageSet.parts(index)
    let at = place(of: number)
    guard at < chunks.count, chunks[at].number == number, word < chunks[at].words.count else { return false }
    return chunks[at].words[word] & bit != 0
  }
  package mutating func insert(_ index: UInt64) {
    let (number, word, bit) = PageSet.parts(index)
    let at = place(of: number)
    if at == chunks.count || chunks[at].number != number { chunks.insert(Chunk(number: number), at: at) }
    while chunks[at].words.count <= word { chunks[at].words.append(0) }
    guard chunks[at].words[word] & bit == 0 else { return }
    chunks[at].words[word] |= bit
    chunks[at].count += 1
    count += 1
  }
  mutating func remove(_ index: UInt64) {
    let (number, word, bit) = PageSet.parts(index)
    let at = place(of: number)
    guard at < chunks.count, chunks[at].number == number, word < chunks[at].words.count,
      chunks[at].words[word] & bit != 0
    else { return }
    chunks[at].words[word] &= ~bit
    chunks[at].count -= 1
    count -= 1
    if chunks[at].count == 0 { chunks.remove(at: at) }
  }
  /// Removes this page and all after it.
  package mutating func removeAll(from index: UInt64) {
    while let page = next(from: index) { remove(page) }
  }
  /// The first page at or after `index`.
  func next(from index: UInt64) -> UInt64? {
    let (number, first, bit) = PageSet.parts(index)
    var at = place(of: number)
    var word = at < chunks.count && chunks[at].number == number ? first : 0
    // Bits below `index` in its own word do not count.
    var mask = at < chunks.count && chunks[at].number == number ? ~(bit - 1) : ~0
    while at < chunks.count {
      while word < chunks[at].words.count {
        let bits = chunks[at].words[word] & mask
        if bits != 0 {
          return chunks[at].number * PageSet.chunkPages + UInt64(word * 64 + bits.trailingZeroBitCount)
        }
        mask = ~0
        word += 1
      }
      at += 1
      (word, mask) = (0, ~0)
    }
    return nil
  }
  /// Returns the first range of consecutive members at or after `index`.
  func run(from index: UInt64) -> Range<UInt64>? {
    guard let first = next(from: index) else { return nil }
    var end = first + 1
    while contains(end) { end += 1 }
    return first..<end
  }
  /// Returns the members within `range` as ascending runs of at most `most` consecutive pages.
  func runs(in range: Range<UInt64>, ofAtMost most: UInt64) -> some Sequence<Range<UInt64>> {
    AnySequence { () -> AnyIterator<Range<UInt64>> in
      var at = range.lowerBound
      return AnyIterator {
        guard let first = next(from: at), first < range.upperBound else { return nil }
        at = first + 1
        while at < range.upperBound, at - first < most, contains(at) { at += 1 }
        return first..<at
      }
    }
  }
}
