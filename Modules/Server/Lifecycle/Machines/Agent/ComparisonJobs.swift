#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisSystem
  import Foundation

  /// Runs `borealis check --compare-readers` in the directory of a host, for a command on any machine of the service.
  ///
  /// The command repeats its request until it gets the findings. A comparison is ended if its command stops asking.
  final class ComparisonJobs: Sendable {
    private struct Job: Sendable {
      var askedAt: ContinuousClock.Instant
      var findings: [HealthCheck.Finding]?
    }
    /// The part of the command's output that is used.
    private struct Output: Decodable {
      let findings: [HealthCheck.Finding]
    }
    private static let abandonedAfter: Duration = .seconds(30)
    private static let findingsMax: Int = 1000

    private let program: String
    private let jobs: Guarded<[UInt64: Job]> = Guarded([:])

    init(program: String) { self.program = program }

    /// Starts the comparison at the first request for an ID, and returns its findings once it has ended.
    func answer(_ id: UInt64, directory: String, seconds: Int) -> MachineReply {
      let (isNew, findings): (Bool, [HealthCheck.Finding]?) = jobs.withLock { jobs in
        jobs = jobs.filter { platform.now - $0.value.askedAt < Self.abandonedAfter }
        let old: Job? = jobs.updateValue(Job(askedAt: platform.now, findings: jobs[id]?.findings), forKey: id)
        return (old == nil, old?.findings)
      }
      if let findings { return .check(ServiceCheck.Report(findings: findings)) }
      guard isNew else { return .notReady }
      platform.startThread("reader comparison") { [self] in
        let found: [HealthCheck.Finding]
        do { found = try run(id, directory: directory, seconds: seconds) } catch {
          found = [HealthCheck.readerNotCompared.finding("its readers were not compared: \(error)")]
        }
        jobs.withLock { $0[id]?.findings = found }
      }
      return .notReady
    }
    private func run(_ id: UInt64, directory: String, seconds: Int) throws -> [HealthCheck.Finding] {
      let text: Guarded<String> = Guarded("")
      let arguments: [String] = ["check", directory, "--compare-readers", "--json", "--timeout", "\(seconds)s"]
      let child: ChildProcess = try ChildProcess(.inheriting(program, arguments), failing: SystemError.self) { line in
        text.withLock { $0 += line }
      }
      while child.waitForEnd(milliseconds: 1000) == nil {
        let askedAt: ContinuousClock.Instant? = jobs.withLock { $0[id]?.askedAt }
        if askedAt.map({ platform.now - $0 >= Self.abandonedAfter }) != false { child.signal(SIGKILL) }
      }
      let output: Data = text.withLock { Data($0.utf8.drop { $0 != UInt8(ascii: "{") }) }
      guard let findings = try? JSONDecoder().decode(Output.self, from: output).findings else {
        throw ControlError("`borealis check \(directory) --compare-readers` has failed on the cluster's machine")
      }
      let failures: [HealthCheck.Rule] = [HealthCheck.notRunning, HealthCheck.notResponding, HealthCheck.checkFailed]
      if let failure = findings.first(where: { failures.map(\.reason).contains($0.reason) }) {
        throw ControlError(failure.message)
      }
      // The leader reports the other findings, by the rules for a cluster of a service.
      let reasons: [String] = [HealthCheck.readerDiffers.reason, HealthCheck.readerNotCompared.reason]
      return Array(findings.filter { reasons.contains($0.reason) }.prefix(Self.findingsMax))
    }
  }
#endif
