import Borealis
import Foundation
import Testing

/// Runs `body` on a cluster in memory, and stops the cluster.
func withCluster(@ClusterBuilder _ parts: () -> [any ClusterPart], body: (Cluster) async throws -> Void) async throws {
  let cluster = try await Cluster.start(ClusterConfiguration("shop", parts))
  var failure: (any Error)?
  do { try await body(cluster) } catch { failure = error }
  await cluster.stop()
  if let failure { throw failure }
}

/// A common table expression `n(i)` with the numbers from 1 to `count`.
func numbers(_ count: Int) -> String {
  "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(count))"
}

/// Returns the bytes of a hexadecimal fixture; the files are never edited.
func fixture(_ name: String) throws -> [UInt8] {
  let path = try #require(Bundle.module.url(forResource: "Fixtures/" + name, withExtension: nil))
  let digits = try String(contentsOf: path, encoding: .utf8).compactMap(\.hexDigitValue)
  return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
}

extension ClusterEndpoint {
  /// This endpoint with a connect timeout for a busy machine.
  var patient: ClusterEndpoint { with(connectTimeout: .seconds(120)) }
  func integer(_ sql: String) async throws -> Int { try await rows(sql)[0].get(0) }
}
