import BorealisCore
import BorealisWire
import Testing

@testable import BorealisStorageNode

@Suite("Copy deltas on storage nodes") struct CopyDeltaNodeTests {
  private static let base: [UInt8] = (0..<512).map { UInt8($0 % 251) }
  private static let moved: [UInt8] = [9] + base.dropLast()

  private func log(firstImage: [UInt8]) -> TestLog {
    var log = TestLog()
    log.append(0, .image, firstImage)
    log.append(0, .delta, CopyDelta.payload(from: Self.base, to: Self.moved))
    return log
  }
  private func send(_ log: TestLog, to node: Int, minReadPoint: LSN, _ c: TestCluster) {
    c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch()), c.header(), to: node)
    c.settle()
    c.give(.advance(vdl: log.last, minReadPoint: minReadPoint), c.header(), to: node)
  }

  @Test func aCopyWithAWrongBaseIsRefusedAndRepaired() throws {
    let c = try TestCluster(2)
    c.create()
    send(log(firstImage: [1]), to: 0, minReadPoint: LSN(2), c)
    send(log(firstImage: Self.base), to: 1, minReadPoint: LSN(2), c)
    #expect(c.read(0, testPage(0), at: LSN(2), requiredSCL: LSN(2)) == .refused(.damaged))
    c.pass(milliseconds: 500)
    #expect(c.read(0, testPage(0), at: LSN(2), requiredSCL: LSN(2)) == .page(LSN(2), Self.moved))
    c.check()
  }

  @Test(arguments: [true, false]) func aScrubFindsARecordThatNoNodeCanApply(isWrong: Bool) throws {
    let c = try TestCluster(2)
    c.create()
    var log = log(firstImage: isWrong ? [1] : Self.base)
    for node in 0..<2 { send(log, to: node, minReadPoint: LSN(2), c) }
    c.nodes[0].machine.requestScrub()
    c.pass(milliseconds: 1500)
    let found = c.nodes[0].machine.statistics
    #expect(found.scrub?.unappliedPage == (isWrong ? "\(testPage(0))" : nil) && found.scrub?.isUnverified == isWrong)
    #expect(found.damageFound == 0 && c.status(0)?.isDamaged == false)

    log.append(0, .image, Self.moved)
    for node in 0..<2 { send(log, to: node, minReadPoint: log.last, c) }
    c.nodes[0].machine.requestScrub()
    c.pass(milliseconds: 500)
    let repaired = c.nodes[0].machine.statistics.scrub
    #expect(repaired?.unappliedPage == nil && repaired?.isUnverified == false)
    #expect(c.read(0, testPage(0), at: LSN(3), requiredSCL: LSN(3)) == .page(LSN(3), Self.moved))
    c.check()
  }

  @Test(arguments: [UInt64(2), 3]) func aMissingBaseBeforeADiscardIsNoDamage(minReadPoint: UInt64) throws {
    let c = try TestCluster(1)
    c.create()
    var log = log(firstImage: [])
    log.append(0, .discard, [])
    send(log, to: 0, minReadPoint: LSN(minReadPoint), c)
    let reason: RejectReason = minReadPoint == 2 ? .damaged : .readPointTooOld
    #expect(c.read(0, testPage(0), at: LSN(2), requiredSCL: LSN(2)) == .refused(reason))
    c.pass(milliseconds: 100)
    #expect(c.nodes[0].machine.statistics.damageFound == 0)
  }

  @Test func aPeerCannotFetchAVersionWithoutItsBase() throws {
    let c = try TestCluster(1)
    c.create()
    var log = log(firstImage: [])
    log.append(0, .discard, [])
    send(log, to: 0, minReadPoint: LSN(3), c)
    c.give(.fetchPage(request: 1, page: testPage(0), readPoint: LSN(2)), c.header(), to: 0)
    c.deliver()
    #expect(c.rejects(0) == [.damaged])
  }

  @Test func coalescingPassesAMissingBaseWithATombstoneAtTheDiscard() throws {
    let c = try TestCluster(1)
    c.create()
    var log = log(firstImage: [])
    log.append(0, .discard, [])
    // A peer's page copy needs a baseline between the delta and the discard.
    c.nodes[0].machine.state.segments[0].wantedGCPoint = LSN(2)
    send(log, to: 0, minReadPoint: LSN(3), c)
    c.pass(milliseconds: 100)
    let version = c.nodes[0].machine.store.pages.version(pg0, testPage(0))
    #expect(version == LSN(3))
    #expect(c.status(0)?.gcPoint == LSN(2))
  }

  @Test func lostCommitsApplyEachDeltaOnceAndOnlyAfterTheLastImage() {
    var log = TestLog()
    for kind in [RecordKind.delta, .image, .delta] { log.append(0, kind, []) }
    log.append(1, .delta, [])
    #expect(LostCommits.needed(of: log.entries.flatMap { [$0.header, $0.header] }) == [2, 3, 4, 6])
  }
}
