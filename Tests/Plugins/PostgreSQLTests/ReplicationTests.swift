import Borealis
import BorealisCore
import Testing

@testable import BorealisPostgreSQL

@Suite("The decisions about replication with outside servers", .timeLimit(.minutes(1)))
struct ReplicationTests {
  /// Samples a subscription every two seconds, and returns the seconds at which it counts as running.
  private func running(for seconds: UInt64, _ sample: (UInt64) -> SubscriptionWatch.Sample) -> [UInt64] {
    var watch = SubscriptionWatch()
    return stride(from: 0, to: seconds, by: 2).filter {
      watch.observe(sample($0), at: Instant(nanoseconds: $0 * 1_000_000_000))
    }
  }

  @Test func aWorkerThatRestartsAtOnceNeverRuns() {
    #expect(running(for: 60) { .init(worker: $0.isMultiple(of: 4) ? (Int($0), 30) : nil, applied: 7) } == [])
  }
  @Test(arguments: [5, 21, 240] as [UInt64])
  func aWorkerThatFailsLateCountsAsFailingFromItsThirdAttempt(lifetime: UInt64) {
    let seconds = running(for: 10 * lifetime) { .init(worker: (Int($0 / lifetime), $0 % lifetime * 1000), applied: 7) }
    #expect(!seconds.isEmpty && seconds.allSatisfy { $0 < 2 * lifetime })
  }
  @Test func aWorkerThatMakesProgressRunsAlthoughItRestarts() {
    #expect(running(for: 8) { .init(worker: nil, applied: Int($0)) } == [2, 4, 6])
  }
  @Test func restartsOfAnIdlePublisherAreNoFailure() {
    let seconds = running(for: 400) { .init(worker: (Int($0 / 100), $0 % 100 * 1000), announced: Int($0 / 100) + 1) }
    #expect(seconds == stride(from: 0, to: 400, by: 2).filter { !$0.isMultiple(of: 100) })
  }
  @Test func aCopyThatKeepsFailingIsNotHiddenByTheApplyWorker() {
    let seconds = running(for: 400) { now in
      .init(worker: (1, now * 1000), isCopying: now < 300, copyErrors: Int(min(now, 299) / 60))
    }
    #expect(seconds.contains(80) && seconds.contains(300) && !seconds.contains { (120..<300).contains($0) })
  }

  @Test func theLogGivesReasonsWithoutTheValuesOfRows() {
    var log = WorkerLog()
    func add(_ pid: Int, _ text: String, type: String = "logical replication worker") {
      log.note("2026-12-19 17:00:00.123 UTC [\(pid)] \(type) \(text)")
    }
    add(1, #"LOG:  logical replication apply worker for subscription "a "b" has started"#)
    add(2, #"LOG:  logical replication table synchronization worker for subscription "c", table "t" has started"#)
    add(1, #"ERROR:  duplicate key value violates unique constraint "t_pkey""#)
    add(1, "ERROR:  could not connect to the publisher", type: "client backend")
    add(2, #"ERROR:  invalid input syntax for type integer: "secret""#, type: "logical replication tablesync worker")
    let conflict = #"duplicate key value violates unique constraint "t_pkey""#
    #expect(log.entries == [#"a "b"#: .init(error: conflict), "c": .init(copyErrors: 1)])
    log.forgetWorkers { _ in false }
    add(1, #"LOG:  subscription "a "b" has been disabled because of an error"#)
    log.forgetWorkers { _ in false }
    add(2, "ERROR:  permission denied for table t")
    #expect(log.entries == [#"a "b"#: .init(error: conflict, isDisabledByError: true), "c": .init(copyErrors: 1)])
  }

  @Test func theStoredFormatsStayReadable() {
    #expect(Rewind.allCases.map(\.encoded) == [[1, 1], [1, 2], [1, 3], [1, 4]])
    let pages: [[UInt8]] = [[0, 0], [1, 1], [1, 2], [1, 3], [1, 4], [1, 9], [2, 1]]
    #expect(pages.map(Rewind.init(page:)) == [nil, .restore, .backtrack, .failover, .detach, .backtrack, .backtrack])
    #expect(RewindRecord(text: "1\npending 2\nended\n") == RewindRecord(pending: .backtrack))
    #expect(RewindRecord(text: "1\npending 0\nended 16400 16411\n") == RewindRecord(ended: [16400, 16411]))
    for text in ["", "2\npending 0\nended\n", "1\npending 9\nended\n", "1\npending 0\nended 1"] {
      #expect(RewindRecord(text: text) == nil)
    }
  }
  @Test func aTimelineIsNewerThanAllEarlierOnes() {
    let now: UInt64 = 1_800_000_000_000_000_000
    #expect(RewindHandler.timeline(after: 1, wallClock: now) == 222_163_200)
    #expect(RewindHandler.timeline(after: 222_163_200, wallClock: now) == 222_163_201)
    #expect(RewindHandler.timeline(after: 7, wallClock: 0) == 8)
  }
}
