import BorealisBackupSink
import BorealisKeyProvider
import BorealisSystem

/// The data keys of an encrypted sink, whose envelopes are stored as objects in that sink.
///
/// The first write to the sink creates a data key, so there is only one unless several processes began writing at the
/// same time. A rotation of the user's key stores a data key's new envelope before it deletes the old envelope. Both
/// have the same `check` value, which identifies the data key.
final class SinkKeys: EnvelopeHolder {
  struct Key: Sendable {
    var envelope: KeyEnvelope
    let cipher: SIVCipher
  }
  private let base: any BackupSink
  private let keyring: Keyring
  private let known = Guarded<[Key]>([])
  /// The key with which this process has written.
  private let writing = Guarded<Key?>(nil)
  private let changes = ConcurrencyLimiter(admitting: 1)

  init(in base: any BackupSink, keyring: Keyring) {
    (self.base, self.keyring) = (base, keyring)
    keyring.add(self)
  }
  var storedEnvelope: KeyEnvelope? { writing.withLock { $0?.envelope } }
  /// Does nothing, because this method is synchronous and a sink can only be written asynchronously.
  ///
  /// A key rotation rewraps the envelopes with `maintain(isForced:)` instead.
  func rewrapEnvelope() {}
  var cached: [SIVCipher] { known.withLock { $0.map(\.cipher) } }

  /// Returns the beginning of the names of all envelopes with the same data key.
  static func prefix(of envelope: KeyEnvelope) -> String {
    "\(EncryptedFormat.keyFolder)key-\(Array(envelope.check.prefix(8)).hexDigits)-"
  }
  private static func name(of envelope: KeyEnvelope) -> String {
    prefix(of: envelope) + Array(envelope.bytes.suffix(8)).hexDigits
  }
  private func asking<T: Sendable>(
    _ body: @escaping @Sendable (Keyring) throws(KeyProviderError) -> T
  ) async throws(BackupSinkError) -> T {
    do throws(KeyProviderError) {
      return try await onThread(throwing: { [keyring] () throws(KeyProviderError) in try body(keyring) })
    } catch { throw BackupSinkError(error.code == .unavailable ? .unavailable : .denied, "", "\(error)") }
  }
  static func storedEnvelopes(in base: any BackupSink) async throws(BackupSinkError) -> [KeyEnvelope] {
    var envelopes: [KeyEnvelope] = []
    for object in try await base.listAll(EncryptedFormat.keyFolder + "key-") {
      do throws(BackupSinkError) {
        if let envelope = KeyEnvelope(try await base.read(object.name, nil)) { envelopes.append(envelope) }
      } catch {
        // If the object has disappeared, a rotation in another process has replaced it, so the listing is repeated.
        if error.code == .notFound, try await base.list(object.name, after: nil, limit: 1).isEmpty {
          return try await storedEnvelopes(in: base)
        }
        guard error.code == .damaged else { throw error }
      }
    }
    return envelopes
  }
  /// Returns the stored keys that can be unwrapped, and the error of the first one that cannot.
  func load() async throws(BackupSinkError) -> (keys: [Key], failure: BackupSinkError?) {
    var (keys, failure): ([Key], BackupSinkError?) = ([], nil)
    for envelope in try await Self.storedEnvelopes(in: base) {
      do throws(BackupSinkError) {
        let dataKey = try await asking { keyring throws(KeyProviderError) in try keyring.dataKey(of: envelope) }
        keys.append(Key(envelope: envelope, cipher: envelope.messageCipher(dataKey)))
      } catch { failure = failure ?? error }
    }
    for key in keys { remember(key) }
    return (keys, failure)
  }
  private func remember(_ key: Key) {
    known.withLock { known in
      if !known.contains(where: { $0.envelope.check == key.envelope.check }) { known.append(key) }
    }
  }
  /// Stores an envelope, and then deletes others with the same data key.
  static func replace(_ old: [KeyEnvelope], with new: KeyEnvelope, in base: any BackupSink)
    async throws(BackupSinkError)
  {
    try await store(new, in: base)
    guard !old.isEmpty else { return }
    for envelope in old { try await base.delete(name(of: envelope)) }
    // A process with another key may have kept one of the deleted envelopes, and deleted this one.
    try await store(new, in: base)
  }
  private static func store(_ envelope: KeyEnvelope, in base: any BackupSink) async throws(BackupSinkError) {
    let name = Self.name(of: envelope)
    // The name is derived from the contents, so an object with this name and different contents is damaged.
    do throws(BackupSinkError) {
      if try await base.read(name, nil) == envelope.bytes { return }
      try await base.delete(name)
    } catch {
      guard error.code == .notFound || error.code == .damaged else { throw error }
      if error.code == .damaged { try await base.delete(name) }
    }
    try await base.write(name, envelope.bytes)
  }
  private func exclusively<T>(_ body: () async throws(BackupSinkError) -> T) async throws(BackupSinkError) -> T {
    try await changes.pass(for: EncryptedFormat.keyFolder, body)
  }

  /// Returns the cipher for new objects, after ensuring that its data key is stored in the sink.
  func cipherForWriting() async throws(BackupSinkError) -> SIVCipher {
    if let key = writing.withLock({ $0 }) { return key.cipher }
    return try await exclusively { () async throws(BackupSinkError) in
      if let key = writing.withLock({ $0 }) { return key.cipher }
      let (keys, failure) = try await load()
      if keys.isEmpty, let failure { throw failure }
      let key = if let first = keys.first { first } else { try await create() }
      writing.withLock { $0 = key }
      return key.cipher
    }
  }
  private func create() async throws(BackupSinkError) -> Key {
    let (envelope, dataKey) = try await asking { keyring throws(KeyProviderError) in try keyring.newEnvelope() }
    try await base.write(Self.name(of: envelope), envelope.bytes)
    let key = Key(envelope: envelope, cipher: envelope.messageCipher(dataKey))
    remember(key)
    return key
  }

  /// Stores every known data key wrapped with the user's current key, and returns whether any data key exists.
  ///
  /// With `isForced`, a data key is wrapped again even if its envelope already names the current key, which may have a
  /// newer version under the same name.
  func maintain(isForced: Bool) async throws(BackupSinkError) -> Bool {
    try await exclusively { () async throws(BackupSinkError) in
      let (stored, failure) = try await load()
      if let failure, isForced || cached.isEmpty { throw failure }
      for key in known.withLock({ $0 }) {
        let copies = stored.map(\.envelope).filter { $0.check == key.envelope.check }
        let newest = copies.first { $0.keyName == keyring.keyName } ?? copies.first ?? key.envelope
        let new = try await asking { keyring throws(KeyProviderError) in
          try keyring.current(newest, isForced: isForced || copies.isEmpty)
        }
        let old: [KeyEnvelope] = copies.filter { $0 != new && (isForced || $0.keyName != new.keyName) }
        if !copies.contains(new) || !old.isEmpty { try await Self.replace(old, with: new, in: base) }
        // Other sinks of this process, such as the archiver's, may use the same data key. They get the new envelope,
        // because `Keyring.check` tests the access to the user's keys by unwrapping every envelope in use. With the old
        // envelope, that test would still need the user's former key.
        for case let sink as SinkKeys in keyring.users.holders {
          sink.writing.withLock { if $0?.envelope.check == new.check { $0?.envelope = new } }
        }
      }
      return !cached.isEmpty
    }
  }
}
