import Borealis
import BorealisLeadership
import Testing

@testable import BorealisMachines

@Suite struct HostVersionsTests {
  private func host(_ version: String, _ change: (inout HostReport) -> Void = { _ in }) -> HostReport {
    var report: HostReport = HostReport(state: HostState(name: version), startedAt: 1)
    (report.state.reachesQuorum, report.engineVersions) = (true, [version])
    change(&report)
    return report
  }

  @Test func theWriterIsLeftOnlyToHostsThatCouldStartIt() {
    var versions: HostVersions = HostVersions(now: .zero)
    let reports: [HostReport] = [
      host("15.1"), host("15.2") { $0.state.isCandidate = false }, host("15.3") { $0.state.reachesQuorum = false },
      host("15.4") { $0.writerObstacle = "it sorts differently" },
    ]
    #expect(versions.others(reports, hasWriter: false, isSuccessor: false, now: .zero)?.map(\.versions) == [["15.1"]])
    #expect(versions.others(reports, hasWriter: false, isSuccessor: true, now: .zero) == nil)
  }

  @Test func afterAMinuteWithoutAWriterAnyVersionWillDo() {
    var versions: HostVersions = HostVersions(now: .zero)
    let steps: [(seconds: UInt64, hasWriter: Bool)] = [(100, true), (159, false), (160, false), (161, true)]
    let waits: [Bool] = steps.map { seconds, hasWriter in
      let now: Instant = Instant.zero.advanced(byMilliseconds: seconds * 1000)
      return versions.others([host("15.18")], hasWriter: hasWriter, isSuccessor: false, now: now) != nil
    }
    #expect(waits == [true, true, false, true])
  }
}
