import Borealis
import BorealisSystem

/// When a change of the engine version or of an instance class is applied.
package enum ChangeTiming: Sendable {
  case immediate
  /// The change is validated and stored, and waits for the maintenance window.
  case deferred
  /// The change is applied at once, together with those that were deferred.
  case withDeferred
}

/// The settings of a cluster that can be chosen at its creation and changed later.
///
/// A nil value selects the default for a new cluster, and keeps the current value for an existing one.
public struct ClusterSettings: Sendable {
  /// The engine version, which must belong to an installed major version.
  public var engineVersion: String?
  /// Whether `engineVersion` may upgrade a running PostgreSQL cluster to a later major version.
  public var allowsMajorUpgrade = false
  /// The port of all endpoints, from 1150 to 65535; a change restarts the cluster.
  public var port: Int?
  /// The name of the cluster parameter group.
  public var parameterGroup: String?
  /// The name of the parameter group that all instances get, for example one for the version of a major upgrade.
  public var instanceParameterGroup: String?
  /// The backup retention period, from 1 to 35 days.
  public var backupRetentionDays: Int?
  /// How far back a backtrack may go, or 0 to disable backtracks.
  ///
  /// It must exceed neither 72 hours nor the backup retention period.
  public var backtrackWindowSeconds: Int?
  /// Whether storage is billed as I/O-Optimized instead of Standard.
  public var isIOOptimized: Bool?
  /// The capacity range of the instances of class `db.serverless`.
  public var serverless: ClusterRecord.ServerlessRange?
  /// Whether a deletion is refused.
  public var hasDeletionProtection: Bool?
  /// The tags, which replace all existing ones.
  public var tags: [String: String]?
  /// The name in `LifecycleService.Options.keys` of the key that encrypts a new cluster.
  public var keyName: String?
  /// Whether users can log in with tokens that are signed with the service's access keys.
  public var acceptsIAMTokens: Bool?
  /// The names of the security groups; an empty list selects the default group.
  public var securityGroups: [String]?
  /// Whether the new master password is the next version of a managed secret.
  package var rotatesPassword: Bool = false
  /// Whether the endpoints lead to the primary's writer while the cluster is a secondary of a global cluster.
  package var forwardsWrites: Bool?
  package var timing = ChangeTiming.immediate
  /// Makes a new clone a branch.
  package var branch: BranchRequest?
  /// A further edit of the catalog, which the API module supplies to go with these settings.
  ///
  /// The closure receives the cluster with the settings applied. Its edit and the settings are stored atomically.
  package var edit: (@Sendable (inout Catalog, ClusterRecord) throws -> Void)?

  /// Creates settings.
  public init(
    engineVersion: String? = nil, port: Int? = nil, parameterGroup: String? = nil, backupRetentionDays: Int? = nil,
    backtrackWindowSeconds: Int? = nil, isIOOptimized: Bool? = nil, serverless: ClusterRecord.ServerlessRange? = nil,
    hasDeletionProtection: Bool? = nil, tags: [String: String]? = nil
  ) {
    (self.engineVersion, self.port, self.parameterGroup) = (engineVersion, port, parameterGroup)
    (self.backupRetentionDays, self.backtrackWindowSeconds) = (backupRetentionDays, backtrackWindowSeconds)
    (self.isIOOptimized, self.serverless) = (isIOOptimized, serverless)
    (self.hasDeletionProtection, self.tags) = (hasDeletionProtection, tags)
  }

  /// Returns the requested port, if there is one.
  func checkedPort() throws(LifecycleError) -> UInt16? {
    guard let port else { return nil }
    try Catalog.check(port, in: 1150...65535, as: "The port")
    return UInt16(port)
  }

  /// Validates the settings and writes them to a cluster; blocks.
  func apply(to cluster: inout ClusterRecord, in catalog: Catalog) throws(LifecycleError) {
    try applyVersionAndGroups(to: &cluster, in: catalog)
    if let port = try checkedPort(), port != cluster.port {
      try Self.check(port: port, of: cluster, in: catalog)
      cluster.port = port
    }
    try applySecurity(to: &cluster, in: catalog)
    if let serverless { cluster.serverless = try Self.checked(serverless) }
    cluster.backupRetentionDays = backupRetentionDays ?? cluster.backupRetentionDays
    cluster.backtrackWindowSeconds = backtrackWindowSeconds ?? cluster.backtrackWindowSeconds
    cluster.isIOOptimized = isIOOptimized ?? cluster.isIOOptimized
    cluster.hasDeletionProtection = hasDeletionProtection ?? cluster.hasDeletionProtection
    cluster.forwardsWrites = forwardsWrites ?? cluster.forwardsWrites
    cluster.annotations.tags = tags ?? cluster.annotations.tags
    cluster.endLifetimeIfKept()
    try cluster.applyTags()
    try Catalog.check(cluster.backupRetentionDays, in: 1...35, as: "The backup retention period in days")
    try Catalog.check(
      cluster.backtrackWindowSeconds, in: 0...min(3, cluster.backupRetentionDays) * 86_400,
      as: "The backtrack window in seconds, which is limited to 72 hours and to the backup retention period,")
    try cluster.checkReplication()
  }

  private func applyVersionAndGroups(to cluster: inout ClusterRecord, in catalog: Catalog) throws(LifecycleError) {
    let resumed = engineVersion == nil && timing == .withDeferred ? cluster.deferredVersion : nil
    if engineVersion != nil || resumed != nil { cluster.deferredVersion = nil }
    let version = try InstalledEngine.version(
      engineVersion, of: InstalledEngine.rdsName(of: cluster.engine), replacing: cluster.engineVersion)
    var change = resumed ?? ClusterRecord.VersionChange(version: version)
    change.clusterGroup = parameterGroup ?? change.clusterGroup
    change.instanceGroup = instanceParameterGroup ?? change.instanceGroup
    guard change.version != cluster.engineVersion else { return try cluster.setGroups(of: change, in: catalog) }
    let isRunning = cluster.phase == .created && ClusterTarget(cluster, in: catalog).shouldRun
    let requested = try InstalledEngine.find(
      rdsEngine: InstalledEngine.rdsName(of: cluster.engine), version: change.version)
    guard allowsMajorUpgrade || resumed != nil, let old = cluster.majorVersion, let new = Int(requested.majorVersion),
      new > old
    else {
      try InstalledEngine.checkChange(from: cluster.engineVersion, to: change.version, of: cluster.engine)
      try cluster.setGroups(of: change, in: catalog)
      // The change is never deferred for a cluster that is not running, because it has no server to restart.
      guard timing != .deferred || !isRunning else { return cluster.deferredVersion = .init(version: change.version) }
      cluster.engineVersion = change.version
      if isRunning, !cluster.commands.contains(.patch) { cluster.commands.append(.patch) }
      return
    }
    try catalog.checkIsAlone(cluster, toDo: "be upgraded to another major version")
    try cluster.checkIsNotImporting()
    guard isRunning, cluster.commands.isEmpty else {
      throw cluster.stateError("must be available and have an instance to be upgraded.")
    }
    // The new version's parameter groups may have parameters that the current version lacks. They are therefore only
    // validated here, on a copy of the record, and are assigned by the upgrade.
    var upgraded = cluster
    upgraded.engineVersion = change.version
    change.clusterGroup = change.clusterGroup ?? cluster.parameterGroup
    change.instanceGroup = change.instanceGroup ?? cluster.instances.lazy.compactMap(\.parameterGroup).first
    try upgraded.setGroups(of: change, in: catalog, checkingCurrent: true)
    guard timing != .deferred else { return cluster.deferredVersion = change }
    cluster.upgrade = change
    cluster.commands.append(.upgrade(to: change.version))
  }

  private func applySecurity(to cluster: inout ClusterRecord, in catalog: Catalog) throws(LifecycleError) {
    if let keyName, keyName != cluster.keyName {
      guard catalog.cluster(id: cluster.id) == nil else {
        throw LifecycleError(
          .invalidCombination, .cluster, "The key of a cluster cannot be changed. Restore it with another key.")
      }
      guard catalog.keys?[keyName] != nil else {
        throw LifecycleError(
          .invalidValue, .cluster, "The service has no key named \(keyName.prefix(64)). Start it with --key.")
      }
      cluster.keyName = keyName
    }
    if let acceptsIAMTokens { cluster.acceptsIAMTokens = acceptsIAMTokens ? true : nil }
    guard let securityGroups else { return }
    // Unknown groups, such as IDs from AWS, are accepted for a cluster on the loopback interface, where groups have no
    // effect.
    for name in securityGroups
    where !cluster.isOnLoopback && (try? catalog.securityGroup(name, in: cluster.region)) == nil {
      throw LifecycleError(
        .invalidValue, .cluster,
        "Security group \(name.prefix(255)) was not found. Create it with CreateSecurityGroup or CreateDBSecurityGroup."
      )
    }
    cluster.securityGroups = securityGroups.isEmpty ? nil : securityGroups.map { $0.lowercased() }
  }

  private static func check(port: UInt16, of cluster: ClusterRecord, in catalog: Catalog) throws(LifecycleError) {
    try catalog.checkIsAlone(cluster, toDo: "change its port")
    guard ListeningAddress.isFree(cluster.writerAddress, port) else {
      throw LifecycleError(
        .invalidValue, .cluster, "Another program listens on \(cluster.writerAddress):\(port). Choose another port.")
    }
  }

  private static func checked(_ range: ClusterRecord.ServerlessRange) throws(LifecycleError)
    -> ClusterRecord.ServerlessRange
  {
    let isInSteps = [range.minimum, range.maximum].allSatisfy { (0...256).contains($0) && ($0 * 2).rounded() == $0 * 2 }
    guard isInSteps, range.minimum <= range.maximum, range.maximum > 0 else {
      throw LifecycleError(
        .invalidValue, .cluster,
        "The capacity range \(range.minimum) to \(range.maximum) is not valid. Specify multiples of 0.5 from 0 to "
          + "256, with a maximum that is at least 0.5 and not below the minimum.")
    }
    if let seconds = range.secondsUntilPause {
      try Catalog.check(seconds, in: 1...86_400, as: "The number of seconds until a pause")
    }
    // Only a minimum of 0 allows a pause. With a higher minimum, `secondsUntilPause` is dropped instead of refused,
    // because clients send its old value again when they raise the minimum.
    return range.minimum == 0 ? range : .init(minimum: range.minimum, maximum: range.maximum)
  }
}

extension ClusterRecord {
  /// Gives the cluster and its instances the parameter groups that a change names.
  ///
  /// Unless `checkingCurrent` is set, the cluster's current group is not validated again, because an earlier release
  /// may have accepted a group that this release would refuse.
  mutating func setGroups(of change: VersionChange, in catalog: Catalog, checkingCurrent: Bool = false)
    throws(LifecycleError)
  {
    if let name = change.clusterGroup, checkingCurrent || name.lowercased() != parameterGroup {
      parameterGroup = try catalog.checkParameterGroup(name, kind: .cluster, for: self)
    }
    if let name = change.instanceGroup {
      let group = try catalog.checkParameterGroup(name, kind: .instance, for: self)
      for index in instances.indices { instances[index].parameterGroup = group }
    }
    if change.clusterGroup ?? change.instanceGroup != nil { try catalog.checkParameters(of: self) }
  }
  /// Throws if the cluster is replicated between Regions and has settings that replication does not allow.
  func checkReplication() throws(LifecycleError) {
    guard replication != nil, backtrackWindowSeconds > 0 || serverless?.minimum == 0 else { return }
    throw LifecycleError(
      .invalidCombination, .cluster,
      "Cluster \(identifier) is set up for replication between Regions, so it cannot backtrack or pause. Specify a "
        + "backtrack window of 0 and a minimum capacity of at least 0.5.")
  }
}
