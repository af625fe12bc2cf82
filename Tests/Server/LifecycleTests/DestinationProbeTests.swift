import Testing

@testable import BorealisLifecycle

@Suite struct DestinationProbeTests {
  /// A machine that accesses the destination, with times in seconds.
  private struct Machine {
    let start = ContinuousClock.now
    /// The seconds in which the destination fails for this machine.
    let outage: Range<Int>
    /// The second from which the thread that accesses the destination no longer gets CPU time.
    var starvesAt = Int.max
    /// The time that an access takes during the outage.
    var failureTime = 0

    func report(at second: Int) -> MachineFacts.Destination {
      var probe = DestinationProbe(location: "/share", at: start)
      var time = 0
      while time <= second, time < starvesAt {
        probe.begin(at: start + .seconds(time))
        let fails = outage.contains(time)
        if fails { time += failureTime }
        guard time <= second else { break }
        probe.end(with: .init(location: "/share", failure: fails ? "refused" : nil), at: start + .seconds(time))
        time += 5
      }
      return probe.report(at: start + .seconds(second))
    }
  }

  /// Returns the seconds at which a leader could move a writer, with reports that are up to four seconds old.
  private func moves(from writer: Machine, to other: Machine) -> [Int] {
    (4..<400).filter { second in
      let recent = second - 4...second
      return recent.map(writer.report).contains { $0.isSteady && !$0.isUsable }
        && recent.map(other.report).contains { $0.isSteady && $0.isUsable }
    }
  }

  @Test(arguments: [0, 10, 20, 90])
  func anOutageOfOneMachineKeepsBeingAReasonToMove(failureTime: Int) throws {
    let found = moves(from: Machine(outage: 60..<400, failureTime: failureTime), to: Machine(outage: 0..<0))
    let first = try #require(found.first)
    #expect((90...115).contains(first))
    #expect(found == Array(first..<400))
  }

  @Test func aMachineThatMissesTheBeginningOfACommonOutageAttractsNoWriter() {
    #expect(moves(from: Machine(outage: 60..<400), to: Machine(outage: 60..<400, starvesAt: 60)) == [])
  }

  @Test func aMachineThatMissesTheEndOfACommonOutageKeepsItsWriter() {
    #expect(moves(from: Machine(outage: 60..<120, starvesAt: 120), to: Machine(outage: 60..<120)) == [])
  }

  @Test func aSingleFailedRequestIsNotReported() {
    #expect((0..<120).map(Machine(outage: 60..<61).report).allSatisfy { $0.isUsable })
  }
}
