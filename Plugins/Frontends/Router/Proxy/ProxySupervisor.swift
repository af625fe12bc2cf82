#if Router
  import BorealisCluster
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisConnectionProxy
  import BorealisCore
  import BorealisSystem

  /// Runs the poolers of one host, restarts them when they fail, and holds their clients during planned changes.
  ///
  /// During a *hold*, open transactions may finish but new ones wait, so that clients stay connected through a planned
  /// failover or restart.
  package final class ProxySupervisor: ProxyFrontend {
    /// What a supervisor needs from the other hosts of its cluster.
    package struct Peers: Sendable {
      /// Returns the number of hosts, whose poolers each get an equal share of a server's connection limit.
      package var count: @Sendable () -> Int = { 1 }
      /// Returns the position of this host among them.
      package var index: @Sendable () -> Int = { 0 }
      /// Calls `cancelHere` on all other hosts.
      package var cancel: @Sendable (_ key: UInt64) async -> Void = { _ in }
      /// Calls `holdHere` on all other hosts, or `releaseHere` if `readersOnly` is nil.
      package var send: @Sendable (_ hold: String, _ readersOnly: Bool?) async -> Void = { _, _ in }
      package init() {}
    }
    private struct State: Sendable {
      var settings: ProxySettings?
      var idlePercent: Int?
      var endpoints: [PooledEndpoint] = []
      /// The holds by their identifiers.
      ///
      /// A hold that another host has requested expires at `until`, because that host may fail without releasing it.
      var holds: [String: (readersOnly: Bool, until: Instant?)] = [:]
      var discarded: [String: (state: String, at: Instant)] = [:]
      var problem: String?
      var tasks: [Task<Void, Never>] = []
      /// The change that was queued last, for which the next change waits.
      var lastChange: Task<Void, Never>?

      /// The database roles whose session state a pooler has discarded in the last hour.
      ///
      /// Roles that have since been added to `sessionRoles` are omitted, because their clients now keep that state.
      var recentlyDiscarded: [String: (state: String, at: Instant)] {
        discarded.filter { role, report in
          settings?.sessionRoles.contains(role) == false
            && SystemClock.now < report.at.advanced(byMilliseconds: 3_600_000)
        }
      }
    }
    /// How long a pooler may be unresponsive before it is reported, and before it is restarted.
    private static let (silenceReported, silenceMax) = (Duration.seconds(10), Duration.seconds(60))

    private let cluster: Cluster
    private let proxy: any ConnectionProxy
    private let peers: Peers
    private let state = Guarded(State())

    /// Creates a supervisor that runs nothing yet; without `proxy`, it uses the engine's pooler.
    package init(_ cluster: Cluster, using proxy: (any ConnectionProxy)? = nil, peers: Peers = Peers())
      throws(ProxyError)
    {
      self.proxy = if let proxy { proxy } else { try Self.pooler(of: cluster.computeEngine) }
      (self.cluster, self.peers) = (cluster, peers)
    }
    /// Returns the pooler of an engine, which is SQLite if `engine` is nil.
    static func pooler(of engine: (any ComputeEngine)?) throws(ProxyError) -> any ConnectionProxy {
      guard let proxy = engine?.unwrapped(as: (any PoolingEngine).self)?.connectionProxy else {
        do { try Feature.proxy.check(engine: engine?.name ?? "sqlite") } catch {
          throw ProxyError(.notInstalled, "\(error)")
        }
        throw ProxyError(.notInstalled, "the engine has no pooler of its own; pass one to `Proxy`")
      }
      return proxy
    }

    /// Starts, changes or removes the proxy.
    ///
    /// Clients are disconnected only if the proxy is removed, or if an address, the mode or `requiresIAM` changes.
    ///
    /// If the new settings fail and `isRequired` is true, the call restores the earlier settings and throws. If
    /// `isRequired` is false, the status shows the failure, and the supervisor tries the new settings again every
    /// second.
    package func apply(_ settings: ProxySettings?, isRequired: Bool) async throws(ProxyError) {
      try settings?.validate()
      let failure = await serialized { [self] () -> ProxyError? in
        let old = state.withLock { $0.settings }
        guard let failure = await replace(old, with: settings), isRequired else { return nil }
        // If the old settings fail too, `review` shows that in the status and retries every second.
        _ = await replace(settings, with: old)
        return failure
      }
      if let failure { throw failure }
    }
    package func stop() async { try? await apply(nil, isRequired: false) }
    /// Gives each running pooler the current settings, access rules and certificates, and waits until it uses them.
    ///
    /// A pooler that has exited causes no error, because it admits no client until it is restarted with the current
    /// settings, rules and certificates.
    package func reload() async throws(ProxyError) {
      let outcome = await withTimeout(milliseconds: 10_000) { [self] in
        await serialized { [self] in await configure() }
      }
      guard let failure = outcome else { throw ProxyError(.failed, "the pooler has not responded for 10 s") }
      if let failure { throw failure }
    }
    private func configure() async -> ProxyError? {
      guard let settings = state.withLock({ $0.settings }) else { return nil }
      for pool in state.withLock({ $0.endpoints.map(\.pool) }) {
        let outcome = await withTimeout(milliseconds: 8000) { () -> Result<Void, ProxyError> in
          do throws(ProxyError) { return .success(try await pool.configure(settings)) } catch { return .failure(error) }
        }
        guard let outcome else { return ProxyError(.failed, "\(pool.name) has not responded for 8 s") }
        if case .failure(let error) = outcome, error.code != .exited { return error }
      }
      return nil
    }

    private func serialized<T: Sendable>(_ body: @escaping @Sendable () async -> T) async -> T {
      await state.withLock { state in
        let task = Task { [before = state.lastChange] in
          await before?.value
          return await body()
        }
        state.lastChange = Task { _ = await task.value }
        return task
      }.value
    }
    private func replace(_ old: ProxySettings?, with new: ProxySettings?) async -> ProxyError? {
      for endpoint in state.withLock({ $0.endpoints })
      where new?.identity(ofReader: endpoint.isReader) != old?.identity(ofReader: endpoint.isReader) {
        await stop(endpoint)
      }
      let ended = state.withLock { state in
        state.settings = new
        guard new != nil else { return exchange(&state.tasks, with: []) }
        if state.tasks.isEmpty { state.tasks = [Task { await supervise() }, Task { await watchServerLog() }] }
        return []
      }
      for task in ended { task.cancel() }
      cluster.setProxy(new == nil ? nil : self)
      return await review()
    }
    private func stop(_ endpoint: PooledEndpoint) async {
      state.withLock { $0.endpoints.removeAll { $0 === endpoint } }
      cluster.setAddress(nil, ofEndpoint: Cluster.proxyName(for: "\(endpoint.endpoint.endpoint)"))
      await endpoint.stop()
    }

    // MARK: Supervision

    private func supervise() async {
      while true {
        let isBusy = status?.waitingClients ?? 0 > 0 || state.withLock { !$0.holds.isEmpty }
        guard (try? await Task.sleep(for: isBusy ? .milliseconds(250) : SystemClock.untilNextSecond)) != nil else {
          return
        }
        _ = await serialized { [self] in await review() }
      }
    }
    /// Starts the poolers that are missing, checks all of them, and records the first failure.
    private func review() async -> ProxyError? {
      let settings = state.withLock { state in
        state.holds = state.holds.filter { $0.value.until.map { SystemClock.now < $0 } ?? true }
        return state.settings
      }
      var failure: ProxyError?
      if let settings {
        for endpoint in [cluster.writer] + (settings.readerPort == nil ? [] : [cluster.reader]) {
          do throws(ProxyError) { try await review(endpoint, settings) } catch { failure = failure ?? error }
        }
      }
      let problem = failure.map { "the connection proxy does not work: \($0)" }
      if state.withLock({ exchange(&$0.problem, with: problem) }) == nil, let problem {
        cluster.post(.proxyFailed, problem)
      }
      return failure
    }
    private func review(_ endpoint: ClusterEndpoint, _ settings: ProxySettings) async throws(ProxyError) {
      let pooled = try await running(endpoint, settings)
      await applyHolds()
      let idlePercent = await cluster.mayPause ? 0 : state.withLock { $0.idlePercent } ?? 50
      pooled.assign(host: peers.index(), of: max(1, peers.count()), idlePercent: idlePercent)
      // Without a reader, the poolers of both endpoints connect to the writer, so each gets half of this host's share.
      let isShared = settings.readerPort != nil && cluster.reader.targets.contains { $0.role == .writer }
      let share = Double(settings.maxConnectionsPercent) / 100 / Double(max(1, peers.count())) / (isShared ? 2 : 1)
      let outcome = await withTimeout(milliseconds: 3000) { () -> Result<Void, ProxyError> in
        do throws(ProxyError) {
          try await pooled.review(share: share)
          return .success(try await pooled.pool.configure(settings))
        } catch { return .failure(error) }
      }
      if case .failure(let error) = outcome {
        if error.code == .exited || pooled.silence > Self.silenceMax { await stop(pooled) }
        throw error
      }
      guard pooled.silence > Self.silenceReported else { return }
      if pooled.silence > Self.silenceMax { await stop(pooled) }
      throw ProxyError(.failed, "\(pooled.pool.name) has not responded for \(pooled.silence.components.seconds) s")
    }
    private func running(_ endpoint: ClusterEndpoint, _ settings: ProxySettings) async throws(ProxyError)
      -> PooledEndpoint
    {
      let known = state.withLock { $0.endpoints }.first { $0.endpoint.endpoint == endpoint.endpoint }
      if let known { return known }
      let pooled = try await PooledEndpoint(endpoint, of: cluster, proxy, settings, forwardCancel: peers.cancel)
      state.withLock { $0.endpoints.append(pooled) }
      cluster.setAddress(pooled.pool.address, ofEndpoint: Cluster.proxyName(for: "\(endpoint.endpoint)"))
      cluster.post(.proxyStarted, "\(pooled.pool.name) serves endpoint \(endpoint.endpoint) on \(pooled.pool.address)")
      return pooled
    }
    private func watchServerLog() async {
      for await entry in cluster.serverLog {
        guard let (role, discarded) = proxy.discardedState(in: entry.line) else { continue }
        let isFirstReport = state.withLock { state in
          state.discarded = state.recentlyDiscarded
          guard state.settings?.sessionRoles.contains(role) == false, state.discarded.count < 100 else { return false }
          return state.discarded.updateValue((discarded, SystemClock.now), forKey: role) == nil
        }
        guard isFirstReport else { continue }
        cluster.post(
          .proxySessionState,
          "a client of role \(role) has set session state (\(discarded)), which the proxy discards after each "
            + "transaction; give the role session pooling with `borealis proxy modify DIRECTORY --session-role \(role)`",
          fields: [.role: role])
      }
    }

    package var status: ClusterStatus.Proxy? {
      let known = state.withLock { $0 }
      guard let settings = known.settings else { return nil }
      var status = ClusterStatus.Proxy(mode: settings.mode.rawValue)
      (status.sessionRoles, status.problem) = (settings.sessionRoles, known.problem)
      status.discardedState = known.recentlyDiscarded.mapValues(\.state)
      for endpoint in known.endpoints { endpoint.describe(in: &status) }
      return status
    }
    /// Returns whether a pooler of this host is opening a server connection for a role right now.
    package func isConnecting(as role: String) async -> Bool {
      for endpoint in state.withLock({ $0.endpoints })
      where (try? await endpoint.pool.statistics())?.connectingRoles.contains(role) == true { return true }
      return false
    }
    /// Sets the percentage of the writer's connections that may stay open without use, or the default for nil.
    package func limitIdleConnections(percent: Int?) { state.withLock { $0.idlePercent = percent } }
    /// Handles a cancel request that another host has received, without passing it on.
    package func cancelHere(_ key: UInt64) async {
      for endpoint in state.withLock({ $0.endpoints }) { await (endpoint.pool as? any CooperatingPool)?.cancel(key) }
    }

    // MARK: Holds

    package func hold(readersOnly: Bool) async -> String {
      let hold = String(UInt64.random(in: 0...UInt64.max), radix: 16)
      guard !readersOnly || state.withLock({ $0.settings?.readerPort != nil }) else { return hold }
      async let others: Void = peers.send(hold, readersOnly)
      await holdHere(hold, readersOnly: readersOnly, expires: false)
      await others
      return hold
    }
    package func release(_ hold: String) async {
      guard await releaseHere(hold) else { return }
      Task { await peers.send(hold, nil) }
    }
    /// Holds the clients of this host, and waits for their open transactions up to the cluster's drain timeout.
    package func holdHere(_ hold: String, readersOnly: Bool, expires: Bool) async {
      let now = SystemClock.now
      state.withLock { $0.holds[hold] = (readersOnly, expires ? now.advanced(byMilliseconds: 10_000) : nil) }
      await applyHolds()
      let held = state.withLock { $0.endpoints }.filter { $0.isReader || !readersOnly }
      let deadline = now.advanced(byMilliseconds: cluster.configuration.healthChecks.drainMilliseconds)
      while held.contains(where: { $0.serverConnections > 0 }), SystemClock.now < deadline {
        guard (try? await Task.sleep(for: .milliseconds(2))) != nil else { return }
      }
    }
    /// Ends a hold on this host, and returns whether there was one.
    @discardableResult
    package func releaseHere(_ hold: String) async -> Bool {
      guard state.withLock({ $0.holds.removeValue(forKey: hold) }) != nil else { return false }
      await applyHolds()
      return true
    }
    private func applyHolds() async {
      for endpoint in state.withLock({ $0.endpoints }) {
        await endpoint.update { [state, isReader = endpoint.isReader] in
          state.withLock { $0.holds.values.contains { isReader || !$0.readersOnly } }
        }
      }
    }
  }

  extension ProxySettings {
    /// Returns the settings of one pooler that cannot change while it runs, or nil if there is no such pooler.
    fileprivate func identity(ofReader isReader: Bool) -> [String]? {
      guard let port = isReader ? readerPort : port else { return nil }
      return [(isReader ? readerHost : nil) ?? host ?? "", "\(port)", mode.rawValue, "\(requiresIAM)"]
    }
  }
#endif
