import BorealisCore

/// Counts the distinct pages that were read in the last five or six minutes, to some 3 %, in 6 KiB.
///
/// It is a HyperLogLog sketch for each minute; the sketch of several minutes is the greatest of each register. Source:
/// Flajolet, Fusy, Gandouet and Meunier, "HyperLogLog", 2007.
struct WorkingSet: Sendable {
  private static let registerBits = 10
  private static let registers = 1 << registerBits
  private static let minutes = 6

  /// The registers of one minute after those of the other: the longest run of zeros in a hash, and one.
  private var ranks = [UInt8](repeating: 0, count: WorkingSet.minutes * WorkingSet.registers)
  /// Where the registers of this minute begin.
  private var current = 0
  private var minute: UInt64?

  mutating func note(_ page: PageID) {
    var x = page.object.value &* 0x9E37_79B9_7F4A_7C15 &+ page.index
    x = (x ^ x >> 30) &* 0xBF58_476D_1CE4_E5B9
    x = (x ^ x >> 27) &* 0x94D0_49BB_1331_11EB
    x ^= x >> 31
    let at = current + Int(truncatingIfNeeded: x) & (Self.registers - 1)
    ranks[at] = max(ranks[at], UInt8(truncatingIfNeeded: (x | 1 << Self.registerBits).leadingZeroBitCount + 1))
  }

  /// Forgets the minutes that are over, and gives the number of pages.
  mutating func pages(at now: Instant) -> Int {
    let new = now.nanoseconds / 60_000_000_000
    let passed = new - min(new, minute ?? new)
    minute = new
    for _ in 0..<min(passed, UInt64(Self.minutes)) {
      current = (current + Self.registers) % ranks.count
      for at in current..<current + Self.registers { ranks[at] = 0 }
    }
    var (sum, empty) = (0.0, 0)
    for register in 0..<Self.registers {
      var rank: UInt8 = 0
      for minute in 0..<Self.minutes { rank = max(rank, ranks[minute * Self.registers + register]) }
      sum += 1 / Double(UInt64(1) << rank)
      if rank == 0 { empty += 1 }
    }
    let count = Double(Self.registers)
    let estimate = 0.7213 / (1 + 1.079 / count) * count * count / sum
    guard estimate < 2.5 * count, empty > 0 else { return Int(estimate) }
    // Few pages are told by the registers that they leave empty: so many draws it takes to fill the others.
    return Int((empty..<Self.registers).reduce(0.0) { $0 + count / Double($1 + 1) })
  }
}
