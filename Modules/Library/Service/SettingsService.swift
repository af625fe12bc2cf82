import Borealis
import BorealisClusterDirectory
import BorealisCrypto
import BorealisDatabaseServer
import BorealisMachines
import BorealisSystem

/// Checks, stores, applies and distributes every change of the settings of a running cluster.
struct SettingsService: ClusterFeature {
  static let operationName = "set"
  private static let accessSettings = ["allow", "iamCredentials", "proxy"]

  let definition: DefinitionService
  let security: SecurityService
  let proxy: ProxyService
  let listeners: EndpointListeners?

  /// Registers the operation `set`, and the operations that each change particular settings.
  ///
  /// This release changes settings only with `set`. The commands of release 0.6.0 also use `set-access`, `set-proxy`
  /// and the arguments of `parameters`.
  func start(with hooks: inout ManagementService.Hooks) async {
    hooks.operations[Self.operationName] = { values, _ in
      // The API service learns from the cluster's status that a proxy does not start.
      try await change(values, isChecked: definition.engine?.network == nil || values["proxy"] == nil)
      let pending = definition.engine?.engine.parameters.pendingRestart.values.joined().map { "parameters." + $0 }
      return ["pending": (pending ?? []).joined(separator: ",")]
    }
    hooks.operations[ParameterReport.operationName] = { arguments, _ in
      try definition.require(.parameters)
      if !arguments.isEmpty { try await change(ParameterReport.changes(in: arguments)) }
      return ["report": StoredJSON.encode(await definition.parameterReport())]
    }
    hooks.operations[SecurityOperation.accessName] = { arguments, _ in
      try DefinitionService.check(arguments, has: ["allow"])
      try await change(arguments.mapValues { $0 == "all" ? "null" : StoredJSON.encode(listed($0)) })
      return [:]
    }
    hooks.operations[ProxyOperation.setName] = { arguments, _ in
      try DefinitionService.check(arguments, has: ["checked"], mayHave: ["settings"])
      try await change(["proxy": arguments["settings"] ?? "null"])
      return [:]
    }
    hooks.operations[BlueGreen.Listeners.operationName] = { arguments, cluster in
      let new = try BlueGreen.Listeners(arguments)
      // In a blue/green switch, this cluster gives its ports to the other cluster. The change is saved before the ports
      // are closed, so that this cluster cannot reopen its old ports if it restarts.
      try await definition.fileWriter.change { $0.ports = new?.ports }
      if new == nil { try await cluster.holdingClients { try await store(["proxy": "null"], isChecked: false) } }
      try await listeners?.move(to: new?.ports)
      if let proxy = new?.proxy { try await store(["proxy": StoredJSON.encode(proxy)], isChecked: false) }
      if new != nil { await BlueGreenWatch.discardClosedConnections(of: cluster) }
      return [:]
    }
    serveConfirmations(with: &hooks)
    definition.addManagedOperations(to: &hooks, security.passwords)
  }

  /// Changes settings, and sends them to the other hosts.
  ///
  /// `values` maps the name of each setting, as in `ClusterFile.values`, to its new value in JSON. With `isChecked`,
  /// the call also fails if the proxy does not start, or if a change of `accessSettings` is not confirmed.
  private func change(_ values: [String: String], isChecked: Bool = true) async throws {
    try await store(values, isChecked: isChecked)
    if values["iamCredentials"] != nil { await security.reviewWriter() }
    await definition.distribute()
    if isChecked, values.keys.contains(where: Self.accessSettings.contains) { try await confirm(onOtherHosts: true) }
  }
  /// Makes the change on this host only, after validating it and testing new parameters and proxy settings.
  private func store(_ values: [String: String], isChecked: Bool = true) async throws {
    try await definition.serialized {
      let old = await definition.snapshot().accepted
      let level: Int? = await definition.cluster.status().formatLevel
      do {
        let new = try await onThread(throwing: {
          var new = old
          for (name, json) in values.sorted(by: <) { try new.assign(name, json: json) }
          try new.checkChange(from: old, in: definition.store.directory, formatLevel: level)
          return new
        })
        try await runTrial(new, replacing: old, naming: values.keys.sorted(), isChecked: isChecked)
        try await onThread(throwing: { try save(new, replacing: old, naming: values.keys.sorted()) })
      } catch {
        let isOnlyParameters = values.keys.allSatisfy { $0.hasPrefix("parameters.") }
        throw ManagementError(.refused, "\(error). \(isOnlyParameters ? "No parameter" : "Nothing") was changed")
      }
      await definition.apply()
    }
  }
  private func runTrial(_ new: ClusterFile, replacing old: ClusterFile, naming names: [String], isChecked: Bool)
    async throws
  {
    for setting in try new.changedNames(from: old).map(ClusterSetting.named) where setting.json(new) != nil {
      try await definition.require(formatLevel: setting.formatLevel, for: "the setting \"\(setting.name)\"")
    }
    let parameters = changes(to: new, naming: names).filter { new.parameter(of: $0.key) != nil }
    if !parameters.isEmpty, let engine = definition.engine { try await definition.check(parameters, engine) }
    guard names.contains("proxy") else { return }
    guard !isChecked || new.proxy?.requiresIAM != true || new.iamCredentials != nil else {
      throw ControlError("IAM authentication is not enabled; start the cluster with --iam-credentials")
    }
    // The proxy settings are tested by applying them. If the change is then not stored, `ProxyService` returns to the
    // stored settings at its next review.
    try await proxy.apply(new.proxy, isRequired: isChecked)
  }
  /// Stores the change; blocks.
  ///
  /// A change of `accessSettings` is first tried on the running servers, and is stored only if they accept it.
  private func save(_ new: ClusterFile, replacing old: ClusterFile, naming names: [String]) throws {
    try definition.applying.withLock { _ in
      if names.contains(where: Self.accessSettings.contains) { try security.tryAccess(new, replacing: old) }
      let local = try names.filter { try ClusterSetting.named($0).scope == .file }
      try definition.store.change(changes(to: new, naming: names.filter { !local.contains($0) }), definition.fileWriter)
      guard !local.isEmpty else { return }
      try definition.fileWriter.edit { $0 = new.applyingChanges(since: old, to: $0) }
    }
  }
  /// Returns the entries of the cluster definition for some settings.
  ///
  /// Unchanged values are included, because setting one explicitly overrides a different value on another host.
  private func changes(to new: ClusterFile, naming names: [String]) -> [String: String?] {
    Dictionary(names.map(new.key(of:)).map { ($0, new.settings[$0]) }) { $1 }
  }

  // MARK: Confirming that a change of the access rules or of the proxy is in effect on every host

  private func serveConfirmations(with hooks: inout ManagementService.Hooks) {
    hooks.operations[SecurityOperation.confirmAccessName] = { arguments, _ in
      try DefinitionService.check(arguments, has: ["digest"])
      guard await digest() == arguments["digest"] else {
        throw ManagementError(.failed, "it has not received the change, or has a later one")
      }
      try await confirmHere()
      return [:]
    }
    // Only this host is checked, because the operation reports the hosts that lack the new certificate authority.
    definition.addSecretOperations(to: &hooks, security.passwords) { try await confirm(onOtherHosts: false) }
  }
  /// Returns a hash of the access and proxy settings, with which another host checks that it has the same ones.
  private func digest() async -> String {
    let file = await definition.snapshot().accepted
    let values = Self.accessSettings.map { file.settings[file.key(of: $0)] }
    return Crypto.sha256(Array(StoredJSON.encode(values).utf8)).hexDigits
  }
  private func confirmHere() async throws(ManagementError) {
    if let problem = await onThread({ security.updateAccess() }) { throw ManagementError(.failed, problem) }
    try await proxy.reload()
  }
  private func confirm(onOtherHosts: Bool) async throws(ManagementError) {
    var problems: [String] = []
    do { try await confirmHere() } catch { problems.append("\(error)") }
    if onOtherHosts, let host = definition.deployment.host {
      let question = ManagementOperation(SecurityOperation.confirmAccessName, arguments: ["digest": await digest()])
      for (name, result) in await host.performOnOtherHosts(within: 20_000, { _ in question }) {
        // A host that is starting cannot confirm the change, but still applies it.
        guard case .failure(let error) = result, error.reason != .unsupportedOperation else { continue }
        problems.append("host \(name) has not confirmed it: \(error)")
      }
    }
    guard !problems.isEmpty else { return }
    throw ManagementError(
      .failed,
      "the change is stored, but is not in effect everywhere yet: \(problems.joined(separator: "; ")). The cluster "
        + "keeps trying to apply it, and `borealis check` shows what is left")
  }
}
