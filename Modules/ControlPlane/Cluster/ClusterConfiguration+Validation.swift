import BorealisStorageNode
import BorealisCapacityScaler
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisEndpointResolver
import BorealisReplicationPolicy

/// An invalid configuration, with all of its problems.
public struct ClusterConfigurationError: Error, Hashable, Sendable, CustomStringConvertible {
  /// One invalid setting.
  public struct Problem: Hashable, Sendable, CustomStringConvertible {
    /// The path of the setting, such as `instances[orders-2].tier`.
    public let setting: String
    /// What is wrong with the setting.
    public let reason: String
    /// How to correct the setting.
    public let remedy: String
    /// `setting: reason; remedy`.
    public var description: String { "\(setting): \(reason); \(remedy)" }
  }
  /// The cluster's identifier as given.
  public let cluster: String
  /// The problems in the order of the settings; there is at least one.
  public let problems: [Problem]
  /// A message with one line for each problem.
  public var description: String {
    "cluster '\(cluster)' cannot be built:\n" + problems.map { "  - \($0)" }.joined(separator: "\n")
  }
}

/// A part from another module whose rules `validate()` needs, such as one of `deploymentParts`.
package protocol DeploymentPart: ClusterPart {
  /// Changes a configuration as the start would, for validation, and removes the deployment parts that it applies.
  ///
  /// The method changes nothing else, and throws if the start would refuse the configuration.
  func resolve(_ configuration: inout ClusterConfiguration) throws
}

extension ClusterConfiguration {
  /// Checks the configuration as `Deployment.start` does, including each Region, without starting anything.
  ///
  /// A start can still fail because of what it finds, such as a volume with another policy or a port that is in use.
  /// The parts that are valid but have no effect are in `warnings`.
  ///
  /// - Throws: An error that lists every problem, each with its setting, reason and remedy.
  public func validate() throws(ClusterConfigurationError) {
    try collectProblems { note in
      guard regions.isEmpty else { return checkRegions(note) }
      var resolved = self
      for case let part as any DeploymentPart in deploymentParts.reversed() where !resolved.deploymentParts.isEmpty {
        do { try part.resolve(&resolved) } catch {
          return note("\(type(of: part))", "cannot run this configuration", "\(error)")
        }
      }
      resolved.checkCluster(note)
      // A directory supplies the engine, and checks the proxy itself.
      if deploymentParts.isEmpty, let part = proxy?.part as? any DeploymentPart {
        do { try part.resolve(&resolved) } catch { note("proxy", "cannot start", "\(error)") }
      }
    }
  }
  /// Checks the configuration for `Cluster.start`, which cannot apply `deploymentParts`.
  func validateAsCluster() throws(ClusterConfigurationError) { try collectProblems(checkCluster) }

  private func collectProblems(_ check: (Note) -> Void) throws(ClusterConfigurationError) {
    var problems: [ClusterConfigurationError.Problem] = []
    check { problems.append(ClusterConfigurationError.Problem(setting: $0, reason: $1, remedy: $2)) }
    if !problems.isEmpty { throw ClusterConfigurationError(cluster: identifier, problems: problems) }
  }

  /// Lists the first instance as the writer if none is, so that `resolvedInstances` adds none to a host or a Region.
  package mutating func listFirstInstanceAsWriter() {
    if !instances.isEmpty, !instances.contains(where: { $0.role == .writer }) { instances[0].role = .writer }
  }

  func checkCluster(_ note: Note) {
    if let problem = IdentifierRules.problem(of: identifier) {
      note("identifier", "'\(identifier)' is not a valid identifier", "it \(problem)")
    }
    checkZones(note)
    checkStorage(note)
    checkInstances(note)
    checkReaderScaling(note)
    checkEndpoints(note)
    checkFeatures(of: engine?.name ?? "sqlite", note)
    if !Backup.windows.contains(backup.window) {
      note("backup.window", "is \(backup.window / .days(1)) days", "specify 1 to 35 days")
    }
    if backup.interval < .milliseconds(10) { note("backup.interval", "is \(backup.interval)", "specify 10 ms or more") }
    if !(1...365).contains(backup.scrubDays) {
      note("backup.scrubDays", "is \(backup.scrubDays)", "specify 1 to 365 days")
    }
    if maxReaderLag <= .zero { note("maxReaderLag", "is \(maxReaderLag)", "specify a duration above zero") }
    let checks = healthChecks
    if checks.intervalMilliseconds < 10 || checks.timeoutMilliseconds < 10 {
      note(
        "healthChecks", "the interval or the timeout is below 10 ms, which leaves no time to respond",
        "specify 10 ms or more")
    }
    if checks.failuresMax < 1 { note("healthChecks.failuresMax", "is \(checks.failuresMax)", "specify 1 or more") }
  }

  typealias Note = (_ setting: String, _ reason: String, _ remedy: String) -> Void

  private func checkZones(_ note: Note) {
    let needed = storage.replication.zones
    if zones.count < needed {
      note(
        "zones", "\(zones.count) zones are listed, but the policy '\(storage.replication.name)' needs \(needed)",
        "list \(needed) zones, or choose a policy that needs fewer")
    }
    if zones.count > 26 { note("zones", "\(zones.count) zones are listed", "list at most 26") }
    if Set(zones).count < zones.count { note("zones", "a zone is listed twice", "use a unique name for each zone") }
  }

  private func checkStorage(_ note: Note) {
    do { try storage.replication.validate() } catch {
      note("storage.replication", "\(error)", "choose a policy in which every write quorum overlaps all other quorums")
    }
    if !(0...100).contains(storage.spares) { note("storage.spares", "is \(storage.spares)", "specify 0 to 100") }
    let pageSize = storage.nodes.pageSize
    if pageSize < 2048 || pageSize > 65536 || pageSize.nonzeroBitCount != 1 {
      note("storage.nodes.pageSize", "is \(pageSize)", "specify 2048, 4096, 8192 (the default), 16384, 32768 or 65536")
    }
  }

  private func checkInstances(_ note: Note) {
    let all = resolvedInstances
    let writers = all.count { $0.role == .writer }
    if writers > 1 {
      note("instances", "\(writers) writers are listed, but a cluster has only one", "make the others readers")
    }
    let readers = all.count - writers
    if readers > ClusterConfiguration.readersMax {
      note(
        "instances", "\(readers) readers are listed, but a cluster can have at most \(ClusterConfiguration.readersMax)",
        "remove \(readers - ClusterConfiguration.readersMax) of them")
    }
    var seen: Set<InstanceIdentifier> = []
    for instance in all {
      let name = instance.identifier ?? ""
      let setting = "instances[\(name)]"
      if let problem = name.problem {
        note("\(setting).identifier", "'\(name)' is not a valid identifier", "it \(problem)")
      }
      if !seen.insert(name).inserted { note("\(setting).identifier", "is used by two instances", "rename one of them") }
      if !PromotionTier.range.contains(instance.tier.value) {
        note("\(setting).tier", "is \(instance.tier)", "specify 0 (promoted first) to 15 (last)")
      }
      if let zone = instance.zone, !zones.contains(zone) {
        note(
          "\(setting).zone", "'\(zone)' is not one of the cluster's zones",
          "specify one of \(zones.joined(separator: ", "))")
      }
      check(instance.capacity, "\(setting).capacity", note)
    }
  }

  private func check(_ scaler: any CapacityScaler, _ setting: String, _ note: Note) {
    if let problem = scaler.problem { return note(setting, problem.reason, problem.remedy) }
    let initial = scaler.initial
    if !scaler.bounds.contains(initial) {
      note(
        setting, "starts with \(initial), which is outside its bounds", "make the bounds include the initial capacity")
    }
    if initial.memory < .mebibytes(64) { note(setting, "has \(initial.memory) of memory", "specify 64 MiB or more") }
  }

  private func checkReaderScaling(_ note: Note) {
    guard let scaling = readerScaling else { return }
    let bounds = scaling.scaler.bounds
    if let problem = scaling.scaler.problem {
      note("readerScaling", problem.reason, problem.remedy)
    } else if bounds.lowerBound < 0 || bounds.upperBound > ClusterConfiguration.readersMax {
      note(
        "readerScaling", "allows \(bounds) readers", "specify a range within 0 to \(ClusterConfiguration.readersMax)")
    }
    if let capacity = scaling.capacity { check(capacity, "readerScaling.capacity", note) }
  }

  private func checkEndpoints(_ note: Note) {
    let instances = Set(resolvedInstances.compactMap(\.identifier))
    if customEndpoints.count > ClusterConfiguration.customEndpointsMax {
      note(
        "customEndpoints", "\(customEndpoints.count) endpoints are listed",
        "list at most \(ClusterConfiguration.customEndpointsMax)")
    }
    var seen: Set<String> = ["cluster", "reader"]
    for endpoint in customEndpoints {
      let setting = "customEndpoints[\(endpoint.name)]"
      if let problem = IdentifierRules.problem(of: endpoint.name) {
        note("\(setting).name", "'\(endpoint.name)' is not a valid identifier", "it \(problem)")
      }
      if !seen.insert(endpoint.name).inserted || instances.contains(InstanceIdentifier(endpoint.name)) {
        note(
          "\(setting).name", "is already in use",
          "choose a name other than 'cluster', 'reader' and those of instances and endpoints")
      }
      let named: [InstanceIdentifier] =
        switch endpoint.members {
        case .only(let list), .allExcept(let list): list
        }
      for name in named where !instances.contains(name) {
        let known = instances.sorted().map(\.name).joined(separator: ", ")
        note("\(setting).members", "there is no instance '\(name)'", "choose from \(known)")
      }
      if case .only([]) = endpoint.members, !allowsEmptyEndpoints {
        note("\(setting).members", "is empty", "list at least one instance")
      }
    }
  }
}
