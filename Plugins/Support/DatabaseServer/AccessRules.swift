import BorealisSystem

/// The rules by which the database servers of a cluster admit and authenticate clients.
package struct AccessRules: Hashable, Sendable {
  /// The networks besides the loopback from which clients may connect, or nil for all.
  package var networks: [NetworkRange]?
  /// The loopback port of the LDAP service in which Borealis checks credentials on behalf of the servers.
  ///
  /// A server binds as `token:USER` to check an IAM token, and as `password:INSTANCE:USER` to check a password during a
  /// password overlap.
  package var loginPort: UInt16?
  /// Whether the server is an instance, as opposed to one that only checks parameters or prepares an export.
  package private(set) var servesClients = false
  /// Whether the accounts for IAM database authentication can log in.
  package var acceptsTokens = false
  /// Whether all clients are refused, because the server may still accept a password that is no longer valid.
  ///
  /// A writer starts this way if it must first set passwords in the database, as after a backtrack.
  package var isClosed = false
  /// Whether the cluster belongs to a service of several machines, so that clients connect through its gateways.
  package var isBehindGateways = false
  /// The environment variables from which the `AccessLibrary` chooses the keepalive times.
  package var keepaliveEnvironment: [String] { isBehindGateways ? ["BOREALIS_BEHIND_GATEWAYS=1"] : [] }

  /// Whether clients on the loopback interface must use TLS, too.
  package var requiresTLS = false
  /// The file that lists the instances of a managed cluster, for the servers' Aurora-compatible topology queries.
  package var topologyFile: String?

  /// Returns whether `networks` admits a client's IP address; loopback addresses are always admitted.
  package func admits(_ address: String) -> Bool {
    guard let networks else { return true }
    guard let client = NetworkRange(String(address.prefix { $0 != "%" })) else { return false }
    return (NetworkRange.loopback + networks).contains { $0.contains(client) }
  }

  package init() {}
  /// Creates an instance's default rules, which require TLS if one of Aurora's two parameters for that is on.
  package init(parameters: [String: String]) {
    servesClients = true
    requiresTLS = parameters.contains { name, value in
      ["rds.force_ssl", "require_secure_transport"].contains(name.lowercased())
        && !["0", "off", "false"].contains(value.lowercased())
    }
  }
}

/// The access rules of an engine, which can change while its servers run.
package final class LiveAccess: Sendable {
  private let rules: Guarded<AccessRules>
  /// The rules that were last applied to each server, by its process ID; `set` holds this lock while it runs.
  ///
  /// A nil value means that the server's rules are unknown, because a change has failed and may be partly in effect.
  private let applied: Guarded<[Int32: AccessRules?]> = Guarded([:])
  /// Returns whether an IAM token with which a client logs in to the proxy is valid for a role; blocks.
  package let checkProxyToken = Callback<@Sendable (_ role: String, _ token: String) -> Bool>()

  package init(parameters: [String: String]) { rules = Guarded(AccessRules(parameters: parameters)) }

  /// The rules with which the next server starts.
  package var current: AccessRules { rules.withLock { $0 } }

  /// Sets the rules for future servers, and applies them to those of `servers` that have other ones; blocks.
  ///
  /// Call it repeatedly: a server that was starting during an earlier call gets the rules from a later one.
  package func set(_ new: AccessRules, for servers: [any RunningServer]) throws(ServerError) {
    try applied.withLock { applied throws(ServerError) in
      rules.withLock { $0 = new }
      applied = applied.filter { entry in servers.contains { $0.pid == entry.key } }
      var failure: ServerError?
      for server in servers where applied[server.pid, default: server.startAccess] != new {
        applied.updateValue(nil, forKey: server.pid)
        do throws(ServerError) {
          try server.apply(new)
          applied[server.pid] = new
        } catch { if server.isRunning { failure = error } }
      }
      if let failure { throw failure }
    }
  }
}
