import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisDatabaseServer
import BorealisSystem

/// The operations of `borealis secrets`, which run on the writer's host.
///
/// Their result `behind` names the hosts that have not received the change, separated by commas.
package enum SecretOperation {
  fileprivate static let (passwordName, authorityName) = ("rotate-password", "rotate-authority")

  /// Gives the superuser a password, which is generated if it is nil.
  package static func rotate(password: String?) -> ManagementOperation {
    ManagementOperation(passwordName, arguments: password.map { ["password": $0] } ?? [:], runsOnWriterHost: true)
  }
  /// Takes a step of replacing the certificate authority of the servers.
  ///
  /// The step `start` adds a new authority, `switch` signs with it, and `finish` removes the old one.
  package static func rotate(authority step: String) -> ManagementOperation {
    ManagementOperation(authorityName, arguments: ["step": step], runsOnWriterHost: true)
  }
}

// Rotates the superuser's password and maintains the certificates of a running cluster with a server engine.
extension DefinitionService {
  /// Registers the operations; `confirm` checks that a new certificate authority is in effect.
  func addSecretOperations(
    to hooks: inout ManagementService.Hooks, _ passwords: PasswordService?,
    confirm: @escaping @Sendable () async throws -> Void
  ) {
    hooks.operations[SecretOperation.passwordName] = { [self] arguments, _ in
      let (engine, wanted) = (try serverEngine(), arguments["password"])
      guard arguments.keys.allSatisfy({ $0 == "password" }) else {
        throw ManagementError(.invalidArgument, "the only argument of this operation is 'password'")
      }
      try Self.check(password: wanted)
      try await serialized { [cluster] in
        // If there is a writer, and a rotation schedule or an overlap was configured, `passwords` makes the change, so
        // that it records the time of the rotation.
        guard let passwords, await passwords.rotation != nil, await cluster.writerState.writer != nil else {
          return try await engine.changePassword(to: wanted, in: cluster)
        }
        try await passwords.set(
          wanted ?? ServerDirectories.randomPassword(), of: engine.engine.options.superuser)
      }
      cluster.post(.passwordRotated, "the superuser has a new password")
      return ["behind": await distributeSecrets(within: .seconds(30)).joined(separator: ",")]
    }
    hooks.operations[SecretOperation.authorityName] = { [self] arguments, _ in
      let engine = try serverEngine()
      guard let step = arguments["step"], arguments.count == 1, ["start", "switch", "finish"].contains(step) else {
        throw ManagementError(.invalidArgument, "the step must be start, switch or finish")
      }
      // This resumes a paused cluster, and waits for a failover to end.
      _ = try await cluster.writer.withoutLoneSettings.rows("select 1")
      guard await cluster.writerState.writer?.address != nil || deployment.host == nil && deployment.region == nil
      else {
        throw ManagementError(
          .refused,
          "this directory does not run the writer; run the command again, in the primary Region if there are several")
      }
      try await serialized {
        try await onThread(throwing: { try engine.engine.rotateAuthority(step, of: engine.cluster) })
      }
      await reviewCertificates(engine, now: true)
      cluster.post(
        .authorityRotated, "the rotation of \(engine.kind.title)'s certificate authority has reached the step '\(step)'"
      )
      let behind: [String] = await distributeSecrets(within: .seconds(30))
      try await confirm()
      return ["behind": behind.joined(separator: ",")]
    }
  }
  static func check(password: String?) throws(ManagementError) {
    guard let password else { return }
    guard (1...1000).contains(password.utf8.count), password.unicodeScalars.allSatisfy({ $0.value >= 32 }) else {
      throw ManagementError(.invalidArgument, "the password must have 1 to 1000 bytes, and no control characters")
    }
  }
  private func serverEngine() throws(ManagementError) -> ServerEngine {
    try require(.passwords)
    guard let engine else { throw ManagementError(.refused, "the cluster has no database server") }
    return engine
  }
  /// Asks the other hosts to copy the secrets, and returns the names of those that have not done so within `time`.
  func distributeSecrets(within time: Duration) async -> [String] {
    await distribute()
    let deadline = ContinuousClock.now + time
    while true {
      // The replies are not needed, because `hostsWithOtherSecrets` finds the hosts whose copy has failed.
      _ = await deployment.host?.performOnOtherHosts { _ in SecurityOperation.copySecrets }
      let behind = await deployment.host?.hostsWithOtherSecrets() ?? []
      guard !behind.isEmpty, .now < deadline, (try? await Task.sleep(for: .milliseconds(100))) != nil else {
        return behind
      }
    }
  }

  /// Keeps the names of all machines in the servers' certificates, and warns before the certificate authority expires.
  ///
  /// Unless `isUrgent` is set, the call does nothing within three seconds of the previous review.
  func reviewCertificates(_ engine: ServerEngine, now isUrgent: Bool = false) async {
    let isDue = state.withLock { state in
      guard isUrgent || SystemClock.now >= state.nextCertificateCheck else { return false }
      state.nextCertificateCheck = SystemClock.now.advanced(byMilliseconds: 3000)
      return true
    }
    guard isDue else { return }
    await onThread { [self] in
      let snapshot = store.snapshot
      let network = engine.network.map { (try? ManagedNetwork.load(from: store.directory)) ?? $0 }
      let names =
        snapshot.accepted.knownServerNames + snapshot.definition.serverNames + (deployment.host?.machineNames ?? [])
        + (deployment.region?.machineNames ?? []) + (network?.certificateNames ?? [])
      do throws(ServerError) {
        try engine.engine.updateCertificates(of: engine.cluster, names: names)
        report(nil, of: .certificates)
      } catch { report("the servers' certificates could not be issued again: \(error)", of: .certificates) }
      let signing = Certificate.all(in: Files.text(of: engine.engine.authorityFile(of: engine.cluster)) ?? "").first
      let problem = signing.flatMap { Certificate.warning(about: $0.expiry) }.map {
        "the certificate authority of \(engine.kind.title) \($0); replace it with `borealis secrets rotate-authority`"
      }
      report(problem, of: .authority)
    }
  }
}

extension ServerEngine {
  /// Gives the superuser a password, which is generated if it is nil, and stores it.
  func changePassword(to wanted: String?, in running: Cluster) async throws {
    // This resumes a paused cluster, and waits for a failover to end.
    _ = try await running.writer.withoutLoneSettings.rows("select 1")
    let change = try await onThread(throwing: { try engine.passwordChange(to: wanted) })
    do throws(SQLError) { try await run(passwordChange: change.statement, in: running) } catch {
      // The error's full description contains the statement, and so may contain the password.
      throw ManagementError(.failed, "the password change did not complete: \(error.message); run the command again")
    }
    try await onThread(throwing: { try engine.store(password: change.password, of: cluster) })
  }
}
