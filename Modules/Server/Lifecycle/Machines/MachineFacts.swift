/// What a machine has found out about the things that all machines of a service must share; it contains no secret.
struct MachineFacts: Codable, Equatable, Sendable {
  struct Destination: Codable, Equatable, Sendable {
    let location: String
    /// The names of the marks that the machine sees in a directory.
    var marks: [String] = []
    /// Whether the directory lacks the mark that the service has recorded for it.
    var lacksMark: Bool = false
    /// Why the destination cannot be read or written.
    var failure: String?
    /// Whether `isUsable` was confirmed recently, and has not changed for so long that the other machines would have
    /// noticed a common cause.
    var isSteady: Bool = false

    var isUsable: Bool { !lacksMark && failure == nil }
  }
  struct Key: Codable, Equatable, Sendable {
    /// The reference to the key, such as `file:/etc/borealis.key`.
    let reference: String
    /// A hash that is the same for equal key files, or nil for a key in a key service.
    var fingerprint: String?
    var failure: String?
  }
  /// An installed database server.
  struct Engine: Codable, Equatable, Sendable {
    /// The value of `ClusterRecord.engine`.
    let name: String
    /// The part of the version that a database depends on, such as `17` or `8.4`.
    let series: String
    let version: String
  }

  var destinations: [Destination] = []
  var keys: [Key] = []
  /// A hash of the value of each option that the machine was started with, by the option's name.
  var options: [String: String] = [:]
  /// The newest server of each series, or nil until the machine has looked for them.
  var engines: [Engine]?
  /// When the machine's certificate or its authority expires, in seconds since the Unix epoch.
  var certificateExpiry: Int64?
  /// The machines whose clocks are ahead of this one's, with a lower bound of the difference in seconds.
  var clocksAhead: [String: Int] = [:]
  /// Whether most machines agree on a time from which this machine's clock differs.
  var hasWrongClock: Bool = false
}

// A machine of release 0.5.0 reports no facts, and counts as able to do everything.
extension MachineReport {
  var hasWrongClock: Bool { facts?.hasWrongClock == true }

  /// Returns whether the machine has the server that a cluster needs.
  ///
  /// The catalog does not record the series of a MySQL database, so only a failed start reveals a wrong one.
  func hasEngine(of cluster: ClusterRecord) -> Bool {
    facts?.engines?.contains { $0.name == cluster.engine && (cluster.majorVersion ?? Int($0.series)) == Int($0.series) }
      ?? true
  }
  /// Returns the state of the backup destinations, or only of the one that has the backup at `location`.
  func access(toBackupAt location: String? = nil) -> DestinationAccess {
    let wanted: String? = location.map(Catalog.destination(ofBackupAt:))
    let found: [MachineFacts.Destination] = (facts?.destinations ?? []).filter { wanted ?? $0.location == $0.location }
    let unusable: [MachineFacts.Destination] = found.filter { !$0.isUsable }
    guard unusable.isEmpty else { return unusable.contains(where: \.isSteady) ? .lost : .failing }
    // A machine that has not looked yet, or never does, gets new work but is no reason to move running work.
    return !found.isEmpty && found.allSatisfy(\.isSteady) ? .steady : .recent
  }
}

/// Whether a machine can use a backup destination, and whether that has lasted.
///
/// Running work moves only from `lost` to `steady`, because machines notice a common outage at different times.
enum DestinationAccess {
  case steady, recent, failing, lost

  var isUsable: Bool { self == .steady || self == .recent }
}
