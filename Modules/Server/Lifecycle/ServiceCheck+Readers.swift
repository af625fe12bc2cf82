import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

// `borealis check --compare-readers` for a service. The service only says where its clusters run. The command then
// compares them one after another, so that a comparison of any length occupies no request to the leader.
extension ServiceCheck {
  /// A running cluster that has readers.
  package struct ComparedCluster: Codable, Sendable {
    let identifier: String
    /// The name of the cluster's directory, or on several machines that of one of its hosts.
    let name: String
    /// The machine of that host, or nil in a service on one machine.
    let machine: String?
  }

  /// Adds the findings of a comparison of all readers to a report of `run`; blocks for about the timeout at most.
  package static func compareReaders(in directory: String, adding report: inout Report, timeout: Duration) {
    guard let summary = report.summary, let clusters = report.comparedClusters else { return }
    let deadline: ContinuousClock.Instant = .now + min(timeout, .days(7))
    var leader: LeaderClient?
    for cluster in clusters {
      let findings: [HealthCheck.Finding]
      do {
        guard .now < deadline else { throw ControlError("the time has run out; specify a longer --timeout") }
        leader = try leader ?? LeaderClient(directory: directory)
        findings =
          if let leader, let machine = cluster.machine {
            try leader.compareReaders(ofHost: cluster.name, on: machine, until: deadline)
          } else {
            try compareReaders(ofClusterIn: "\(directory)/clusters/\(cluster.name)", timeout: deadline - .now)
          }
      } catch { findings = [HealthCheck.readerNotCompared.finding("its readers were not compared: \(error)")] }
      report.findings += findings.map { $0.of(cluster: cluster.identifier) }.filter { !report.findings.contains($0) }
    }
    report.findings.sort { $0.severity > $1.severity }
    report.summary = "\(summary); the readers of \(clusters.count) cluster\(clusters.count == 1 ? "" : "s") compared"
  }
  private static func compareReaders(ofClusterIn directory: String, timeout: Duration) throws -> [HealthCheck.Finding] {
    switch HealthProbe(directory: directory, timeout: .seconds(8)).observe() {
    case .observed(let seen): return ReaderComparison.findings(in: directory, seen.status, timeout: timeout)
    case .failed(let finding): throw ControlError(finding.message)
    }
  }
}

extension LeaderClient {
  /// Has a machine compare the readers of a host's cluster, and asks for the findings until it has them.
  fileprivate func compareReaders(ofHost host: String, on machine: String, until deadline: ContinuousClock.Instant)
    throws -> [HealthCheck.Finding]
  {
    let seconds: Int = max(1, Int((deadline - .now) / .seconds(1)))
    let request: MachineRequest = .compareReaders(host: host, id: .random(in: .min ... .max), seconds: seconds)
    // The machine ends the comparison at the deadline, and then reports what it has found until then.
    while .now < deadline + .seconds(30) {
      if case .check(let report) = try reports.ask(machine, request) { return report.findings }
      platform.sleep(milliseconds: 500)
    }
    throw ControlError("machine \(machine) has not finished in time; specify a longer --timeout")
  }
}
