import Borealis
import BorealisClusterDirectory
import BorealisService
import BorealisSystem

// The reconciliation steps of a blue/green deployment. The blue cluster's worker creates the publications for logical
// replication, and later performs the switch. The green cluster's worker creates the subscriptions, and later marks the
// switch as complete. They coordinate only through the deployment's phase in the catalog.
extension StepRunner {
  /// The phrases in error messages that recommend a `borealis` command, each with its replacement for users of the API.
  private static let advice = [
    ("run `borealis blue-green finish`, and create a new deployment", "delete the deployment, and create a new one"),
    ("set it with `borealis parameters`, and run `borealis patch`", "set it in the parameter group, and reboot"),
    (
      "run `borealis parameters DIRECTORY set wal_level=logical` and `borealis patch DIRECTORY`", "reboot the instances"
    ),
  ]

  func steps(of deployment: BlueGreenRecord) -> ManagedBlueGreen {
    let layout = supervisor.layout
    let machines: ManagedBlueGreen.Machines? = supervisor.driver.map { driver in
      .init(authority: layout.authority, digests: deployment.digests ?? []) { isClosed in
        try supervisor.change { $0.update(deployment: deployment.id) { $0.isClosed = isClosed ? true : nil } }
        if isClosed { try awaitOrders(driver) }
      }
    }
    return ManagedBlueGreen(
      blue: layout.directory(of: deployment.blue), green: layout.directory(of: deployment.green), on: machines)
  }
  private func awaitOrders(_ driver: FleetDriver) throws(ControlError) {
    guard !waitUntil(seconds: 10, { driver.areOrdersInEffect }) else { return }
    throw ControlError("a machine does not carry out its orders; `borealis machine list` shows its problems")
  }
  func leaveDeployment() throws {
    try ManagedBlueGreen.leave(directory, authority: record.placement == nil ? nil : supervisor.layout.authority)
    try update { $0.placement?.isInDeployment = nil }
  }

  func advance(_ deployment: BlueGreenRecord) throws {
    switch deployment.phase {
    case .publishing:
      // A host that does not know of the deployment would remove the publications when it becomes the writer.
      try update { $0.placement?.isInDeployment = true }
      if let driver = supervisor.driver { try awaitOrders(driver) }
      let digest: String = try steps(of: deployment).publish(
        upgradingTo: deployment.upgrade.flatMap { Self.major(of: $0.version) })
      // Green must begin with a commit at which the publications and their slots exist.
      let commit: CommitMark? = try LatestCommit(cluster: record.id, supervisor: supervisor).find().mark
      try supervisor.change { catalog in
        catalog.update(cluster: deployment.green) { green in
          green.origin?.point = .time(SystemClock.wallClock)
          green.origin?.commit = commit
        }
        catalog.update(deployment: deployment.id) { ($0.phase, $0.digests) = (.copying, [digest]) }
      }
    case .copying: try follow(deployment)
    case .switching: try switchOver(deployment)
    case .moving:
      try supervisor.change { $0.update(deployment: deployment.id) { $0.phase = .switched } }
      post("The switchover of the blue/green deployment \(deployment.name) has completed", "notification")
    case .following, .switched, .failed: break
    }
  }
  /// Marks a deployment whose creation keeps failing as failed.
  ///
  /// This call changes only the catalog; blue stops publishing in a later step.
  func abandon(_ deployment: BlueGreenRecord, _ error: any Error) throws {
    guard deployment.phase == .publishing || deployment.phase == .copying else { return }
    try supervisor.change { catalog in
      catalog.update(deployment: deployment.id) { ($0.phase, $0.failure) = (.failed, Self.explanation(of: error)) }
      catalog.update(cluster: deployment.green) {
        if $0.phase == .new { $0.failure = "its blue/green deployment has failed" }
      }
    }
  }
  static func explanation(of error: any Error) -> String {
    advice.reduce("\(error)") { $0.replacing($1.0, with: $1.1) }.replacing(/`borealis logs [^`]*`/, with: "its log")
      .replacing(/\n */, with: " ")
  }

  private func follow(_ deployment: BlueGreenRecord) throws {
    guard let position = deployment.position else {
      let position = try steps(of: deployment).detachGreen()
      return try supervisor.change { $0.update(deployment: deployment.id) { $0.position = position } }
    }
    guard let blue = supervisor.store.current.cluster(id: deployment.blue) else { return }
    awaitChanges()
    let host: String = blue.placement == nil ? blue.writerAddress : blue.address(ofHost: ManagedNetwork.publisherHost)
    let digest: String = try steps(of: deployment).follow(
      EngineAddress(host: host, port: blue.port), after: position,
      version: Self.major(of: deployment.upgrade?.version ?? record.engineVersion) ?? 0)
    try supervisor.change { catalog in
      if let change = deployment.upgrade, var green = catalog.cluster(id: record.id) {
        green.engineVersion = change.version
        try green.setGroups(of: change, in: catalog, checkingCurrent: true)
        _ = try catalog.store(green)
      }
      catalog.update(deployment: deployment.id) {
        ($0.phase, $0.digests) = (.following, $0.digests.map { $0 + [digest] })
      }
    }
    post("The cluster follows \(blue.identifier) in the blue/green deployment \(deployment.name)", "notification")
  }

  /// Switches production to green, or returns the deployment to the phase `following` after a failure.
  ///
  /// The switch becomes final when the exchange of the roles is stored in the catalog. That exchange gives blue's
  /// addresses to green, so both clusters then restart at their new addresses, unless gateways route to them.
  private func switchOver(_ deployment: BlueGreenRecord) throws {
    let steps = steps(of: deployment)
    // An interrupted attempt may have left blue refusing clients.
    try steps.reopen()
    do {
      try steps.switchOver(timeout: .seconds(deployment.timeout)) {
        try supervisor.change { try $0.exchangeRoles(in: deployment) }
      }
    } catch {
      try steps.reopen()
      let reason = Self.explanation(of: error)
      try supervisor.change { $0.update(deployment: deployment.id) { ($0.phase, $0.failure) = (.following, reason) } }
      post("The switchover was not carried out: \(reason)", "failure")
    }
  }
  private static func major(of version: String) -> Int? { Int(version.prefix { $0 != "." }) }
}
