import BorealisMetadataStore

/// The machines of a cluster, the services on them, and whether the cluster would survive the loss of each.
///
/// It contains only what was probed or reported recently. A value that is not known is nil.
public struct FleetStatus: Sendable, Codable, Hashable {
  /// A machine that runs storage nodes, a host or an etcd member.
  public struct Machine: Sendable, Codable, Hashable {
    /// The name of the `Host` that it runs, or else its zone, or else its address.
    public var name: String
    /// Its DNS name or IP address without a port, by which the other entries refer to it.
    public var address: String
    /// The names of its storage nodes.
    public var storageNodes: [String]
    /// Whether any of its services responds.
    public var isReachable: Bool
    /// Whether it runs the host that was asked for the status.
    public var isLocal: Bool
    /// Whether the cluster would survive the loss of this machine now.
    public var loss: Verdict
  }
  /// A host that is eligible to run the writer.
  public struct Host: Sendable, Codable, Hashable {
    /// Its name.
    public var name: String
    /// The address of its machine.
    public var machine: String
    /// Whether it answered the request for its status.
    public var isReachable = false
    /// Whether it is reachable and runs the writer.
    public var isWriter = false
    /// Whether it reaches a write quorum and has not failed to start the writer; nil if that is unknown.
    public var canRunWriter: Bool?
    /// Its release; nil if it is unreachable or the release is unknown.
    public var release: String?
    /// The storage nodes that it does not reach; nil if that is unknown.
    public var unreachableNodes: [String]?
    /// Whether it can connect to the port of the writer's database server; nil if it has not probed one recently.
    public var reachesWriterPort: Bool?
    /// Why it cannot connect to that port.
    public var writerPortProblem: String?

    package init(name: String, machine: String) { (self.name, self.machine) = (name, machine) }
  }
  /// A failover controller that is connected to the host that was asked.
  public struct Controller: Sendable, Codable, Hashable {
    /// The address of its machine, which is inferred from its certificate; nil if that identifies no single machine.
    public var machine: String?
    /// The host name of its operating system; nil from release 0.2.0, which does not report it.
    public var hostName: String?
    /// Its release.
    public var release: String
    /// Whether its last request to etcd succeeded; nil from release 0.2.0, which does not report it.
    public var reachesEtcd: Bool?

    package init(machine: String?, hostName: String?, release: String, reachesEtcd: Bool?) {
      (self.machine, self.hostName, self.release, self.reachesEtcd) = (machine, hostName, release, reachesEtcd)
    }
  }
  /// A member of etcd, as the host that was asked has probed it.
  public struct EtcdMember: Sendable, Codable, Hashable {
    /// Its `host:port` address.
    public var address: String
    /// The address of its machine.
    public var machine: String
    /// Whether it served a linearizable read; nil if it was not probed.
    public var isHealthy: Bool?
    /// Whether it counts towards the majority, which a learner or a removed member does not.
    public var isVoter: Bool
    /// Whether it is etcd's leader.
    public var isLeader: Bool
    /// The version of etcd; nil if the member did not respond.
    public var version: String?
    /// The active alarms, such as `NOSPACE`, during which etcd rejects writes.
    public var alarms: [String]
    /// Why it is not healthy, or was not probed.
    public var problem: String?

    package init(_ probe: StoreMemberHealth) {
      (address, machine) = (probe.address, FleetStatus.machine(at: probe.address))
      (isHealthy, isVoter, isLeader) = (probe.isHealthy, probe.isVoter, probe.isLeader)
      (version, alarms, problem) = (probe.version, probe.alarms, probe.problem)
    }
  }
  /// Whether a loss would be survived, and if not, why.
  public struct Verdict: Sendable, Codable, Hashable {
    /// The possible answers.
    public enum Outcome: String, Sendable, Codable, Hashable {
      /// The other machines could commit, and could replace the writer.
      case survived
      /// The other machines would lack something that commits or a failover need.
      case notSurvived
      /// Nothing is known to be lacking after the loss, but the state or the location of a component is unknown.
      case unknown
    }
    /// The verdict.
    public let outcome: Outcome
    /// The reasons, which are empty if the loss would be survived.
    public let reasons: [Reason]

    init(_ reasons: [Reason]) {
      self.reasons = reasons
      outcome = reasons.isEmpty ? .survived : reasons.contains(where: \.isCertain) ? .notSurvived : .unknown
    }
  }
  /// Something that the remaining machines would lack, or might lack.
  public struct Reason: Sendable, Codable, Hashable {
    /// `storage`, `host`, `controller` or `etcd`.
    public var component: String
    /// Whether the lack is certain; false if the state or the location of the component is unknown.
    public var isCertain: Bool
    /// A description for operators.
    public var message: String
  }

  /// The machines, in the order of their names.
  public var machines: [Machine] = []
  /// The hosts, which are empty if one process runs all instances.
  public var hosts: [Host]
  /// The failover controllers; nil if they are unknown or the cluster has no hosts.
  public var controllers: [Controller]?
  /// The members of etcd; nil if they are unknown or the cluster has no hosts.
  public var etcdMembers: [EtcdMember]?
  /// Whether the cluster would survive the loss of any one machine.
  public var nextFailure = Verdict([Reason(component: "storage", isCertain: false, message: "nothing was evaluated")])

  package init(hosts: [Host] = [], controllers: [Controller]? = nil, etcdMembers: [EtcdMember]? = nil) {
    (self.hosts, self.controllers, self.etcdMembers) = (hosts, controllers, etcdMembers)
  }

  /// Returns the machine with this address or name.
  package func machine(_ nameOrAddress: String) -> Machine? {
    machines.first { $0.address == nameOrAddress } ?? machines.first { $0.name == nameOrAddress }
  }
  /// Returns the machine of a `host:port` address.
  package static func machine(at address: String) -> String {
    let host = address.lastIndex(of: ":").flatMap { address.hasSuffix("]") ? nil : address[..<$0] } ?? address[...]
    return String(host.filter { $0 != "[" && $0 != "]" }).lowercased()
  }
}

extension ClusterStatus {
  /// A Region of the global database to which the cluster belongs.
  public struct Region: Sendable, Codable, Hashable {
    /// Its name.
    public var name: String
    /// Whether it is the primary Region.
    public var isPrimary: Bool
    /// Whether it is the Region that was asked.
    public var isLocal: Bool
    /// Its replication state.
    public var state: State
    /// The replication lag of a secondary in milliseconds; nil if it is unknown.
    public var lagMilliseconds: Double?
    /// Its release; nil if it is unreachable.
    public var release: String?
    /// A description of its problems; nil if it reports none.
    public var problem: String?

    package init(name: String, isPrimary: Bool, isLocal: Bool, state: State) {
      (self.name, self.isPrimary, self.isLocal, self.state) = (name, isPrimary, isLocal, state)
    }
  }
  /// The time in which the writer endpoint could and could not commit, during the last 30 days.
  ///
  /// The three durations add up to the time from `since` until now.
  public struct Availability: Sendable, Codable, Hashable {
    /// The start of the period in nanoseconds since 1970: 30 days ago, or the time at which measurements began if that
    /// is later.
    public var since: UInt64
    /// The seconds in which the writer endpoint could commit.
    public var availableSeconds = 0.0
    /// The seconds in which a process of the cluster observed that the writer endpoint could not commit.
    public var unavailableSeconds = 0.0
    /// The seconds that no process observed, as while the whole cluster was stopped or had crashed.
    public var unobservedSeconds = 0.0
    /// The number of separate periods in `unavailableSeconds`.
    public var outages = 0

    package init(since: UInt64) { self.since = since }
  }
}
