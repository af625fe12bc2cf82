import BorealisClusterDirectory
import Foundation
import Testing

@testable import BorealisLifecycle

/// The decisions about branches that need no running cluster.
struct BranchTests {
  private func stored() throws -> (text: String, catalog: Catalog) {
    let path: String = try #require(Bundle.module.resourcePath) + "/Fixtures/branch-1/catalog.json"
    let text: String = try String(contentsOfFile: path, encoding: .utf8)
    return (text, try StoredJSON.decode(text, at: "catalog.json"))
  }

  @Test func theStoredFormKeepsEveryValue() throws {
    let (text, catalog) = try stored()
    #expect(StoredJSON.encode(catalog) + "\n" == text)
    #expect(catalog.clusters.map(\.needsCleaning) == [true, false])
    #expect(catalog.clusters.map(\.failure) == [nil, nil])
  }

  @Test func aBranchStaysClosedAfterAnEarlierReleaseHasRewrittenIt() throws {
    var catalog: Catalog = try stored().catalog
    (catalog.clusters[0].branch, catalog.clusters[0].phase) = (nil, .created)
    catalog = try StoredJSON.decode(StoredJSON.encode(catalog), at: "catalog.json")
    #expect(catalog.clusters.map { ClusterTarget($0, in: catalog).network.isClosed } == [true, nil])
    #expect(throws: LifecycleError.self) { try catalog.clusters[0].checkIsCleaned() }
  }

  @Test func noCommitFromBeforeTheCleaningIsRestored() throws {
    let branch: ClusterRecord = try stored().catalog.clusters[1]
    #expect(throws: LifecycleError.self) { try branch.checkIsCleaned(at: .position(history: "1", lsn: 49)) }
    try branch.checkIsCleaned(at: .position(history: "1", lsn: 50))
    try branch.checkIsCleaned(at: .position(history: "2", lsn: 1))
  }

  @Test func aBranchExpiresOnlyUnderItsOwnNameAndWithoutProtection() throws {
    var catalog: Catalog = try stored().catalog
    #expect(catalog.expiredBranches(at: 999) == [])
    #expect(catalog.expiredBranches(at: 1000) == ["new-1", "open-1"])
    (catalog.clusters[0].identifier, catalog.clusters[1].hasDeletionProtection) = ("production", true)
    #expect(catalog.expiredBranches(at: .max) == [])
  }

  @Test func noSchedulerRunsBeforeTheCleaning() throws {
    let given: [String: String] = [
      "shared_preload_libraries": "pg_cron, pgaudit,pg_partman_bgw", "max_logical_replication_workers": "4",
    ]
    let results: [[String: String]] = try stored().catalog.clusters.map { $0.restrictingBranch(given) }
    #expect(results.map { $0["shared_preload_libraries"] } == ["pgaudit", "pg_cron,pgaudit"])
    #expect(results.map { $0["max_logical_replication_workers"] } == ["0", "4"])
  }

  @Test(arguments: ["", "2", "0s", "-1h", "366d", "soon", "of shop"]) func aLifetimeIsRefused(text: String) {
    #expect(throws: LifecycleError.self) { try BranchRequest(text) }
  }
}
