import BorealisBackupSink
import BorealisCrypto
import BorealisKeyProvider
import BorealisSystem

/// A backup sink that encrypts and authenticates the objects of any other sink with AES-256-SIV.
///
/// `Encryption(key:)` wraps the backup destination of a cluster automatically. An object is encrypted in independent
/// pieces of 16 KiB (called segments here, and unrelated to those of a volume), so that a range can be read. An
/// altered, renamed or truncated object causes `.damaged`, and a wrong or unavailable key causes `.denied` or
/// `.unavailable`. Names and sizes are not hidden. The folder `zz.keys/` is reserved for the wrapped data keys.
package final class EncryptedBackupSink: KeyedBackupSink {
  private static let segmentSize = 16 << 10
  private static let sealedSize = segmentSize + SIVCipher.overhead
  /// The maximum size in bytes of an object in the wrapped sink, rounded down to whole encrypted segments.
  ///
  /// Encryption enlarges an object. The segments that no longer fit are stored in a second, *overflow* object.
  private static let storedMax = BackupObject.sizeMax / sealedSize * sealedSize

  private let base: any BackupSink
  private let keys: SinkKeys
  /// The stored sizes of recently seen objects, which the read of a range needs.
  private let sizes = Guarded<[String: Int]>([:])

  /// Wraps a sink that is empty or was written with the same key.
  package convenience init(_ base: any BackupSink, key: any KeyProvider) { self.init(base, keyring: Keyring(key: key)) }
  init(_ base: any BackupSink, keyring: Keyring) { (self.base, keys) = (base, SinkKeys(in: base, keyring: keyring)) }

  /// The capacity of the wrapped sink.
  package var capacity: UInt64? { base.capacity }
  /// The warnings of the wrapped sink.
  package var warnings: [String] { base.warnings }
  /// Returns the free space of the wrapped sink.
  package func freeBytes() async -> Int64? { await base.freeBytes() }

  package func maintainKey() async throws(BackupSinkError) -> Bool {
    if try await keys.maintain(isForced: false) { return true }
    return try await list("", after: nil, limit: 1).isEmpty
  }
  package func rewrapKeys() async throws(BackupSinkError) { _ = try await keys.maintain(isForced: true) }

  private static func check(_ name: String, size: Int = 0) throws(BackupSinkError) {
    try BackupObject.check(name, size: size)
    guard !(name + "/").hasPrefix(EncryptedFormat.keyFolder) else {
      throw BackupSinkError(.invalid, name, "the folder \(EncryptedFormat.keyFolder) is reserved for data keys")
    }
  }
  private static func overflowName(_ name: String) -> String {
    EncryptedFormat.keyFolder + "overflow-" + Crypto.sha256(Array(name.utf8)).hexDigits
  }
  private static func plainSize(_ stored: Int) -> Int {
    stored / sealedSize * segmentSize + max(0, stored % sealedSize - SIVCipher.overhead)
  }
  /// Runs work on a large object outside Swift's cooperative pool.
  private static func computing<T: Sendable>(_ count: Int, _ body: @escaping @Sendable () -> T) async -> T {
    count <= 128 << 10 ? body() : await onThread(body)
  }

  /// Encrypts and stores an object; the same name, bytes and data key always give the same ciphertext.
  package func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
    try Self.check(name, size: bytes.count)
    let cipher = try await keys.cipherForWriting()
    let sealed = await Self.computing(bytes.count) {
      var sealed: [UInt8] = []
      sealed.reserveCapacity((bytes.count / Self.segmentSize + 1) * SIVCipher.overhead + bytes.count)
      for start in stride(from: 0, to: max(bytes.count, 1), by: Self.segmentSize) {
        let end = min(start + Self.segmentSize, bytes.count)
        // Decryption verifies `context`, and so detects a moved segment or a renamed object. The flag marks the last
        // segment, so that a truncated object is detected too.
        let context = "\(start / Self.segmentSize) \(name)"
        sealed += cipher.seal(bytes[start..<end], flag: end == bytes.count ? 1 : 0, context: context)
      }
      return sealed
    }
    sizes.withLock { $0[name] = nil }
    guard sealed.count > Self.storedMax else { return try await base.write(name, sealed) }
    try await base.write(Self.overflowName(name), Array(sealed[Self.storedMax...]))
    try await base.write(name, Array(sealed[..<Self.storedMax]))
  }

  /// Reads and decrypts the segments that contain a range.
  package func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    try Self.check(name)
    guard let range else {
      var sealed = try await base.read(name, nil)
      if sealed.count == Self.storedMax, try await listedSize(of: Self.overflowName(name)) != nil {
        sealed += try await base.read(Self.overflowName(name), nil)
      }
      return try await open(sealed, of: name, from: 0, isAtEnd: true)
    }
    if !range.isEmpty, let size = sizes.withLock({ $0[name] }) {
      // The cached size is stale if the object was deleted and written again. After a failure that a wrong size can
      // cause, the read is therefore repeated below with the size from a new listing.
      do throws(BackupSinkError) { return try await read(name, range, storedSize: size) } catch {
        guard error.code == .invalid || error.code == .damaged else { throw error }
      }
    }
    guard let size = try await listedSize(of: name) else {
      // This empty read throws the wrapped sink's own error, which distinguishes absent objects from unreadable ones.
      _ = try await base.read(name, 0..<0)
      throw BackupSinkError(.notFound, name)
    }
    return try await read(name, range, storedSize: try await wholeSize(of: name, listed: size))
  }
  private func read(_ name: String, _ range: Range<Int>, storedSize: Int) async throws(BackupSinkError) -> [UInt8] {
    let size = Self.plainSize(storedSize)
    guard range.lowerBound >= 0, range.upperBound <= size else {
      throw BackupSinkError(.invalid, name, "the range \(range) is not within the object of \(size) bytes")
    }
    if range.isEmpty { return [] }
    let first = range.lowerBound / Self.segmentSize
    let start = first * Self.sealedSize
    let end = min(storedSize, ((range.upperBound - 1) / Self.segmentSize + 1) * Self.sealedSize)
    var sealed = start < Self.storedMax ? try await base.read(name, start..<min(end, Self.storedMax)) : []
    if end > Self.storedMax {
      sealed += try await base.read(Self.overflowName(name), max(0, start - Self.storedMax)..<(end - Self.storedMax))
    }
    let plain = try await open(sealed, of: name, from: first, isAtEnd: end == storedSize)
    return Array(plain.dropFirst(range.lowerBound - first * Self.segmentSize).prefix(range.count))
  }
  private func open(_ sealed: [UInt8], of name: String, from first: Int, isAtEnd: Bool) async throws(BackupSinkError)
    -> [UInt8]
  {
    @Sendable func decrypt(with cipher: SIVCipher) -> [UInt8]? {
      var plain: [UInt8] = []
      plain.reserveCapacity(sealed.count)
      for start in stride(from: 0, to: max(sealed.count, 1), by: Self.sealedSize) {
        let end = min(start + Self.sealedSize, sealed.count)
        guard let segment = cipher.open(sealed[start..<end], context: "\(first + start / Self.sealedSize) \(name)"),
          (segment.flag == 1) == (isAtEnd && end == sealed.count)
        else { return nil }
        plain += segment.message
      }
      return plain
    }
    for cipher in keys.cached {
      if let plain = await Self.computing(sealed.count, { decrypt(with: cipher) }) { return plain }
    }
    let (stored, failure) = try await keys.load()
    for key in stored {
      if let plain = await Self.computing(sealed.count, { decrypt(with: key.cipher) }) { return plain }
    }
    let reason = keys.cached.isEmpty ? "its data key in \(EncryptedFormat.keyFolder) is missing" : "it was altered"
    throw failure ?? BackupSinkError(.damaged, name, "the object cannot be decrypted, because \(reason)")
  }

  private func listedSize(of name: String) async throws(BackupSinkError) -> Int? {
    try await base.list(name, after: nil, limit: 1).first { $0.name == name }?.size
  }
  /// Returns the stored size of an object with its overflow, and remembers it.
  private func wholeSize(of name: String, listed: Int) async throws(BackupSinkError) -> Int {
    let size = listed + (listed == Self.storedMax ? try await listedSize(of: Self.overflowName(name)) ?? 0 : 0)
    sizes.withLock { sizes in
      if sizes.count >= 100_000 { sizes.removeAll() }
      sizes[name] = size
    }
    return size
  }

  /// Lists the objects with the sizes of their plaintext.
  package func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    var (objects, after): ([BackupObject], String?) = ([], after)
    repeat {
      let wanted = limit - objects.count
      let page = try await base.list(prefix, after: after, limit: wanted)
      for object in page where !object.name.hasPrefix(EncryptedFormat.keyFolder) {
        let size = try await wholeSize(of: object.name, listed: object.size)
        objects.append(object.renamed(object.name, size: Self.plainSize(size)))
      }
      if page.count < wanted { break }
      after = page.last?.name
    } while objects.count < limit
    return objects
  }
  /// Removes an object if it exists.
  package func delete(_ name: String) async throws(BackupSinkError) {
    try Self.check(name)
    let size = sizes.withLock { $0.removeValue(forKey: name) }
    try await base.delete(name)
    if size ?? .max > Self.storedMax { try await base.delete(Self.overflowName(name)) }
  }
}
