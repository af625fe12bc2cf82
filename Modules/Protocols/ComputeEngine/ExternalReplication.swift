/// Replication between a cluster's writer and a server or a program outside the cluster.
///
/// The kind and the state are strings, so that this release can decode the status of a later one.
package struct ExternalReplication: Hashable, Sendable, Codable {
  /// The object of the database server that replicates.
  package struct Kind: RawRepresentable, Hashable, Sendable, Codable {
    /// A replication slot of PostgreSQL.
    package static let slot: Kind = Kind(rawValue: "slot")
    /// A subscription of PostgreSQL.
    package static let subscription: Kind = Kind(rawValue: "subscription")
    /// The server from which a MySQL or MariaDB writer, or a standby cluster, replicates.
    package static let source: Kind = Kind(rawValue: "source")
    /// A connected client that reads the WAL without a slot, or that reads the binary log.
    package static let replica: Kind = Kind(rawValue: "replica")

    package let rawValue: String
    package init(rawValue: String) { self.rawValue = rawValue }
  }
  package struct State: RawRepresentable, Hashable, Sendable, Codable {
    package static let running: State = State(rawValue: "running")
    /// The slot is usable, but no client is connected to it.
    package static let idle: State = State(rawValue: "idle")
    /// The user has stopped the replication, or has never started it.
    package static let stopped: State = State(rawValue: "stopped")
    /// The replication should run but does not, and the server keeps trying.
    package static let retrying: State = State(rawValue: "retrying")
    /// The replication needs the user's attention.
    package static let failed: State = State(rawValue: "failed")
    /// The writer has not been queried recently.
    package static let unknown: State = State(rawValue: "unknown")

    package let rawValue: String
    package init(rawValue: String) { self.rawValue = rawValue }
  }

  package let kind: Kind
  /// The name of the slot or the subscription, or the address of the other server without any password.
  package let name: String
  /// The database of a subscription or a logical slot.
  package let database: String?
  package var state: State
  /// Why the replication is retrying or has failed, and what to do.
  package var problem: String?
  /// The bytes of the source's WAL that a standby cluster has not replayed; nil if that is not known.
  package var lagBytes: UInt64?
  /// For how long a standby cluster has been behind its source; nil if that is not known.
  package var lagMilliseconds: Double?

  package init(_ kind: Kind, name: String, database: String? = nil, state: State, problem: String? = nil) {
    (self.kind, self.name, self.database, self.state, self.problem) = (kind, name, database, state, problem)
  }

  /// A noun phrase that identifies the replication, such as "subscription orders of database shop".
  package var title: String {
    let subject: String =
      switch kind {
      case .slot: "replication slot \(name)"
      case .source: "replication from \(name)"
      case .replica: "replication to \(name)"
      default: "\(kind.rawValue) \(name)"
      }
    return subject + (database.map { " of database \($0)" } ?? "")
  }
  /// The sentence with which an event and the health check report a failure.
  package var failureMessage: String { "\(title) has failed" + (problem.map { ": \($0)" } ?? "") }
}

/// An instance whose server can replicate with servers outside the cluster.
package protocol ExternallyReplicatingEngineInstance: EngineInstance {
  /// The writer's replication, or nil on a reader and before the first query; reading this property does not block.
  var externalReplication: [ExternalReplication]? { get }
}
