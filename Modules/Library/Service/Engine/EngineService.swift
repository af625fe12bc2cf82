import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisMachines
import BorealisPostgreSQL
import BorealisSystem

/// Reports the versions of a cluster's servers, and coordinates patches and major upgrades on all hosts and Regions.
///
/// A *patch* restarts servers to apply an installed minor version or pending parameters.
final class EngineService: ClusterFeature {
  /// One step of a patch or an upgrade, which the coordinating process sends to hosts and Regions.
  struct Step: Sendable {
    /// What a step does.
    ///
    /// `trial` tests the patch on a temporary reader. `writer` and `readers` restart those instances, and `restart`
    /// makes a Region perform both of these steps. `findVersion` checks that a major version is installed.
    enum Kind: String { case trial, writer, readers, restart, findVersion }
    var kind: Kind
    /// Whether the step runs even if the servers have no pending change.
    var isForced = false
    /// The argument of the step.
    ///
    /// For `writer` and `restart`, it is the time in seconds to wait for long transactions to end before the writer
    /// restarts. For `findVersion`, it is the major version to look for.
    var number = 0

    var arguments: [String: String] { ["kind": kind.rawValue, "force": "\(isForced)", "number": "\(number)"] }
    func with(_ kind: Kind) -> Step { Step(kind: kind, isForced: isForced, number: number) }
  }
  /// What `pendingRestart` lists for a server that was started with another class or capacity range.
  private static let pendingClass = "the instance class"

  let definition: DefinitionService
  let engine: ServerEngine
  /// The operation that this process coordinates now.
  private let running = Guarded<String?>(nil)
  var cluster: Cluster { definition.cluster }

  init?(_ definition: DefinitionService) {
    guard let engine = definition.engine else { return nil }
    self.definition = definition
    self.engine = engine
  }

  func start(with hooks: inout ManagementService.Hooks) async {
    hooks.operations[EngineOperation.patchName] = { [self] arguments, _ in
      try DefinitionService.check(arguments, has: ["force", "patience"])
      try definition.require(.patches)
      let step = Step(
        kind: .trial, isForced: arguments["force"] == "true", number: Int(arguments["patience"] ?? "") ?? 0)
      return ["done": try await exclusively("a patch") { try await patch(step) }.joined(separator: "\n")]
    }
    hooks.operations[EngineOperation.upgradeName] = { [self] arguments, _ in
      try DefinitionService.check(arguments, has: ["version"], mayHave: ["check", "snapshot"])
      return try await exclusively("an upgrade") { try await upgrade(arguments) }
    }
    hooks.operations[EngineOperation.hostStepName] = handler { [self] in try await performOnThisHost($0) }
    let inRegion = RegionOperation(handler { [self] in try await performInThisRegion($0) })
    definition.deployment.region?.operations.withLock { $0[EngineOperation.regionStepName] = inRegion }
  }
  private func handler(_ body: @escaping @Sendable (Step) async throws -> [String]) -> ManagementOperation.Handler {
    { arguments, _ in
      try DefinitionService.check(arguments, has: ["kind", "force", "number"])
      guard let kind = Step.Kind(rawValue: arguments["kind"] ?? ""), let number = Int(arguments["number"] ?? "") else {
        throw ManagementError(.invalidArgument, "this release does not know that step")
      }
      return [
        "done": try await body(Step(kind: kind, isForced: arguments["force"] == "true", number: number)).joined(
          separator: "\n")
      ]
    }
  }
  private func exclusively<T>(_ what: String, _ body: () async throws -> T) async throws -> T {
    let other = running.withLock { running in
      defer { running = running ?? what }
      return running
    }
    if let other { throw ManagementError(.refused, "\(other) is in progress; `borealis status` shows its progress") }
    defer {
      running.withLock { $0 = nil }
      cluster.showProgress(nil)
    }
    return try await body()
  }

  // MARK: Versions

  func described(_ status: ClusterStatus) async -> ClusterStatus {
    await onThread { [engine] in
      var status = status
      for server in engine.engine.parameters.servers {
        guard let i = status.instances.firstIndex(where: { $0.identifier == server.instance.name }) else { continue }
        status.instances[i].engineVersion = server.version
        status.instances[i].pendingEngineVersion = server.installedVersion().flatMap { $0 == server.version ? nil : $0 }
        if let problems = (server as? PostgreSQLServer)?.indexProblems.withLock({ $0 }) {
          status.instances[i].indexProblems = problems.invalid.isEmpty ? nil : problems.invalid
          status.instances[i].databaseRestrictions = problems.restrictions.isEmpty ? nil : problems.restrictions
        }
        // A changed instance class needs a restart. For a managed cluster, the API service performs it without a patch.
        guard engine.network == nil, let size = try? BuiltInScalers.capacity(named: status.instances[i].size),
          size.bounds != server.startBounds, status.instances[i].pendingRestart?.contains(Self.pendingClass) != true
        else { continue }
        status.instances[i].pendingRestart = (status.instances[i].pendingRestart ?? []) + [Self.pendingClass]
      }
      status.addDefinitionProblems((engine.engine as? PostgreSQLEngine)?.notesOnOmittedParameters ?? [])
      if let problem = (engine.engine as? PostgreSQLEngine)?.versionProblem(of: engine.cluster) {
        let hasWriter: Bool = status.instances.contains { one in
          one.isWriter && engine.engine.parameters.servers.contains { $0.instance.name == one.identifier }
        }
        let subject: String = hasWriter ? EngineOperation.unrestartable : "a new writer would not start on this machine"
        status.addDefinitionProblems(["\(subject): \(problem)"])
      }
      return status
    }
  }
  /// Returns the instances of this host, with what they would apply at a restart.
  func localInstances() async -> [ClusterStatus.Instance] {
    var status = await cluster.status()
    let pending = engine.engine.parameters.pendingRestart
    for i in status.instances.indices { status.instances[i].pendingRestart = pending[status.instances[i].identifier] }
    return await described(status).instances
  }

  // MARK: Hosts and Regions

  /// Performs a step in each Region, the primary last, and passes each Region's lines of output to `onDone`.
  func performInAllRegions(_ step: Step, onDone: ([String]) -> Void = { _ in }) async throws {
    guard let region = definition.deployment.region else { return onDone(try await performInThisRegion(step)) }
    for name in region.regionsInPatchOrder {
      cluster.showProgress("\(step.kind == .restart ? "patching" : "checking") Region \(name)")
      let operation = ManagementOperation(EngineOperation.regionStepName, arguments: step.arguments)
      let lines = try await Self.at("Region \(name)") {
        try await name == region.name ? performInThisRegion(step) : Self.lines(region.perform(operation, in: name))
      }
      onDone(lines)
    }
  }
  private func performInThisRegion(_ step: Step) async throws -> [String] {
    defer { if running.withLock({ $0 == nil }) { cluster.showProgress(nil) } }
    guard step.kind == .restart else { return try await performOnAllHosts(step) }
    // Restarting the writer also restarts its readers, so they are forced to restart only if no writer was restarted.
    let done = try await performOnAllHosts(step.with(.writer))
    return try await done + performOnAllHosts(Step(kind: .readers, isForced: step.isForced && done.isEmpty))
  }
  private func performOnAllHosts(_ step: Step) async throws -> [String] {
    guard let host = definition.deployment.host else { return try await performOnThisHost(step) }
    var done = try await Self.at("host \(host.name)") { try await performOnThisHost(step) }
    let operation = ManagementOperation(EngineOperation.hostStepName, arguments: step.arguments)
    for (name, result) in await host.performOnOtherHosts(within: 86_400_000, { _ in operation }) {
      done += try await Self.at("host \(name)") { try Self.lines(result.get()) }
    }
    return done
  }
  private func performOnThisHost(_ step: Step) async throws -> [String] {
    defer { if running.withLock({ $0 == nil }) { cluster.showProgress(nil) } }
    switch step.kind {
    case .trial: return try await tryReader(isForced: step.isForced)
    case .writer: return try await restartWriter(isForced: step.isForced, timeout: .seconds(min(86_400, step.number)))
    case .readers, .restart: return try await restartReaders(isForced: step.isForced)
    case .findVersion:
      let found = try await onThread(throwing: { try PostgreSQLInstallation.find(version: step.number) })
      guard Files.isExecutable(found.directory + "/pg_upgrade") else {
        throw ManagementError(.refused, "\(found) has no pg_upgrade; install the complete server package")
      }
      return []
    }
  }
  private static func lines(_ results: [String: String]) -> [String] {
    results["done"]?.split(separator: "\n").map(String.init) ?? []
  }
  /// Adds the name of a host or a Region to the lines and to the error of `body`.
  private static func at(_ place: String, _ body: () async throws -> [String]) async throws -> [String] {
    do { return try await body().map { "\(place): \($0)" } } catch {
      let error = ManagementError(error)
      throw ManagementError(error.code, "\(place): \(error)")
    }
  }
}

extension ClusterStatus {
  /// Adds sentences that `borealis status` shows and that `borealis check` reports.
  mutating func addDefinitionProblems(_ problems: [String]) {
    if !problems.isEmpty { definitionProblems = (definitionProblems ?? []) + problems }
  }
}
