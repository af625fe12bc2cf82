import Testing

@testable import BorealisMachines

@Suite struct RollbackDetectorTests {
  private func alarms(_ reports: [(run: UInt64, opened: UInt64, position: UInt64)]) -> [Int] {
    var detector = RollbackDetector()
    return reports.indices.filter {
      detector.observe(
        NodeLogPosition(run: reports[$0].run, opened: reports[$0].opened, position: reports[$0].position), of: 1)
    }
  }

  @Test func restartsAndLateReportsRaiseNoAlarm() {
    #expect(alarms([(1, 0, 5), (1, 0, 9), (1, 0, 8), (2, 9, 12), (1, 0, 9), (2, 9, 13), (3, 20, 20)]).isEmpty)
  }

  @Test func aShorterLogIsReportedOnceEvenIfItHasGrownAgain() {
    #expect(alarms([(1, 0, 9), (2, 5, 30), (2, 5, 31), (3, 31, 31)]) == [1])
  }

  @Test func aMachineThatIsRevertedWithItsMemoryIsReported() {
    #expect(alarms([(1, 0, 9)] + Array(repeating: (1, 0, 5), count: 30)) == [10])
  }
}
