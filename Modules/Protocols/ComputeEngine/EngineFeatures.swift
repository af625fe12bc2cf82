import BorealisCore
import BorealisModelEndpoint

/// The optional features that a cluster asks of its engine.
package struct EngineFeatures: Sendable {
  package var hasParallelQuery = false
  /// The models that SQL can call.
  package var models: [InferenceModel] = []
  /// Measures the space for each copy of the volume without blocking, or is nil if the cluster cannot do that.
  package var storageSpace: (@Sendable () -> (total: ByteCount, free: ByteCount))?
  /// Whether a restored or cloned database may run jobs, archive and replicate, as far as its parameters say so.
  package var allowsLiveCopy: Bool = false

  package init() {}
}

/// An engine whose servers require TLS from clients on the network.
package protocol EncryptingEngine: Sendable {
  /// Whether the servers make an exception for loopback addresses, from which a relay connects for all its clients.
  var exemptsLocalClients: Bool { get }
}

/// An engine that keeps a restored or cloned database from acting in place of its original.
package protocol CopyQuietingEngine: ComputeEngine {
  /// Returns whether the servers of a cluster have started without their jobs, archiving and replication.
  func isQuietCopy(_ cluster: String) -> Bool
}

/// Counters of the data that Parallel Query has avoided transferring from the storage nodes.
public struct ParallelQueryCounts: Hashable, Sendable, Codable {
  /// The SQL statement that returns these counts for the previous statement of its connection.
  package static let statusStatement = "PRAGMA parallel_query_status"

  /// The pages from which the storage nodes have removed rows or columns.
  public var pagesPruned: UInt64
  /// The bytes of those pages that were not transferred.
  public var bytesSaved: UInt64

  package init(pagesPruned: UInt64 = 0, bytesSaved: UInt64 = 0) {
    (self.pagesPruned, self.bytesSaved) = (pagesPruned, bytesSaved)
  }
  package mutating func add(_ other: ParallelQueryCounts) {
    pagesPruned += other.pagesPruned
    bytesSaved += other.bytesSaved
  }
}
