import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisEncryption
import BorealisMachines
import BorealisSystem

/// Manages the encryption key, passwords, access rules and audit trail of a running cluster, and reports on them.
final class SecurityService: ClusterFeature {
  private struct State: Sendable {
    var tasks: [Task<Void, Never>] = []
    /// The cluster file whose access rules `updateAccess` has last tried to apply.
    var applied: ClusterFile?
    var accessProblems: [String] = []
    /// The process ID and volume epoch of the writer in which the database role for IAM authentication was last
    /// created.
    var preparedWriter: String?
    var revocation: KeyProviderError?
  }
  private let definition: DefinitionService
  let access: AccessService?
  private let audit: AuditTrail
  private let keys: KeyService?
  let passwords: PasswordService?
  private let state: Guarded<State>

  /// Creates the service; `stop` is called if the key has been revoked.
  init(
    _ definition: DefinitionService, _ access: AccessService?, _ audit: AuditTrail, stop: @escaping @Sendable () -> Void
  ) {
    let state = Guarded(State())
    self.definition = definition
    self.access = access
    self.audit = audit
    self.state = state
    access?.currentDefinition.current = { [store = definition.store] in store.snapshot }
    passwords = definition.engine.map { PasswordService(definition, $0) }
    keys = KeyService(definition, audit) { error in
      state.withLock { $0.revocation = error }
      stop()
    }
  }
  private var cluster: Cluster { definition.cluster }

  /// Starts the background tasks, and registers the operations and the auditing of requests in `hooks`.
  func start(with hooks: inout ManagementService.Hooks) async {
    hooks.audit = ManagementAudit(recordingIn: audit)
    definition.deployment.region?.audit.withLock { [audit = hooks.audit] in $0 = audit }
    addKeyOperations(to: &hooks)
    addAccessOperations(to: &hooks)
    if let engine = definition.engine {
      BacktrackPasswordGuard(definition: definition, engine: engine).start(with: &hooks)
    }
    await onThread { [self] in _ = updateAccess() }
    _ = await withTimeout(milliseconds: 10_000) { [self] in await reviewWriter() }
    var tasks = [Task { [audit] in await audit.keepShipping() }]
    if access != nil {
      tasks.append(definition.reviewing { [self] in await onThread { [self] in _ = updateAccess() } })
      tasks.append(definition.repeating { [self] in await reviewWriter() })
    }
    if let keys, cluster.fleet.machineKeys != nil {
      tasks.append(
        definition.repeating { [definition] in
          // This applies another host's key rotation. A failure appears in the status, and is retried.
          if await keys.isBehind { try? await definition.serialized { try await keys.follow() } }
        })
    }
    state.withLock { [tasks] in $0.tasks = tasks }
  }
  /// Cancels the background tasks, and then makes a last attempt to store the audit records in the backup destination.
  func stop() async {
    for task in state.withLock({ $0.tasks }) { task.cancel() }
    keys?.watch.stop()
    cluster.backtrackPreparation.current = nil
    // Records that cannot be stored now stay on the local disk until the next start.
    _ = await withTimeout(milliseconds: 3000) { [audit] in try? await audit.ship() }
  }
  /// Throws if the cluster has stopped because its key was revoked.
  func checkIsNotRevoked() throws(ControlError) {
    guard let error = state.withLock({ $0.revocation }) else { return }
    throw ControlError("the cluster has stopped, because its key has been denied for ten minutes: \(error)")
  }

  func described(_ status: ClusterStatus) async -> ClusterStatus {
    var (status, security) = (status, status.security ?? ClusterStatus.Security())
    let (file, accessProblems) = state.withLock { ($0.applied, $0.accessProblems) }
    let (report, rotation) = (keys?.watch.report, await passwords?.rotation)
    security.keyCheckedAt = report?.checkedAt
    security.keyProblem = report?.problem.map { "\($0)" }
    security.allowedNetworks = file?.allow
    security.acceptsIAMTokens = file?.iamCredentials != nil
    if let engine = access?.engine, file?.allow == nil {
      let host = engine.endpointHost
      let isLoopback = engine.network?.isLoopback ?? (host.hasPrefix("127.") || ["localhost", "::1"].contains(host))
      security.isOpenToAllNetworks = !isLoopback
    }
    security.nextPasswordRotation = rotation?.next
    security.previousPasswordExpires = rotation?.overlapEnds
    var problems = accessProblems + [audit.problem, await passwords?.problem].compactMap(\.self)
    problems += await keys?.problems ?? []
    // `security.problems` has the other hosts' problems, each prefixed with the host's name. Every host reports the
    // storage machines' problems, so such a problem is dropped if this host has already listed it.
    problems += (security.problems ?? []).filter { theirs in
      !problems.contains { theirs.hasSuffix($0) && $0.hasPrefix("storage") }
    }
    security.problems = problems.isEmpty ? nil : problems
    status.security = security
    return status
  }

  // MARK: Keys

  private func addKeyOperations(to hooks: inout ManagementService.Hooks) {
    @Sendable func encrypted() throws(ManagementError) -> KeyService {
      if let keys { return keys }
      throw ManagementError(
        .refused, "the cluster is not encrypted; `borealis restore --key` creates an encrypted copy")
    }
    hooks.operations[SecurityOperation.rotateKeyName] = { [definition] arguments, _ in
      try DefinitionService.check(arguments, has: [], mayHave: ["key"])
      return try await definition.serialized { try await encrypted().rotate(to: arguments["key"]) }
    }
    hooks.operations[SecurityOperation.checkKeyName] = { arguments, cluster in
      let key = arguments["key"].map { VolumeKey(name: $0, probe: arguments["probe"] ?? "") }
      do { try await encrypted().check(key) } catch { throw ManagementError(.refused, "\(error)") }
      return ["key": cluster.configuration.encryption?.keyName ?? ""]
    }
    hooks.operations[SecurityOperation.followKeyName] = { [definition] _, _ in
      // The delay lets this host receive the name of the new key from the storage machines.
      try await Task.sleep(for: .milliseconds(300))
      try await definition.serialized { try await encrypted().follow() }
      return [:]
    }
    hooks.operations[SecurityOperation.learnKeysName] = { [definition] arguments, _ in
      let names: [String] = (arguments["keys"] ?? "").split(separator: "\n").map { String($0) }
      let isForwarded: Bool = arguments["forwarded"] == "true"
      try await definition.serialized { try await encrypted().learn(names, isForwarded: isForwarded) }
      return [:]
    }
    hooks.operations[SecurityOperation.listNodeKeys.name] = { _, _ in ["keys": try await encrypted().nodeKeys()] }
    hooks.operations[SecurityOperation.raiseFormatLevel.name] = { arguments, cluster in
      let level: Int = min(arguments["level"].flatMap { Int($0) } ?? .max, FormatLevel.supported)
      try await onThread(throwing: { try cluster.raiseFormatLevel(to: level) })
      return [:]
    }
  }

  // MARK: Access

  private var machineNames: [String] {
    (definition.deployment.host?.machineNames ?? []) + (definition.deployment.region?.machineNames ?? [])
  }
  /// Applies the cluster definition's access rules to the servers, and returns an error message if that fails; blocks.
  @discardableResult
  func updateAccess() -> String? {
    guard let access else { return nil }
    var failure: String?
    let file = definition.applying.withLock { _ in
      let snapshot = definition.store.snapshot
      do { try access.update(snapshot.accepted, machines: machineNames) } catch {
        failure = "a server does not enforce the allow-list or IAM authentication: \(error)"
      }
      return snapshot.accepted
    }
    let problems = [failure, access.tokenProblem].compactMap(\.self)
    state.withLock { ($0.applied, $0.accessProblems) = (file, problems) }
    return failure
  }
  /// Creates the role for IAM authentication and continues password rotations, without resuming a paused cluster.
  ///
  /// It is called every second, so a step that fails is retried.
  func reviewWriter() async {
    guard let access, let passwords else { return }
    let address = await cluster.writerState.writer?.address
    let server = access.engine.engine.parameters.servers.first { $0.address == address && $0.isRunning }
    let writer = server.map { "\($0.pid) \(cluster.openedVolume?.epoch.value ?? 0)" }
    if writer != nil, state.withLock({ $0.applied?.iamCredentials != nil && $0.preparedWriter != writer }),
      (try? await access.engine.adapter.prepareTokenLogins(in: cluster)) != nil
    {
      state.withLock { $0.preparedWriter = writer }
    }
    await passwords.review(writer: writer, hasStaleOverlap: access.takeStaleOverlap())
  }

  private func addAccessOperations(to hooks: inout ManagementService.Hooks) {
    hooks.operations[SecurityOperation.rotateSecretName] = { [definition, passwords] arguments, _ in
      try definition.require(.passwords)
      guard let passwords else { return [:] }
      try DefinitionService.check(arguments, has: [], mayHave: ["overlap", "interval"])
      let (overlap, interval) = (
        arguments["overlap"].map { Int($0) ?? -1 }, arguments["interval"].map { Int($0) ?? -1 }
      )
      guard (0...30 * 86_400).contains(overlap ?? 0), (0...1000 * 86_400).contains(interval ?? 0) else {
        throw ManagementError(
          .invalidArgument, "the overlap must be at most 30 days, and the interval at most 1000 days")
      }
      let behind = try await definition.serialized {
        try await interval == 0
          ? passwords.removeSchedule() : passwords.rotate(overlap: overlap ?? 0, interval: interval)
      }
      var results = ["behind": behind.joined(separator: ",")]
      let rotation = await passwords.rotation
      (results["overlapEnds"], results["next"]) = (rotation?.overlapEnds.map(utc), rotation?.next.map(utc))
      return results
    }
    hooks.operations[SecurityOperation.copySecretsName] = { [definition] _, _ in
      await definition.deployment.host?.copySecretsNow()
      return [:]
    }
  }
  /// Applies new rules to the running servers, or restores the former ones and throws; blocks.
  func tryAccess(_ file: ClusterFile, replacing old: ClusterFile) throws {
    do { try access?.update(file, machines: machineNames) } catch {
      // If the former rules cannot be restored, the periodic `updateAccess` retries and reports the failure.
      try? access?.update(old, machines: machineNames)
      throw error
    }
  }
}
