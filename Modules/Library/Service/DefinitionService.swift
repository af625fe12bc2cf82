import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisDatabaseServer
import BorealisSystem

/// Applies the cluster definition to a running cluster, and sends it to etcd, other hosts and Regions, and the backup.
///
/// Each destination has its own loop, so that an unreachable one does not delay the others. An *edit* is a user's
/// change of `cluster.json` that is not a revision yet. Edits of parameters are first checked by starting a temporary
/// server with them. A *live* setting takes effect without a restart.
final class DefinitionService: ClusterFeature {
  /// The activities of this service, each of which can report one problem in the status.
  enum Part: CaseIterable {
    case file, edits, reload, restart, settings, peers, store, backup, password, certificates, authority
  }
  struct State: Sendable {
    var revision: Int?
    var problems: [Part: String] = [:]
    var tasks: [Task<Void, Never>] = []
    /// The edits of parameters with which this process started; they stay in effect until they have been checked.
    var startEdits: [String: String?]?
    /// The edits that were refused last, and the time at which they are checked again (never if `until` is nil).
    var refused: (changes: [String: String?], until: Instant?)?
    /// The parameters with which a server is known to start on this machine.
    var checked: [String: String]?
    /// The earliest time at which the parameters that wait for a restart are checked again, after a check has failed.
    var nextTrial = Instant.zero
    /// The last task that `serialized` has queued; the next one waits for it.
    var lastCheck: Task<Void, any Error>?
    /// The definition that the cluster store had at the last contact.
    var stored: ClusterDefinition?
    /// The superuser's password that was last verified against the database, and when it is verified again.
    var password: (text: String, until: Instant)?
    /// When the servers' certificates are checked next.
    var nextCertificateCheck = Instant.zero
    /// The file whose live settings were applied last, or nil if it is the file with which the process started.
    var applied: ClusterFile?
    /// The settings that wait for a restart, and the error if applying the settings has failed or would fail.
    var waiting: (names: [String], problem: String?) = ([], nil)
  }
  let store: DefinitionStore
  let cluster: Cluster
  let fileWriter: ClusterFileWriter
  let engine: ServerEngine?
  let state = Guarded(State())
  let deployment: Deployment
  private let backup: DefinitionBackup
  /// Held while the definition is applied, so that an older definition is never applied after a newer one.
  let applying = Guarded(())

  init(
    _ store: DefinitionStore, _ cluster: Cluster, _ deployment: Deployment, _ fileWriter: ClusterFileWriter,
    _ engine: ServerEngine?
  ) {
    self.store = store
    self.cluster = cluster
    self.deployment = deployment
    self.fileWriter = fileWriter
    self.engine = engine
    backup = DefinitionBackup(store, cluster, fileWriter)
  }

  func start(with hooks: inout ManagementService.Hooks) async {
    await apply()
    hooks.onArchive = { [self] in await backUpEdits() }
    if let failover = store.failover { deployment.host?.relocate(failover.store) }
    var tasks = [
      reviewing { [self] in await apply() }, reviewing { [self] in await backUp() },
      Task { [self] in await backUpFirst() },
    ]
    if engine != nil { tasks.append(reviewing { [self] in await reviewParameters() }) }
    if store.failover != nil { tasks.append(reviewing { [self] in await exchangeWithStore() }) }
    if let host = deployment.host { tasks.append(Task { [onStop = hooks.onStop] in await Self.watch(host, onStop) }) }
    deployment.host?.definitionReceiver.use { [self] in await receive($0) }
    deployment.region?.definitionReceiver.use { [self] in betweenRegions(await receive(betweenRegions($0))) }
    if !receivers.isEmpty { tasks.append(reviewing { [self] in await exchangeWithPeers() }) }
    state.withLock { [tasks] in $0.tasks = tasks }
  }
  func followChange() async throws {
    await apply()
    Task { await backUp() }
  }
  /// Ends the loops, and then makes a last attempt to store any change that they have not stored yet.
  func stop() async {
    for task in state.withLock({ $0.tasks }) { task.cancel() }
    for receiver in receivers { receiver.use(nil) }
    // A process whose shared storage has been taken over no longer runs the cluster, so it stores nothing.
    guard fileWriter.shared?.storage.isTaken != true else { return }
    await apply()
    // An unreachable backup must not block the stop. The next start stores the definition again.
    _ = await withTimeout(milliseconds: 3000) { [backup] in try? await backup.update(isLast: true) }
  }
  private var receivers: [DefinitionReceiver] {
    [deployment.host?.definitionReceiver, deployment.region?.definitionReceiver].compactMap(\.self)
  }
  /// Stops a host once its machine has been removed from the cluster.
  private static func watch(_ host: ClusterHost, _ stop: @Sendable () -> Void) async {
    while !host.isMachineRemoved { guard (try? await Task.sleep(for: .seconds(2))) != nil else { return } }
    LineWriter.output.add("This machine has been removed from the cluster, so its host stops.")
    stop()
  }
  func repeating(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
    Task { repeat { await body() } while (try? await Task.sleep(for: SystemClock.untilNextSecond)) != nil }
  }
  /// Repeats `body` every second, but in a host of a service only every fifth second while the definition is unchanged.
  ///
  /// A machine runs many such hosts, whose files no user edits. Adding the process ID spreads them over the seconds.
  func reviewing(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
    guard engine?.network?.service != nil else { return repeating(body) }
    let seen: Guarded<Int?> = Guarded(nil)
    return repeating { [self] in
      let revision: Int? = state.withLock { $0.revision }
      let isDue: Bool = (SystemClock.now.nanoseconds / 1_000_000_000 + UInt64(getpid())) % 5 == 0
      if seen.withLock({ exchange(&$0, with: revision) }) != revision || isDue { await body() }
    }
  }
  /// Throws unless the cluster supports a feature.
  func require(_ feature: Feature) throws(ManagementError) {
    var file: ClusterFile = store.started
    if engine?.standbySource == nil { file.standbyOf = nil }
    do { try file.require(feature) } catch { throw ManagementError(.refused, "\(error)") }
  }
  /// Throws if a multi-host cluster is below the format level that a feature needs.
  ///
  /// Such a cluster may have a host of an earlier release, which would ignore the feature.
  func require(formatLevel: Int, for feature: String) async throws(ManagementError) {
    guard deployment.host != nil, formatLevel > FormatLevel.first,
      await cluster.status().formatLevel ?? FormatLevel.first < formatLevel
    else { return }
    throw ManagementError(.refused, FormatLevel.refusal(of: feature, needing: formatLevel))
  }
  func snapshot() async -> DefinitionStore.Snapshot { await onThread { [store] in store.snapshot } }

  // MARK: Status

  func described(_ status: ClusterStatus) async -> ClusterStatus {
    var status = status
    for (name, pending) in engine?.engine.parameters.pendingRestart ?? [:] {
      guard let i = status.instances.firstIndex(where: { $0.identifier == name }) else { continue }
      status.instances[i].pendingRestart = pending
    }
    let (revision, own) = state.withLock { state in (state.revision, Part.allCases.compactMap { state.problems[$0] }) }
    let problems = own + (status.definitionProblems ?? [])
    status.definitionRevision = revision
    // The parameters of a managed cluster are changed through its parameter group.
    if let engine, engine.network == nil {
      let actions: [String] = (state.withLock { $0.applied } ?? store.started).disabledActions(in: store.directory)
      status.disabledActions = actions.isEmpty ? nil : actions
    }
    status.definitionProblems = problems.isEmpty ? nil : problems
    return status
  }
  /// Sets or clears the problem of a part, and posts an event when one begins.
  func report(_ problem: String?, of part: Part) {
    let isNew = state.withLock { state in
      defer { state.problems[part] = problem }
      return state.problems[part] == nil
    }
    if let problem, isNew { cluster.post(.definitionProblem, problem) }
  }

  // MARK: This directory

  /// Brings the definition, the directory's files and the parameters of the servers into agreement.
  func apply() async {
    await onThread { [self] in
      applying.withLock { _ in
        do {
          try store.synchronize(fileWriter)
          report(nil, of: .file)
        } catch { report("the cluster definition and cluster.json cannot be synchronized: \(error)", of: .file) }
        let snapshot = store.snapshot
        state.withLock { $0.revision = snapshot.definition.revision }
        update(snapshot.accepted)
        reportSettings(snapshot)
        reload(snapshot)
      }
    }
  }
  /// Applies the live settings to the cluster, and finds those that wait for a restart; blocks.
  private func update(_ file: ClusterFile) {
    let (applied, waiting) = state.withLock { ($0.applied ?? store.started, $0.waiting) }
    guard file != applied || waiting.problem != nil else { return }
    var configuration = cluster.configuration
    var problem: String?
    do throws(ControlError) {
      try file.apply(ClusterSetting.all.filter { $0.effect == .live }, to: &configuration)
      // The reader scaler is replaced only if its settings have changed, because a replacement discards its
      // measurements and cooldowns.
      let hasNewScaler = file.changedNames(from: applied).contains { ["readerScaling", "readerClass"].contains($0) }
      blocking { [cluster, configuration] in await cluster.update(from: configuration, replacingScaler: hasNewScaler) }
      // If auto scaling was turned off, this removes its readers. An error is ignored, because its only effect is that
      // those readers keep running.
      if hasNewScaler { Task { [cluster] in try? await cluster.removeScaledReaders() } }
    } catch { problem = "a setting was not applied, because \(error)" }
    // `ports` is excluded, because it also changes when the cluster records the ports that it already uses.
    let changed = ClusterSetting.all.filter {
      $0.effect == .restart && $0.name != "ports" && $0.json(file) != $0.json(store.started)
    }
    // Another host may have accepted a setting that needs a file or a plugin which is missing here.
    do { try file.apply(changed, to: &configuration) } catch { problem = "its next start would fail, because \(error)" }
    state.withLock { [problem] state in
      state.applied = file
      state.waiting = (changed.map(\.name), problem)
    }
  }
  private func reportSettings(_ snapshot: DefinitionStore.Snapshot) {
    let (file, waiting) = (snapshot.accepted, state.withLock { $0.waiting })
    var problems = [waiting.problem].compactMap(\.self)
    if !waiting.names.isEmpty {
      problems.insert("this process waits for a restart to apply \(waiting.names.joined(separator: ", "))", at: 0)
    }
    if !snapshot.conflicts.isEmpty {
      let names = snapshot.conflicts.map { file.parameter(of: $0) ?? $0 }.joined(separator: ", ")
      problems.append(
        "another host or Region has a different value for \(names); use `borealis parameters` or edit cluster.json "
          + "to set one value for all")
    }
    report(problems.isEmpty ? nil : problems.joined(separator: "; "), of: .settings)
  }
  private func reload(_ snapshot: DefinitionStore.Snapshot) {
    guard let live = engine?.engine.parameters else { return store.record(snapshot.parameterChanges) }
    var file = snapshot.accepted
    let edits = state.withLock { state in
      // Edits that the user has since reverted, or that have become a revision, are dropped.
      let edits = (state.startEdits ?? snapshot.parameterChanges).filter { snapshot.changes[$0.key] == .some($0.value) }
      state.startEdits = edits
      return edits
    }
    for (key, value) in edits { file.set(key, to: value) }
    let (old, new) = (live.current, file.engineParameters)
    do throws(ServerError) {
      try live.set(new)
      report(nil, of: .reload)
    } catch { report("the parameters could not be reloaded: \(error)", of: .reload) }
    guard live.current != old else { return }
    let names = Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }.sorted().joined(separator: ", ")
    cluster.post(
      .parametersChanged, "revision \(snapshot.definition.revision) of the cluster definition changes \(names)",
      fields: [.parameters: names])
  }

  // MARK: Other copies

  /// Sends the definition to every other copy, and waits for those that respond within ten seconds.
  func distribute() async {
    let tasks = [Task { await exchangeWithStore() }, Task { await exchangeWithPeers() }, Task { await backUp() }]
    _ = await withTimeout(milliseconds: 10_000) { for task in tasks { await task.value } }
    await fileWriter.shared?.storeOrWarn()
  }
  private func receive(_ text: String) async -> String {
    if !text.isEmpty { await merge([text]) }
    return await snapshot().definition.text
  }
  private func exchangeWithPeers() async {
    let text = await snapshot().definition.text
    if let host = deployment.host { await merge(await host.exchange(definition: text)) }
    if let region = deployment.region {
      await merge(await region.exchange(definition: betweenRegions(text)).map(betweenRegions))
    }
  }
  /// Returns the part of a definition that this process exchanges with other Regions.
  ///
  /// A Region with a single process exchanges everything, because its own keys contain its name. The keys of a
  /// multi-host Region do not, and would collide with another Region's keys. Such a Region therefore exchanges only the
  /// server parameters that apply to all Regions.
  private func betweenRegions(_ text: String) -> String {
    guard deployment.host != nil, let definition = try? ClusterDefinition(text, at: "") else { return text }
    return definition.sharedParameters.text
  }
  private func merge(_ texts: [String]) async {
    let isChanged = await onThread { [self] in
      let before = store.snapshot.definition
      do throws(ControlError) {
        for text in texts { try store.merge(text, from: "another host or Region") }
        report(nil, of: .peers)
      } catch { report("\(error)", of: .peers) }
      return store.snapshot.definition != before
    }
    if isChanged { await apply() }
  }
  private func exchangeWithStore() async {
    guard let failover = store.failover else { return }
    await onThread { [self] in
      do {
        var merged: ClusterDefinition?
        try failover.updateDefinition(of: cluster.identifier) { text in
          if let text { try store.merge(text, from: "the cluster store") }
          let definition = store.snapshot.definition
          merged = definition
          return definition.text
        }
        state.withLock { [merged] in $0.stored = merged }
        report(nil, of: .store)
      } catch {
        guard store.snapshot.definition != state.withLock({ $0.stored }) else { return }
        let reason = (error as? MetadataStoreError)?.detail ?? "\(error)"
        report("the cluster definition is not in the cluster store yet: \(reason)", of: .store)
      }
    }
  }
  private func backUp() async {
    do {
      if try await backup.update() { report(nil, of: .backup) }
    } catch {
      if !Task.isCancelled { report("the cluster definition is not in the backup yet: \(error)", of: .backup) }
    }
  }
  /// Stores the definition with all valid edits of `cluster.json`, so that a snapshot is restored with them.
  ///
  /// A snapshot without the latest settings is better than no snapshot. Checking the edits and storing the definition
  /// therefore each have a timeout, and a failure appears only in the status.
  private func backUpEdits() async {
    _ = await withTimeout(milliseconds: 60_000) { [self] in
      await apply()
      if let engine, await !snapshot().parameterChanges.isEmpty {
        try? await serialized { [self] in await reviewEdits(engine) }
      }
    }
    _ = await withTimeout(milliseconds: 10_000) { [self] in await backUp() }
  }
  /// Tries to store the definition every 50 ms during the first second, so that a new backup has one from its start.
  private func backUpFirst() async {
    for _ in 0..<20 where (try? await Task.sleep(for: .milliseconds(50))) != nil { await backUp() }
  }
}
