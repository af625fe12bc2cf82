public import Borealis
public import BorealisClusterDirectory
public import BorealisMachines
import BorealisMetrics
import BorealisSystem

// The Swift equivalents of the `borealis` commands. Most of them throw a `ControlError` unless the cluster's
// configuration contains a `Directory`.
extension Deployment {
  /// The service that adds and removes instances and endpoints, saves those changes, and forwards requests to other
  /// hosts.
  public var management: ManagementService { get throws(ControlError) { try requireOwner().management } }
  /// The cluster's directory.
  public var directory: String { get throws(ControlError) { try requireOwner().directory } }
  /// The current settings; the call reads `cluster.json`.
  public var settings: ClusterFile { get throws(ControlError) { try ClusterFile.existing(in: directory) } }
  private func requireOwner() throws(ControlError) -> Owner {
    guard let owner else { throw ControlError("this operation needs a `Directory` in the cluster's configuration") }
    return owner
  }
  /// Waits until the cluster has stopped, for example after `borealis down`, and throws if a failure has stopped it.
  public func waitUntilStopped() async throws { try await requireOwner().task.value }

  /// Returns the status, as `borealis status --json` prints it.
  public func status() async throws -> ClusterStatus {
    guard case .status(let status)? = try await owner?.management.handle(.status) else {
      return try await primary.status()
    }
    return status
  }
  /// Applies all changes that `edit` makes to the settings, or none of them if one is refused.
  @discardableResult
  public func change(_ edit: @escaping @Sendable (inout ClusterFile) -> Void) async throws -> SettingsChange {
    try await onThread(throwing: { try SettingsChange(in: directory, edit) })
  }
  /// Changes settings by their names, as in `set(["backupDays": "7", "parameters.work_mem": "64MB"])`.
  @discardableResult
  public func set(_ texts: KeyValuePairs<String, String>) async throws -> SettingsChange {
    try await onThread(throwing: { try SettingsChange(in: directory, assigning: texts.map { ($0, $1) }) })
  }
  /// Restarts an instance in its current role, on whichever host it runs.
  public func reboot(_ instance: InstanceIdentifier) async throws {
    guard let owner else { return try await primary.reboot(instance) }
    _ = try await owner.management.perform(.reboot(instance.name))
  }
  /// Restarts the servers that have yet to apply a new minor version or changed parameters, and returns what was done.
  ///
  /// With `isForced`, all servers are restarted. `patience` is the time for which the writer's restart waits for long
  /// transactions.
  @discardableResult
  public func patch(isForced: Bool = false, patience: Duration = .seconds(60)) async throws -> [String] {
    let operation = EngineOperation.patch(isForced: isForced, transactionWaitSeconds: Int(patience.components.seconds))
    return try await perform(operation, needing: .patches)["done"]?.split(separator: "\n").map(String.init) ?? []
  }
  /// Upgrades PostgreSQL in place after a rehearsal on a clone, and returns the name of the pre-upgrade snapshot.
  ///
  /// The rehearsal needs the `borealis` program, in the directory of the running executable or in the search path.
  @discardableResult
  public func upgrade(toMajorVersion version: Int, onProgress: @escaping @Sendable (String) -> Void = { _ in })
    async throws -> String
  {
    try await onThread(throwing: {
      let report = try EngineUpgrade(directory, to: version, onProgress: onProgress).run()
      if let warning = report.warning { onProgress("warning: " + warning) }
      return report.snapshot
    })
  }

  /// Returns the password of the superuser, or of the master user of MySQL and MariaDB.
  public func password() async throws -> String {
    try settings.require(.passwords)
    return try await onThread(throwing: { try ServerEngine(settings, in: directory)?.password() ?? "" })
  }
  /// Generates a new password, keeps the previous one valid for `overlap`, and repeats that at an optional interval.
  ///
  /// - Returns: The hosts that have not received the password yet.
  @discardableResult
  public func rotatePassword(overlap: Duration = .zero, every interval: Duration? = nil) async throws -> [String] {
    let operation = SecurityOperation.rotateSecret(
      overlapSeconds: Int(overlap.components.seconds), intervalSeconds: interval.map { Int($0.components.seconds) })
    return listed(try await perform(operation, needing: .passwords)["behind"] ?? "")
  }
  /// Performs one step of replacing the certificate authority of the servers.
  ///
  /// The step `start` adds a new authority, `switch` signs the certificates with it, and `finish` removes the old one.
  ///
  /// - Returns: The hosts that have not received the change yet.
  @discardableResult
  public func rotateAuthority(step: String) async throws -> [String] {
    listed(try await perform(SecretOperation.rotate(authority: step), needing: .passwords)["behind"] ?? "")
  }
  /// Wraps the data keys with another key, or with the newest version of the current one.
  ///
  /// - Returns: The hosts and storage nodes that still need the former key at their next start.
  @discardableResult
  public func rotateKey(to key: (any KeyProvider)? = nil) async throws -> [String] {
    if let key {
      try await onThread(throwing: {
        var objects = ProgramObjects.of(try directory)
        objects?.add([key])
        objects?.assign(to: try directory)
      })
    }
    return listed(try await perform(SecurityOperation.rotateKey(to: key?.name), needing: .encryption)["behind"] ?? "")
  }
  private func perform(_ operation: ManagementOperation, needing feature: Feature) async throws -> [String: String] {
    try settings.require(feature)
    return try await management.perform(operation)
  }

  /// Returns the audit records from `time` (in nanoseconds since 1970) onward, and throws if some cannot be read.
  public func auditRecords(since time: UInt64 = 0) async throws -> [AuditRecord] {
    var problems: [String] = []
    let trail = try await onThread(throwing: { try AuditTrail(settings, in: directory) })
    try await trail.ship()
    let records = try await trail.records(since: time) { problems.append($0) }
    guard problems.isEmpty else { throw ControlError(problems.joined(separator: "; ")) }
    return records
  }
  /// Returns the average number of active sessions of an instance of this host during the last `span`.
  ///
  /// A `span` of more than seven days is treated as seven days.
  public func load(of instance: InstanceIdentifier, during span: Duration = .seconds(60)) async throws
    -> (byWait: [String: Double], byStatement: [String: Double])
  {
    try await onThread(throwing: {
      let now = Int(SystemClock.wallClock / 1_000_000_000)
      let seconds = max(1, min(Int(span.components.seconds), ActivityHistory.retention))
      let profile = ActivityHistory(ofClusterIn: try directory)
        .profile(of: instance.name, during: now - seconds..<now, period: seconds, now: now)
      func loads(_ key: (ActiveSession) -> String) -> [String: Double] {
        Dictionary(profile.groups(by: key).map { ($0.key, $0.load) }) { $1 }
      }
      return (loads(\.wait), loads(LoadDimension.statement.value))
    })
  }
}
