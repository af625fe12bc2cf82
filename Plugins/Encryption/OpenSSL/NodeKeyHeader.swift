import BorealisCore
import BorealisKeyProvider
import BorealisStorageBackend

/// The first 4 KiB of both journal files of an encrypted node, which hold a magic number and a `KeyEnvelope`.
///
/// The envelope is preceded by its 2-byte length. The two copies are written one after the other, so a crash always
/// leaves one of them whole.
struct NodeKeyHeader {
  static let size = 4096
  private static let files = [StorageFile.journalA, .journalB]
  let backend: any StorageBackend

  private func bytes(of file: StorageFile) throws(StorageBackendError) -> [UInt8] {
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.size, alignment: 16)
    defer { buffer.deallocate() }
    try backend.read(file, at: 0, into: buffer)
    return Array(buffer)
  }
  private func envelope(in file: StorageFile) throws(StorageBackendError) -> KeyEnvelope? {
    Self.envelope(in: try bytes(of: file))
  }
  static func envelope(in bytes: [UInt8]) -> KeyEnvelope? {
    guard bytes.count > 10, bytes.starts(with: EncryptedFormat.nodeMagic) else { return nil }
    return KeyEnvelope(Array(bytes[10...].prefix(Int(bytes[8]) + Int(bytes[9]) << 8)))
  }
  /// Returns the valid copies.
  func envelopes() throws(StorageBackendError) -> [KeyEnvelope] {
    try [envelope(in: .journalA), envelope(in: .journalB)].compactMap(\.self)
  }
  /// Whether the storage holds nothing but headers, which may be incomplete.
  private func isEmpty() throws(StorageBackendError) -> Bool {
    for file in [StorageFile.log, .pages] where try backend.size(of: file).value > 0 { return false }
    for file in Self.files {
      let start = try bytes(of: file).prefix(512)
      guard try backend.size(of: file).value <= Self.size,
        start.starts(with: EncryptedFormat.nodeMagic) || start.allSatisfy({ $0 == 0 })
      else { return false }
    }
    return true
  }

  /// Returns the envelope and its data key, which are created if the storage is empty.
  ///
  /// The data key is wrapped again with the user's current key, because the user may have rotated keys while this node
  /// was stopped.
  func open(with keyring: Keyring) throws(StorageBackendError) -> (envelope: KeyEnvelope, dataKey: [UInt8]) {
    var failure: KeyProviderError?
    var found: (envelope: KeyEnvelope, dataKey: [UInt8])?
    let (first, second) = try (envelope(in: .journalA), envelope(in: .journalB))
    for envelope in [first, second == first ? nil : second].compactMap(\.self) where found == nil {
      do throws(KeyProviderError) {
        found = try (keyring.current(envelope, isForced: true), keyring.dataKey(of: envelope))
      } catch { failure = failure ?? error }
    }
    if found == nil, try isEmpty() {
      do { found = try keyring.newEnvelope() } catch { failure = error }
    }
    guard let found else {
      throw failure.map { StorageBackendError($0) }
        ?? StorageBackendError(
          .cannotOpen, operation: "open", file: nil,
          detail: "the storage has data, but it is not encrypted or both copies of its data key are damaged",
          advice: "replace the node with a spare")
    }
    try store(found.envelope)
    return found
  }
  /// Writes both copies durably, a damaged one first, so that a crash cannot destroy the only valid copy.
  func store(_ new: KeyEnvelope) throws(StorageBackendError) {
    let header: [UInt8] = Self.encoded(new)
    for file in try envelope(in: .journalB) == nil ? Self.files.reversed() : Self.files {
      if try envelope(in: file) != new { try backend.perform(.write(file, at: 0, header)) }
      // An earlier process may have written the copy without syncing it.
      try backend.sync(file)
    }
  }
  /// Rewrites the copies that are unreadable or differ from `stored`, and returns their number.
  func repair(_ stored: KeyEnvelope) throws(StorageBackendError) -> Int {
    var count: Int = 0
    for file in Self.files {
      do throws(StorageBackendError) { if try envelope(in: file) == stored { continue } } catch {
        guard error.code == .inputOutput else { throw error }
      }
      try backend.perform(.write(file, at: 0, Self.encoded(stored)))
      try backend.sync(file)
      count += 1
    }
    return count
  }
  private static func encoded(_ envelope: KeyEnvelope) -> [UInt8] {
    let body: [UInt8] = envelope.bytes
    let header: [UInt8] = EncryptedFormat.nodeMagic + [UInt8(body.count & 255), UInt8(body.count >> 8)] + body
    return header + [UInt8](repeating: 0, count: size - header.count)
  }
}
