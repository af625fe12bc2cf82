import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisPostgreSQL
import BorealisSystem
import Foundation

/// The parameters of a cluster, as `borealis parameters` receives them.
package struct ParameterReport: Codable, Sendable {
  /// The revision of the cluster definition, or nil if the cluster is not running.
  package var revision: Int?
  /// The parameters that all hosts and Regions share.
  package var parameters: [String: String]
  /// The parameters that apply only to this cluster directory, where they override `parameters`.
  package var localParameters: [String: String]
  /// The parameters for which the writer uses a value from `ALTER SYSTEM` instead.
  package var overridden: [String] = []
  /// The values that the running database has taken from the source of a standby cluster.
  package var adopted: [String: String]?

  /// Describes the parameters of a file.
  package init(_ file: ClusterFile, revision: Int? = nil) {
    self.revision = revision
    parameters = file.parameters ?? [:]
    localParameters = file.localParameters ?? [:]
  }
  /// Reads the results of `request`.
  package init(_ results: [String: String]) throws {
    self = try JSONDecoder().decode(Self.self, from: Data((results["report"] ?? "").utf8))
  }

  static let operationName = "parameters"
  /// The operation that reports the parameters.
  package static let request: ManagementOperation = ManagementOperation(operationName)
  /// Returns the operation that applies `changes`, in which nil resets a parameter.
  package static func operation(changing changes: [String: String?]) -> ManagementOperation {
    var values: [String: String] = [:]
    for (name, value) in changes {
      values["parameters." + name.lowercased()] = value.map { StoredJSON.encode($0) } ?? "null"
    }
    return ManagedOperation.set(values)
  }
  /// Converts the arguments that release 0.6.0 sends to JSON values by setting, such as `parameters.work_mem`.
  ///
  /// A parameter that is reset has the value `null`.
  static func changes(in arguments: [String: String]) throws(ManagementError) -> [String: String] {
    var changes: [String: String] = [:]
    for (argument, value) in arguments {
      let words = argument.split(separator: " ", maxSplits: 1)
      guard words.count == 2, words[0] == "set" || words[0] == "reset" else {
        throw ManagementError(.invalidArgument, "the operation '\(operationName)' has no argument '\(argument)'")
      }
      changes["parameters." + words[1].lowercased()] = words[0] == "set" ? StoredJSON.encode(value) : "null"
    }
    return changes
  }
}

// Validates changes of parameters, which become a revision only after a temporary server has started with them.
extension DefinitionService {
  /// The milliseconds before a failed check of parameters is retried, and between checks of the password.
  private static let rechecking: UInt64 = 60_000

  func parameterReport() async -> ParameterReport {
    let snapshot = await snapshot()
    var report = ParameterReport(snapshot.accepted, revision: snapshot.definition.revision)
    report.adopted = (engine?.engine as? PostgreSQLEngine)?.adoptedParameters
    let parameters = snapshot.accepted.engineParameters
    // A paused cluster is not queried, because the query would resume it.
    guard !parameters.isEmpty, let query = engine?.adapter.overriddenParametersQuery,
      await cluster.status().instances.allSatisfy({ $0.state != .paused })
    else {
      return report
    }
    let rows = await askWriter(query)
    report.overridden = (rows ?? []).compactMap { try? $0.get(0, as: String.self) }.filter { parameters[$0] != nil }
    return report
  }
  /// Runs a query on the writer, or returns nil if no writer responds within five seconds.
  func askWriter(_ sql: String) async -> [SQLRow]? {
    await withTimeout(milliseconds: 5000) { [cluster] in try? await cluster.writer.withoutLoneSettings.rows(sql) }
      .flatMap(\.self)
  }
  /// Runs `body`, which checks parameters or changes secrets, after all earlier calls of this method have finished.
  func serialized<T: Sendable>(_ body: @escaping @Sendable () async throws -> T) async throws -> T {
    try await state.withLock { state in
      let task = Task { [before = state.lastCheck] in
        _ = await before?.result
        return try await body()
      }
      state.lastCheck = Task { _ = try await task.value }
      return task
    }.value
  }

  /// Refuses changes with which no server starts on this machine, or which the database's contents do not allow.
  func check(_ changes: [String: String?], _ engine: ServerEngine) async throws {
    var file = await snapshot().accepted
    for (key, value) in changes { file.set(key, to: value) }
    var parameters = file.engineParameters
    let names = changes.keys.compactMap(file.parameter(of:))
    // The new shared value is tested even if `localParameters` overrides it here, because other hosts will use it.
    for name in names where changes[ClusterFile.key(ofParameter: name)] != nil {
      parameters[name] = file.parameters?[name] ?? parameters[name]
    }
    try await engine.adapter.checkData(allows: parameters, changed: names) { await askWriter($0) }
    try await runTrial(parameters, engine)
  }
  private func runTrial(_ parameters: [String: String], _ engine: ServerEngine) async throws {
    try await onThread(throwing: { try engine.engine.check(parameters: parameters, of: engine.cluster) })
    state.withLock { $0.checked = parameters }
  }

  /// Checks parameter edits in `cluster.json`, parameters that await a restart, the password file and the certificates.
  func reviewParameters() async {
    guard let engine else { return }
    // `serialized` only passes on errors of the closure, which throws none.
    try? await serialized { [self] in
      await reviewEdits(engine)
      await reviewRestart(engine)
    }
    // Only a managed cluster has a `network`. Its password file is not checked, because the master user may change the
    // password in SQL at any time and has no access to that file.
    if engine.network == nil, engine.standbySource == nil { await reviewPassword(engine) }
    await reviewCertificates(engine)
  }
  /// Makes a revision of the edits of parameters in `cluster.json`, if a server starts with them.
  func reviewEdits(_ engine: ServerEngine) async {
    let changes = await snapshot().parameterChanges
    guard !changes.isEmpty else {
      state.withLock { $0.refused = nil }
      return report(nil, of: .edits)
    }
    if let last = state.withLock({ $0.refused }), last.changes == changes,
      last.until.map({ SystemClock.now < $0 }) ?? true
    {
      return
    }
    do {
      try await check(changes, engine)
      await onThread { [store] in store.record(changes) }
      report(nil, of: .edits)
    } catch {
      let isFinal = (error as? ServerError)?.code == .refusedParameter
      state.withLock { state in
        state.refused = (changes, isFinal ? nil : SystemClock.now.advanced(byMilliseconds: Self.rechecking))
        if isFinal { state.startEdits = [:] }
      }
      report("the edited parameters in cluster.json were not applied: \(error)", of: .edits)
    }
    await apply()
  }
  /// Warns if parameters that were checked on another machine would keep a server from starting on this one.
  private func reviewRestart(_ engine: ServerEngine) async {
    let live = engine.engine.parameters
    guard !live.pendingRestart.isEmpty else { return report(nil, of: .restart) }
    let (parameters, now) = (live.current, SystemClock.now)
    let (checked, nextTrial) = state.withLock { ($0.checked, $0.nextTrial) }
    guard checked != parameters else { return report(nil, of: .restart) }
    guard now >= nextTrial else { return }
    do {
      try await runTrial(parameters, engine)
      report(nil, of: .restart)
    } catch {
      state.withLock { $0.nextTrial = now.advanced(byMilliseconds: Self.rechecking) }
      report("the instances of this directory may fail at their next restart: \(error)", of: .restart)
    }
  }
  /// Warns if the database rejects the superuser's password in the password file.
  ///
  /// The secrets in the backup are encrypted with the file's password, so a restore could not decrypt them with the
  /// password that the database now has.
  private func reviewPassword(_ engine: ServerEngine) async {
    let (text, now) = (await onThread { (try? engine.password()) ?? "" }, SystemClock.now)
    let isDue = state.withLock { state in
      guard state.password.map({ $0.text != text || now >= $0.until }) ?? true else { return false }
      defer { state.password = (text, now.advanced(byMilliseconds: Self.rechecking)) }
      // The first call only schedules a check, unless the password file is missing or empty.
      return state.password != nil || text.isEmpty
    }
    guard isDue else { return }
    guard let address = await cluster.writerState.writer?.address else { return report(nil, of: .password) }
    let isAccepted = await onThread {
      text.isEmpty ? false : engine.engine.accepts(password: text, at: address, of: engine.cluster)
    }
    let problem = """
      \(engine.engine.passwordFile(of: engine.cluster)) does not have the superuser's current password; write it \
      there or run `borealis secrets rotate-password`, so that a restore can recover the certificate \
      authority with it
      """
    report(isAccepted == false ? problem : nil, of: .password)
  }
}
