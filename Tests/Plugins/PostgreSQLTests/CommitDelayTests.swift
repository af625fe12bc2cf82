import BorealisCore
import Testing

@testable import BorealisPostgreSQL

@Suite struct CommitDelayTests {
  /// A `CommitDelay` with a clock.
  private struct Writer {
    var delay: CommitDelay = CommitDelay()
    var now: Instant = .zero

    /// Observes the same latencies once a second, and returns the delays to which that has led.
    mutating func run(seconds: Int, _ microseconds: [UInt64]) -> [UInt64] {
      var changes: [UInt64] = []
      for _ in 0..<seconds {
        now = now.advanced(byMilliseconds: 1000)
        if delay.observe(nanoseconds: microseconds.map { $0 * 1000 }, now: now) { changes.append(delay.microseconds) }
      }
      return changes
    }
  }
  private func steady(_ microseconds: UInt64) -> [UInt64] { (0..<20).map { microseconds + microseconds * $0 / 50 } }

  @Test func theDelayFollowsTheLatency() {
    var writer: Writer = Writer()
    #expect(writer.run(seconds: 100, steady(900)) == [])
    #expect(writer.run(seconds: 2, steady(2400)) == [])
    #expect(writer.run(seconds: 1, steady(2400) + [500_000]) == [300])
    #expect(writer.run(seconds: 15, steady(60_000)) == [1000])
    #expect(writer.run(seconds: 25, steady(1600)) == [200])
    #expect(writer.run(seconds: 45, steady(500)) == [0])
  }

  @Test func queuesAndStallsDoNotTurnItOn() {
    var writer: Writer = Writer()
    #expect(writer.run(seconds: 100, steady(20_000) + [400]) == [])
    #expect(writer.run(seconds: 100, steady(5000) + [1500]) == [])
    #expect(writer.run(seconds: 100, [9000, 9000]) == [])
    for _ in 0..<50 { #expect(writer.run(seconds: 2, steady(9000)) + writer.run(seconds: 1, steady(400)) == []) }
  }

  @Test func smallChangesLoadAndIdlenessKeepIt() {
    var writer: Writer = Writer()
    #expect(writer.run(seconds: 3, steady(1040)) == [130])
    for samples in [steady(760), steady(1500), steady(9000) + [3000], [], [100]] {
      #expect(writer.run(seconds: 100, samples) == [])
    }
  }

  @Test func aLatencyThatAlternatesCausesFewReloads() {
    var writer: Writer = Writer()
    func alternate(seconds: Int) -> Int {
      (0..<seconds / 5).flatMap { writer.run(seconds: 5, steady($0 % 2 == 0 ? 2400 : 300)) }.count
    }
    #expect(alternate(seconds: 600) == 6)
    #expect(alternate(seconds: 3600) == 6)
    _ = writer.run(seconds: 2000, steady(300))
    #expect(writer.run(seconds: 3, steady(2400)) + writer.run(seconds: 10, steady(300)) == [300, 0])
  }

  @Test func observationsAreASecondApart() {
    var writer: Writer = Writer()
    _ = writer.run(seconds: 1, [])
    #expect([999, 1000].map { writer.delay.isDue(now: writer.now.advanced(byMilliseconds: $0)) } == [false, true])
  }

  @Test func theUsersSettingsWin() {
    func lines(_ user: [String: String], delay: UInt64 = 300, isAltered: Bool = false) -> [String] {
      let own: [ServerParameter] = user.map { ServerParameter(name: $0.key, value: $0.value, reason: "") }
      return SettingsFile(parameters: own, commitDelay: delay, hasAlteredDelay: isAltered).all
        .map { "\($0.name)=\($0.value)" }
    }
    #expect(lines([:]) == ["commit_delay=300", "commit_siblings=0"])
    #expect(lines([:], delay: 0) == [])
    #expect(lines([:], isAltered: true) == [])
    #expect(lines(["commit_delay": "0"]) == ["commit_delay=0"])
    #expect(lines(["commit_siblings": "3"]) == ["commit_siblings=3", "commit_delay=300"])
  }
}
