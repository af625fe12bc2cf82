import BorealisService

/// What an operator asks of `borealis import`.
package struct ImportOrder: Codable, Sendable {
  package let source: ImportSource
  package let identifier: String
  package let region: String
  package let password: String
  package var masterUsername: String?
  package var disablesSuperusers: Bool = false
  package var omittedParameters: [String] = []
  package var instances: Int = 1
  package var instanceClass: String = "db.t4g.medium"
  package var port: Int?
  /// The name of a key of the service, `none`, or nil for the default key if the source is encrypted.
  package var keyName: String?
  package var securityGroups: [String] = []

  package init(_ source: ImportSource, as identifier: String, in region: String, password: String) {
    (self.source, self.identifier, self.region, self.password) = (source, identifier, region, password)
  }
}

/// How far an import has come.
package struct ImportProgress: Codable, Equatable, Sendable {
  package enum Stage: String, Codable, Sendable { case starting, copying, releasing, complete, failed }

  /// The cluster's resource ID.
  package let cluster: String
  package var stage: Stage
  /// What the import is waiting for, or why it has failed.
  package var detail: String = ""
  /// The writer endpoint with its port, once it has accepted connections.
  package var endpoint: String?
  package var notes: [String] = []
}

/// Where the data of a service's snapshot is stored.
package struct SnapshotLocation: Codable, Sendable {
  package let location: String
  package let history: String
  /// The snapshot's name in the backup.
  package let name: String
  /// The keys that may be needed, with that of the snapshot last.
  package let keys: [String]
}

/// A request that only an operator can make, because it names places outside the service; each can be repeated.
enum TransferRequest: Codable, Sendable {
  case begin(ImportOrder, caller: String)
  case progress(cluster: String)
  /// Deletes an imported cluster that has never been available.
  case discard(cluster: String)
  case locate(snapshot: String, region: String?, caller: String)
}

struct TransferReply: Codable, Sendable {
  var refusal: String?
  var progress: ImportProgress?
  var snapshot: SnapshotLocation?
}
