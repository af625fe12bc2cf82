import Borealis
import BorealisPostgreSQL
import BorealisSystem

// Applies a *patch*, which restarts servers with the installed minor version and the pending parameters.
//
// The writer restarts in place. A failover would be no faster, because promoting a reader also restarts its server. A
// restart in place needs no reader, and leaves every instance in its role.
extension EngineService {
  /// The time that the readers may take to start.
  private static let readerTimeout = Duration.seconds(600)
  /// The time that another machine may take to report a version that has just been installed.
  private static let reportDelay: Duration = .seconds(15)

  /// Tests the patch with a temporary reader on each host that needs it, then restarts the instances, and returns what
  /// was done.
  func patch(_ step: Step) async throws -> [String] {
    var done: [String] = []
    do { try await performInAllRegions(step.with(.trial)) { done += $0 } } catch {
      throw ManagementError(.refused, "\(ManagementError(error))\nNo instance was restarted.")
    }
    guard !done.isEmpty else { return [] }
    do { try await performInAllRegions(step.with(.restart)) { done += $0 } } catch {
      throw ManagementError(
        .failed,
        "\(ManagementError(error))\n`borealis status` shows which instances are patched; run the command again to "
          + "continue.")
    }
    cluster.post(.patched, "the patch is complete: " + done.joined(separator: "; "))
    return done
  }

  func tryReader(isForced: Bool) async throws -> [String] {
    // This applies the latest cluster definition first, so that a change that was just made counts as pending.
    await definition.apply()
    let instances = await localInstances()
    guard isForced || instances.contains(where: \.needsPatch) else { return [] }
    if instances.contains(where: \.isWriter) { try await checkVersionOfWriter() }
    cluster.showProgress("trying the change on a temporary reader")
    try await cluster.resume()
    do { try await cluster.tryReader() } catch {
      throw ManagementError(.refused, "the temporary reader has failed: \(error)")
    }
    return ["a temporary reader has started and answered a query"]
  }

  /// Throws if the writer would not start with the installed version, which a reader does not reveal.
  private func checkVersionOfWriter() async throws {
    guard let postgreSQL = engine.engine as? PostgreSQLEngine, engine.standbySource == nil else { return }
    let deadline: ContinuousClock.Instant = .now + Self.reportDelay
    while let problem = await onThread({ [name = engine.cluster] in postgreSQL.versionProblem(of: name) }) {
      guard .now < deadline, postgreSQL.reasonToYieldWriter(of: engine.cluster) != nil else {
        throw ManagementError(.refused, problem)
      }
      cluster.showProgress("waiting for another zone to report the new version")
      try await Task.sleep(for: .milliseconds(250))
    }
  }

  func restartWriter(isForced: Bool, timeout: Duration) async throws -> [String] {
    guard let writer = await localInstances().first(where: \.isWriter), isForced || writer.needsPatch
    else { return [] }
    let deadline = ContinuousClock.now + timeout
    while timeout > .zero, let ids = await definition.askWriter(engine.adapter.longTransactionsQuery), !ids.isEmpty {
      let list = ids.prefix(10).map { "\($0[0])" }.joined(separator: ", ")
      guard .now < deadline else {
        throw ManagementError(
          .refused,
          "the writer was not restarted, because the connections \(list) have long transactions; let them finish, or "
            + "use --patience 0 to roll them back")
      }
      cluster.showProgress("waiting for the long transactions of the connections \(list)")
      try await Task.sleep(for: .milliseconds(250))
    }
    return [try await restart(writer)]
  }

  func restartReaders(isForced: Bool) async throws -> [String] {
    var done: [String] = []
    try await awaitInstances()
    for reader in await localInstances() where reader.isReader && (isForced || reader.needsPatch) {
      done.append(try await restart(reader))
    }
    return done
  }
  /// Waits until no instance is restarting or failed, because a restart of the writer can also restart its readers.
  func awaitInstances() async throws {
    let deadline = ContinuousClock.now + Self.readerTimeout
    while let late = await cluster.status().instances.first(where: { [.changing, .failed].contains($0.state) }) {
      guard .now < deadline else {
        throw ManagementError(.failed, "\(late.identifier) has not started again; `borealis events` shows why")
      }
      cluster.showProgress("waiting for \(late.identifier)")
      try await Task.sleep(for: .milliseconds(50))
    }
  }

  private func restart(_ instance: ClusterStatus.Instance) async throws -> String {
    cluster.showProgress("restarting \(instance.identifier)")
    try await cluster.reboot(InstanceIdentifier(instance.identifier))
    let changes = (instance.pendingEngineVersion.map { ["version \($0)"] } ?? []) + (instance.pendingRestart ?? [])
    return "\(instance.role) \(instance.identifier) was restarted"
      + (changes.isEmpty ? "" : " to apply \(changes.joined(separator: ", "))")
  }
}

extension ClusterStatus.Instance {
  fileprivate var needsPatch: Bool { pendingEngineVersion != nil || pendingRestart != nil }
}
