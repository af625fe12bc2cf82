import BorealisBackupSink
import BorealisKeyProvider
import BorealisStorageBackend
import BorealisSystem

/// A data key as a user's key has wrapped it, which shows what the data needs without revealing a secret.
package struct WrappedKey: Hashable, Sendable, Codable {
  /// The number of bytes at the start of a journal file that `init(nodeHeader:)` needs.
  package static let nodeHeaderSize: Int = NodeKeyHeader.size

  /// The name that the user's key had at the time; the key may have been moved or replaced since.
  package let keyName: String
  package let hexDigits: String

  package init(keyName: String, bytes: [UInt8]) { (self.keyName, hexDigits) = (keyName, bytes.hexDigits) }
  init(_ envelope: KeyEnvelope) { self.init(keyName: envelope.keyName, bytes: envelope.wrappedKey) }
  /// Reads an envelope, or returns nil if it is damaged.
  package init?(envelope bytes: [UInt8]) {
    guard let envelope = KeyEnvelope(bytes) else { return nil }
    self.init(envelope)
  }
  /// Reads the start of a node's journal file, or returns nil if it has no valid envelope.
  package init?(nodeHeader bytes: [UInt8]) {
    guard let envelope = NodeKeyHeader.envelope(in: bytes) else { return nil }
    self.init(envelope)
  }

  package var bytes: [UInt8] { [UInt8](hexDigits: hexDigits[...]) ?? [] }
  /// The version of the user's key, or nil if its versions cannot be retired one by one.
  package var version: Int? { Self.version(of: bytes) }
  /// Reads the prefix `vault:vN:`; a key file has no versions, and KMS keeps all of them for as long as the key.
  static func version(of wrapped: [UInt8]) -> Int? {
    let prefix: [UInt8] = Array("vault:v".utf8)
    guard wrapped.starts(with: prefix) else { return nil }
    return Int(String(decoding: wrapped.dropFirst(prefix.count).prefix { $0 != UInt8(ascii: ":") }, as: UTF8.self))
  }

  /// Returns the valid copies of a node's data key, and changes nothing; blocks.
  package static func all(inNode backend: any StorageBackend) throws(StorageBackendError) -> [WrappedKey] {
    try NodeKeyHeader(backend: backend).envelopes().map { WrappedKey($0) }
  }
  /// Returns the data keys of an encrypted sink, given the sink that stores its objects.
  ///
  /// - Throws: `.damaged` if no copy of one of the data keys is valid.
  package static func all(inSink base: any BackupSink) async throws(BackupSinkError) -> [WrappedKey] {
    let envelopes: [KeyEnvelope] = try await SinkKeys.storedEnvelopes(in: base)
    for object in try await base.listAll(EncryptedFormat.keyFolder + "key-")
    where !envelopes.contains(where: { object.name.hasPrefix(SinkKeys.prefix(of: $0)) }) {
      throw BackupSinkError(.damaged, object.name, "the data key is damaged, or has only just been stored")
    }
    return envelopes.map { WrappedKey($0) }
  }
}

// Rewraps the data keys of things that no process has open.
extension Keyring {
  /// Returns an envelope with the same data key, wrapped by the newest version of the current key; blocks.
  package func rewrapped(envelope bytes: [UInt8]) throws(KeyProviderError) -> [UInt8] {
    try current(decode(bytes), isForced: true).bytes
  }
  /// Rewraps each data key of an encrypted sink, given the sink that stores its objects; durable on return.
  ///
  /// One copy of a data key that can be unwrapped is enough to replace all its copies.
  package func rewrap(sink base: any BackupSink) async throws {
    let stored: [KeyEnvelope] = try await SinkKeys.storedEnvelopes(in: base)
    var done: [[UInt8]] = []
    var failures: [(check: [UInt8], error: any Error)] = []
    for envelope in stored where !done.contains(envelope.check) {
      do {
        let new: KeyEnvelope = try await onThread(throwing: { try self.current(envelope, isForced: true) })
        try await SinkKeys.replace(stored.filter { $0.check == envelope.check && $0 != new }, with: new, in: base)
        done.append(envelope.check)
      } catch { failures.append((envelope.check, error)) }
    }
    if let failure = failures.first(where: { !done.contains($0.check) }) { throw failure.error }
  }
  /// The data keys of the storage nodes that are open in this process, as they are stored.
  package var nodeKeys: [WrappedKey] {
    users.holders.compactMap { ($0 as? EncryptedStorageBackend)?.storedEnvelope }.map { WrappedKey($0) }
  }
}
