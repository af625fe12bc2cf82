import BorealisCluster
import BorealisComputeEngine
import BorealisCore
import BorealisCost

// Documentation/Operating/Monitoring.md describes each rule. The name of a released rule never changes.
extension HealthCheck {
  /// The three rules for a cluster whose status cannot be obtained.
  ///
  /// There is then no status to evaluate, so they have no condition. The code that failed to get the status reports
  /// them directly.
  package static let notRunning = Rule("cluster-not-running", .critical)
  package static let notResponding = Rule("cluster-not-responding", .critical)
  package static let checkFailed = Rule("check-failed", .unknown)

  /// The rules for a service on several machines, which its leader or a command reports directly.
  package static let noLeader = Rule("no-leader", .critical)
  package static let machineProblem = Rule("machine-problem", .warning)
  package static let machineDiffers = Rule("machine-differs", .warning)
  package static let clusterFailed = Rule("cluster-failed", .critical)
  package static let formerKey = Rule("former-key", .warning)
  package static let serviceRules: [Rule] = [noLeader, machineProblem, machineDiffers, clusterFailed, formerKey]
  package static let copiesMissing = Rule("copies-missing", .warning) { _, seen in
    guard let copies = seen.status.redundancy, copies.availableCopies < copies.requiredCopies else { return [] }
    let counts = "\(copies.availableCopies) of \(copies.requiredCopies)"
    let full = copies.fullCopiesSummary.map { ", with \($0)" } ?? ""
    return [(nil, "only \(counts) copies of the data are available\(full)")]
  }

  package static let releaseObsolete: Rule = Rule("release-obsolete", .warning) { _, seen in
    seen.status.obsoleteProcesses.map { (nil, $0.description) }
  }

  /// All rules for a cluster.
  package static let rules: [Rule] =
    [notRunning, notResponding, checkFailed, releaseObsolete] + instanceRules + storageRules + backupRules + hostRules
    + fleetRules + regionRules + databaseRules

  /// The free disk space below which a storage node is about to reject writes, because its log cannot grow.
  private static let fullDiskBytes: UInt64 = 64 << 20
  /// The lag in records at which the writer begins to replace a copy.
  private static let lagRecordsMax: UInt64 = 1_000_000

  private static let instanceRules: [Rule] = [
    Rule("no-writer", .critical) { _, seen in
      let waiting = seen.global?.regions.first { $0.name == seen.global?.primary && $0.state == .waiting }
      if let reason = waiting?.trouble { return [(nil, reason)] }
      if let global = seen.global, global.primary != global.region {
        let isWriting = global.regions.contains { $0.name == global.primary && $0.state == .writing }
        return problem(if: !isWriting, "no writer is reachable in the primary Region; see `borealis global status`")
      }
      let hasWriter = seen.status.instances.contains { $0.isWriter && seen.status.isHealthy($0) }
      return problem(if: !hasWriter, "no writer accepts connections; `borealis events` shows why")
    },
    Rule("definition-problem", .warning) { _, seen in
      ([seen.clusterFileProblem].compactMap(\.self) + (seen.status.definitionProblems ?? [])).map { (nil, $0) }
    },
    Rule("key-unavailable", .critical) { _, seen in seen.status.security?.keyProblem.map { [(nil, $0)] } ?? [] },
    Rule("security-problem", .warning) { _, seen in (seen.status.security?.problems ?? []).map { (nil, $0) } },
    Rule("database-restricted", .critical) { _, seen in
      seen.status.instances.flatMap { $0.databaseRestrictions ?? [] }.map { (nil, $0) }
    },
    Rule("index-invalid", .warning) { _, seen in
      seen.status.instances.flatMap { $0.indexProblems ?? [] }.map { (nil, $0) }
    },
    Rule("external-replication-failed", .warning) { _, seen in
      seen.status.externalReplication.filter { $0.state == .failed }.map { ($0.name, $0.failureMessage) }
    },
    Rule("external-replication-unknown", .unknown) { _, seen in
      seen.status.externalReplication.compactMap { one -> Problem? in
        if one.state == .unknown {
          return (one.name, "the state of \(one.title) is unknown, because the writer has not answered the query")
        }
        guard seen.status.standbyOf != nil, one.state == .retrying, one.lagMilliseconds == nil else { return nil }
        return (one.name, "the lag of the standby cluster is unknown, because \(one.problem ?? "it is retrying")")
      }
    },
    Rule("standby-behind", .warning) { check, seen in
      seen.status.externalReplication.compactMap { source -> Problem? in
        guard let lag = source.lagMilliseconds.map({ Duration.milliseconds($0) }), lag > check.maxLag else {
          return nil
        }
        let advice: String = "look for a query that blocks replay, or for more WAL than this machine can store"
        return (source.name, "the standby cluster is \(text(lag)) behind its source; \(advice)")
      }
    },
    Rule("proxy-unavailable", .critical) { _, seen in seen.status.proxy?.problem.map { [(nil, $0)] } ?? [] },
    Rule("proxy-session-state", .warning) { _, seen in
      (seen.status.proxy?.discardedState ?? [:]).sorted { $0.key < $1.key }.map {
        ($0.key, "the proxy has discarded session state of role \($0.key) (\($0.value)); give it session pooling")
      }
    },
    Rule("proxy-pinned", .warning) { _, seen in
      guard let proxy = seen.status.proxy, let pinned = proxy.pinnedClients else { return [] }
      return problem(
        if: proxy.waitingClients > 0 && pinned > 0 && pinned * 2 >= proxy.serverConnections,
        "\(proxy.waitingClients) clients of the proxy wait while \(pinned) server connections are pinned; release "
          + "their session state, or use a larger instance class")
    },
    Rule("reader-unavailable", .warning) { _, seen in
      seen.status.instances.filter { !$0.isWriter && !seen.status.isHealthy($0) }.map {
        ($0.identifier, "reader \($0.identifier) does not accept connections (its state is '\($0.state)')")
      }
    },
    Rule("reader-behind", .warning) { check, seen in
      seen.status.instances.compactMap { reader -> Problem? in
        guard !reader.isWriter, reader.isAvailable,
          let lag = reader.lagMilliseconds.map({ Duration.milliseconds($0) }), lag > check.maxLag
        else { return nil }
        let advice = "look for a paused replay, or for a query that blocks it"
        return (reader.identifier, "reader \(reader.identifier) is \(text(lag)) behind the writer; \(advice)")
      }
    },
    readerDiffers,
    Rule("endpoint-empty", .warning) { _, seen in
      // Skip this rule if an instance is unavailable, which other rules report. Also skip it in a multi-host cluster,
      // where the status has only one host's view of the endpoints.
      guard seen.status.instances.allSatisfy({ $0.isAvailable && $0.host == nil }) else { return [] }
      return seen.status.endpoints.filter { $0.kind != nil && $0.members.isEmpty && $0.staticMembers != [] }.map {
        ($0.name, "custom endpoint \($0.name) refuses clients, because none of its members has a role that it accepts")
      }
    },
  ]

  private static let storageRules: [Rule] = [
    Rule("write-quorum-lost", .critical) { _, seen in seen.status.writeQuorumProblem.map { [(nil, $0)] } ?? [] },
    Rule("recovery-waiting", .critical) { _, seen in seen.status.recoveryProblem.map { [(nil, $0)] } ?? [] },
    Rule("index-memory-high", .warning) { _, seen in seen.status.indexMemoryProblems.map { ($0.nodes, $0.message) } },
    Rule("table-growth-refused", .critical) { _, seen in
      (seen.status.underWay ?? []).filter { $0.contains(" waits for free space for table growth") }.map {
        (nil, "statements that enlarge a table fail until disk space is freed, because \($0)")
      }
    },
    Rule("too-few-full-copies", .critical) { _, seen in
      seen.status.redundancy?.fullCopiesProblem.map { [(nil, $0)] } ?? []
    },
    nodeRule("damage-unrepaired", .critical, among: \.memberNodes) { _, node in node.unrepairedDamageProblem },
    copiesMissing,
    Rule("copies-unknown", .unknown) { _, seen in
      problem(if: seen.status.redundancy == nil, "the copies were not counted, because no writer has the volume open")
    },
    nodeRule("storage-node-down", .warning) { _, node in
      node.isRunning ? nil : "is down" + (node.trouble.map { ": \($0)" } ?? "")
    },
    nodeRule("storage-node-problem", .warning) { _, node in
      node.isRunning ? node.trouble.map { "has a problem: \($0)" } : nil
    },
    nodeRule("storage-node-behind", .warning, among: \.memberNodes) { check, node in
      guard let lag = node.lagMilliseconds.map({ Duration.milliseconds($0) }),
        lag > check.maxLag || node.lagRecords > lagRecordsMax
      else { return nil }
      return "is \(node.lagRecords) records behind, and has been behind for at least \(text(lag))"
    },
    nodeRule("disk-full", .critical) { _, node in
      node.diskFreeBytes.flatMap { $0 < fullDiskBytes ? "has only \(ByteCount($0)) of free disk space" : nil }
    },
    nodeRule("disk-nearly-full", .warning) { check, node in
      guard let free = node.diskFreeBytes, free >= fullDiskBytes else { return nil }
      let total = node.diskTotalBytes ?? free + node.usedBytes
      let isLow: Bool = check.minFreeSpace.exceeds(free, of: total)
      return isLow ? "has only \(ByteCount(free)) of free disk space out of \(ByteCount(total))" : nil
    },
    nodeRule("disk-space-unknown", .unknown) { _, node in
      node.lacksDiskMeasurement ? "has not reported its free disk space" : nil
    },
  ]

  /// The rules for the messages in `ClusterStatus.hostTroubles`, each with the text that identifies its messages.
  private static let hostProblems = [
    (reason: "etcd-unavailable", words: "but failover is unavailable"),
    (reason: "controller-unreachable", words: "no failover controller is reachable"),
    (reason: "host-unreachable", words: "has been unreachable for"),
  ]
  private static let hostRules: [Rule] =
    hostProblems.map { kind in
      Rule(kind.reason, .warning) { _, seen in
        (seen.status.hostTroubles ?? []).filter { $0.contains(kind.words) }.map { (nil, $0) }
      }
    } + otherHostRules
  private static let otherHostRules: [Rule] = [
    Rule("host-problem", .warning) { _, seen in
      let others = (seen.status.hostTroubles ?? []).filter { text in !hostProblems.contains { text.contains($0.words) }
      }
      return others.map { (nil, $0) }
    },
    Rule("too-few-hosts", .warning) { check, seen in
      guard !seen.isInService else { return [] }
      let count = seen.status.processes?.count { $0.kind == "host" } ?? 0
      return problem(
        if: count > 0 && count < check.minHosts, "only \(count) of at least \(check.minHosts) hosts can be reached")
    },
  ]

  private static let fleetRules: [Rule] = [
    Rule("etcd-member-unreachable", .warning) { _, seen in
      (seen.status.fleet?.etcdMembers ?? []).filter { $0.isHealthy == false }.map {
        ($0.address, "etcd member \($0.address) is not healthy: \($0.problem ?? "")")
      }
    },
    Rule("etcd-alarm", .warning) { _, seen in
      Set((seen.status.fleet?.etcdMembers ?? []).flatMap(\.alarms)).sorted().map {
        (nil, "etcd has the alarm \($0) and rejects writes, so failover is unavailable")
      }
    },
    Rule("writer-port-unreachable", .warning) { _, seen in
      (seen.status.fleet?.hosts ?? []).compactMap { host -> Problem? in
        host.writerPortProblem.map { (host.name, "host \(host.name) cannot connect to the writer's port, \($0)") }
      }
    },
    Rule("next-failure-not-survived", .warning) { _, seen in
      seen.nextFailure.filter(\.isCertain).map { (nil, $0.message) }
    },
    Rule("next-failure-unknown", .unknown) { _, seen in
      seen.nextFailure.filter { !$0.isCertain }.map { (nil, $0.message) }
    },
  ]

  private static let regionRules: [Rule] = [
    Rule("commits-waiting", .critical) { _, seen in
      guard let global = seen.global else { return [] }
      // While a secondary is following, brief waits are normal.
      return problem(
        if: global.areCommitsWaiting && !global.regions.contains { $0.state == .following },
        "commits wait for a secondary Region in order to meet the recovery point objective")
    },
    regionRule("region-unreachable") { _, region, _ in region.state == .silent ? "is unreachable" : nil },
    regionRule("region-behind") { check, region, isPrimary in
      if isPrimary || region.state == .silent { return nil }
      guard region.state == .following else { return "does not follow the primary (its state is '\(region.state)')" }
      guard let lag = region.lagMilliseconds else { return "has an unknown replication lag" }
      return lag > check.maxLag / .milliseconds(1) ? "is \(duration(lag / 1000)) behind the primary" : nil
    },
    regionRule("region-problem") { _, region, isPrimary in
      // The rule `no-writer` reports why a primary waits.
      isPrimary && region.state == .waiting ? nil : region.trouble.map { "has a problem: \($0)" }
    },
  ]

  // MARK: Building rules

  static func problem(if condition: Bool, _ message: String) -> [Problem] { condition ? [(nil, message)] : [] }
  static func text(_ span: Duration) -> String { duration(span / .seconds(1)) }

  private static func nodeRule(
    _ reason: String, _ severity: Severity,
    among nodes: @escaping @Sendable (ClusterStatus) -> [ClusterStatus.Node] = \.nodes,
    _ describe: @escaping @Sendable (HealthCheck, ClusterStatus.Node) -> String?
  ) -> Rule {
    Rule(reason, severity) { check, seen in
      nodes(seen.status).filter { !seen.status.isRetired($0) }.compactMap { node -> Problem? in
        describe(check, node).map { (node.identifier, "storage node \(node.identifier) in zone \(node.zone) \($0)") }
      }
    }
  }
  private static func regionRule(
    _ reason: String, _ describe: @escaping @Sendable (HealthCheck, GlobalStatus.Region, _ isPrimary: Bool) -> String?
  ) -> Rule {
    Rule(reason, .warning) { check, seen in
      (seen.global?.regions ?? []).compactMap { region -> Problem? in
        describe(check, region, region.name == seen.global?.primary).map {
          (region.name, "Region \(region.name) \($0)")
        }
      }
    }
  }
}

extension ClusterStatus {
  /// Whether an instance serves clients, or is out of service on purpose.
  fileprivate func isHealthy(_ instance: Instance) -> Bool {
    instance.servesClients || instance.state == .changing && isPaused == true
  }
}
