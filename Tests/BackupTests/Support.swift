import Borealis
import Foundation
import Testing

/// Waits until `condition` holds, generously.
func eventually(
  _ what: Comment, sourceLocation: SourceLocation = #_sourceLocation, _ condition: () async throws -> Bool
) async throws {
  let deadline = ContinuousClock.now + .seconds(300)
  while try await !condition() {
    try #require(ContinuousClock.now < deadline, what, sourceLocation: sourceLocation)
    try await Task.sleep(for: .milliseconds(10))
  }
}

/// A directory that is removed afterwards.
func withTemporaryDirectory(_ body: (String) async throws -> Void) async throws {
  let path = FileManager.default.temporaryDirectory.appendingPathComponent("borealis-\(UUID().uuidString)").path
  defer { try? FileManager.default.removeItem(atPath: path) }
  try await body(path)
}

extension ClusterEndpoint {
  /// The one number that a query gives.
  func number(_ sql: String) async throws -> Int { try await rows(sql)[0].get(0, as: Int.self) }
}

extension Cluster {
  func hasTold(_ event: BackupEvent) -> Bool {
    recentEvents.contains { if case .backup(event) = $0.kind { true } else { false } }
  }
}
