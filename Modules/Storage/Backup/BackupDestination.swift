import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisKeyProvider
import BorealisParsing
import BorealisSystem

/// A destination for backups: a sink, and the address that clones and restored volumes use to find it again.
public struct BackupDestination: Sendable {
  /// A path, a URL such as `s3://bucket/prefix`, or a name that the application chooses.
  public let address: String
  /// The sink that stores the backup objects.
  public var sink: any BackupSink { encryption.map { HistorySink(base: storedSink, encryption: $0) } ?? storedSink }
  /// The sink with the objects as they are stored, which may be encrypted.
  package private(set) var storedSink: any BackupSink
  private(set) var encryption: HistoryEncryption?
  /// The address together with everything else that identifies the store, such as an S3 endpoint and Region.
  ///
  /// This is the form that is saved, so that a process with other settings finds the same destination.
  package var location: String
  /// Opens another destination by its location, or returns nil if it needs a different type of sink.
  let sibling: @Sendable (String) -> BackupDestination?
  /// Destinations that are opened through this one share its findings, because they are opened again for each use.
  var findings: Guarded<DestinationFindings> = Guarded(DestinationFindings())
  package var plantedBug: DamageBug?
  /// The absolute paths of the directories that have the objects as files, if the destination is of that kind.
  package var directories: [String] = []

  /// Creates a backup destination.
  ///
  /// - Parameters:
  ///   - address: The address that identifies the destination.
  ///   - sink: The sink that stores the objects.
  ///   - sibling: Opens the destination at another address, for volumes that were created from a backup there. It
  ///     returns nil for an unknown address.
  public init(
    _ address: String, sink: any BackupSink, sibling: @escaping @Sendable (String) -> BackupDestination? = { _ in nil }
  ) {
    (self.address, location, storedSink, self.sibling) = (address, address, sink, sibling)
  }
  /// Creates an in-memory destination that holds at most `capacity` bytes.
  ///
  /// Its contents are lost when the process exits.
  public static func inMemory(capacity: ByteCount = .mebibytes(256)) -> BackupDestination {
    BackupDestination(
      "memory:" + hexadecimal(.random(in: 0...UInt64.max), digits: 16),
      sink: InMemoryBackupSink(capacity: capacity.value))
  }
}

extension BackupDestination {
  var spool: SpoolingBackupSink? { storedSink as? SpoolingBackupSink }
  /// The destination without its local spool, as other processes see it.
  package var unspooled: BackupDestination { spool.map { replacingSink(with: $0.far) } ?? self }
  package func replacingSink(with sink: any BackupSink) -> BackupDestination {
    var destination = self
    destination.storedSink = sink
    return destination
  }
  /// The keys with which encrypted histories are read, and new ones are written.
  package var keys: (any DataEncryption)? { encryption?.keys }
  /// Returns the destination with `keys` in place of its own, or unchanged if `keys` is nil.
  package func using(_ keys: (any DataEncryption)?) -> BackupDestination {
    guard let keys, keys !== self.keys else { return self }
    var destination = self
    destination.encryption = HistoryEncryption(keys)
    return destination
  }
  /// Forwards all spooled objects to the destination, if there is a spool, and throws the first failure.
  func forward() async throws(BackupError) {
    do { try await spool?.forward() } catch { throw BackupError(error, in: address) }
  }
  /// Returns the same destination with a spool, which buffers writes in the local sink `near`.
  ///
  /// The spool needs exclusive use of `near`.
  public func spooled(in near: any BackupSink) -> BackupDestination {
    replacingSink(with: SpoolingBackupSink(near: near, far: storedSink))
  }
}

/// The backup destinations in which a cluster searches for the backups that its volume was created from.
package struct KnownPlaces: Sendable {
  package var places: [BackupDestination]
  package init(_ places: [BackupDestination]) { self.places = places }

  /// Returns the destination that has the address recorded in a `VolumeOrigin`.
  ///
  /// An empty address stands for `own`, the backup destination of the volume that records the origin.
  package func place(at address: String, own: BackupDestination?) throws(BackupError) -> BackupDestination {
    if address.isEmpty, let own { return own }
    if let found = places.first(where: { $0.location == address || $0.address == address }) { return found }
    for known in places {
      guard var found = known.sibling(address) else { continue }
      found.findings = known.findings
      return found.using(known.keys)
    }
    throw BackupError(
      .notFound, "'\(address)' is not a known backup destination of this cluster; add it to `Backup.sources`")
  }
}

/// A recovery target in a cluster's history.
///
/// Each value selects the last commit at or before it.
public enum PointInTime: Hashable, Sendable, Codable {
  /// The latest commit.
  ///
  /// For a running cluster, this includes every commit that was acknowledged before the call.
  case latest
  /// A time on the writer's wall clock, in nanoseconds since the Unix epoch.
  case time(UInt64)
  /// The time that is the given duration before now.
  case ago(Duration)
  /// A log sequence number (LSN) of the volume.
  case lsn(UInt64)
  /// The snapshot with the given name.
  case snapshot(String)
}

/// A commit that can be restored.
public struct RestorePoint: Hashable, Sendable, Codable, CustomStringConvertible {
  /// The LSN of the commit.
  public let lsn: UInt64
  /// The commit time, in nanoseconds since the Unix epoch.
  public let time: UInt64
  package init(lsn: LSN, time: UInt64) { (self.lsn, self.time) = (lsn.value, time) }
  /// The time and LSN, in the form `2026-12-21 14:03:09.871 UTC, LSN 8123311`.
  public var description: String { "\(utc(time)), LSN \(lsn)" }
}

/// Formats a time in nanoseconds since 1970 as `2026-12-21 14:03:09.871 UTC`, rounded down.
package func utc(_ time: UInt64) -> String {
  TimestampFormatter.dateAndTime(microseconds: Int(time / 1000)).dropLast(3) + " UTC"
}

extension Duration {
  /// The duration in nanoseconds, clamped to the range of `UInt64`.
  package var nanoseconds: UInt64 { UInt64(clamping: attoseconds / 1_000_000_000) }
}
