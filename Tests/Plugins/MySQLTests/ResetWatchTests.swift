#if MySQL
  import Borealis
  import Testing

  @testable import BorealisMySQL

  @Suite("RESET statements on a reader's writer")
  struct ResetWatchTests {
    /// Observes one sample each second, and returns the second at which a reset of the binary log is noticed.
    private func noticed(_ samples: [(transactions: Int, resets: Int, hasSource: Bool)]) -> Int? {
      var watch: ResetWatch = ResetWatch()
      for (second, sample) in samples.enumerated() {
        watch.observe(
          ResetWatch.Sample(
            transactions: UInt64(sample.transactions), resets: sample.resets, hasSource: sample.hasSource),
          at: Instant(nanoseconds: UInt64(second) * 1_000_000_000))
        if watch.resetAt != nil { return second }
      }
      return nil
    }

    @Test(arguments: [(4, false), (4, true), (3, false)])
    func removingASourceIsHarmlessAtAnyPointOfAPoll(resets: Int, hasSource: Bool) {
      let removal: [(Int, Int, Bool)] = [(7, 3, true), (8, resets, hasSource)] + repeatElement((9, 4, false), count: 9)
      #expect(noticed(removal.map { ($0.0, $0.1, $0.2) }) == nil)
      #expect(noticed((removal + [(20, 5, false)]).map { ($0.0, $0.1, $0.2) }) == 11)
    }
    @Test func everyOtherResetIsNoticed() {
      #expect(noticed([(7, 0, false), (9, 1, false)]) == 1)
      #expect(noticed([(7, 0, true), (9, 2, false)]) == 1)
      #expect(noticed([(7, 0, true), (9, 2, true)]) == 1)
      #expect(noticed([(7, 0, true), (0, 1, true)]) == 1)
      #expect(noticed([(7, 0, true), (0, 1, false)]) == 1)
      #expect(noticed([(7, 1, false), (7, 0, false)]) == 1)
      #expect(noticed((0..<9).map { (7 + $0, min($0, 1), true) }) == 6)
    }
  }
#endif
