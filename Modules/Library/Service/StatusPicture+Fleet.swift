import Borealis

// The sections of `borealis status` about machines, etcd, Regions and availability.
extension ClusterStatus {
  /// The machines and the members of etcd.
  var fleetLines: [String] {
    guard let fleet else { return [] }
    let hasHosts = !fleet.hosts.isEmpty
    var lines = [""]
    lines += table(
      ["machine", "address", "state", "storage nodes"] + (hasHosts ? ["host", "controller", "etcd"] : [])
        + ["loss survived"],
      fleet.machines.map { machine in
        let running = nodes.count { $0.isRunning && machine.storageNodes.contains($0.identifier) }
        return [
          machine.name, machine.address, machine.isReachable ? "up" : "DOWN",
          machine.storageNodes.isEmpty ? "none" : "\(running) of \(machine.storageNodes.count) running",
        ] + (hasHosts ? fleet.services(on: machine.address) : []) + [machine.loss.word]
      })
    for host in fleet.hosts {
      guard let problem = host.writerPortProblem else { continue }
      lines.append("  host \(host.name) cannot connect to the writer's port, \(problem); check the firewall")
    }
    guard let members = fleet.etcdMembers else { return lines }
    lines += [""]
    lines += table(
      ["etcd member", "state", "role", "version", "alarms"],
      members.map { member in
        [
          member.address, member.state, member.isLeader ? "leader" : member.isVoter ? "voter" : "non-voter",
          member.version ?? "unknown", member.version == nil ? "unknown" : list(member.alarms),
        ].map(printable)
      })
    return lines + members.compactMap { member in member.problem.map { printable("  \(member.address): \($0)") } }
  }

  /// The Regions of the global database.
  var regionLines: [String] {
    guard let regions else { return [] }
    let rows = regions.map { region in
      [
        region.name + (region.isLocal ? " (this one)" : ""), region.isPrimary ? "primary" : "secondary",
        region.state == .silent ? "UNREACHABLE" : region.state.rawValue,
        region.lagMilliseconds.map { "\(fixed($0, 0)) ms" } ?? "", region.release ?? "unknown",
      ]
    }
    return [""] + table(["Region", "role", "state", "lag", "release"], rows)
      + regions.compactMap { region in region.problem.map { "  \(region.name): \($0)" } }
  }

  /// The lines that say whether the cluster would survive the loss of a machine, and give the writer's recent downtime.
  var summaryLines: [String] {
    var lines: [String] = []
    if let fleet {
      let subject = fleet.hosts.isEmpty ? "storage machine" : "machine"
      lines.append("survives the loss of any one \(subject): \(fleet.nextFailure.word)")
      lines += fleet.nextFailure.reasons.map { "  \($0.message)" }
    }
    if let record = availability {
      func minutes(_ seconds: Double) -> String { "\(fixed(seconds / 60, seconds > 0 && seconds < 60 ? 2 : 1)) min" }
      let total = record.availableSeconds + record.unavailableSeconds + record.unobservedSeconds
      lines.append(
        "writer unavailable \(total > 30 * 86_400 - 1 ? "in the last 30 days" : "since \(utc(record.since))"): "
          + "\(minutes(record.unavailableSeconds)) in \(record.outages) outage\(record.outages == 1 ? "" : "s")   "
          + "not observed: \(minutes(record.unobservedSeconds))")
    }
    return lines
  }

  /// The connection strings of the endpoints that clients reach through several hosts.
  var connectionLines: [String] {
    endpoints.compactMap { endpoint in
      endpoint.addresses == nil ? nil : endpoint.connectionString.map { "  \(endpoint.name): \($0)" }
    }
  }
}

private func list(_ words: [String]) -> String { words.isEmpty ? "none" : words.joined(separator: ", ") }

extension FleetStatus {
  /// The states of the host, the failover controller and the etcd member of a machine.
  fileprivate func services(on machine: String) -> [String] {
    let hosts = hosts.filter { $0.machine == machine }.map {
      !$0.isReachable ? "DOWN" : $0.isWriter ? "writer" : "reader"
    }
    let placed = (controllers ?? []).filter { $0.machine == machine }.map {
      $0.reachesEtcd == false ? "NO ETCD" : "running"
    }
    let mayHaveController = controllers?.contains { $0.machine == nil } ?? true
    return [
      list(hosts), placed.isEmpty && mayHaveController ? "unknown" : list(placed),
      etcdMembers.map { list($0.filter { $0.machine == machine }.map(\.state)) } ?? "unknown",
    ]
  }
}

extension FleetStatus.EtcdMember {
  fileprivate var state: String {
    isHealthy.map { !$0 ? "UNHEALTHY" : alarms.isEmpty ? "healthy" : "ALARM" } ?? "unknown"
  }
}

extension FleetStatus.Verdict {
  fileprivate var word: String {
    switch outcome {
    case .survived: "yes"
    case .notSurvived: "NO"
    case .unknown: "unknown"
    }
  }
}
