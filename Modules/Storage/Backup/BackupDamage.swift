import BorealisArchive

/// The known damage of a backup, and what cannot be restored because of it.
public struct BackupDamage: Hashable, Sendable, Codable {
  /// An interval of time.
  public struct Interval: Hashable, Sendable, Codable, CustomStringConvertible {
    /// The start of the interval, in nanoseconds since the Unix epoch.
    public let from: UInt64
    /// The end of the interval, in nanoseconds since the Unix epoch.
    public let to: UInt64
    /// The start and the end in UTC.
    public var description: String { "from \(utc(from)) to \(utc(to))" }
  }
  /// The number of objects that are corrupt, truncated or missing.
  public let objectCount: Int
  /// The names of the first 20 of those objects within the history's folder.
  public let objects: [String]
  /// The names of the snapshots that cannot be restored.
  public let snapshots: [String]
  /// The names of the snapshots whose entries have vanished, or nil if there are none.
  ///
  /// Unless `snapshots` names them too, they can still be restored, and `Cluster.repairBackup` rewrites the entries.
  public let missingSnapshots: [String]?
  /// The names of the holds whose commits cannot be restored.
  public let holds: [String]
  /// The times within the retention period that cannot be restored, the oldest first.
  public let times: [Interval]

  /// Returns nil if nothing is damaged; `pins` has the object names of the affected snapshots and holds.
  package init?(
    objects: [String], times: [ClosedRange<UInt64>], pins: [String], missing: [String] = [], history: String
  ) {
    guard !objects.isEmpty || !pins.isEmpty || !missing.isEmpty else { return nil }
    missingSnapshots = missing.isEmpty ? nil : missing
    var (snapshots, holds): (Set<String>, Set<String>) = ([], [])
    // A snapshot from the time in which a backtrack was copying pages has a hold on the target of that backtrack.
    let snapshotPrefixes = [ArchiveName.snapshots, "\(ArchiveName.holds)\(history)-"]
    for pin in pins {
      let prefix = snapshotPrefixes.first { pin.hasPrefix($0) }
      let name = String(pin.dropFirst((prefix ?? ArchiveName.holds).count).prefix { $0 != "." })
      if prefix == nil { holds.insert(name) } else { snapshots.insert(name) }
    }
    (objectCount, self.objects) = (objects.count, Array(objects.prefix(20)))
    (self.snapshots, self.holds) = (snapshots.sorted(), holds.sorted())
    self.times = times.map { Interval(from: $0.lowerBound, to: $0.upperBound) }
  }

  private static let cause: String = "cannot be restored, because objects that it needs are missing or unreadable"
  /// One sentence for each snapshot and hold that is affected.
  package var pinProblems: [String] {
    snapshots.map { "snapshot '\($0)' \(Self.cause)" } + holds.map { "the commit of hold '\($0)' \(Self.cause)" }
      + missingProblems
  }
  /// One sentence for each snapshot whose entry has vanished.
  var missingProblems: [String] {
    (missingSnapshots ?? []).map {
      "the entry of snapshot '\($0)' has vanished from the backup, which keeps its pages meanwhile; find out what "
        + "deletes objects there, and run `borealis backups repair`, or `borealis snapshot delete` if it is not needed"
    }
  }
  /// One sentence for each interval that is affected.
  package var timeProblems: [String] { times.map { "the time \($0) \(Self.cause)" } }
}
