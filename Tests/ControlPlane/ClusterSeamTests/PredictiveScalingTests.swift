import Borealis
import BorealisConformance
import Foundation
import Testing

/// A Monday, 00:00 UTC.
private let monday: UInt64 = 1_797_811_200
private let (hour, day): (UInt64, UInt64) = (3600, 86_400)

/// A trace in which the writer and one reader each use 2 CPUs from 9:00 to 17:00 on the busy days.
private func office(days: Range<UInt64>, isBusy: (UInt64) -> Bool = { _ in true }) -> LoadTrace {
  LoadTrace(
    stride(from: days.lowerBound * day, to: days.upperBound * day, by: 1800).map { time in
      let users = isBusy(time / day) && (9..<17).contains(time % day / hour) ? 100 : 0
      let samples = [InstanceRole.writer, .reader].map {
        LoadTrace.Sample(InstanceIdentifier($0.rawValue), $0, processors: Double(users) / 50, connections: users)
      }
      return LoadTrace.Moment(time: monday + time, samples)
    })
}

/// An idle cluster at `time` after the start of Monday, which has recorded `trace`.
private func idle(at time: UInt64, after trace: LoadTrace, acu: Double = 0.5) -> ClusterLoad {
  var load = ClusterLoad(
    instances: [InstanceRole.writer, .reader].map {
      InstanceLoad(
        instance: InstanceIdentifier($0.rawValue), role: $0, tier: 15, capacity: InstanceCapacity(acu: acu),
        idleNanoseconds: hour * 1_000_000_000)
    })
  (load.wallClockSeconds, load.history) = (monday + time, LoadHistory(trace))
  let measured = load
  load.history.record(measured)
  return load
}

@Suite struct PredictiveScalingTests {
  private func size(_ scaler: PredictiveScaler, at time: UInt64, after trace: LoadTrace) -> Double {
    var scaler = scaler
    let load = idle(at: time, after: trace)
    return scaler.capacity(for: load.instances[0], in: load, now: Instant(nanoseconds: 1)).acu
  }
  private func expected(at time: UInt64, after trace: LoadTrace) -> Double? {
    idle(at: time, after: trace).history.expectedPeak(within: .zero)?.writer.processors
  }

  @Test(arguments: CapacityScalerConformance.checks)
  func theCapacityScalerConforms(check: CapacityScalerConformance.Check) throws {
    for range in [0.5...16, 2...2, 0...256] { try check.run(PredictiveScaler(range)) }
    try check.run(PredictiveScaler(0...4, lead: .seconds(3600), schedule: [.daily(0..<6): 8...32]))
  }
  @Test(arguments: ReaderScalerConformance.checks)
  func theReaderScalersConform(check: ReaderScalerConformance.Check) throws {
    try check.run(.predictive(0...15, target: .cpu(0.6)))
    try check.run(PredictiveReaderScaler(1...2, target: .connections(10), schedule: [.daily(0..<6): 4...8]))
    try check.run(.steps(0...15, metric: .cpu, [.above(0.7, add: 15), .below(0.3, remove: 15)]))
    try check.run(
      StepReaderScaler(
        2...4, metric: .connections, steps: [.above(100, add: 1), .below(10, remove: 1)], scaleOutCooldown: .zero,
        scaleInCooldown: .zero))
  }

  @Test func anInstanceGrowsOneLeadTimeBeforeTheLoad() {
    let (trace, nine) = (office(days: 0..<1), day + 9 * hour)
    #expect(
      [nine - 601, nine - 600, nine + 8 * hour].map { size(.predictive(0.5...16), at: $0, after: trace) } == [
        0.5, 11.5, 0.5,
      ])
    #expect(size(.predictive(0.5...16, lead: .seconds(3600)), at: nine - hour, after: trace) == 11.5)
    #expect(size(.predictive(0.5...4), at: nine, after: trace) == 4)
    #expect([nine - hour, nine - 600].map { size(.predictive(0...16), at: $0, after: trace) } == [0, 11.5])
  }
  @Test func readersAreAddedOneLeadTimeBeforeTheLoad() {
    func count(_ range: ClosedRange<Int>, _ target: TargetTrackingScaler.Target, at time: UInt64) -> Int {
      var scaler = PredictiveReaderScaler(range, target: target)
      return scaler.readers(for: idle(at: time, after: office(days: 0..<1), acu: 4), now: Instant(nanoseconds: 1))
    }
    let nine = day + 9 * hour
    #expect([nine - 601, nine - 600].map { count(1...8, .cpu(0.6), at: $0) } == [1, 4])
    #expect(count(1...8, .connections(20), at: nine) == 5 && count(1...3, .connections(20), at: nine) == 3)
  }
  @Test func oneUnusualDayIsNotRepeatedAndAnOldPatternIsForgotten() {
    #expect(expected(at: 3 * day + 12 * hour, after: office(days: 0..<3) { $0 == 2 }) == 0)
    #expect(expected(at: 3 * day + 12 * hour, after: office(days: 0..<3) { $0 != 2 }) == 2)
    #expect(expected(at: 9 * day + 12 * hour, after: office(days: 0..<2)) == nil)
  }
  @Test func weekendsAreLearnedAfterTwoWeeks() {
    let noons = [12, 19, 21].map { days in
      expected(at: days * day + 12 * hour, after: office(days: 0..<days) { $0 % 7 < 5 })
    }
    #expect(noons == [2, 0, 2])
  }
  @Test func aHistoryIsBoundedAndSurvivesBeingSavedAsATrace() throws {
    let saved = LoadTrace(LoadHistory(office(days: 0..<40)))
    #expect((14 * 288...16 * 288 + 1).contains(saved.moments.count))
    #expect(LoadTrace(LoadHistory(try LoadTrace(text: saved.text))) == saved)
  }
  @Test func aReplayShowsFewerColdStartsAtAHigherCost() {
    let trace = office(days: 0..<2)
    let (reactive, predictive) = (
      Forecast(trace, capacity: .serverless(0...16)), Forecast(trace, capacity: .predictive(0...16))
    )
    #expect(reactive.points.prefix(48) == predictive.points.prefix(48), "nothing is known on the first day")
    #expect(reactive.coldStarts == 2 && predictive.coldStarts == 1)
    #expect(predictive.usage.acuSeconds > reactive.usage.acuSeconds)
  }
  @Test func aReplayCountsEachOverloadOnce() {
    #expect(Forecast(office(days: 0..<1), capacity: .serverless(0.5...4)).overloads == 1)
  }

  @Test func aRunningClusterActsOnTheHistoryThatItStartsWith() async throws {
    let start = UInt64(Date().timeIntervalSince1970) - day - 600
    let samples = [LoadTrace.Sample(processors: 30), LoadTrace.Sample("r", .reader, processors: 0, connections: 20)]
    var scaling = ReaderScaling(.predictive(0...4, target: .connections(10)), capacity: .provisioned(.localSmall))
    scaling.processorsFree = 0
    let configuration = ClusterConfiguration("orders") {
      Writer(.predictive(0.5...256))
      scaling
      LoadHistory(LoadTrace([start, start + 3000].map { LoadTrace.Moment(time: $0, samples) }))
    }
    try await Cluster.with(configuration) { cluster in
      for await _ in cluster.loads.prefix(300) where cluster.reader.members.count == 2 { break }
      let instances = await cluster.status().instances
      #expect(instances.count == 3 && instances[0].load?.acu == 171.5)
      let latest = LoadTrace(await cluster.loadHistory).moments.last?.time ?? 0
      #expect(latest > start + day)
    }
  }

  /// The number of readers after each second, if `total` CPUs of load are shared by readers of one CPU each.
  private func steps(_ text: String, from first: Int, total: Double, seconds: UInt64 = 1000) throws -> [Int] {
    var (scaler, count) = (try BuiltInScalers.readerScaler(named: text), first)
    return (0..<seconds).map { second in
      let reader = InstanceLoad(
        instance: "r", role: .reader, capacity: InstanceCapacity(acu: 4), processorShare: total / Double(count))
      let load = ClusterLoad(instances: Array(repeating: reader, count: count))
      count = scaler.readers(for: load, now: Instant(nanoseconds: second * 1_000_000_000))
      return count
    }
  }
  @Test func theOutermostStepAppliesAfterAMinuteAndThenAfterEachCooldown() throws {
    let text = "step 1-8 cpu above 0.7 add 1 above 0.9 add 3 below 0.3 remove 1 below 0.1 remove 4"
    let (up, down) = (try steps(text, from: 1, total: 3.2), try steps(text, from: 8, total: 0.5))
    #expect([59, 60, 360, 361, 999].map { up[$0] } == [1, 4, 4, 5, 5])
    #expect([59, 60, 361, 662].map { down[$0] } == [8, 4, 3, 2])
  }
  @Test func aStepNeverRemovesReadersThatItWouldAddAgain() throws {
    #expect(try Set(steps("step 1-8 cpu above 0.6 add 1 below 0.5 remove 3", from: 4, total: 1.6)) == [4, 3])
  }

  @Test func textsNameTheScalers() throws {
    for name in ["predictive 0.5-16", "predictive 0-16 pause 60 lead 900; mon-fri 08:00-18:00 4-16"] {
      #expect(BuiltInScalers.name(of: try BuiltInScalers.capacity(named: name)) == name)
    }
    for name in [
      "predictive 1-8 cpu 0.6", "predictive 0-8 connections 50 cooldown 60/300 lead 0; daily 08:00-09:00 2-8",
      "step 1-8 connections above 100 add 2 below 10 remove 1 cooldown 0/60; daily 08:00-09:00 2-8",
    ] {
      #expect(BuiltInScalers.name(of: try BuiltInScalers.readerScaler(named: name)) == name)
      #expect(throws: ScalerError.self) { try BuiltInScalers.readers(named: name) }
    }
  }
  @Test(arguments: [
    "predictive", "step", "predictive 1-4 lead 3601", "predictive 1-4 lead -1", "predictive 1-4 lead 1 lead 1",
    "predictive 1-4 pause 60", "serverless 1-4 lead 60", "1-8 cpu 0.6 lead 60", "predictive 1-8 cpu", "step 1-8 cpu",
    "predictive 1-8 cpu 0.6 lead 1/2", "step 1-8 cpu above 70 add 1", "step 1-8 cpu above nan add 1",
    "step 1-8 cpu above 0.7 add 0", "step 1-8 cpu above 0.7 remove 1", "step 1-8 cpu below 0.3 remove 1",
    "step 1-8 cpu above 0.5 add 1 below 0.6 remove 1", "step 1-8 cpu above 0.5 add 1 above 0.5 add 2",
    "step 1-16 cpu above 0.5 add 1",
  ])
  func invalidTextsAreRejected(text: String) {
    #expect(throws: ScalerError.self) { try BuiltInScalers.capacity(named: text) }
    #expect(throws: ScalerError.self) { try BuiltInScalers.readerScaler(named: text) }
  }
  @Test func aConfigurationReportsInvalidSettings() {
    let configuration = ClusterConfiguration("orders") {
      Writer(.predictive(1...4, lead: .seconds(7200)))
      ReaderScaling(.steps(1...4, metric: .cpu, []))
    }
    let problems = #expect(throws: ClusterConfigurationError.self) { try configuration.validate() }?.problems
    #expect(problems?.map(\.setting) == ["instances[orders-1].capacity", "readerScaling"])
  }
}
