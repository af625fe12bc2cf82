import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisWire
import Testing

@Suite struct ScrubTests {
  @Test("a pass takes less than seven days at any size", arguments: [1, 100, 1024, 7900] as [UInt64], [4096, 65_536])
  func paceFollowsSize(gibibytes: UInt64, pageSize: Int) {
    let slots = Int(gibibytes << 30) / pageSize
    let configuration = StorageNodeConfiguration(pageSize: pageSize)
    func days(isLate: Bool) -> Double {
      let pace = ScrubPace(slotCount: slots, logBytes: 1 << 30, isLate: isLate, configuration)
      let stepsPerDay = 86_400e9 / Double(pace.interval)
      #expect(pace.slots * pageSize <= 1 << 20 && pace.interval >= 10_000_000)
      #expect(Double((1 << 30) / RecordHeader.encodedSize) / Double(pace.records) / stepsPerDay < 7)
      return Double(slots) / Double(pace.slots) / stepsPerDay
    }
    #expect(days(isLate: false) < 6.01 && days(isLate: true) < 3.01)
    if gibibytes >= 1024 { #expect(days(isLate: false) > 5) }
  }

  /// Returns two nodes with about 1,500 pages, whose scrubbers would need 375 s at the least pace of 4 pages a second.
  private func cluster(periodSeconds: UInt64) throws -> TestCluster {
    let c = try TestCluster(2) { ($0.chunkSize, $0.scrubPeriod) = (16 << 10, periodSeconds * 1_000_000_000) }
    c.checksInvariants = false
    c.create()
    var log = TestLog()
    for page in 0..<UInt64(1600) { log.write(page, at: 0, [1]) }
    RepairNodeTests().appendAll(c, log, after: .zero, to: [0, 1])
    c.pass(milliseconds: 200)
    return c
  }
  private func pass(_ c: TestCluster, seconds: Int) {
    for _ in 0..<seconds {
      for node in c.nodes { node.machine.wallClockSeconds = UInt32(1 + c.now.nanoseconds / 1_000_000_000) }
      c.pass(milliseconds: 1000)
    }
  }

  @Test("corruption in a page that is never read is repaired within the period, although the node keeps restarting")
  func passSurvivesRestarts() throws {
    var g = DeterministicGenerator(seed: 1)
    let c = try cluster(periodSeconds: 35)
    let node = c.nodes[0]
    node.damageVersion(of: 1400, using: &g)
    var (found, repaired, percents): (UInt64, UInt64, [Int]) = (0, 0, [])
    for _ in 0..<7 {
      pass(c, seconds: 5)
      found += node.machine.statistics.damageFound
      repaired += node.machine.statistics.damageRepaired
      percents.append(try #require(node.machine.statistics.scrub).percent)
      try node.restart(now: c.now, using: &g)
    }
    #expect(found == 1 && repaired == 1)
    #expect(percents[0] > 0 && percents[0] < percents[1] && percents[1] < percents[2], "\(percents)")
    pass(c, seconds: 1)
    #expect(try #require(node.machine.statistics.scrub?.ageSeconds) <= 35)
  }

  @Test("no age is reported before a pass is complete, and the age includes the downtime")
  func age() throws {
    var g = DeterministicGenerator(seed: 1)
    let c = try cluster(periodSeconds: 14)
    pass(c, seconds: 3)
    #expect(c.nodes[0].machine.statistics.scrub?.ageSeconds == nil)
    pass(c, seconds: 11)
    let before = try #require(c.nodes[0].machine.statistics.scrub?.ageSeconds)
    try c.nodes[0].restart(now: c.now, using: &g)
    c.nodes[0].machine.wallClockSeconds = c.nodes[1].machine.wallClockSeconds + 1000
    #expect(try #require(c.nodes[0].machine.statistics.scrub?.ageSeconds) >= before + 1000)
  }
}
