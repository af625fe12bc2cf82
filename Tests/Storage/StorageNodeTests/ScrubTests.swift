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

  // MARK: Fast scrubs

  private static let week: UInt64 = 7 * 86_400
  private func report(_ c: TestCluster) throws -> ScrubReport { try #require(c.nodes[0].machine.statistics.scrub) }

  @Test("one damaged page leads to the repair of more pages than can be listed, and only then does the copy count")
  func burst() throws {
    var g = DeterministicGenerator(seed: 1)
    let c = try cluster(periodSeconds: Self.week)
    for page in UInt64(600)..<1200 { c.nodes[0].damageVersion(of: page, using: &g) }
    #expect(c.read(0, testPage(900), at: LSN(1600), requiredSCL: LSN(1600)) == .refused(.damaged))
    c.pass(milliseconds: 10)
    for _ in 0..<500 where try report(c).isUnverified == true { c.pass(milliseconds: 10) }
    #expect(try report(c).isUnverified == false && report(c).repaired == 600)
    try c.nodes[0].restart(now: c.now, using: &g)
    #expect(try report(c).isUnverified == false)
  }

  @Test("damage that no peer can repair is remembered across a restart, and is reported after a minute")
  func unrepairedDamage() throws {
    var g = DeterministicGenerator(seed: 1)
    let c = try cluster(periodSeconds: Self.week)
    c.nodes[1].isDown = true
    c.nodes[0].damageVersion(of: 900, using: &g)
    #expect(c.read(0, testPage(900), at: LSN(1600), requiredSCL: LSN(1600)) == .refused(.damaged))
    c.pass(milliseconds: 10)
    try c.nodes[0].restart(now: c.now, using: &g)
    #expect(try report(c).isUnverified == true && report(c).unrepairedSeconds == nil)
    pass(c, seconds: 62)
    #expect(try report(c).isUnverified == true && report(c).unrepairedSeconds != nil)
    #expect(c.nodes[0].machine.statistics.scrubbed < 10 * 1600, "the passes do not pause")
    c.nodes[1].isDown = false
    pass(c, seconds: 3)
    #expect(try report(c).isUnverified == false && report(c).unrepairedSeconds == nil)
  }

  @Test("a read that the scrubber has skipped is repeated after a restart")
  func skippedRead() throws {
    var g = DeterministicGenerator(seed: 1)
    let c = try cluster(periodSeconds: Self.week)
    c.nodes[0].backend.inject(StorageFault("read", file: .log, operation: .read, times: nil, effect: .fail(.injected)))
    pass(c, seconds: 2)
    c.nodes[0].backend.heal()
    try c.nodes[0].restart(now: c.now, using: &g)
    #expect(try report(c).isUnverified == true && report(c).ageSeconds == nil)
    pass(c, seconds: 1)
    #expect(try report(c).isUnverified == false && report(c).ageSeconds != nil)
  }

  @Test("a requested scrub survives a restart, and a healthy copy keeps counting")
  func request() throws {
    var g = DeterministicGenerator(seed: 1)
    let c = try cluster(periodSeconds: Self.week)
    c.nodes[0].machine.requestScrub()
    #expect(try report(c).fastPercent == 0)
    c.pass(milliseconds: 50)
    try c.nodes[0].restart(now: c.now, using: &g)
    #expect(try report(c).fastPercent == 0 && report(c).isUnverified == false)
    pass(c, seconds: 1)
    #expect(try report(c).fastPercent == nil && report(c).isUnverified == false)
    #expect(c.nodes[0].machine.statistics.scrubbed >= 1600)
  }
}
