/// The slots of the newest versions of one object's pages in one group, ordered by page index.
///
/// Each range of 64 pages shares a block, and a full block takes about five bytes per page. An update at worst inserts
/// or removes one block, which shifts the following blocks. That cost is bounded, because a protection group has a
/// limited number of pages.
struct PageHeads: Sendable {
  /// The 64 pages from index `64 * number` on, where `number` is the block's entry in `numbers`.
  private struct Block: Sendable {
    /// One bit for each page that has a slot.
    var present: UInt64 = 0
    /// The slots of those pages, in their order.
    var slots: [UInt32] = []

    func has(_ bit: UInt64) -> Bool { present >> bit & 1 == 1 }
    func rank(of bit: UInt64) -> Int { (present & (1 << bit &- 1)).nonzeroBitCount }
  }

  private var numbers: [UInt64] = []
  private var blocks: [Block] = []

  /// The position of the first block whose number is not below `number`.
  private func position(of number: UInt64) -> Int {
    guard let first = numbers.first, number > first else { return 0 }
    // Most objects have no missing blocks, so the block is usually at `number - first`.
    var (low, high) = (0, Int(min(number - first, UInt64(numbers.count))))
    if high < numbers.count, numbers[high] == number { return high }
    while low < high {
      let middle = (low + high) / 2
      if numbers[middle] < number { low = middle + 1 } else { high = middle }
    }
    return low
  }

  func slot(of index: UInt64) -> UInt32? {
    let i = position(of: index >> 6)
    guard i < numbers.count, numbers[i] == index >> 6, blocks[i].has(index & 63) else { return nil }
    return blocks[i].slots[blocks[i].rank(of: index & 63)]
  }
  mutating func set(_ slot: UInt32, for index: UInt64) {
    let (i, bit) = (position(of: index >> 6), index & 63)
    if i == numbers.count || numbers[i] != index >> 6 {
      numbers.insert(index >> 6, at: i)
      blocks.insert(Block(), at: i)
    }
    let rank = blocks[i].rank(of: bit)
    guard !blocks[i].has(bit) else { return blocks[i].slots[rank] = slot }
    blocks[i].slots.insert(slot, at: rank)
    blocks[i].present |= 1 << bit
  }
  /// Removes a page, which must have a slot.
  mutating func remove(_ index: UInt64) {
    let (i, bit) = (position(of: index >> 6), index & 63)
    let rank = blocks[i].rank(of: bit)
    blocks[i].slots.remove(at: rank)
    blocks[i].present &= ~(1 << bit)
    guard blocks[i].present == 0 else { return }
    numbers.remove(at: i)
    blocks.remove(at: i)
  }
  /// Calls `body` with each page index from `first` on, in ascending order, until it returns false.
  ///
  /// - Returns: False if `body` has stopped the iteration, and true otherwise.
  func forEach(from first: UInt64, _ body: (UInt64) -> Bool) -> Bool {
    for i in position(of: first >> 6)..<numbers.count {
      var bits = blocks[i].present & (numbers[i] == first >> 6 ? .max << (first & 63) : .max)
      while bits != 0 {
        guard body(numbers[i] << 6 | UInt64(bits.trailingZeroBitCount)) else { return false }
        bits &= bits - 1
      }
    }
    return true
  }
}
