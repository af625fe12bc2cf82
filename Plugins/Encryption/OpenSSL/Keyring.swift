import BorealisBackupSink
import BorealisCrypto
import BorealisKeyProvider
import BorealisStorageBackend
import BorealisSystem

/// An open storage backend or backup sink with a stored envelope, which a key rotation must replace.
protocol EnvelopeHolder: AnyObject, Sendable {
  /// The envelope that the next start needs, or nil if the holder is closed or has stored none.
  var storedEnvelope: KeyEnvelope? { get }
  /// Stores the envelope again, wrapped by the newest version of the current key; blocks.
  ///
  /// A backup sink does nothing here, because it can only be written asynchronously.
  func rewrapEnvelope() throws
}

/// The key providers of a cluster, and the data keys that they have unwrapped for this process.
///
/// A keyring creates one data key at the start and one at each rotation. Each new storage node, backup and folder of
/// secrets derives a key of its own from the newest data key. They thus share few data keys, each of which is unwrapped
/// once and then cached, so a start needs few calls of the provider, and reads and writes need none. All calls may
/// block.
package final class Keyring: DataEncryption {
  private struct Holder: Sendable { weak var value: (any EnvelopeHolder)? }
  private struct State: Sendable {
    var key: (any KeyProvider)?
    var otherKeys: [any KeyProvider]
    var adopted: [Keyring] = []
    /// The data key of new envelopes.
    var newDataKey = Crypto.random(32)
    /// The data keys by their wrapped forms.
    var dataKeys: [[UInt8]: [UInt8]] = [:]
    /// The wrapped form of each data key that `key` has wrapped since the last rotation.
    var wrappedKeys: [[UInt8]: [UInt8]] = [:]
    var rotations = 0
    var holders: [Holder] = []
    var folders: [SecretFolder] = []
  }
  private let state: Guarded<State>

  /// Creates a keyring that wraps new data keys with `key`; if `key` is nil, it can only unwrap existing ones.
  package init(key: (any KeyProvider)?, otherKeys: [any KeyProvider] = []) {
    state = Guarded(State(key: key, otherKeys: otherKeys))
    ProcessKeys.register(self)
  }

  package var keyName: String? { state.withLock { $0.key?.name } }
  package var otherKeys: [any KeyProvider] { state.withLock { $0.otherKeys } }
  package var keyNames: [String] { state.withLock { $0.otherKeys.map(\.name) + [$0.key?.name].compactMap(\.self) } }
  package func adoptKeys(of other: any DataEncryption) {
    guard let other = other as? Keyring, other !== self else { return }
    state.withLock { state in if !state.adopted.contains(where: { $0 === other }) { state.adopted.append(other) } }
  }
  private var providers: [any KeyProvider] {
    let own = { (state: inout State) in [state.key].compactMap(\.self) + state.otherKeys.reversed() }
    return state.withLock(own) + state.withLock { $0.adopted }.flatMap { $0.state.withLock(own) }
  }

  // MARK: Envelopes

  /// Wraps a data key, and checks that the provider can unwrap the result, so that no data becomes unreadable.
  private static func wrap(_ dataKey: [UInt8], with key: any KeyProvider) throws(KeyProviderError) -> [UInt8] {
    guard XTSCipher.isAvailable, SIVCipher.isAvailable else {
      throw KeyProviderError(
        .invalid, key: key.name, "OpenSSL offers no AES-256-XTS or AES-256-SIV; enable its default provider")
    }
    let wrapped = try key.wrap(dataKey)
    guard (1...1024).contains(key.name.utf8.count), wrapped.count <= 2048, try key.unwrap(wrapped) == dataKey else {
      throw KeyProviderError(.invalid, key: key.name, "its provider does not pass `KeyProviderConformance`")
    }
    return wrapped
  }
  private func wrapped(_ dataKey: [UInt8]) throws(KeyProviderError) -> (name: String, bytes: [UInt8]) {
    let (key, known, rotations) = state.withLock { ($0.key, $0.wrappedKeys[dataKey], $0.rotations) }
    guard let key else { throw KeyProviderError(.invalid, key: "none", "specify a key for writing with --key") }
    if let known { return (key.name, known) }
    let bytes = try Self.wrap(dataKey, with: key)
    state.withLock { state in
      state.dataKeys[bytes] = dataKey
      if state.rotations == rotations { state.wrappedKeys[dataKey] = bytes }
    }
    return (key.name, bytes)
  }
  func newEnvelope() throws(KeyProviderError) -> (envelope: KeyEnvelope, dataKey: [UInt8]) {
    let dataKey = state.withLock { $0.newDataKey }
    let (name, bytes) = try wrapped(dataKey)
    return (KeyEnvelope(dataKey: dataKey, keyName: name, wrappedKey: bytes), dataKey)
  }
  func dataKey(of envelope: KeyEnvelope) throws(KeyProviderError) -> [UInt8] {
    if let known = state.withLock({ $0.dataKeys[envelope.wrappedKey] }), envelope.belongs(to: known) { return known }
    let dataKey = try unwrap(envelope)
    state.withLock { $0.dataKeys[envelope.wrappedKey] = dataKey }
    return dataKey
  }
  /// Unwraps a data key with the provider that the envelope names, or else with any other.
  ///
  /// The others are tried because the same key may have a new name, for example after its file was moved.
  private func unwrap(_ envelope: KeyEnvelope) throws(KeyProviderError) -> [UInt8] {
    let all = providers
    guard !all.isEmpty else {
      throw KeyProviderError(
        .notFound, key: String(envelope.keyName.debugDescription.dropFirst().dropLast()),
        "the data is encrypted with it, and no key was specified; for a backup, pass --source-key")
    }
    var failures: [KeyProviderError] = []
    for key in all.filter({ $0.name == envelope.keyName }) + all.filter({ $0.name != envelope.keyName }) {
      do throws(KeyProviderError) {
        let dataKey = try key.unwrap(envelope.wrappedKey)
        if envelope.belongs(to: dataKey) { return dataKey }
      } catch {
        // The right provider is unreachable, so trying the others would only delay the error.
        if key.name == envelope.keyName, error.code == .unavailable { throw error }
        failures.append(error)
      }
    }
    if let first = failures.first, first.key == envelope.keyName { throw first }
    let origin = "the data was encrypted with the key \(envelope.keyName.debugDescription)"
    if all.count == 1, let only = failures.first, only.code != .wrongKey {
      throw KeyProviderError(only.code, key: only.key, "\(only.detail); \(origin)")
    }
    throw KeyProviderError(.wrongKey, key: all[0].name, "\(origin); specify that key")
  }
  /// Rewraps an envelope with the current key if `isForced` is set or the envelope names a different key.
  func current(_ envelope: KeyEnvelope, isForced: Bool) throws(KeyProviderError) -> KeyEnvelope {
    guard let keyName, isForced || keyName != envelope.keyName else { return envelope }
    var rewrapped = envelope
    (rewrapped.keyName, rewrapped.wrappedKey) = try wrapped(dataKey(of: envelope))
    return rewrapped
  }
  func decode(_ bytes: [UInt8]) throws(KeyProviderError) -> KeyEnvelope {
    guard let envelope = KeyEnvelope(bytes) else {
      throw KeyProviderError(
        .invalid, key: keyName ?? "none", "the wrapped data key is damaged; restore it from a copy")
    }
    return envelope
  }

  // MARK: DataEncryption

  package func prepare() throws(KeyProviderError) {
    _ = try newEnvelope()
    Self.protectTemporaryFiles()
  }
  /// Encrypts the temporary files of this process from now on, with keys that are never stored.
  package static func protectTemporaryFiles() {
    ProcessKeys.protectTemporaryFiles { XTSCipher(key: Crypto.random(64)) }
  }
  package func cipher(of bytes: [UInt8]) throws -> any MessageCipher {
    let envelope = try decode(bytes)
    return envelope.messageCipher(try dataKey(of: envelope))
  }
  package func newCipher() throws(KeyProviderError) -> (envelope: [UInt8], cipher: any MessageCipher) {
    let (envelope, dataKey) = try newEnvelope()
    return (envelope.bytes, envelope.messageCipher(dataKey))
  }
  package func protect(_ folder: SecretFolder) throws(KeyProviderError) {
    adoptNewestVersion()
    try maintain(folder)
    state.withLock { $0.folders = $0.folders.filter { $0.path != folder.path } + [folder] }
  }
  /// Checks that this keyring can unwrap a folder's data key, if the folder has one, and changes no file.
  package func verify(_ folder: SecretFolder) throws(KeyProviderError) {
    _ = try envelope(of: folder).map(dataKey(of:))
  }
  private func envelope(of folder: SecretFolder) throws(KeyProviderError) -> KeyEnvelope? {
    let bytes: [UInt8]?
    do { bytes = try folder.envelope() } catch { throw KeyProviderError(.invalid, key: keyName ?? "none", "\(error)") }
    return try bytes.map(decode)
  }
  private func maintain(_ folder: SecretFolder) throws(KeyProviderError) {
    let stored = if let found = try envelope(of: folder) { found } else { try newEnvelope().envelope }
    _ = try dataKey(of: stored)
    let envelope = try current(stored, isForced: true)
    do { try folder.maintain(envelope.bytes) } catch {
      throw KeyProviderError(.unavailable, key: envelope.keyName, "\(error)")
    }
  }
  package func wrap(_ backend: any StorageBackend) throws(StorageBackendError) -> any StorageBackend {
    try EncryptedStorageBackend(backend, keyring: self)
  }
  package func wrap(_ sink: any BackupSink) -> any KeyedBackupSink { EncryptedBackupSink(sink, keyring: self) }

  // MARK: Checks and rotation

  func add(_ holder: any EnvelopeHolder) {
    state.withLock { $0.holders = $0.holders.filter { $0.value != nil } + [Holder(value: holder)] }
  }
  var users: (holders: [any EnvelopeHolder], folders: [SecretFolder]) {
    let (holders, folders) = state.withLock { ($0.holders.compactMap(\.value), $0.folders) }
    return (holders, folders.filter(\.isMaintained))
  }
  /// Asks the providers whether a restart could wrap a new data key, and unwrap all data keys in use.
  package func check() throws(KeyProviderError) {
    let (holders, folders) = users
    var envelopes = holders.compactMap(\.storedEnvelope)
    for folder in folders { envelopes += try [envelope(of: folder)].compactMap(\.self) }
    if let key { adopt(versionOf: try Self.probe(key)) }
    var seen: Set<[UInt8]> = []
    for envelope in envelopes where seen.insert(envelope.wrappedKey).inserted { _ = try unwrap(envelope) }
  }
  /// Makes new envelopes use the newest version of the current key, if that has versions and can be asked now.
  package func adoptNewestVersion() {
    let isVersioned: Bool = state.withLock { $0.wrappedKeys.values.contains { WrappedKey.version(of: $0) != nil } }
    if isVersioned, let sample = try? key?.wrap(Crypto.random(32)) { adopt(versionOf: sample) }
  }
  private func adopt(versionOf sample: [UInt8]) {
    guard let newest = WrappedKey.version(of: sample) else { return }
    let outdated: [[UInt8]] = state.withLock { state in
      let found: [[UInt8]] = state.wrappedKeys.filter { (WrappedKey.version(of: $0.value) ?? newest) < newest }.map(
        \.key)
      for dataKey in found { state.wrappedKeys[dataKey] = nil }
      return found
    }
    // The cache is filled again now, so that an envelope can still be made during an outage of the key service.
    for dataKey in outdated { _ = try? wrapped(dataKey) }
  }
  /// Whether the current key is a file, so that checking it needs no network request and can be done often.
  var isLocal: Bool { state.withLock { $0.key is FileKey } }
  /// Checks that `key` works, and returns a random data key in a wrapped form that only `key` can unwrap.
  package static func probe(_ key: any KeyProvider) throws(KeyProviderError) -> [UInt8] {
    try wrap(Crypto.random(32), with: key)
  }
  /// The current key.
  package var key: (any KeyProvider)? { state.withLock { $0.key } }

  /// Makes `key` the current key, and wraps the data keys of the open nodes and folders with it; durable on return.
  ///
  /// The former key stays available for reading. Backups are rewrapped by `KeyedBackupSink.rewrapKeys()`.
  package func rotate(to key: any KeyProvider) throws {
    let dataKey = Crypto.random(32)
    let bytes = try Self.wrap(dataKey, with: key)
    state.withLock { state in
      state.otherKeys = (state.otherKeys + [state.key].compactMap(\.self)).filter { $0.name != key.name }
      (state.key, state.newDataKey, state.wrappedKeys) = (key, dataKey, [dataKey: bytes])
      state.dataKeys[bytes] = dataKey
      state.rotations += 1
    }
    let (holders, folders) = users
    let failures = holders.map { Result(catching: $0.rewrapEnvelope) }
    for folder in folders { try maintain(folder) }
    for failure in failures { try failure.get() }
  }
}
