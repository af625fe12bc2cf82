#if API
  import BorealisAWSProtocol
  import BorealisDatabaseServer
  import BorealisSystem
  import Foundation

  /// The open connections of the Data API, each of which belongs to a running call or to a transaction.
  final class DataConnections: Sendable {
    /// The cluster and the credentials of a connection, which every call of its transaction must name.
    struct Owner: Equatable, Sendable {
      /// The resource ID of the cluster.
      let cluster: String
      /// The ARN of the Secrets Manager entry with the user name and the password.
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

    /// Counts a new connection against the limits, and returns its ID, which is also the ID of its transaction.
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
          // `take` cancels this task under the same lock, so a connection that is in use is never closed here.
          let isIdle = self.entries.withLock { !Task.isCancelled && $0.removeValue(forKey: id) != nil }
          if isIdle { await onThread { connection.close() } }
        }
        entries[id]?.idle = (connection, expiry)
      }
    }

    /// Releases the reservation of a connection that is closed or was never opened.
    func remove(_ id: String) { entries.withLock { $0[id] = nil } }
  }
#endif
