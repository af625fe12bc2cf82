import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisKeyProvider
import BorealisSystem

/// Decides for each history of a destination whether it is encrypted, because one destination can hold both kinds.
///
/// The manifest of a history, the object `histories/IDENTIFIER`, says whether it is encrypted. A history without a
/// manifest is normally being created. It counts as encrypted if it already has a data key, or if `keys` includes a key
/// for writing and not only keys for reading existing backups. Manifests and all other objects outside the folders of
/// the histories are never encrypted.
final class HistoryEncryption: Sendable {
  let keys: any DataEncryption
  /// The encrypting sink of each known history, or nil for a history in plaintext.
  ///
  /// A history has separate entries for access with and without the spool, because each kind of access encrypts into a
  /// different underlying sink.
  private let sinks = Guarded<[String: (any KeyedBackupSink)?]>([:])

  init(_ keys: any DataEncryption) { self.keys = keys }

  /// Returns the encrypting sink for the folder of a history in `base`, or nil if the history is not encrypted.
  func sink(of history: String, in base: any BackupSink) async throws(BackupSinkError) -> (any KeyedBackupSink)? {
    let entry = base is SpoolingBackupSink ? history + " spooled" : history
    if let known = sinks.withLock({ $0[entry] }) { return known }
    var (isEncrypted, isMissing): (Bool?, Bool) = (nil, false)
    do throws(BackupSinkError) {
      let bytes = try await base.read(BackupHistory.manifestFolder + history, nil)
      isEncrypted = (try? HistoryManifest(decoding: bytes))?.isEncrypted
    } catch {
      guard error.code == .notFound || error.code == .damaged else { throw error }
      isMissing = error.code == .notFound
    }
    let folder = FolderSink(base: base, folder: history + "/")
    if isMissing, keys.keyName != nil { isEncrypted = true }
    // Without a readable manifest, a stored data key shows that the history is encrypted.
    if isEncrypted == nil, try await !folder.list(EncryptedFormat.keyFolder, after: nil, limit: 1).isEmpty {
      isEncrypted = true
    }
    let sink = isEncrypted ?? (keys.keyName != nil) ? keys.wrap(folder) : nil
    // If the manifest is damaged and no data key was found, the result is only a guess. It is not cached, so that a
    // later call reads the manifest after the history's archiver has repaired it.
    guard isEncrypted != nil || isMissing else { return sink }
    return sinks.withLock { sinks in
      if let known = sinks[entry] { return known }
      sinks.updateValue(sink, forKey: entry)
      return sink
    }
  }
}

/// A destination's sink with the objects of encrypted histories decrypted.
struct HistorySink: BackupSink {
  let base: any BackupSink
  let encryption: HistoryEncryption

  var capacity: UInt64? { base.capacity }
  var warnings: [String] { base.warnings }
  func freeBytes() async -> Int64? { await base.freeBytes() }

  /// Returns the sink for a name or a prefix, and the folder to remove from the name because that sink prepends it.
  ///
  /// The folder of a history is recognized by its name, which is an identifier of 16 hexadecimal digits.
  private func route(_ name: String) async throws(BackupSinkError) -> (sink: any BackupSink, folder: String) {
    let history = String(name.prefix { $0 != "/" })
    guard history.count == 16, name.count > 16, UInt64(history, radix: 16) != nil,
      let sink = try await encryption.sink(of: history, in: base)
    else { return (base, "") }
    return (sink, history + "/")
  }
  func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
    let (sink, folder) = try await route(name)
    try await sink.write(String(name.dropFirst(folder.count)), bytes)
  }
  func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    let (sink, folder) = try await route(name)
    return try await sink.read(String(name.dropFirst(folder.count)), range)
  }
  func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    let (sink, folder) = try await route(prefix)
    let after = after.map { String($0.dropFirst(folder.count)) }
    return try await sink.list(String(prefix.dropFirst(folder.count)), after: after, limit: limit).map {
      $0.renamed(folder + $0.name)
    }
  }
  func delete(_ name: String) async throws(BackupSinkError) {
    let (sink, folder) = try await route(name)
    try await sink.delete(String(name.dropFirst(folder.count)))
  }
}

extension BackupHistory {
  /// Returns whether a cluster can continue this history, and restores its data key if the stored copy was deleted.
  ///
  /// Without a key for writing, it does nothing and returns true. With such a key, the result is false if the history
  /// is in plaintext, or if it has objects but no data key that could decrypt them.
  func maintainKey() async throws(BackupError) -> Bool {
    guard let encryption = place.encryption, encryption.keys.keyName != nil else { return true }
    return try await calling { () async throws(BackupSinkError) in
      try await encryption.sink(of: identifier, in: place.storedSink)?.maintainKey() ?? false
    }
  }
  /// Wraps the data keys of an encrypted history with the destination's current key; durable on return.
  package func rewrapKeys() async throws(BackupError) {
    try await calling { () async throws(BackupSinkError) in
      try await place.encryption?.sink(of: identifier, in: place.storedSink)?.rewrapKeys()
    }
    try await place.forward()
  }
  /// Returns the owners of the holds, which are the clones and restores that read this history.
  package func holders() async throws(BackupError) -> [String] {
    try await pins(in: ArchiveName.holds).map(\.pin.owner)
  }
  /// Throws if the history is encrypted and no keys were specified for its destination.
  func checkKeys(for manifest: HistoryManifest) throws(BackupError) {
    guard manifest.isEncrypted, place.encryption == nil else { return }
    throw BackupError(
      .refused,
      "backup \(identifier) in \(place.address) is encrypted; specify its key with --source-key, or with "
        + "`BackupDestination.encrypted(with:)` in Swift")
  }
}
