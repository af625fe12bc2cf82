#if API
  import BorealisAWSProtocol
  import BorealisDatabaseServer
  import BorealisSystem
  import Foundation

  /// The open connections of the Data API, each of which belongs to a running call or to a transaction.
  final class DataConnections: Sendable {
    /// Whom a connection belongs to.
    struct Owner: Equatable, Sendable {
      /// The resource ID of the cluster.
      let cluster: String
      /// The ARN of the secret.
      let secret: String
    }
    private struct Entry {
      let owner: Owner
      /// The connection of a transaction between two calls, with the task that ends it when it has been idle too long.
      var idle: (connection: any UserConnection, expiry: Task<Void, any Error>)?
    }

    static let (maximum, maximumPerCluster) = (256, 64)

    private let idleTime: Duration
    private let entries = Guarded<[String: Entry]>([:])

    init(idleTime: Duration = .seconds(180)) { self.idleTime = idleTime }

    /// Reserves the place for a new connection, and returns its ID.
    func reserve(for owner: Owner) throws(AWSError) -> String {
      let id = UUID().uuidString.lowercased()
      return try entries.withLock { entries throws(AWSError) in
        guard entries.count < Self.maximum,
          entries.values.count(where: { $0.owner.cluster == owner.cluster }) < Self.maximumPerCluster
        else {
          throw AWSError(
            "ServiceUnavailableError",
            "The Data API allows \(Self.maximumPerCluster) calls and open transactions for each cluster and "
              + "\(Self.maximum) in total, so nothing was run. End a transaction or try again.")
        }
        entries[id] = Entry(owner: owner)
        return id
      }
    }

    /// Takes the connection of a transaction for one call.
    func take(_ id: String, for owner: Owner) throws(AWSError) -> any UserConnection {
      try entries.withLock { entries throws(AWSError) in
        guard let entry = entries[id], entry.owner == owner else {
          throw AWSError(
            "TransactionNotFoundException",
            "Transaction \(id.prefix(192)) is not found. It has ended or expired, or it belongs to another cluster or "
              + "secret.")
        }
        guard let idle = entry.idle else {
          throw .database("Transaction is still running a query. Wait for that call to return.")
        }
        idle.expiry.cancel()
        entries[id]?.idle = nil
        return idle.connection
      }
    }

    /// Keeps the connection of a transaction for the next call.
    func keep(_ connection: any UserConnection, as id: String) {
      entries.withLock { entries in
        let expiry = Task {
          try await Task.sleep(for: idleTime)
          // `take` cancels this task while it holds the lock.
          let isIdle = self.entries.withLock { !Task.isCancelled && $0.removeValue(forKey: id) != nil }
          if isIdle { await onThread { connection.close() } }
        }
        entries[id]?.idle = (connection, expiry)
      }
    }

    /// Frees the place of a connection that is closed or was never opened.
    func remove(_ id: String) { entries.withLock { $0[id] = nil } }
  }
#endif
