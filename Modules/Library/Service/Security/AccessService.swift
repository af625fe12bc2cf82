import Borealis
import BorealisClusterDirectory
import BorealisCrypto
import BorealisDatabaseServer
import BorealisRouter
import BorealisSQLShell
import BorealisSystem

/// Restricts clients to the networks in the cluster's allow-list, and checks the logins that servers delegate.
///
/// Servers ask this process to verify IAM tokens, and passwords during a password overlap. The service is created
/// before the first server starts, so no server ever runs without the access rules.
final class AccessService: Sendable {
  private struct State: Sendable {
    var file: ClusterFile
    var machines: [String] = []
    var keys: AccessKeys?
    /// The names and the addresses of the cluster's machines, and the time after which the names are resolved again.
    var own: (names: [String], ranges: [NetworkRange], until: Instant) = ([], [], .zero)
    /// Whether a server still delegates the logins of a role whose password overlap has ended.
    var hasStaleOverlap = false
    /// The digests of the last tokens with which the clients of each role have logged in to this host's proxy.
    var proxyTokens: [String: [String]] = [:]
  }
  /// Returns whether a proxy is opening a server connection for a role, and has accepted the token if one is given.
  ///
  /// A proxy logs in with its client's token, which may have expired since, or with the role's SCRAM verifier in place
  /// of a password. An expired token or a verifier is accepted only if this callback returns true. It blocks.
  let isProxyConnecting = Callback<@Sendable (_ role: String, _ tokenDigest: String?) -> Bool>()
  /// Returns the current cluster definition, so that tokens for a new endpoint work before the next `update`; blocks.
  let currentDefinition = Callback<@Sendable () -> DefinitionStore.Snapshot>()
  let engine: ServerEngine
  private let directory: String
  private let responder: LoginResponder
  private let state: Guarded<State>

  /// Starts to answer login checks, and sets the rules for the first servers; blocks.
  init(_ engine: ServerEngine, _ file: ClusterFile, in directory: String) throws {
    self.directory = directory
    (self.engine, responder, state) = (engine, try LoginResponder(), Guarded(State(file: file)))
    try update(file, machines: [])
    responder.start { [self] in refusal(of: $0) }
    engine.engine.access.checkProxyToken.current = { [self] in admitToProxy($0, $1) }
  }

  /// Applies the settings to new connections, and throws if a server does not enforce them; blocks.
  func update(_ file: ClusterFile, machines: [String]) throws {
    var rules = AccessRules(parameters: file.engineParameters)
    rules.isBehindGateways = engine.network?.service != nil
    rules.loginPort = responder.port
    rules.acceptsTokens = file.iamCredentials != nil
    rules.topologyFile = engine.network.map { _ in engine.engine.directories.topologyFile(of: engine.cluster) }
    if let allow = file.allow {
      // The proxy's addresses are allowed, because a client on this machine that connects to one of them gets that
      // address as its source address.
      let proxy = [file.proxy?.host, file.proxy?.readerHost].compactMap { $0.flatMap(NetworkRange.init) }
      rules.networks = try ClusterFile.networks(allow) + ownAddresses(file, machines) + proxy
    }
    state.withLock { state in
      state.file = file
      state.machines = machines
      let path = file.iamCredentials.map { $0.hasPrefix("/") ? $0 : "\(directory)/\($0)" }
      if state.keys?.path != path { state.keys = path.map(AccessKeys.init) }
    }
    try engine.engine.access.set(rules, for: engine.engine.parameters.servers)
  }
  private func ownAddresses(_ file: ClusterFile, _ machines: [String]) -> [NetworkRange] {
    // If `network.json` cannot be read, the machines that it listed when the cluster started are admitted.
    let service = engine.network?.service.map { (try? ManagedNetwork.load(from: directory))?.service ?? $0 }
    let names = Set(file.knownMachineNames + machines + (service?.machines ?? [])).sorted()
    let known = state.withLock { $0.own }
    if known.names == names, SystemClock.now < known.until { return known.ranges }
    let found = names.map(NetworkRange.addresses(of:))
    // If a DNS lookup fails, the previous addresses stay, so that the readers on other machines are not locked out. The
    // endpoints' addresses are included because local clients connect from them, and they may be missing from the
    // addresses of this machine's network interfaces.
    let endpoints = (engine.network?.addresses ?? []).compactMap(NetworkRange.init)
    let all = NetworkRange.ofThisMachine + endpoints + found.joined() + (found.contains([]) ? known.ranges : [])
    let ranges = Set(all).sorted { $0.description < $1.description }
    // The machines of a service can be pods, which get a new address at each start.
    let lifetime: UInt64 = service == nil ? 10_000 : 2000
    state.withLock { $0.own = (names, ranges, SystemClock.now.advanced(byMilliseconds: lifetime)) }
    return ranges
  }
  /// Why IAM authentication cannot work, if it is enabled; blocks.
  var tokenProblem: String? {
    guard let keys = state.withLock({ $0.keys }) else { return nil }
    let problem = keys.problem ?? engine.adapter.whyLoginsCannotBeChecked(engine)
    return problem.map { "all IAM tokens are refused, because \($0)" }
  }
  /// Returns whether, since the last call, a server has delegated the login of a role whose password overlap has ended.
  ///
  /// This can happen after a restore to a time during the overlap. The caller must then end the overlap in the
  /// database, so that the server checks the role's password itself again.
  func takeStaleOverlap() -> Bool { state.withLock { exchange(&$0.hasStaleOverlap, with: false) } }

  // MARK: Logins

  private func refusal(of request: BindRequest) -> String? {
    let kind = request.name.prefix { $0 != ":" }
    let rest = request.name.utf8.dropFirst(kind.utf8.count + 1)
    guard kind == "password" else {
      do throws(LoginToken.Refusal) {
        let (user, token) = (String(Substring(rest)), request.password)
        try check(token, for: user) { isProxyConnecting.current?(user, Self.digest(token)) == true }
      } catch { return error.reason }
      return nil
    }
    let instance = rest.prefix { $0 != UInt8(ascii: ":") }
    let user = String(Substring(rest.dropFirst(instance.count + 1)))
    do {
      let verifiers = try engine.adapter.verifiers(of: user, on: String(Substring(instance)), engine)
      if let own = ScramVerifier(request.password), verifiers.contains(own),
        isProxyConnecting.current?(user, nil) == true
      {
        return nil
      }
      guard verifiers.contains(where: { $0.matches(request.password) }) else { return "the password is not valid" }
      // During an overlap, a role has two verifiers. With only one, the server should no longer delegate this login.
      if verifiers.count == 1 { state.withLock { $0.hasStaleOverlap = true } }
      return nil
    } catch { return "the password could not be checked: \(error)" }
  }
  /// Checks the token of a client of this host's proxy, and remembers it for the proxy's logins to the servers.
  private func admitToProxy(_ user: String, _ token: String) -> Bool {
    guard (try? check(token, for: user) { false }) != nil else { return false }
    state.withLock { $0.proxyTokens[user] = ($0.proxyTokens[user] ?? []).suffix(31) + [Self.digest(token)] }
    return true
  }
  /// Returns whether a token is one of the last that this host's proxy has accepted for a role.
  func hasProxyAccepted(_ digest: String, for role: String) -> Bool {
    state.withLock { $0.proxyTokens[role]?.contains(digest) == true }
  }
  private static func digest(_ token: String) -> String { Crypto.sha256(Array(token.utf8)).hexDigits }

  /// The limited keys of the service that cover this cluster under its current name; blocks.
  private var limitedKeys: [String: AccessKeys.Key] {
    guard let identifier = (try? ManagedNetwork.load(from: directory))?.clusterIdentifier else { return [:] }
    let file: LimitedKeyFile? = try? LimitedKeyFile.load(
      from: directory + "/../..", isCopy: engine.network?.service != nil)
    return file?.loginKeys(ofCluster: identifier) ?? [:]
  }

  private func check(_ text: String, for user: String, isStillInUse: () -> Bool) throws(LoginToken.Refusal) {
    let known = state.withLock { $0 }
    guard let keys = known.keys else { throw .init(reason: "IAM database authentication is not enabled") }
    let token = try LoginToken(text)
    let signers: [String: AccessKeys.Key] = keys.all.merging(limitedKeys) { $1 }
    try token.verify(
      for: user, keys: signers, now: Int(SystemClock.wallClock / 1_000_000_000), isStillInUse: isStillInUse)
    let current = currentDefinition.current?()
    let endpoints = TokenEndpoints(
      current?.accepted ?? known.file, current?.definition, engine, machines: known.machines,
      servers: engine.engine.parameters.servers.map(\.address))
    guard endpoints.contains(host: token.host, port: token.port) else {
      throw .init(reason: "the token's host and port are not an endpoint of this cluster")
    }
    // The superuser can run programs on the machine, which the users of a managed cluster must not.
    guard engine.network == nil || engine.kind.dialect != .postgresql || user != engine.engine.options.superuser else {
      throw .init(reason: "this role is reserved for the service")
    }
  }
}

#if Router
  extension ServerEngine {
    /// Checks a client's address at the endpoint, because the server sees only the address of this relaying process.
    var admission: @Sendable (_ address: String) -> Route.Refusal? {
      { address in
        guard !engine.access.current.admits(address) else { return nil }
        let reason = "the address \(address) is not in the cluster's allow-list"
        return Route.Refusal {
          let dialogue: any RefusalDialogue = await onThread {
            adapter.refusalDialogue(self, reason: reason, isDenied: true)
          }
          return dialogue
        }
      }
    }
  }
#endif
