import BorealisCore

/// Estimates the number of distinct pages read in the last five to six minutes, within about 3 %, using 6 KiB.
///
/// It keeps one HyperLogLog sketch per minute, and merges them by taking the maximum of each register. Source:
/// Flajolet, Fusy, Gandouet and Meunier, "HyperLogLog", 2007.
struct WorkingSet: Sendable {
  private static let registerBits = 10
  private static let registers = 1 << registerBits
  private static let minutes = 6

  /// The concatenated sketches, with one byte for each register.
  ///
  /// The low bits of a page's hash select a register. The register holds one more than the highest number of leading
  /// zeros among its hashes, or 0 if it has had none.
  private var ranks = [UInt8](repeating: 0, count: WorkingSet.minutes * WorkingSet.registers)
  /// The offset of the current minute's sketch in `ranks`.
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

  /// Clears the expired sketches and returns the estimate.
  ///
  /// Only this method advances the current minute, so it must be called regularly for reads to count in the right
  /// minute.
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
    // For small counts, use linear counting: the expected number of hashes that leaves this many registers empty.
    return Int((empty..<Self.registers).reduce(0.0) { $0 + count / Double($1 + 1) })
  }
}
