import Borealis
import BorealisClusterDirectory
import BorealisPostgreSQL
import BorealisSystem

// Upgrades PostgreSQL to another major version in the writer's process. The test of the upgrade on a clone, which comes
// first, is in `EngineUpgrade`.
extension EngineService {
  func upgrade(_ arguments: [String: String]) async throws -> [String: String] {
    try definition.require(.majorUpgrade)
    guard let postgreSQL = engine.engine as? PostgreSQLEngine else { return [:] }
    guard let version = Int(arguments["version"] ?? ""), PostgreSQLInstallation.versions.contains(version) else {
      let range = PostgreSQLInstallation.versions
      throw ManagementError(
        .invalidArgument, "the major version must be from \(range.lowerBound) to \(range.upperBound)")
    }
    let from = try await checkUpgrade(to: version, postgreSQL)
    guard arguments["check"] == nil else { return ["from": "\(from)"] }
    let (snapshot, name) = (arguments["snapshot"], engine.cluster)
    if snapshot != nil {
      // The snapshot is the only way back, and the upgraded volume can no longer repair it.
      try await cluster.verifyLatestBackup()
      // The snapshot needs all commits in the backup, and archiving most of them now shortens the downtime.
      try await cluster.archive()
      // A slot can have fallen behind meanwhile.
      try await checkSlots(to: version, postgreSQL)
    }
    guard let writer = await localInstances().first(where: \.isWriter) else {
      throw ManagementError(.refused, "the writer has moved; try again")
    }
    let (stoppedAt, isUpgraded) = (Guarded(ContinuousClock.now), Guarded(false))
    do {
      try await cluster.withStoppedServers(for: "the upgrade to PostgreSQL \(version)") {
        stoppedAt.withLock { $0 = .now }
      } body: { [cluster] volume in
        if let snapshot { try await cluster.snapshot(snapshot) }
        try await onThread(throwing: {
          try postgreSQL.upgrade(volume, of: name, on: InstanceIdentifier(writer.identifier), to: version) {
            cluster.showProgress($0)
          }
        })
        isUpgraded.withLock { $0 = true }
      }
    } catch {
      let outcome =
        isUpgraded.withLock { $0 }
        ? "The data has been upgraded, but the writer has not started; `borealis events` shows its progress."
        : "`borealis status` shows the version that runs; an upgrade that did not finish has changed no data."
      throw ManagementError(.failed, "\(ManagementError(error))\n\(outcome)")
    }
    let milliseconds = Int((.now - stoppedAt.withLock { $0 }) / .milliseconds(1))
    cluster.post(.engineUpgraded, "the database was upgraded from PostgreSQL \(from) to \(version)")
    var results = ["milliseconds": "\(milliseconds)"]
    do {
      try await withAdmin(postgreSQL) { [cluster] in try $0.analyze { cluster.showProgress($0) } }
      try await awaitInstances()
    } catch { results["warning"] = "the upgrade is complete, but run ANALYZE and check the readers: \(error)" }
    return results
  }

  /// Returns the current major version, or throws if the cluster cannot be upgraded.
  private func checkUpgrade(to version: Int, _ postgreSQL: PostgreSQLEngine) async throws -> Int {
    // A cluster in a blue/green deployment may be upgraded only while the deployment is being created (`isReady` is
    // false), because upgrading the green cluster is a step of that creation.
    let directory = definition.store.directory
    if try await onThread(throwing: { try BlueGreen.Record.load(from: directory) })?.isReady == true {
      throw ManagementError(
        .refused, "the cluster is part of a blue/green deployment; run `borealis blue-green finish` first")
    }
    try await cluster.resume()
    let (from, obstacles) = try await withAdmin(postgreSQL) { (try $0.majorVersion(), try $0.obstaclesToUpgrade()) }
    guard from < version else {
      throw ManagementError(
        .refused,
        "the database has version \(from), and can only be upgraded to a later one; a backtrack or a restore undoes "
          + "an upgrade")
    }
    guard obstacles.isEmpty else { throw ManagementError(.refused, obstacles.joined(separator: "\n")) }
    try await performInAllRegions(Step(kind: .findVersion, number: version))
    let problem: String? = try await onThread(throwing: { [name = engine.cluster] in
      try postgreSQL.writerObstacle(of: name) ?? postgreSQL.reasonToYield(newDatabaseOf: .find(version: version))
    })
    if let problem { throw ManagementError(.refused, problem) }
    try await checkSlots(to: version, postgreSQL)
    let (parameters, places) = (postgreSQL.parameters.current, PostgreSQLInstallation.places)
    let unsupported = try await onThread(throwing: {
      try PostgreSQLInstallation.find(version: version).unsupported(among: parameters, in: places)
    })
    guard unsupported.isEmpty else {
      let lines = unsupported.map {
        "PostgreSQL \(version) does not accept the parameter \($0); remove it with `borealis parameters DIRECTORY reset \($0)`"
      }
      throw ManagementError(.refused, lines.joined(separator: "\n"))
    }
    return from
  }
  private func checkSlots(to version: Int, _ postgreSQL: PostgreSQLEngine) async throws {
    let obstacles: [String] = try await withAdmin(postgreSQL) {
      try $0.obstaclesInSlots(toUpgradeTo: .find(version: version), parameters: postgreSQL.parameters.current)
    }
    guard obstacles.isEmpty else { throw ManagementError(.refused, obstacles.joined(separator: "\n")) }
  }
  private func withAdmin<T: Sendable>(
    _ postgreSQL: PostgreSQLEngine, _ body: @escaping @Sendable (AdminClient) throws -> T
  )
    async throws -> T
  {
    guard await localInstances().contains(where: \.isWriter),
      let address = await cluster.writerState.writer?.address
    else { throw ManagementError(.refused, "this cluster has no writer; in a global database, use the primary Region") }
    return try await onThread(throwing: { [name = engine.cluster] in
      try body(AdminClient(postgreSQL, cluster: name, at: address))
    })
  }
}
