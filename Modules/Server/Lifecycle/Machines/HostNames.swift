import Borealis
import BorealisSystem

/// Replaces the internal names in the messages of hosts with the instances and machines that operators know.
package final class HostNames: Sendable {
  private struct Place: Equatable, Sendable {
    /// The identifier of the instance, or nil for the placeholder of a cluster that has no instance.
    let instance: String?
    let machine: String
    let zone: String?
  }
  /// The number of former hosts that are kept, because events about a host arrive after it has been replaced.
  private static let formerMax: Int = 1000

  private let places: Guarded<[String: Place]> = Guarded([:])
  private let machines: Guarded<[MachineRecord]> = Guarded([])

  /// Notes the hosts of a version of the catalog.
  func learn(from catalog: Catalog) {
    var current: [String: Place] = [:]
    for cluster in catalog.clusters {
      for host in cluster.placement?.hosts ?? [] {
        current[host.name] = Place(
          instance: cluster.identifier(ofInstance: host.instance), machine: host.machine,
          zone: catalog.machine(host.machine)?.zone)
      }
    }
    machines.withLock { $0 = catalog.machines }
    places.withLock { [current] places in
      if places.count > current.count + Self.formerMax { places = current } else { places.merge(current) { $1 } }
    }
  }
  private func place(of host: String) -> Place? { places.withLock { $0[host] } }

  /// Returns a message in which each host is described by its instance and its machine.
  func describing(_ message: String) -> String {
    guard places.withLock({ !$0.isEmpty }) else { return message }
    let withoutLogs: String = message.replacing(/\S*\/hosts\/h[0-9a-f]{9,}\/up\.log/, with: "its log")
    // A name within a path or another identifier stays unchanged.
    return withoutLogs.replacing(/(^|[\s(])((?:writer's )?host )?(h[0-9a-f]{8}[0-9]+)(?![\w\/-])/) { match in
      guard let place = place(of: String(match.3)) else {
        return match.2 == nil ? String(match.0) : "\(match.1)\(match.2 == "host " ? "another instance" : "writer")"
      }
      let name: String = place.instance.map { "instance \($0)" } ?? "the cluster's process"
      return "\(match.1)\(match.2 == "writer's host " ? "writer" : name) on machine \(place.machine)"
    }
  }

  /// Does the same for a message of a cluster, and also replaces resource IDs and the zones of storage nodes.
  package func describing(_ message: String, of cluster: ClusterRecord) -> String {
    var text: String = message
    if let placement = cluster.placement {
      let holders: [MachineRecord] = machines.withLock { $0 }.filter {
        (placement.machines + placement.leaving + placement.hosts.map(\.machine)).contains($0.name)
      }
      func machine(_ name: String) -> String? {
        let found: [MachineRecord] = holders.filter {
          $0.address == name || $0.zone == name && (placement.machines + placement.leaving).contains($0.name)
        }
        return place(of: name)?.machine ?? (found.count == 1 ? found[0].name : nil)
      }
      // A cluster calls a machine by the name of its host, or else by its zone or its address.
      text.replace(/after the loss of (\S+(?: or \S+)*),/) { match in
        let names: [String] = match.1.split(separator: " or ").map(String.init)
        let found: [String] = names.compactMap(machine).sorted()
        guard found.count == names.count else { return String(match.0) }
        return "after the loss of machine \(found.joined(separator: " or ")),"
      }
      text.replace(/(storage node \S+) in zone (\w+)/) { match in
        machine(String(match.2)).map { "\(match.1) on machine \($0)" } ?? String(match.0)
      }
      text = describing(text)
    }
    let ids: [(String, String)] =
      cluster.instances.map { ($0.id, $0.identifier) } + cluster.endpoints.map { ($0.id, $0.identifier) }
    return ids.reduce(text) { $0.replacing($1.0, with: $1.1) }
      .replacing("`borealis events` shows", with: "`aws rds describe-events` shows")
  }
  package func describing(_ finding: HealthCheck.Finding, of cluster: ClusterRecord) -> HealthCheck.Finding {
    guard let rule = HealthCheck.rules.first(where: { $0.reason == finding.reason }) else { return finding }
    return rule.finding(describing(finding.message, of: cluster), subject: finding.subject)
  }
  /// Returns a status in which each instance has the zone and the name of its machine, in place of its host.
  package func describing(_ status: ClusterStatus, of cluster: ClusterRecord) -> ClusterStatus {
    var described: ClusterStatus = status
    for (index, instance) in status.instances.enumerated() {
      let place: Place? = instance.host.flatMap(place(of:))
      described.instances[index].zone = place?.zone ?? instance.zone
      described.instances[index].host = place.map { "machine \($0.machine)" }
    }
    described.underWay = status.underWay?.map { describing($0, of: cluster) }
    for (index, node) in status.nodes.enumerated() {
      described.nodes[index].trouble = node.trouble.map { describing($0, of: cluster) }
    }
    return described
  }
}

extension ClusterRecord {
  fileprivate func identifier(ofInstance id: String) -> String? {
    instances.first { $0.id == id }?.identifier
      ?? placement?.scaledReaders.first { $0.id == id }.map { scaledIdentifier(ofHost: $0.host) }
  }
}
