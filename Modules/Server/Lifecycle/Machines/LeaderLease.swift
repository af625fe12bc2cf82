import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisSystem

/// The key in etcd that names the leader of a service and the current catalog replica; all calls block.
///
/// A change of the catalog takes effect only through a compare-and-swap of this key, so a replaced leader cannot change
/// anything.
final class LeaderLease: Sendable {
  struct Record: Codable, Equatable, Sendable {
    private var format = 1
    let term: UInt64
    /// A random name of the leader's process.
    private(set) var process = randomName()
    /// The number of renewals, by which the machines see that the leader is alive.
    var renewals: UInt64 = 0
    /// The version of the current `ServiceReplica`.
    var version: String?
    /// The revision of the catalog in that replica.
    var revision: UInt64?

    init(term: UInt64, after old: Record?) {
      self.term = term
      version = old?.version
      revision = old?.revision
    }
  }
  /// The environment variable in which an agent passes the key's value to a new leader process that it starts.
  ///
  /// This is the value that the agent has seen expire. The new leader passes it to `acquire(ifStill:)`, so that it does
  /// not take a lease that has been renewed or taken over since.
  static let expectationVariable = "BOREALIS_EXPIRED_LEASE"
  /// The time without a renewal after which another machine takes over.
  static let duration = Duration.seconds(3)
  /// The time for which `renew` tries to reach etcd before it treats the lease as lost.
  private static let renewalTimeout = Duration.seconds(5)

  private let store: any ClusterStore
  private let key: String
  private let reports: MachineReports
  private let endpoints = Guarded<[String]>([])
  private let held = Serialized<(record: Record, text: String?)?>(nil)

  init(_ reports: MachineReports) throws {
    self.reports = reports
    store = try platform.openEtcd(reports.etcdEndpoints, bundle: reports.bundle)
    key = "/borealis-service/\(reports.identity.service)/leader"
  }

  /// Returns the value of the key, which is empty if there is none.
  func read() throws(MetadataStoreError) -> String {
    let current = reports.etcdEndpoints
    if endpoints.withLock({ exchange(&$0, with: current) }) != current {
      (store as? any RelocatableStore)?.use(endpoints: current)
    }
    return try store.value(of: key) ?? ""
  }

  /// Deletes what the hosts of a cluster have stored in etcd.
  func deleteKeys(ofVolume volume: String) throws(MetadataStoreError) {
    try (store as? any DeletingStore)?.delete(folder: "/borealis/\(volume)")
  }

  /// Takes the lease; if `expired` is not nil, the key must still have that value.
  func acquire(ifStill expired: String?) throws -> Record {
    for _ in 0..<20 {
      let text = try read()
      guard expired ?? text == text else { break }
      let old = text.isEmpty ? nil : try StoredJSON.decode(text, at: "the key \(key) of etcd") as Record
      // The term numbers the leaders and must increase even if etcd was reset, so the new term also exceeds every term
      // that a machine reports.
      let terms = reports.recent().map(\.report.term) + [old?.term ?? 0]
      let record = Record(term: (terms.max() ?? 0) + 1, after: old)
      let new = StoredJSON.encode(record)
      guard try store.replace(key, expecting: text.isEmpty ? nil : text, with: new) || read() == new else { continue }
      held.withLock { $0 = (record, new) }
      return record
    }
    throw ControlError(LeaderFailure.lostRace)
  }

  /// Renews the lease, makes the replica `version` current if one is given, and returns false if the lease is lost.
  func renew(version: String? = nil, revision: UInt64? = nil) -> Bool {
    held.withLock { held in
      guard var (record, expected) = held.take() else { return false }
      record.renewals += 1
      record.version = version ?? record.version
      record.revision = revision ?? record.revision
      let (new, deadline) = (StoredJSON.encode(record), platform.now + Self.renewalTimeout)
      // A swap whose reply was lost may have happened, so each failure is followed by a read. The swap is retried
      // unless the key names another process or the deadline has passed. A missing key, as after a reset of etcd, is
      // recreated.
      while (try? store.replace(key, expecting: expected, with: new)) != true {
        let found = try? read()
        if found == new { break }
        guard platform.now < deadline, found.map({ $0.isEmpty || $0.contains(record.process) }) ?? true else {
          return false
        }
        if let found { expected = found.isEmpty ? nil : found }
        platform.sleep(milliseconds: 50)
      }
      held = (record, new)
      return true
    }
  }
}
