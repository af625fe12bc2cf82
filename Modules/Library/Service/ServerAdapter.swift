import Borealis
import BorealisClusterDirectory
import BorealisCrypto
import BorealisDatabaseServer
import BorealisMachines
import BorealisRouter
import BorealisSystem

/// The engine-specific operations that are needed to run a cluster directory with a server engine.
protocol ServerAdapter: Sendable {
  func makeEngine(_ settings: ServerSettings) throws -> any DatabaseServerEngine
  /// Returns a function that decides whether a line of an instance's log is shown without `--verbose`.
  func makeLogFilter() -> @Sendable (InstanceIdentifier, String) -> Bool
  /// Returns the connection string, without a password, for an endpoint with these addresses.
  ///
  /// `hasMachineNames` says that the addresses use names that are in the servers' certificates, so that a client of a
  /// multi-host cluster can verify the host name.
  func connectionString(_ server: ServerEngine, _ addresses: [EngineAddress], hasMachineNames: Bool) -> String
  /// Returns the shell command that connects to `address`, or to any host of `connectionString` if there is one.
  func command(_ server: ServerEngine, _ address: EngineAddress, connectionString: String?) -> String
  /// Checks all databases of the server at `address`, and returns the problems; blocks.
  func integrityProblems(_ server: ServerEngine, at address: EngineAddress) throws -> [String]
  /// The query for the IDs of the connections whose transactions have been open for more than a second.
  var longTransactionsQuery: String { get }
  /// The query for the names of the parameters that a user has overridden in the database, or nil if the engine allows
  /// no such overrides.
  var overriddenParametersQuery: String? { get }
  /// Refuses parameters that the database's contents do not allow.
  ///
  /// `ask` runs a query on the writer, and returns nil if there is no writer.
  func checkData(allows parameters: [String: String], changed: [String], ask: (String) async -> [SQLRow]?) async throws
  /// Creates or updates the master user of a managed cluster.
  func setUp(_ user: MasterUser, _ server: ServerEngine, in cluster: Cluster) async throws
  /// Returns a function that finds the audit records in the lines of an instance's log.
  func makeAuditFilter() -> @Sendable (InstanceIdentifier, String) -> AuditRecord?
  /// Prepares the database for IAM database authentication; PostgreSQL needs a group role for its IAM users.
  func prepareTokenLogins(in cluster: Cluster) async throws
  /// Returns why the servers cannot delegate password checks to this process, or nil if they can; blocks.
  ///
  /// IAM tokens and PostgreSQL's password overlaps need that delegation.
  func whyLoginsCannotBeChecked(_ server: ServerEngine) -> String?
  /// Returns the SCRAM verifiers of a user's current password and, during an overlap, of the previous one; blocks.
  func verifiers(of user: String, on instance: String, _ server: ServerEngine) throws -> [ScramVerifier]
  /// Sets a password, and keeps the previous one valid for `overlap` seconds; a repetition changes nothing.
  func setPassword(_ password: String, of user: String, overlap: Int, _ server: ServerEngine, in cluster: Cluster)
    async throws
  /// Returns SQL that sets the administrators' current passwords, or nil if the database has no such accounts.
  ///
  /// The SQL is run after a backtrack, which would otherwise bring back the earlier passwords.
  func loginStatements(_ server: ServerEngine, in cluster: Cluster) async throws -> String?
  /// Removes the previous passwords from the database once their overlap has ended, and keeps the current ones.
  func endOverlaps(_ server: ServerEngine, in cluster: Cluster) async throws
  #if Router
    /// Returns the protocol exchange that tells a client why it is refused; blocks.
    ///
    /// With `isDenied`, the client's address is not allowed, and otherwise the refusal is temporary.
    func refusalDialogue(_ server: ServerEngine, reason: String, isDenied: Bool) -> any RefusalDialogue
  #endif
}

/// The values from which an adapter creates its engine.
struct ServerSettings {
  let file: ClusterFile
  /// The absolute path of the servers' folder.
  let folder: String
  /// The address on which the servers listen, or nil for the default loopback address.
  let host: String?
  /// The addresses of the endpoints, if this is a managed cluster.
  let network: ManagedNetwork?
  let freeSpace: (@Sendable () -> MountCapacity)?
  let onLog: @Sendable (InstanceIdentifier, String) -> Void

  /// Whether each server gets a loopback address of its own, with the engine's standard port.
  var hasAddressForEach: Bool { file.listeningHost ?? file.listen == nil && network == nil }
  /// Whether TLS is required even on the loopback interface, because endpoints relay remote clients through it.
  var encryptsLocally: Bool { host != nil || network?.isLoopback == false || file.listen?.hasPrefix("127.") == false }
  /// The fixed range of ports for the servers of a host or a Region, which firewall rules rely on.
  ///
  /// It is nil on the default loopback address, where no firewall applies, and for an API service on several machines,
  /// whose many clusters would exhaust the range.
  var ports: ClosedRange<UInt16>? { host == nil || host == "127.0.0.1" || network?.service != nil ? nil : 7410...7441 }
}

#if Router
  extension ServerEngine {
    /// The advice that follows the reason for a refusal.
    static let refusalHint = "Try again, and run `borealis status` on a machine of the cluster if the error persists."

    /// The advice for a client whose address is not admitted.
    static let denialHint = "An administrator can add it with `borealis allow`, or to a security group of the cluster."

    /// Returns the response that clients get while their endpoint has no available instance.
    func refusal(for endpoint: ClusterEndpoint, host: ClusterHost?, region: RegionHost?) -> Route.Refusal {
      let name = "\(endpoint.endpoint)"
      var refusal = Route.Refusal {
        var reason = "no instance of endpoint '\(name)' of cluster '\(cluster)' is available"
        if name == "cluster" || name == "reader" {
          reason = "cluster '\(cluster)' has no available \(name == "reader" ? "instance" : "writer")"
          if let cause = region?.reasonForWaiting ?? host?.reasonForNoWriter { reason += ": \(cause)" }
        }
        if name == "cluster", region?.refusesWrites == true {
          reason =
            "this is a secondary cluster whose write forwarding is disabled, and it has no available reader; use the "
            + "primary cluster, or set EnableGlobalWriteForwarding"
        }
        let dialogue: any RefusalDialogue = await onThread { [reason] in
          adapter.refusalDialogue(self, reason: reason, isDenied: false)
        }
        return dialogue
      }
      refusal.hasOtherHosts = host != nil
      return refusal
    }
  }
#endif

#if Router
  extension EngineKind {
    /// Returns the protocol exchange that tells a client why it is refused; blocks.
    ///
    /// A PostgreSQL exchange offers TLS with the key and certificate in `bundle`. For other engines, the result is nil
    /// in a build without MySQL support.
    package func refusalDialogue(reason: String, isDenied: Bool, bundle: String) -> (any RefusalDialogue)? {
      guard name != "postgresql" else {
        let tls = TLSStream(certificate: bundle, key: bundle, protocolName: "postgresql")
        return PostgreSQLRefusal(message: reason, tls: tls, isDenied: isDenied)
      }
      #if MySQL
        return MySQLRefusal(message: reason, isDenied: isDenied)
      #else
        return nil
      #endif
    }
  }
#endif
