import Borealis
import BorealisClusterDirectory
import BorealisTestSupport
import Foundation
import Testing

@Suite struct AvailabilityRecordTests {
  private static let start: UInt64 = 1_798_000_000_000

  /// Records one sample for each second, which is one character.
  ///
  /// `W` is an own writer, `w` one with a waiting commit, `q` one without a quorum, a digit the epoch of another host's
  /// writer, `-` no writer, and a space a second without a sample.
  private func record(_ seconds: String, from start: UInt64 = Self.start) -> AvailabilityRecord {
    var (record, last) = (AvailabilityRecord(), AvailabilityRecord.Sample?.none)
    for (index, state) in seconds.enumerated() where state != " " {
      var sample = AvailabilityRecord.Sample(time: start + UInt64(index) * 1000, uptime: UInt64(index) * 1000)
      sample.reported = UInt64(String(state))
      if "Wwq".contains(state) {
        sample.own = WriterProgress(epoch: 1, vdl: 7, isReady: state != "q", hasWaitingCommits: state == "w")
      }
      if let last { record.observe(from: last, to: sample) }
      last = sample
    }
    return record
  }
  /// The available, unavailable and unobserved seconds, and the outages.
  private func sums(_ record: AvailabilityRecord, after seconds: UInt64) -> [Int] {
    let summary = record.summary(now: Self.start + seconds * 1000)
    return [summary.availableSeconds, summary.unavailableSeconds, summary.unobservedSeconds].map { Int($0) }
      + [summary.outages]
  }

  @Test func timeIsAvailableOnlyBetweenTwoSamplesOfAWriterThatMakesProgress() {
    #expect(sums(record("WWwWW"), after: 4) == [4, 0, 0, 0])
    #expect(sums(record("WWwwwWW"), after: 6) == [4, 2, 0, 1])
    #expect(sums(record("WWq-WW"), after: 5) == [2, 3, 0, 1])
    #expect(sums(record("1122--22"), after: 7) == [3, 4, 0, 2])
  }
  @Test func aPauseIsNoOutageAlthoughItChangesTheEpoch() {
    let running = WriterProgress(epoch: 1, vdl: 7, isReady: true, hasWaitingCommits: false)
    var (paused, record) = (running, AvailabilityRecord())
    (paused.epoch, paused.isPaused) = (2, true)
    let observed = record.observe(
      from: .init(time: Self.start, uptime: 0, own: running),
      to: .init(time: Self.start + 1000, uptime: 1000, own: paused))
    #expect(observed == .committing)
  }
  @Test func timeWithoutSamplesIsNotAvailable() {
    #expect(sums(record("WW         WW"), after: 20) == [2, 0, 18, 0])
    var record = AvailabilityRecord()
    let sample = AvailabilityRecord.Sample(time: Self.start, uptime: 0, reported: 1)
    for time in [Self.start + 3_600_000, Self.start - 3_600_000] {
      #expect(record.observe(from: sample, to: .init(time: time, uptime: 1000, reported: 1)) == nil)
    }
  }
  @Test func theBestEvidenceCountsInAnyOrder() {
    // The first writer stalls, a second host takes over, and a third one is cut off and sees neither.
    let hosts = [record("WWWqqqqqqq"), record("1111--WWWW"), record("----------")]
    for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0, 1]] {
      var merged = AvailabilityRecord()
      for index in order { merged.merge(hosts[index]) }
      #expect(sums(merged, after: 9) == [5, 4, 0, 1])
    }
  }
  @Test func onlyThirtyDaysCount() {
    var old = record("W--WW")
    old.merge(record("WWW", from: Self.start + 40 * 86_400_000))
    old.merge(record("WWW", from: Self.start + 400 * 86_400_000))
    old.prune(now: Self.start + 41 * 86_400_000)
    #expect(sums(old, after: 41 * 86_400) == [2, 0, 30 * 86_400 - 2, 0])
    #expect(sums(old, after: 401 * 86_400)[0] == 0)
  }
  @Test func theFirstFormatIsRead() throws {
    let path = repositoryURL("Tests/EndToEnd/Machines/Fixtures/availability-1.json")
    let text = try String(contentsOf: path, encoding: .utf8)
    let record = try #require(AvailabilityRecord(text: text))
    #expect(sums(record, after: 100) == [70, 5, 25, 1] && record.text == text)
    for (old, new) in [("\"format\":1", "\"format\":2"), ("1798000090000", "5"), ("\"observed\":2", "\"observed\":9")] {
      #expect(AvailabilityRecord(text: text.replacingOccurrences(of: old, with: new)) == nil)
    }
  }
}
