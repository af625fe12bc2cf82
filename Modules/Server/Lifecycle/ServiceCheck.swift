import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisService
import BorealisSystem
import Foundation

/// Checks the machines and all clusters of a service, for `borealis check`, the console and the metrics.
package struct ServiceCheck: Sendable {
  package struct Report: Codable, Sendable {
    package var findings: [HealthCheck.Finding]
    /// What was checked, or nil if the service did not answer.
    package var summary: String?
    /// The clusters whose readers a command can compare; nil if the service is obsolete or did not answer.
    var comparedClusters: [ComparedCluster]?
  }

  /// The state of the machines, or nil in a service on one machine.
  package let status: ServiceStatus?
  private let supervisor: Supervisor
  private let limits: HealthCheck
  private let degraded: Set<String>

  init(_ supervisor: Supervisor, limits: HealthCheck = HealthCheck()) {
    (self.supervisor, self.limits) = (supervisor, limits)
    status = supervisor.driver?.status(of: supervisor.store.current)
    degraded = Set(supervisor.driver?.degradedClusters(in: supervisor.store.current).map(\.id) ?? [])
  }

  package func findings(of machine: MachineStatus) -> [HealthCheck.Finding] {
    var problems: [String] = machine.problems
    if let free = machine.freeBytes, let total = machine.totalBytes, limits.minFreeSpace.exceeds(free, of: total) {
      let remedy: String = supervisor.driver?.remedy(forFilling: machine.record.name, limits) ?? ""
      problems.append("Machine \(machine.record.name) has only \(ByteCount(free)) of free disk space; \(remedy)")
    }
    return problems.map { HealthCheck.machineProblem.finding($0, subject: machine.record.name) }
      + (machine.findings ?? []) + (machine.obsoleteProcess.map { [$0.finding] } ?? [])
  }

  /// Describes the hosts that a message of a cluster names.
  package var hosts: HostNames { supervisor.log.hosts }
  /// Returns whether a cluster on several machines is starting or resuming, and has not exceeded the time for that.
  package func isStarting(_ cluster: ClusterRecord) -> Bool {
    !cluster.instances.isEmpty && supervisor.views?.isStarting(cluster.id) == true
  }
  /// Returns whether a cluster has to respond; on several machines, one whose hosts are replaced gets 15 seconds.
  package func isMeantToRun(_ cluster: ClusterRecord, _ state: ClusterState) -> Bool {
    guard !supervisor.store.current.isPaused(cluster), !state.instances.isEmpty else { return false }
    if state.status != .failed, isStarting(cluster) { return false }
    if state.status == .starting { return supervisor.observation(of: cluster.id)?.silence ?? .zero > .seconds(15) }
    let isNew: Bool = state.instances.allSatisfy { $0.status == .creating }
    return !isNew && ![.creating, .stopping, .stopped, .deleting].contains(state.status)
  }
  /// Returns the findings for the volume of a cluster that is not meant to run.
  package func findings(ofStopped cluster: ClusterRecord) -> [HealthCheck.Finding] {
    degraded.contains(cluster.id) ? [HealthCheck.copiesMissing.finding("a copy of its volume is unavailable")] : []
  }

  func report() async -> Report {
    let catalog: Catalog = supervisor.store.current
    var findings: [HealthCheck.Finding] = (status?.machines ?? []).flatMap(findings(of:))
    findings += supervisor.peers.problems.map { HealthCheck.machineProblem.finding($0) }
    findings += supervisor.keys.findings(in: catalog)
    if let problem = supervisor.store.backup.problem {
      findings.append(HealthCheck.backupStalled.finding("the catalog is not backed up: \(problem)"))
    }
    // The clusters are checked at the same time, so that one that does not respond delays no other.
    for (cluster, task) in catalog.clusters.map({ one in (one, Task { await check(one, in: catalog) }) }) {
      findings += await task.value.map { hosts.describing($0, of: cluster).of(cluster: cluster.identifier) }
    }
    let (machines, clusters) = (status.map { " on \($0.machines.count) machines" } ?? "", catalog.clusters.count)
    return Report(
      findings: findings.sorted { $0.severity > $1.severity },
      summary: "the service has \(clusters) cluster\(clusters == 1 ? "" : "s")\(machines)"
        + supervisor.backupsInFormerDestinations.map { "; " + $0 }.joined()
        + (supervisor.awaitsFinish(catalog) ? "; " + RollingUpgrade.adviceToFinish(in: supervisor.layout.path) : ""),
      comparedClusters: catalog.clusters.compactMap { compared($0, in: catalog) })
  }
  private func compared(_ cluster: ClusterRecord, in catalog: Catalog) -> ComparedCluster? {
    let instances: [ClusterStatus.Instance]? = supervisor.observation(of: cluster.id)?.status?.instances
    guard isMeantToRun(cluster, supervisor.state(of: cluster, in: catalog)),
      instances.map({ !ReaderComparison.readers(among: $0).isEmpty }) ?? (cluster.instances.count > 1)
    else { return nil }
    let host: ClusterPlacement.Host? = supervisor.views?.leadHost(of: cluster.id) ?? cluster.placement?.hosts.first
    return ComparedCluster(identifier: cluster.identifier, name: host?.name ?? cluster.id, machine: host?.machine)
  }
  private func causeOfFailure(of cluster: ClusterRecord) -> String {
    if cluster.placement?.lacksQuorum == true {
      return "two machines have lost their copies; `aws rds describe-events` names them and the remedy"
    }
    let cause: String? =
      cluster.failure ?? cluster.placement?.rollback ?? supervisor.views?.failure(of: cluster.id)
    return cause.map { hosts.describing($0, of: cluster) } ?? "`aws rds describe-events` shows the cause"
  }
  private func check(_ cluster: ClusterRecord, in catalog: Catalog) async -> [HealthCheck.Finding] {
    let state: ClusterState = supervisor.state(of: cluster, in: catalog)
    let failure: [HealthCheck.Finding] =
      state.status == .failed ? [HealthCheck.clusterFailed.finding(causeOfFailure(of: cluster))] : []
    guard isMeantToRun(cluster, state) else {
      let backup = supervisor.backupCondition(of: cluster.id)
      return failure + findings(ofStopped: cluster)
        + (backup.map { HealthCheck.findings(in: $0, now: platform.wallClock) } ?? [])
    }
    let probe = HealthProbe(directory: supervisor.layout.directory(of: cluster.id), timeout: .seconds(4))
    switch await onThread({ probe.observe() }) {
    case .failed(let finding): return failure + [finding]
    case .observed(var seen):
      seen.isInService = status != nil
      return failure + limits.findings(in: seen)
    }
  }
}

// A command reaches the leader through the machines, and a service on one machine through a Unix socket.
extension ServiceCheck {
  private static func socketFolder(in directory: String) -> String { directory + "/check" }

  /// Answers the commands of this machine until the result is stopped; blocks.
  static func serve(_ supervisor: Supervisor) throws -> any Tunnel {
    let folder: String = socketFolder(in: supervisor.layout.path)
    try Files.makeDirectory(folder, mode: 0o700)
    return try platform.openTunnel(in: folder) { line in
      let request: ControlRequest = try decode(line)
      if let id = request.arguments["keys"].flatMap({ UInt64($0) }) {
        return [StoredJSON.encode(ControlReply.done(StoredJSON.encode(try supervisor.answer(keyReport: id))))]
      }
      if request.arguments["finish"] != nil {
        return [StoredJSON.encode(ControlReply.done(StoredJSON.encode(UpgradeFinish.Reply(supervisor))))]
      }
      if let transfer = request.arguments["transfer"] {
        return [
          StoredJSON.encode(ControlReply.done(StoredJSON.encode(supervisor.answer(transfer: try decode(transfer)))))
        ]
      }
      let check = ServiceCheck(supervisor, limits: try decode(request.arguments["limits"] ?? ""))
      return [StoredJSON.encode(ControlReply.done(StoredJSON.encode(blocking { await check.report() })))]
    }
  }

  package static func isService(_ directory: String) -> Bool {
    ["/disk.json", "/catalog.json"].contains { Files.exists(directory + $0) }
  }
  /// Has the service of a directory check itself; blocks for at most the timeout.
  package static func run(in directory: String, limits: HealthCheck, timeout: Duration) -> Report {
    let silence = Report(findings: [HealthCheck.noLeader.finding("the service did not answer in time")])
    let (result, done): (Guarded<Report>, ThreadSignal) = (Guarded(silence), ThreadSignal())
    _ = WorkerThread("service check") {
      let report: Report
      do { report = try ask(in: directory, limits) } catch { report = Report(findings: [finding(for: error)]) }
      result.withLock { $0 = report }
      done.raise()
    }
    done.wait(milliseconds: UInt64(min(timeout, .days(1)) / .milliseconds(1)))
    return result.withLock { $0 }
  }
  private static func ask(in directory: String, _ limits: HealthCheck) throws -> Report {
    guard let leader = try LeaderClient(directory: directory) else {
      var report: Report = try ask(in: directory, ["limits": StoredJSON.encode(limits)])
      if report.comparedClusters == nil { report.findings.append(ObsoleteProcess("`borealis serve`").finding) }
      return report
    }
    // An obsolete leader does not name the obsolete machines, and may not know the request at all.
    func obsolete() -> [HealthCheck.Finding] {
      leader.reports.recent().map(\.report).sorted { $0.machine.name < $1.machine.name }
        .compactMap { ObsoleteProcess("machine \($0.machine.name)", release: $0.release)?.finding }
    }
    var report: Report
    do { report = try leader.check(limits) } catch { report = Report(findings: [finding(for: error)]) }
    if report.comparedClusters == nil { report.findings += obsolete() }
    return report
  }
  private static func finding(for error: any Error) -> HealthCheck.Finding {
    let isDown: Bool = (error as? LifecycleError)?.code == .unavailable
    return (isDown ? HealthCheck.noLeader : HealthCheck.checkFailed).finding("\(error)")
  }
  /// Sends a request to a service on one machine; blocks.
  static func ask<Value: Decodable>(in directory: String, _ arguments: [String: String]) throws -> Value {
    let request: String = StoredJSON.encode(ControlRequest("check", arguments))
    guard let line = try? platform.deliver(request, to: socketFolder(in: directory)).first else {
      // A service before release 0.5.0 has no socket, so it cannot be told from one that is not running.
      let advice: String =
        Files.exists(socketFolder(in: directory))
        ? "" : "; if it runs a release before 0.5.0, stop it and start it with this release"
      throw LifecycleError(
        .unavailable, nil, "`borealis serve` does not run in \(directory), or runs as another user\(advice)")
    }
    guard case .done(let text) = try decode(line) as ControlReply else {
      throw ControlError("the service replied \(line)")
    }
    return try decode(text)
  }
  private static func decode<Value: Decodable>(_ text: String) throws -> Value {
    try JSONDecoder().decode(Value.self, from: Data(text.utf8))
  }
}

extension ObsoleteProcess {
  fileprivate var finding: HealthCheck.Finding { HealthCheck.releaseObsolete.finding(description) }
}
