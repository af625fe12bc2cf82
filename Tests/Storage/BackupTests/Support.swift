import Borealis
import Foundation
import Testing

extension ClusterEndpoint {
  /// The one number that a query gives.
  func number(_ sql: String) async throws -> Int { try await rows(sql)[0].get(0, as: Int.self) }
}

extension Cluster {
  func hasTold(_ event: BackupEvent) -> Bool {
    recentEvents.contains { if case .backup(event) = $0.kind { true } else { false } }
  }
}
