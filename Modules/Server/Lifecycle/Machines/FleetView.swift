/// The leader's current knowledge of the machines and the clusters, which is the input of `PlacementPlan`.
struct FleetView: Sendable {
  struct Machine: Sendable {
    /// The last report, or nil if this leader has had none.
    var report: MachineReport?
    /// The time since that report, or since the previous leader fell silent if there is no report.
    var silence: Duration
    /// For how long the machine has reported without a gap.
    var uptime = Duration.zero
  }
  /// The state of the copies of a volume, as its running cluster reports it.
  struct Copies: Sendable {
    var areComplete: Bool
    /// The time since all storage nodes last finished a scrub.
    var scrubAge: Duration?
  }
  /// The time without a report after which a machine counts as lost, and its instances start elsewhere.
  static let hostTimeout = Duration.seconds(5)
  /// The same time if another machine still gets its reports, or if an overload may have delayed them.
  static let doubtfulTimeout: Duration = .seconds(30)

  /// The time in nanoseconds since the Unix epoch.
  var now: UInt64
  /// The machines in the catalog and those that have reported, by name.
  var machines: [String: Machine] = [:]
  /// The machines whose reports still reach some machine that the leader reaches.
  var witnessed: Set<String> = []
  /// Whether the leader, or a machine that still reports, has too little CPU time.
  var isOverloaded = false
  /// The time since each running cluster last had a client, keyed by its cluster network.
  var idleTimes: [String: Duration] = [:]
  /// The networks of the clusters that have had a writer in the last 20 seconds.
  var recentWriters: Set<String> = []
  /// The state of the copies of each running cluster's volume, keyed by the cluster's resource ID.
  var copies: [String: Copies] = [:]
  /// What the reader scaler of each cluster asks for, keyed by the cluster's resource ID.
  var readerDemands: [String: ReaderScalers.Demand] = [:]

  func isLost(_ name: String) -> Bool {
    guard let machine = machines[name] else { return true }
    let isDoubtful: Bool = witnessed.contains(name) || isOverloaded
    return machine.silence >= (isDoubtful ? Self.doubtfulTimeout : Self.hostTimeout)
  }
  /// Returns whether a machine is lost or cannot write, so that its hosts may never report a change again.
  func hasFailed(_ machine: String) -> Bool { isLost(machine) || report(of: machine)?.canWrite == false }
  func report(of machine: String) -> MachineReport? {
    machines[machine].flatMap { $0.silence < Self.hostTimeout ? $0.report : nil }
  }
  func report(of host: ClusterPlacement.Host) -> MachineReport.Host? {
    report(of: host.machine)?.hosts.first { $0.name == host.name }
  }
  func accepts(_ machine: MachineRecord) -> Bool {
    machine.state == .active && report(of: machine.name).map { !$0.isStopping && $0.canWrite } == true
  }
  /// Returns whether a machine has too little CPU time, while machines of two zones have enough.
  func isSlow(_ machine: String) -> Bool {
    guard machines[machine]?.report?.isOverloaded == true else { return false }
    return Set(machines.keys.compactMap(report(of:)).filter { $0.isOverloaded != true }.map(\.machine.zone)).count >= 2
  }
  /// Returns whether two machines have kept reporting to the leader, but get no reports from each other.
  func isLinkBroken(_ one: String, _ other: String) -> Bool {
    func misses(_ name: String, _ peer: String) -> Bool {
      guard let own = report(of: name), let address = report(of: peer)?.machine.address else { return false }
      return machines[name]?.uptime ?? .zero >= Self.hostTimeout && own.isOverloaded != true
        && !own.peers.contains(address)
    }
    return misses(one, other) && misses(other, one)
  }
}
