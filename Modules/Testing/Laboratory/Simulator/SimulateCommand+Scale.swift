import ArgumentParser
import Borealis
import BorealisSimulation
import Foundation

// `borealis-lab sim scale`.
extension SimulateCommand {
  func simulateScale() throws {
    let (groups, nodes): (Int, Int) = (groups ?? 13_108, nodes ?? 100)
    guard (2...65_536).contains(groups) else { throw ValidationError("--groups must be between 2 and 65536.") }
    guard (9...1000).contains(nodes) else { throw ValidationError("--nodes must be between 9 and 1000.") }
    let start = ContinuousClock.now
    func report(_ text: String) {
      let seconds = Int((ContinuousClock.now - start).seconds)
      print("\(text)  [after \(seconds) s, \(residentBytes() >> 20) MiB resident]")
      fflush(nil)
    }
    func describe(_ rates: ScaleSimulation.Rates) -> String {
      "\(rates.messages) messages/s, \(rates.bytes) bytes/s, \(rates.writerTicks) writer ticks/s, "
        + "\(rates.nodeTicks) node ticks/s"
    }
    report("creating \(groups) protection groups (\(ByteCount(UInt64(groups) * (10 << 30)))) on \(nodes) nodes")
    do {
      let simulation = try ScaleSimulation(groups: groups, nodes: nodes, seed: firstSeed)
      report("idle: \(describe(simulation.measureIdle()))")
      let busy = try simulation.measureOneBusyGroup()
      report("100 commits/s to one group: \(describe(busy)); \(busy.otherMessages) messages/s are about other groups")
      let failover = try simulation.failOver()
      report("failover: \(failover.messages) messages in \(failover.milliseconds) simulated ms")
      report("lost node: the repair began after \(try simulation.loseNode()) simulated ms, and has finished")
      report("idle again: \(describe(simulation.measureIdle()))")
      try simulation.verify()
      report("the page of every group holds its last commit")
    } catch {
      print("The simulation failed: \(error).")
      throw ExitCode.failure
    }
  }
}
