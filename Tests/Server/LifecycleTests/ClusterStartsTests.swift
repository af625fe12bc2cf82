import Testing

@testable import BorealisLifecycle

@Suite struct ClusterStartsTests {
  private let began: ContinuousClock.Instant = .now
  private var starts: ClusterStarts = ClusterStarts()

  init() {
    starts.update(isRunning: ["resumed": false, "running": true], now: began - .seconds(600))
    starts.update(isRunning: ["resumed": true, "running": true], now: began)
  }

  @Test func aClusterThatWasFoundRunningIsNotStarting() { #expect(!starts.isStarting("running", now: began)) }

  @Test mutating func aStartEndsAtItsTimeoutDespiteFurtherOrders() {
    starts.update(isRunning: ["resumed": true], now: began + .seconds(100))
    #expect(starts.isStarting("resumed", now: began + .seconds(119)))
    #expect(!starts.isStarting("resumed", now: began + .seconds(120)))
  }

  @Test mutating func theLossOfAWriterIsNoStart() {
    starts.noteServing("resumed")
    starts.update(isRunning: ["resumed": true], now: began + .seconds(1))
    #expect(!starts.isStarting("resumed", now: began + .seconds(2)))
    for isRunning in [false, true] { starts.update(isRunning: ["resumed": isRunning], now: began + .seconds(3)) }
    #expect(starts.isStarting("resumed", now: began + .seconds(4)))
  }
}
