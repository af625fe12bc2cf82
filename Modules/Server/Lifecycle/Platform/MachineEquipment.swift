import Borealis
import BorealisClusterDirectory
import BorealisEncryption
import BorealisMachines
import BorealisMySQL
import BorealisPostgreSQL
import BorealisSystem

/// The part of a `Platform` that examines a machine's mounts, programs and keys; all calls block.
protocol MachineEquipment {
  /// Returns the names of the marks in a backup destination, or throws if it is unusable; only directories have any.
  func marks(in destination: String) throws -> [String]
  func add(_ mark: DestinationMark) throws
  /// Makes this process refuse a backup destination while its mark is missing.
  func requireMarks(_ marks: @escaping @Sendable () -> [DestinationMark])

  /// Returns the newest installed server of each series.
  func installedEngines() -> [MachineFacts.Engine]
  /// Returns the value of `MachineFacts.Key.fingerprint`, and throws if the key cannot be used.
  func fingerprint(ofKey reference: String) throws -> String?
  /// Returns the value of `MachineFacts.certificateExpiry`, or nil if the bundle cannot be read.
  func expiry(ofBundle path: String) -> Int64?
}

extension SystemPlatform {
  /// The destinations other than directories, which keep their connections and credentials between two probes.
  private static let opened: Guarded<[String: BackupDestination]> = Guarded([:])

  func marks(in destination: String) throws -> [String] {
    guard destination.hasPrefix("/") else {
      let place: BackupDestination =
        try Self.opened.withLock { $0[destination] } ?? BackupDestination(saved: destination)
      Self.opened.withLock { $0[destination] = place }
      _ = try access(place) { try await $0.list(DestinationMark.prefix, after: nil, limit: 1) }
      return []
    }
    // A new sink is used, because one that has seen a mount refuses to look at the empty mount point.
    let found: [BackupObject] = try blocking {
      try await DirectoryBackupSink(at: destination).list(DestinationMark.prefix, after: nil, limit: 100)
    }
    guard found.isEmpty || faccessat(AT_FDCWD, destination, W_OK, AT_EACCESS) == 0 else {
      throw ControlError("\(Files.reason()); make it writable")
    }
    return found.map { String($0.name.dropFirst(DestinationMark.prefix.count)) }
  }
  func add(_ mark: DestinationMark) throws {
    try blocking { try await DirectoryBackupSink(at: mark.destination).write(DestinationMark.prefix + mark.name, []) }
  }
  func requireMarks(_ marks: @escaping @Sendable () -> [DestinationMark]) { DestinationMark.require(marks) }

  func installedEngines() -> [MachineFacts.Engine] {
    var all: [MachineFacts.Engine] = PostgreSQLInstallation.all().map {
      .init(name: "postgresql", series: "\($0.version)", version: $0.fullVersion)
    }
    #if MySQL
      for place in MySQLInstallation.places {
        // A directory without a supported server is skipped.
        all += [MySQLFlavor.mysql, .mariadb].compactMap { try? MySQLInstallation.find($0, in: [place]) }.map {
          .init(name: $0.flavor.name, series: $0.series, version: $0.version.map(String.init).joined(separator: "."))
        }
      }
    #endif
    var seen: Set<[String]> = []
    return all.filter { seen.insert([$0.name, $0.series]).inserted }
  }
  func fingerprint(ofKey reference: String) throws -> String? {
    let provider: any KeyProvider = try KeyName.provider(reference)
    guard provider is FileKey else {
      _ = try Keyring.probe(provider)
      return nil
    }
    // A key file encrypts deterministically, and the hash of that ciphertext reveals nothing about the key.
    return MachineFacts.fingerprint(of: try provider.wrap([UInt8](repeating: 0, count: 32)))
  }
  func expiry(ofBundle path: String) -> Int64? {
    let all: [Certificate] = Certificate.all(in: Files.text(of: path) ?? "")
    guard let own = all.first else { return nil }
    return min(own.expiry, all.dropFirst().filter { $0.name == own.issuer }.map(\.expiry).max() ?? .max)
  }
}
