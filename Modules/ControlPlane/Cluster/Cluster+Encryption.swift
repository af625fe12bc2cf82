import BorealisBackup
import BorealisComputeEngine
import BorealisKeyProvider
import BorealisMetadataStore
import BorealisStorageBackend
import BorealisStorageFleet
import BorealisSystem
import BorealisWire

extension ClusterConfiguration {
  /// Returns the secrets of the engine's servers if they are to be encrypted.
  func secretFolder(of engine: any ComputeEngine) -> ServerSecrets? {
    encryption?.keyName == nil ? nil : engine.unwrapped(as: (any SecretKeepingEngine).self)?.secrets(of: identifier)
  }
  /// Gives a restore or a clone of an encrypted backup the keys with which it reads that backup.
  mutating func inheritKeys(of source: BackupDestination) throws(BackupError) {
    guard let keys = source.keys else { return }
    if let encryption { return encryption.adoptKeys(of: keys) }
    // The inherited keys exist only in this process. A volume that outlives it needs a key in its own configuration.
    guard storage.place.isEphemeral else {
      throw BackupError(.refused, "the backup is encrypted, so the new cluster needs a key; add `Encryption(key:)`")
    }
    encryption = keys
  }
}

extension Storage {
  /// Opens the storage nodes, and then encrypts the secrets that are still plaintext; blocks.
  ///
  /// Opening fails with a wrong key, so this order ensures that a wrong key never encrypts the secrets.
  func open(protecting secrets: ServerSecrets?) throws(StorageBackendError) -> StorageFleet {
    let fleet = try open()
    do {
      if let secrets { try encryption?.protect(secrets.folder) }
      try secrets?.encryptInPlace()
    } catch {
      fleet.stop()
      secrets?.folder.release()
      throw StorageBackendError(locked: "\(error)", advice: "no data was changed")
    }
    return fleet
  }
}

extension Cluster {
  /// The backup destination with the cluster's keys, or nil if the backup is turned off.
  package nonisolated var backupDestination: BackupDestination? { archiving.isOn ? archiving.place : nil }
  /// The format level that `raiseFormatLevel(to:)` has stored, or the first level if it has not been called.
  ///
  /// It is kept separately, because an open volume still shows the metadata that it read when it was opened.
  nonisolated var raisedFormatLevel: Int { archiving.raisedFormatLevel.withLock { $0 } }

  /// Raises the format level of a volume whose storage nodes run in this process; blocks.
  package nonisolated func raiseFormatLevel(to level: Int) throws(MetadataStoreError) {
    guard fleet.remote == nil else {
      throw MetadataStoreError(.notFound, "the format level of this volume is not kept in its metadata")
    }
    _ = try fleet.metadataStore.change(.raise(formatLevel: level))
    archiving.raisedFormatLevel.withLock { $0 = max($0, level) }
  }
}
