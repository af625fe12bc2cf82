import Borealis
import Foundation
import Testing

@Suite struct HealthCheckTests {
  private typealias Observation = HealthCheck.Observation
  private static let second: UInt64 = 1_000_000_000

  private func healthy() throws -> Observation {
    func instance(_ role: String) -> String {
      """
      {"identifier": "\(role)", "role": "\(role)", "state": "available", "zone": "a", "size": "", "memoryBytes": 0,
       "tier": 1, "connections": 0, "connectionsMax": 1, "commits": 0, "commitNanoseconds": 0, "queries": 0}
      """
    }
    let status = """
      {"identifier": "shop", "engine": "sqlite", "replication": "aurora", "epoch": 1, "vdl": 9, "groups": 1,
       "instances": [\(instance("writer")), \(instance("reader"))], "endpoints": [], "failovers": [],
       "release": "0.6.0",
       "nodes": [{"identifier": "n0", "zone": "a", "isRunning": true, "segments": 1, "usedBytes": 1, "lagRecords": 3,
         "lagMilliseconds": 0, "diskFreeBytes": 2000000000, "diskTotalBytes": 10000000000}],
       "redundancy": {"requiredCopies": 6, "availableCopies": 6, "hasWriteQuorum": true},
       "backup": {"place": "/b", "windowSeconds": 86400, "earliest": 1, "latest": \(9990 * Self.second),
         "verifiedAt": \(9940 * Self.second), "contentsVerifiedAt": 1, "backlogBytes": 0, "gaps": 0, "bytes": 1}}
      """
    var seen = Observation(
      try JSONDecoder().decode(ClusterStatus.self, from: Data(status.utf8)), now: 10_000 * Self.second)
    var global = GlobalStatus(identifier: "shop", region: "eu")
    global.primary = "eu"
    global.regions = [
      .init(name: "eu", address: "", state: .writing), .init(name: "us", address: "", state: .following),
    ]
    global.regions[1].lagMilliseconds = 80
    seen.global = global
    return seen
  }
  private func reasons(_ change: (inout Observation) -> Void) throws -> String {
    var seen = try healthy()
    change(&seen)
    return HealthCheck().findings(in: seen).map(\.reason).joined(separator: " ")
  }

  @Test func aHealthyOrPausedClusterHasNoFindings() throws {
    #expect(try reasons { _ in } == "")
    #expect(try reasons { $0.status.instances[0].state = "paused" } == "")
    #expect(try reasons { ($0.status.instances[0].state, $0.status.isPaused) = ("changing", true) } == "")
    #expect(try reasons { $0.global?.areCommitsWaiting = true } == "")
    #expect(try reasons { $0.status.backup?.latest = .max } == "")
  }
  @Test func aNodeOutsideAllGroupsCountsOnlyIfAnOperatorHasToAct() throws {
    func reasons(forUnused change: (inout Observation) -> Void) throws -> String {
      try self.reasons {
        ($0.status.nodes[0].segments, $0.status.nodes[0].isRunning) = (0, false)
        $0.status.nodes[0].trouble = "lock: No such file or directory"
        change(&$0)
      }
    }
    #expect(try reasons(forUnused: { _ in }) == "")
    #expect(try reasons(forUnused: { $0.status.nodes[0].unrepairedSeconds = 90 }) == "")
    #expect(try reasons(forUnused: { $0.status.nodes[0].trouble = nil }) == "storage-node-down")
    #expect(try reasons(forUnused: { $0.status.nodes[0].trouble = "it has lost commits" }) == "storage-node-down")
    #expect(try reasons(forUnused: { $0.status.nodes[0].address = "a:7400" }) == "storage-node-down")
    #expect(try reasons(forUnused: { $0.status.redundancy = nil }).contains("storage-node-down"))
    #expect(try reasons(forUnused: { $0.status.redundancy?.availableCopies = 4 }).contains("storage-node-down"))
  }
  @Test func waitingCommitsNameThePageThatBlocksTheLog() throws {
    var seen = try healthy()
    seen.status.redundancy?.commitWaitSeconds = 5
    seen.status.nodes[0].blockingPage = "1:7"
    let message = try #require(HealthCheck().findings(in: seen).first).message
    #expect(message.contains("damaged page 1:7") && message.contains("borealis restore"))
  }
  @Test(arguments: [false, true]) func aRecordThatDoesNotApplyIsNotBlamedOnTheDisk(commitsWait: Bool) throws {
    var seen = try healthy()
    seen.status.redundancy?.commitWaitSeconds = commitsWait ? 5 : nil
    (seen.status.nodes[0].blockingPage, seen.status.nodes[0].unappliedPage) = ("1:7", "1:7")
    seen.status.nodes[0].unappliedLSN = 100
    let messages = HealthCheck().findings(in: seen).map(\.message)
    #expect(messages.count == (commitsWait ? 2 : 1))
    #expect(messages.allSatisfy { $0.contains("--to lsn:99") && $0.contains("not a fault of its disk") })
  }
  @Test func eachFaultHasItsReason() throws {
    let host = ProcessStatus(kind: "host", name: "a", release: "", highestFormatLevel: 1, droppedMessages: 0)
    let endpoint = #"{"name": "reports", "kind": "reader", "members": [], "staticMembers": ["writer"]}"#
    let empty = try JSONDecoder().decode(ClusterStatus.Endpoint.self, from: Data(endpoint.utf8))
    let faults: [(String, (inout Observation) -> Void)] = [
      ("no-writer", { $0.status.instances[0].state = "failed" }), ("no-writer", { $0.status.instances = [] }),
      ("reader-unavailable", { $0.status.instances[1].state = "changing" }),
      ("write-quorum-lost", { $0.status.redundancy?.hasWriteQuorum = false }),
      ("write-quorum-lost", { $0.status.redundancy?.commitWaitSeconds = 5 }),
      ("no-writer recovery-waiting", { ($0.status.instances, $0.status.awaitedNodes) = ([], ["n0"]) }),
      ("reader-behind", { $0.status.instances[1].lagMilliseconds = 31_000 }),
      ("index-memory-high", { ($0.status.nodes[0].indexBytes, $0.status.nodes[0].memoryLimitBytes) = (51, 100) }),
      ("table-growth-refused", { $0.status.underWay = ["b: shop-1 waits for free space for table growth: … (9 s)"] }),
      ("", { $0.status.underWay = ["shop-2 waits for crash recovery to finish (9 s)"] }),
      ("endpoint-empty", { $0.status.endpoints = [empty] }),
      ("copies-missing", { $0.status.redundancy?.availableCopies = 5 }),
      ("damage-unrepaired", { $0.status.nodes[0].unrepairedSeconds = 60 }),
      ("copies-unknown", { $0.status.redundancy = nil }),
      ("storage-node-down", { $0.status.nodes[0].isRunning = false }),
      ("storage-node-problem", { $0.status.nodes[0].trouble = "damaged" }),
      ("storage-node-behind", { $0.status.nodes[0].lagMilliseconds = 31_000 }),
      ("storage-node-behind", { $0.status.nodes[0].lagRecords = 2_000_000 }),
      ("disk-full", { $0.status.nodes[0].diskFreeBytes = 1000 }),
      ("disk-nearly-full", { $0.status.nodes[0].diskFreeBytes = 999_000_000 }),
      ("disk-space-unknown", { $0.status.nodes[0].diskFreeBytes = nil }),
      ("backup-unknown", { $0.status.backup = nil }),
      ("backup-disabled", { $0.status.backup?.place = nil }), ("backup-gap", { $0.status.backup?.gaps = 1 }),
      ("backup-damaged", { $0.status.backup?.problems = ["a snapshot is damaged"] }),
      ("definition-problem", { $0.clusterFileProblem = "invalid JSON" }),
      ("release-obsolete", { $0.status.release = "0.5.0+1821.d8bf3f08" }),
      ("backup-stalled", { $0.status.backup?.trouble = "denied" }),
      ("backup-window-shortened", { $0.status.backup?.givenUpBefore = Self.second }),
      ("backup-not-restorable", { $0.status.backup?.earliest = nil }),
      ("backup-behind", { $0.now += 300 * Self.second }), ("backup-unverified", { $0.status.backup?.verifiedAt = nil }),
      ("backup-behind backup-unverified", { $0.now += 900 * Self.second }),
      ("host-unreachable", { $0.status.hostTroubles = ["host b has been unreachable for 4 s"] }),
      ("host-problem", { $0.status.hostTroubles = ["a problem of a later release"] }),
      ("too-few-hosts", { $0.status.processes = [host] }),
      ("region-unreachable", { $0.global?.regions[1].state = .silent }),
      ("region-behind", { $0.global?.regions[1].state = .copying }),
      ("region-behind", { $0.global?.regions[1].lagMilliseconds = 31_000 }),
      ("region-problem", { $0.global?.regions[0].trouble = "dropped messages" }),
    ]
    for (expected, fault) in faults { #expect(try reasons(fault) == expected) }
  }
  @Test(arguments: [(2, 3, false), (1, 3, true), (0, 3, true), (1, 1, false), (0, 1, true)])
  func theLastOfSeveralFullCopiesIsCritical(whole: Int, required: Int, isCritical: Bool) throws {
    let found = try reasons {
      $0.status.redundancy?.wholeFullCopies = whole
      $0.status.redundancy?.requiredFullCopies = required
    }
    #expect(found == (isCritical ? "too-few-full-copies" : ""))
  }
  @Test(arguments: [false, true]) func aWaitForTheSecondFullCopyIsExplained(hasWriteQuorum: Bool) throws {
    var status = try healthy().status
    let copy = #"{"copiedBytes": 1, "remainingBytes": 1, "bytesPerSecond": 1}"#
    status.nodes[0].copy = try JSONDecoder().decode(ClusterStatus.Copy.self, from: Data(copy.utf8))
    status.redundancy?.availableFullCopies = 1
    status.redundancy?.commitWaitSeconds = 7
    status.redundancy?.hasWriteQuorum = hasWriteQuorum
    let problem = try #require(status.writeQuorumProblem)
    #expect(problem.contains("7 s while a second full copy is built") == hasWriteQuorum)
    #expect(problem.contains("n0"))
  }
  @Test func damageInTheBackupIsNamed() throws {
    var seen = try healthy()
    seen.status.backup?.damage = BackupDamage(
      objects: ["pages/a"], times: [Self.second...2 * Self.second], pins: ["snapshots/s-1"], history: "h")
    let findings = HealthCheck().findings(in: seen)
    try #require(findings.map(\.reason) == ["backup-objects-damaged", "backup-objects-damaged"])
    #expect(findings[0].message.contains("pages/a") && findings[1].message.contains(utc(2 * Self.second)))
    var stored = try #require(seen.status.backup.flatMap(BackupCondition.init))
    stored.snapshotNames = ["s-1": "monday"]
    let first = try #require(HealthCheck.findings(in: stored, now: seen.now).first)
    #expect(first.severity == .critical && first.message.hasPrefix("snapshot 'monday' cannot be restored"))
  }
  @Test func aScrubOfTheBackupIsOverdueAfterItsOwnPeriod() throws {
    for (days, isOverdue) in [(90, false), (89, true)] {
      let found = try reasons { seen in
        seen.now = 90 * 86_400 * Self.second
        seen.status.backup?.scrubDays = days
      }
      #expect(found.contains("backup-scrub-overdue") == isOverdue)
    }
  }
  @Test func indexesThatWereNotRebuiltAreReported() throws {
    #expect(try reasons { $0.status.instances[0].indexProblems = ["a"] } == "index-invalid")
    #expect(try reasons { $0.status.instances[0].databaseRestrictions = ["a"] } == "database-restricted")
  }
  @Test func aReaderThatDiffersIsReported() throws {
    #expect(try reasons { $0.status.instances[1].differences = ["a"] } == "reader-differs")
  }
  @Test func onlyReplicationThatHasFailedOrIsUnknownIsReported() throws {
    func found(_ state: ExternalReplication.State) throws -> String {
      try reasons { $0.status.instances[0].externalReplication = [.init(.slot, name: "a", state: state)] }
    }
    #expect(try found(.failed) == "external-replication-failed")
    #expect(try found(.unknown) == "external-replication-unknown")
    #expect(try [.running, .idle, .stopped, .retrying].map(found) == ["", "", "", ""])
  }
  @Test func aScrubOfTheBackupIsOverdueAfterSevenDays() throws {
    let week = 7 * 86_400 * Self.second
    #expect(try !reasons { $0.now = week + 1 }.contains("backup-scrub-overdue"))
    #expect(try reasons { $0.now = week + 2 }.contains("backup-scrub-overdue"))
    #expect(try reasons { $0.status.backup?.contentsVerifiedAt = nil } == "backup-scrub-overdue")
    let atStart = try reasons { seen in
      seen.status.backup?.contentsVerifiedAt = nil
      seen.status.backup?.verifiedAt = nil
    }
    #expect(atStart == "backup-unverified")
  }
  @Test func aSecondaryRegionNeedsTheWriterOfThePrimary() throws {
    func secondary(_ primary: ClusterStatus.Region.State) throws -> String {
      try reasons { seen in
        seen.status.instances.removeFirst()
        seen.global?.region = "us"
        seen.global?.regions[0].state = primary
      }
    }
    #expect(try secondary(.writing) == "")
    #expect(try secondary(.silent) == "no-writer region-unreachable")
    let waiting = try reasons { seen in
      seen.global?.areCommitsWaiting = true
      seen.global?.regions[1].state = .waiting
    }
    #expect(waiting == "commits-waiting region-behind")
  }
  @Test func theInsideOfTheDatabaseIsChecked() throws {
    func reasons(on instance: Int = 0, _ change: (inout DatabaseCondition) -> Void) throws -> String {
      var condition = DatabaseCondition()
      change(&condition)
      return try self.reasons { $0.status.instances[instance].database = condition }
    }
    func slot(_ mebibytes: UInt64, of limit: UInt64?) -> [DatabaseCondition.Slot] {
      [.init(name: "s", retainedBytes: mebibytes << 20, limitBytes: limit.map { $0 << 20 }, heldIDs: 0)]
    }
    func transaction(hours: Int, session: Int?) -> DatabaseCondition.Transaction {
      .init(seconds: hours * 3600, session: session, preparedAs: nil, user: nil, database: nil)
    }
    #expect(try reasons { $0.transactionIDs = .init(database: "d", ids: 999_999_999) } == "")
    #expect(try reasons { $0.transactionIDs = .init(database: "d", ids: 1_000_000_000) } == "wraparound-near")
    #expect(try reasons { $0.multixactIDs = .init(database: "d", ids: 1_800_000_000) } == "wraparound-imminent")
    #expect(try reasons { $0.slots = slot(511, of: 1024) + slot(10_000, of: nil) } == "")
    #expect(try reasons { $0.slots = slot(512, of: 1024) } == "slot-retains-wal")
    #expect(try reasons { $0.slots = slot(10_240, of: nil) } == "slot-retains-wal")
    #expect(try reasons { $0.oldestTransaction = transaction(hours: 6, session: 1) } == "")
    #expect(try reasons { $0.oldestTransaction = transaction(hours: 7, session: nil) } == "transaction-old")
    #expect(try reasons(on: 1) { $0.oldestTransaction = transaction(hours: 7, session: 1) } == "transaction-old")
    #expect(try reasons(on: 1) { $0.oldestTransaction = transaction(hours: 7, session: nil) } == "")
    #expect(try reasons { $0.problem = "it hangs" } == "database-unknown")
  }
  @Test func anOldSampleOfTheDatabaseIsNotShown() {
    let start: ContinuousClock.Instant = .now
    var (watch, sample) = (DatabaseConditionWatch(at: start), DatabaseCondition())
    sample.slots = []
    func begins(after seconds: Int) -> Bool { watch.begin(at: start + .seconds(seconds)) }
    func shown(after seconds: Int) -> DatabaseCondition? { watch.condition(at: start + .seconds(seconds)) }
    #expect(begins(after: 0) && !begins(after: 20) && shown(after: 59) == nil && shown(after: 60)?.problem != nil)
    watch.finish(with: .success(sample))
    #expect(shown(after: 59) == sample && shown(after: 60)?.slots == nil)
    #expect(begins(after: 20))
    watch.finish(with: .failure(CancellationError()))
    #expect(!begins(after: 34) && shown(after: 59) == sample && shown(after: 60)?.problem == "CancellationError()")
  }
  @Test func theManualListsEveryRuleWithItsSeverity() throws {
    let page = URL(filePath: #filePath + "/../../../../Documentation/Operating/Monitoring.md").standardized
    let text = try String(contentsOf: page, encoding: .utf8)
    for rule in HealthCheck.rules + HealthCheck.serviceRules {
      #expect(text.contains("| `\(rule.reason)` | \(rule.severity) |"), "\(rule.reason)")
    }
  }
}
