import Borealis
import Testing

/// A Monday, 00:00 UTC.
private let monday: UInt64 = 1_797_811_200

/// What the built-in scalers answer, in virtual time.
@Suite struct ScalingRuleTests {
  /// One instance that is given what its scaler says.
  private struct Run {
    var scaler: ServerlessScaler
    var acu = 0.5
    var seconds: UInt64 = 0
    var role = InstanceRole.writer
    var tier = PromotionTier.standard
    var writerACU = 0.5

    /// The sizes after each of so many seconds.
    @discardableResult
    mutating func pass(
      _ count: Int, processors: Double = 0, memory: ByteCount = ByteCount(0), connections: Int = 0, idle: UInt64 = 0
    ) -> [Double] {
      (0..<count).map { _ in
        seconds += 1
        var load = InstanceLoad(
          instance: "i", role: role, tier: tier, capacity: InstanceCapacity(acu: acu), connections: connections,
          idleNanoseconds: idle * 1_000_000_000)
        (load.processorsUsed, load.memoryWanted) = (processors, memory)
        let writer = InstanceLoad(instance: "w", role: .writer, capacity: InstanceCapacity(acu: writerACU))
        var cluster = ClusterLoad(instances: role == .writer ? [load] : [writer, load])
        cluster.wallClockSeconds = monday + seconds
        acu = scaler.capacity(for: load, in: cluster, now: Instant(nanoseconds: seconds * 1_000_000_000)).acu
        return acu
      }
    }
  }

  @Test func anInstanceGrowsAtOnceAndShrinksGradually() {
    var run = Run(scaler: .serverless(0.5...16))
    #expect(run.pass(1, processors: 1) == [6] && run.pass(1, memory: .gibibytes(14)) == [10])
    #expect(run.pass(1, processors: 9) == [16])
    let down = run.pass(600)
    #expect(down[59] == 16 && down[60] == 14 && down.last == 0.5)
    for (old, new) in zip(down, down.dropFirst()) { #expect((0...max(0.5, old / 8)).contains(old - new)) }
  }
  @Test func itShrinksToWhatThePeaksNeed() {
    var run = Run(scaler: .serverless(0.5...16), acu: 16)
    for _ in 0..<100 {
      run.pass(9, processors: 0.1)
      run.pass(1, processors: 1)
    }
    #expect((6...7).contains(run.acu))
  }
  @Test func aSizeThatAFailoverHasGivenHasItsMinute() {
    var run = Run(scaler: .serverless(0.5...16), acu: 2)
    run.pass(55)
    run.acu = 12
    #expect(run.pass(60).last == 12 && run.pass(1) == [10.5])
  }
  @Test func readersOfTheFirstTiersFollowTheWriter() {
    for (tier, expected) in [(0, 8.0), (1, 8), (2, 0.5)] {
      var run = Run(scaler: .serverless(0.5...8), role: .reader, tier: PromotionTier(tier), writerACU: 12)
      #expect(run.pass(200).last == expected)
    }
  }
  @Test func onlyARangeFromZeroPausesAndOnlyWithoutClients() {
    var run = Run(scaler: .serverless(0...4))
    #expect(run.pass(1, idle: 299) == [0.5] && run.pass(1, connections: 1, idle: 9999) == [0.5])
    #expect(run.pass(2, idle: 300) == [0, 0] && run.pass(1) == [0.5])
    var awake = Run(scaler: .serverless(0.5...4))
    #expect(awake.pass(1, idle: 99_999) == [0.5])
  }
  @Test func aScheduleWakesAndHoldsASize() {
    var run = Run(scaler: .serverless(0...2, schedule: [.weekdays(8..<18, utcOffsetMinutes: 60): 4...16]))
    let day = run.pass(86_400, idle: 9999)
    #expect(day.firstIndex(of: 4) == 7 * 3600 - 1 && day.lastIndex(of: 4) == 17 * 3600 - 2 && Set(day) == [0, 4])
    #expect(run.scaler.bounds == InstanceCapacity(acu: 0)...InstanceCapacity(acu: 16))
  }
  @Test func aWindowMayPassMidnight() {
    let night = TimeWindow([.sunday], from: 22 * 60, to: 2 * 60)
    #expect(
      [-3, -2, 1, 2, 23].map { night.contains(UInt64(Int(monday) + $0 * 3600)) } == [false, true, true, false, false])
  }
  @Test("A load that is constant to a tenth changes a size twice at most", arguments: [0.01, 0.11, 0.3, 1, 2.7, 30])
  func steady(processors: Double) {
    for seed in 0..<50 as Range<UInt64> {
      var (run, random) = (Run(scaler: .serverless(0.5...256)), DeterministicGenerator(seed: seed))
      let sizes = (0..<600).flatMap { _ in
        run.pass(1, processors: processors * Double(random.within(900...1100)) / 1000)
      }
      #expect(zip([0.5] + sizes, sizes).count { $0 != $1 } <= 2)
    }
  }

  /// The numbers of readers, second by second, where the load of each second is shared among them.
  private func readers(_ scaler: TargetTrackingScaler, processors: [Double]) -> [Int] {
    var (scaler, count) = (scaler, scaler.range.lowerBound)
    return processors.enumerated().map { second, used in
      func load(_ role: InstanceRole, _ share: Double) -> InstanceLoad {
        InstanceLoad(
          instance: "i", role: role, capacity: InstanceCapacity(acu: 4), processorShare: share,
          connections: Int(share * 100))
      }
      var cluster = ClusterLoad(
        instances: [load(.writer, count == 0 ? used : 0)] + (0..<count).map { _ in load(.reader, used / Double(count)) }
      )
      cluster.wallClockSeconds = monday + UInt64(second)
      count = scaler.readers(for: cluster, now: Instant(nanoseconds: UInt64(second) * 1_000_000_000))
      return count
    }
  }
  @Test(arguments: [TargetTrackingScaler.Target.cpu(0.6), .connections(60)])
  func readersComeEagerlyAndGoOneByOne(target: TargetTrackingScaler.Target) {
    let load = [(100, 1.5), (400, 2.9), (4000, 0.1)].flatMap { Array(repeating: $1, count: $0) }
    let counts = readers(TargetTrackingScaler(1...8, target: target), processors: load)
    let changes = counts.indices.dropFirst().filter { counts[$0] != counts[$0 - 1] }
    #expect(changes.map { counts[$0] } == [3, 5, 4, 3, 2, 1])
    // A minute above the target; the cooldown; a quarter of an hour below it.
    #expect(changes.prefix(4) == [60, 361, 1400, 2301])
  }
  @Test func withoutAReaderTheWritersLoadCounts() {
    let counts = readers(TargetTrackingScaler(0...2, target: .cpu(0.5)), processors: Array(repeating: 0.8, count: 3000))
    #expect(counts[59] == 0 && counts[60...].allSatisfy { $0 == 2 })
  }
  @Test func aScheduleOfReadersHoldsAtOnce() {
    let scaler = TargetTrackingScaler(1...2, target: .cpu(0.5), schedule: [.daily(1..<2): 4...8])
    let counts = readers(scaler, processors: Array(repeating: 0, count: 7201))
    #expect([3599, 3600, 7200].map { counts[$0] } == [1, 4, 2])
  }

  @Test(arguments: [
    ("R6G.large", "db.r6g.large"), ("serverless:0.5-16", "serverless 0.5-16"), (" Serverless  2 ", "serverless 2-2"),
    ("serverless 0...256 pause 600s", "serverless 0-256 pause 600"),
    ("1 GiB, 0.125 processors", "1 GiB, 0.125 processors"),
    ("serverless 0-4; Mon-Fri 8-18 +1 4-16;", "serverless 0-4; mon-fri 08:00-18:00 +01:00 4-16"),
    (
      "serverless 1-4; sat-mon 22:30-2 -03:30 2-8; daily 0-24 1",
      "serverless 1-4; mon,sat,sun 22:30-02:00 -03:30 2-8; daily 00:00-24:00 1-1"
    ),
  ])
  func textsNameScalers(written: String, name: String) throws {
    #expect(BuiltInScalers.name(of: try BuiltInScalers.capacity(named: written)) == name)
    #expect(BuiltInScalers.name(of: try BuiltInScalers.capacity(named: name)) == name)
  }
  @Test(arguments: [
    "", "huge", "serverless", "serverless 0.75-16", "serverless 0-256.5", "serverless 0-0", "serverless 8-4",
    "serverless nan",
    "serverless 1-inf", "serverless 1-4 pause 60", "serverless 0-4 pause 0", "serverless 0-4 pause",
    "serverless 1-4; 2-8",
    "serverless 1-4; mon 8-25 2-8", "serverless 1-4; , 8-9 2-8", "serverless 1-4; mon 8-9 0.3-8", "1 MiB", "nan GiB",
    "1e99 TiB",
  ])
  func otherTextsAreRefused(text: String) {
    #expect(throws: ScalerError.self) { try BuiltInScalers.capacity(named: text) }
  }
  @Test(arguments: [
    ("serverless 0-16 pause 5m", "serverless 0-16 pause 300"), ("serverless 0.5-16 ACU", "serverless 0.5-16"),
    ("predictive 0 to 16 ACUs pause 10 min lead 0.25h", "predictive 0-16 pause 600 lead 900"),
    (
      "serverless 0 - 4 pause 1h 30m; sat, sun 8-18 -05:00 2-4",
      "serverless 0-4 pause 5400; sat,sun 08:00-18:00 -05:00 2-4"
    ),
    ("serverless 1-4; mon-fri 8-18 europe/berlin 4-16 ACU", "serverless 1-4; mon-fri 08:00-18:00 Europe/Berlin 4-16"),
    ("serverless 1-4; daily 8-18 UTC 4-16", "serverless 1-4; daily 08:00-18:00 4-16"),
  ])
  func scalersAcceptUnitsAndTimeZones(written: String, name: String) throws {
    try textsNameScalers(written: written, name: name)
  }
  @Test(arguments: ["4 GB", "4GiB", "4g", "4096 MB, 1 vCPU"]) func sizesAcceptCommonUnits(text: String) throws {
    #expect(try BuiltInScalers.capacity(named: text).initial.memory == .gibibytes(4))
  }
  @Test(arguments: [
    "serverless 0-4 pause 1.5s", "serverless 0-4 pause 1 30", "serverless 0-4 pause 5 months", "1,5 GB", "4 ACU",
    "serverless 1-4; mon 8-9 Europe/Berln 2-8", "serverless 1-4; mon 8-9 Europe/../UTC 2-8", "4 GB, many processors",
  ])
  func doubtfulSpellingsAreRefused(text: String) { otherTextsAreRefused(text: text) }
  @Test func aWindowInATimeZoneFollowsDaylightSavingTime() throws {
    let window = try TimeWindow.daily(8..<9).in(timeZone: "Europe/Berlin")
    // These are midnight UTC on 2026-12-21 and on 2026-07-01.
    for (midnight, hour): (UInt64, UInt64) in [(1_797_811_200, 7), (1_782_864_000, 6)] {
      #expect((0..<24).filter { window.contains(midnight + $0 * 3600) } == [hour])
    }
  }
  @Test func textsNameReaderScalers() throws {
    for name in ["1-8 cpu 0.6", "0-15 connections 100 cooldown 60/300; sat,sun 09:30-20:00 3-8"] {
      #expect(BuiltInScalers.name(of: try BuiltInScalers.readers(named: name)) == name)
    }
    #expect(try BuiltInScalers.readers(named: "1-8 CPU 60%").target == .cpu(0.6))
    for text in ["", "1-8", "1-16 cpu 0.6", "1-8 cpu 60", "1-8 cpu nan", "1-8 connections 0", "1-8 cpu 0.6 cooldown /"]
    {
      #expect(throws: ScalerError.self) { try BuiltInScalers.readers(named: text) }
    }
  }
}
