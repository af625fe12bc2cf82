import Borealis
import Testing

/// Bills, traces and forecasts against sums made by hand.
@Suite struct CostTests {
  /// A month of one instance of 2 ACU and 100 GB.
  private func month(writes: Double, gigabytes: Double = 100) -> Usage {
    var usage = Usage()
    usage.seconds = 730 * 3600
    usage.addInstance(.serverless(0.5...16), InstanceCapacity(acu: 2), seconds: usage.seconds)
    (usage.storageByteSeconds, usage.writeIOs) = (gigabytes * 1_073_741_824 * usage.seconds, writes)
    return usage
  }
  private func cents(_ amount: Double) -> Int { Int((amount * 100).rounded()) }

  @Test func bothBillsAreRightToTheCent() throws {
    var usage = month(writes: 61e6)
    usage.backupByteSeconds = usage.storageByteSeconds * 2
    let bill = Bill(usage)
    #expect(
      [bill.standard.compute, bill.standard.storage, bill.standard.io, bill.standard.backup].map(cents) == [
        17520, 1000, 1220, 420,
      ])
    #expect([bill.standard.total, bill.ioOptimized.total].map(cents) == [20160, 26030])
    #expect("\(bill)".contains("Standard is cheaper by 58.70."))
  }
  @Test("At the break-even both cost the same; storage raises it", arguments: [(0.0, 250), (1752, 442), (1e9, 556)])
  func breakEven(gigabytes: Double, perMille: Int) throws {
    let point = try #require(Bill(month(writes: 0, gigabytes: gigabytes)).breakEven)
    #expect(Int((point.share * 1000).rounded()) == perMille)
    let there = Bill(month(writes: point.ios, gigabytes: gigabytes))
    #expect(abs(there.standard.total - there.ioOptimized.total) < 0.005)
  }
  @Test func aBillGivesNoAdviceBeforeADayOfUse() {
    var (minutes, day) = (Usage(), Usage())
    minutes.add(month(writes: 61e6), times: 4 / (730 * 60))
    day.add(month(writes: 61e6), times: 24 / 730)
    #expect(!"\(Bill(minutes))".contains("cheaper") && "\(Bill(minutes))".contains("at least one day"))
    #expect("\(Bill(day))".contains("Standard is cheaper"))
  }
  @Test func aClassHasItsOwnPriceWhereTheBookHasOne() {
    var (usage, book) = (Usage(), PriceBook.auroraUSEast1)
    usage.addInstance(.provisioned(.r6gLarge), InstanceClass.r6gLarge.capacity, seconds: 100 * 3600)
    #expect(cents(Bill(usage).standard.total) == 2600 && "\(Bill(usage))".contains("estimated"))
    book.standard.instanceHour = ["db.r6g.large": 0.5]
    book.ioOptimized = book.standard
    let bill = Bill(usage, prices: book)
    #expect(cents(bill.standard.total) == 5000 && bill.breakEven == nil && !"\(bill)".contains("estimated"))
  }

  @Test func anIdleHourCostsTheLeastSizeUntilThePause() {
    let idle = LoadTrace((0..<60).map { LoadTrace.Moment(time: 1000 + $0 * 60, [LoadTrace.Sample(processors: 0)]) })
    #expect(Forecast(idle, capacity: .serverless(0.5...4)).usage.acuSeconds == 1800)
    let pausing = Forecast(idle, capacity: .serverless(0...4)).usage
    #expect(pausing.acuSeconds == 150 && pausing.pausedSeconds == 3300 && pausing.seconds == 3600)
  }
  @Test func aForecastSharesTheLoadAmongReadersAndSaysWhatIsTooSmall() {
    let busy = LoadTrace(
      (0..<10).map { minute in
        LoadTrace.Moment(
          time: minute * 60, [LoadTrace.Sample(processors: 0), LoadTrace.Sample("r", .reader, processors: 3)])
      })
    #expect(Forecast(busy, capacity: .provisioned(.r6gLarge)).shortSeconds == 600)
    let scaled = Forecast(
      busy, capacity: .provisioned(.r6gLarge), readers: TargetTrackingScaler(1...8, target: .cpu(0.6)))
    #expect(scaled.points.last?.readers == 3 && scaled.shortSeconds == 65)
    #expect(scaled.picture().contains("█") && scaled.summary.contains("1 to 3 readers"))
  }
  @Test func aGapIsTimeInWhichTheClusterDidNotRun() {
    let trace = LoadTrace([0, 10, 9_000_000_000].map { LoadTrace.Moment(time: $0, [LoadTrace.Sample(processors: 1)]) })
    #expect(Forecast(trace, capacity: .serverless(1...1)).usage.seconds == 30)
  }

  @Test func aTraceIsReadAsItWasWritten() throws {
    var sample = LoadTrace.Sample("shop-2", .reader, processors: 1.25, memoryWanted: .gibibytes(3), connections: 7)
    (sample.tier, sample.idleSeconds, sample.readIOs) = (15, 2.5, 80)
    let trace = LoadTrace([
      LoadTrace.Moment(time: 1_797_811_200, [LoadTrace.Sample(processors: 0), sample], storage: .gibibytes(1))
    ])
    #expect(try LoadTrace(text: trace.text) == trace)
  }
  @Test(arguments: [
    "time,processors\n10,0.5\n20,2\n", "\u{FEFF}Processors;Time;note\r\n0,5;10;\"a;b\"\r\n2;20;\r\n;;\r\n",
    "sep=,\r\"time\", \"processors\"\r2e1, 2\r\"10\", .5", "# mine\n\ntime\tprocessors\n10\t0.5\n20\t9\n20\t2\n",
  ])
  func aTraceIsReadAsPeopleSaveIt(text: String) throws {
    let moments = try LoadTrace(text: text).moments
    #expect(moments.map(\.time) == [10, 20] && moments.map { $0.samples.map(\.processors) } == [[0.5], [2]])
  }
  @Test(arguments: [
    "1797811200000", "1797811200000000", "1797811200.5", "2026-12-21 00:00Z", "2026-12-21T01:00:00+01:00",
    "21.12.2026 01:00 Europe/Berlin", "\"Mon, 21 Dec 2026 00:00:00 GMT\"",
  ])
  func aTimeMayBeADateOrHaveAFinerUnit(time: String) throws {
    #expect(try LoadTrace(text: "Timestamp,processors\n\(time),1").moments.map(\.time) == [1_797_811_200])
  }
  @Test func aSampleEveryTwoHoursLastsTwoHours() throws {
    let lines = (0..<12).map { "\($0 * 7200),1\n" }.joined()
    let trace = try LoadTrace(text: "time,processors\n" + lines)
    #expect(Forecast(trace, capacity: .serverless(1...1)).usage.seconds == 86_400)
    // In a recorded trace, the cluster was stopped between such samples.
    #expect(try LoadTrace(text: "# borealis load trace, format 1\ntime,processors\n" + lines).moments.count == 12)
  }
  @Test func assumptionsAboutATraceAreReported() throws {
    var notes: [String] = []
    let text = "Load of the shop\ntime;processors;Memory Bytes;ram\n0;1;2 GiB;1\n0;1;2 GiB;1\n10;1\n20;1\n90000;1"
    let trace = try LoadTrace(text: text, notes: &notes)
    #expect(trace.moments[0].samples[0].memoryWanted == .gibibytes(2))
    for words in ["'ram'", "up to line 1", "1 of 5 lines", "1 gap"] {
      #expect(notes.contains { $0.contains(words) }, "\(words) is not in \(notes)")
    }
  }
  @Test(arguments: [
    ("", 1), ("when,cpu\n1,2", 1), ("time,processors\n1,2\n2,-1", 3), ("time,processors\r\n1,nan", 2),
    ("time,processors\n1", 2), ("time,processors\n1,\"2", 2),
    ("time,processors\n1,0,5", 2), ("time,processors\n202612210000,1", 2), ("time,processors\n01/02/2026 10:00,1", 2),
    ("time,processors\n46357,1\n46357.25,1", 3), ("time;processors;memory_bytes\n1;1;16.384", 2),
    ("time,processors\n0,1\n900000,1", 3), ("# borealis load trace, format 2\n", 1),
  ])
  func whatIsNoTraceIsRefusedWithItsLine(text: String, line: Int) {
    #expect(#expect(throws: LoadTraceError.self) { try LoadTrace(text: text) }?.line == line)
  }
}
