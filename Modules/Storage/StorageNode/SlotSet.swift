/// A bitmap of slot numbers that returns its lowest member first.
struct SlotSet: Sendable {
  private var words: [UInt64] = []
  /// No word before this one has a member.
  private var lowestWord = 0
  private(set) var count = 0

  func contains(_ slot: Int) -> Bool { slot >> 6 < words.count && words[slot >> 6] >> UInt64(slot & 63) & 1 == 1 }
  mutating func insert(_ slot: Int) {
    guard !contains(slot) else { return }
    while words.count <= slot >> 6 { words.append(0) }
    words[slot >> 6] |= 1 << UInt64(slot & 63)
    lowestWord = count == 0 ? slot >> 6 : min(lowestWord, slot >> 6)
    count += 1
  }
  /// Returns whether the slot was a member.
  @discardableResult
  mutating func remove(_ slot: Int) -> Bool {
    guard contains(slot) else { return false }
    words[slot >> 6] &= ~(1 << UInt64(slot & 63))
    count -= 1
    return true
  }
  mutating func popLowest() -> Int? {
    guard count > 0 else { return nil }
    while words[lowestWord] == 0 { lowestWord += 1 }
    let slot = lowestWord << 6 + words[lowestWord].trailingZeroBitCount
    remove(slot)
    return slot
  }
}
