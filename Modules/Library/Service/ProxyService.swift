import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisMachines
import BorealisRouter
import BorealisSystem
import Foundation

/// The operations behind `borealis proxy`.
package enum ProxyOperation {
  static let (setName, holdName, confirmLoginName) = ("set-proxy", "hold-proxy", "confirm-proxy-login")
  static let cancelName = "cancel-proxy-request"
}

#if Router
  /// Runs the connection proxy that the cluster definition describes.
  ///
  /// Before a planned restart or failover, it asks the proxies of all hosts to *hold* their clients, which then wait
  /// between two transactions instead of losing their connections.
  final class ProxyService: ClusterFeature {
    private struct State: Sendable {
      var applied: ProxySettings?
      var isStopped = false
      var task: Task<Void, Never>?
    }
    private let definition: DefinitionService
    private let access: AccessService?
    private let supervisor: ProxySupervisor?
    private let state = Guarded(State())

    /// Creates the service; `part` is the `Proxy` in a Swift program's cluster configuration, which may supply a custom
    /// pooler.
    init(_ definition: DefinitionService, _ access: AccessService?, part: (any ClusterPart)?) {
      var peers = ProxySupervisor.Peers()
      if let host = definition.deployment.host {
        peers.count = { host.hostCount }
        peers.index = { host.hostIndex }
        peers.cancel = { key in
          // The protocol has no reply to a cancel request, so a failure cannot be reported to the client.
          _ = await host.performOnOtherHosts { _ in
            ManagementOperation(ProxyOperation.cancelName, arguments: ["key": "\(key)"])
          }
        }
        peers.send = { hold, readersOnly in
          var arguments = ["hold": hold]
          arguments["readersOnly"] = readersOnly.map { "\($0)" }
          // The restart or failover proceeds even if a host does not respond in time. The clients of that host can then
          // lose their open transactions, as in a crash.
          _ = await host.performOnOtherHosts(within: 1500) { _ in
            ManagementOperation(ProxyOperation.holdName, arguments: arguments)
          }
        }
      }
      self.definition = definition
      self.access = access
      // This fails if the engine has no pooler, and the cluster then runs without a proxy.
      supervisor = try? ProxySupervisor(definition.cluster, using: (part as? Proxy)?.pooler, peers: peers)
    }

    /// Starts the proxy, whose failure does not keep the cluster from running, and adds its operations to `hooks`.
    func start(with hooks: inout ManagementService.Hooks) async {
      guard let supervisor else { return }
      hooks.operations[ProxyOperation.holdName] = { arguments, _ in
        try DefinitionService.check(arguments, has: ["hold"], mayHave: ["readersOnly"])
        if let readersOnly = arguments["readersOnly"] {
          await supervisor.holdHere(arguments["hold"] ?? "", readersOnly: readersOnly == "true", expires: true)
        } else {
          await supervisor.releaseHere(arguments["hold"] ?? "")
        }
        return [:]
      }
      hooks.operations[ProxyOperation.cancelName] = { arguments, _ in
        try DefinitionService.check(arguments, has: ["key"])
        guard let key = UInt64(arguments["key"] ?? "") else {
          throw ManagementError(.invalidArgument, "the argument 'key' must be an unsigned 64-bit integer")
        }
        await supervisor.cancelHere(key)
        return [:]
      }
      hooks.operations[ProxyOperation.confirmLoginName] = { [self] arguments, _ in
        try DefinitionService.check(arguments, has: ["role"], mayHave: ["token"])
        return ["connecting": "\(await isConnectingHere(as: arguments["role"] ?? "", arguments["token"]))"]
      }
      access?.isProxyConnecting.current = { [self] role, token in blocking { await self.isConnecting(as: role, token) }
      }
      await follow()
      let task = definition.reviewing { [self] in
        await follow()
        await followIdleLimit()
      }
      state.withLock { $0.task = task }
    }
    func stop() async {
      state.withLock { $0.task }?.cancel()
      access?.isProxyConnecting.current = nil
      // `serialized` only passes on errors of the closure, which throws none.
      try? await definition.serialized { [self] in
        state.withLock { ($0.isStopped, $0.applied) = (true, nil) }
        // Holding the clients first gives their open transactions a limited time to finish.
        await definition.cluster.holdingClients { await supervisor?.stop() }
      }
    }

    /// Starts, changes or removes the proxy of this host.
    ///
    /// If the proxy fails to start, the call throws only if `isRequired`; otherwise the failure appears in the status.
    func apply(_ new: ProxySettings?, isRequired: Bool) async throws {
      var effective = new
      if new?.host == nil, definition.engine?.listenNames.isEmpty == false {
        effective?.host = definition.engine?.endpointHost
      }
      try await supervisor?.apply(effective, isRequired: isRequired)
      state.withLock { $0.applied = new }
    }
    /// Returns when the proxy of this host has the current definition, access rules and certificates.
    func reload() async throws(ManagementError) {
      await follow()
      do throws(ProxyError) { try await supervisor?.reload() } catch {
        throw ManagementError(.failed, "the connection proxy was not reloaded: \(error)")
      }
    }
    /// Applies what another host or an edit of `cluster.json` has changed.
    private func follow() async {
      @Sendable func change() async -> ProxySettings?? {
        let wanted = await definition.snapshot().accepted.proxy
        return state.withLock { $0.isStopped || $0.applied == wanted } ? .none : .some(wanted)
      }
      guard await change() != nil else { return }
      // Errors are ignored, because stored settings are already validated and a failed start appears in the status.
      try? await definition.serialized { [self] in
        guard let wanted = await change() else { return }
        state.withLock { $0.applied = wanted }
        try await apply(wanted, isRequired: false)
      }
    }
    /// Applies the API's `MaxIdleConnectionsPercent`, and keeps the last value if `network.json` cannot be read.
    private func followIdleLimit() async {
      guard definition.engine?.network != nil, state.withLock({ $0.applied != nil }) else { return }
      let directory = definition.store.directory
      guard let network = await onThread({ try? ManagedNetwork.load(from: directory) }) else { return }
      supervisor?.limitIdleConnections(percent: network.proxyIdlePercent)
    }

    private func isConnectingHere(as role: String, _ token: String?) async -> Bool {
      guard token.map({ access?.hasProxyAccepted($0, for: role) == true }) ?? true else { return false }
      return await supervisor?.isConnecting(as: role) == true
    }
    /// Returns whether the proxy of any host is opening a server connection for `role`.
    ///
    /// `AccessService` uses this to confirm that a login comes from a proxy. If `token`, the digest of an IAM token, is
    /// given, the same proxy must also have accepted that token from a client.
    private func isConnecting(as role: String, _ token: String?) async -> Bool {
      guard state.withLock({ $0.applied != nil }) else { return false }
      if await isConnectingHere(as: role, token) { return true }
      var arguments = ["role": role]
      arguments["token"] = token
      let replies = await definition.deployment.host?.performOnOtherHosts { _ in
        ManagementOperation(ProxyOperation.confirmLoginName, arguments: arguments)
      }
      return replies?.contains { (try? $0.result.get())?["connecting"] == "true" } == true
    }
  }
#else
  /// A placeholder for builds without the trait Router, which have no proxy.
  struct ProxyService: ClusterFeature {
    init(_ definition: DefinitionService, _ access: AccessService?, part: (any ClusterPart)?) {}
    func start(with hooks: inout ManagementService.Hooks) async {}
    func apply(_ new: ProxySettings?, isRequired: Bool) async throws {
      throw ControlError("a proxy needs endpoints; rebuild the program with the trait Router")
    }
    func reload() async throws(ManagementError) {}
  }
#endif
