import BorealisArchive
import BorealisCore
import Testing

@Suite struct BaseDeferralTests {
  @Test(arguments: [(0, 20), (30, 39), (1000, 80)] as [(UInt64, UInt64)])
  func aBaseBackupWaitsForALoadWithinALimit(loadSeconds: UInt64, expected: UInt64) {
    var deferral = BaseDeferral()
    let start = (UInt64(0)..<100).first { second in
      let now = Instant.zero.advanced(byMilliseconds: 1000 * second)
      if second < loadSeconds { deferral.noteFullLogFile(now: now) }
      return deferral.begins(isDue: second >= 20, now: now, limit: 60_000_000_000)
    }
    #expect(start == expected)
  }
}
