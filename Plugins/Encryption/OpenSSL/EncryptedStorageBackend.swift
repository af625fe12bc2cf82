import BorealisCore
import BorealisKeyProvider
import BorealisStorageBackend
import BorealisSystem

/// A storage backend that encrypts the files of any other backend with AES-256-XTS.
///
/// A cluster whose configuration has `Encryption(key:)` wraps its backends in this type automatically. Encryption adds
/// no bytes to a write, so a commit is still one write and one sync. Sizes are rounded up to whole cipher blocks of 16
/// bytes; a storage node writes only whole blocks. The cipher does not authenticate: an altered block fails the node's
/// checksums, and is repaired from another copy.
package final class EncryptedStorageBackend: StorageBackend, EnvelopeHolder {
  private let base: any StorageBackend
  private let keyring: Keyring
  private let cipher: XTSCipher
  /// The stored key envelope, or nil after `close`.
  private let envelope: Guarded<KeyEnvelope?>
  /// The lock that `read` and `write` hold for a range that begins or ends inside a cipher block.
  ///
  /// Such a write rewrites the whole block, and two ranges that do not overlap can share a block.
  private let partialBlocks = Guarded(())

  /// Opens encrypted storage, or initializes empty storage; blocks.
  ///
  /// - Throws: An error that names the key if it is wrong or unavailable. No data is changed, and `base` is closed.
  package convenience init(_ base: any StorageBackend, key: any KeyProvider) throws(StorageBackendError) {
    try self.init(base, keyring: Keyring(key: key))
  }
  init(_ base: any StorageBackend, keyring: Keyring) throws(StorageBackendError) {
    let opened: (envelope: KeyEnvelope, dataKey: [UInt8])
    do { opened = try NodeKeyHeader(backend: base).open(with: keyring) } catch {
      base.close()
      throw error
    }
    (self.base, self.keyring) = (base, keyring)
    (cipher, envelope) = (opened.envelope.sectorCipher(opened.dataKey), Guarded(opened.envelope))
    keyring.add(self)
  }

  var storedEnvelope: KeyEnvelope? { envelope.withLock { $0 } }
  func rewrapEnvelope() throws {
    guard let stored = storedEnvelope else { return }
    let new = try keyring.current(stored, isForced: true)
    try envelope.withLock { envelope throws(StorageBackendError) in
      guard envelope != nil else { return }
      try NodeKeyHeader(backend: base).store(new)
      envelope = new
    }
  }

  private func start(of file: StorageFile) -> UInt64 { file == .log || file == .pages ? 0 : UInt64(NodeKeyHeader.size) }
  private func storedSize(_ size: ByteCount, of file: StorageFile) -> ByteCount {
    ByteCount(start(of: file) + (size.value + 15) & ~15)
  }
  private func exclusively(
    unless isAligned: Bool, _ body: () throws(StorageBackendError) -> Void
  ) throws(StorageBackendError) {
    if isAligned { return try body() }
    try partialBlocks.withLock { _ throws(StorageBackendError) in try body() }
  }

  /// Returns the size without the `NodeKeyHeader`, which stores the key envelope at the start of each journal file.
  package func size(of file: StorageFile) throws(StorageBackendError) -> ByteCount {
    ByteCount(max(try base.size(of: file).value, start(of: file)) - start(of: file))
  }
  /// Reads and decrypts.
  package func read(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) {
    try read(file, at: offset, into: buffer, from: base)
  }
  private func read(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer, from base: any StorageBackend
  ) throws(StorageBackendError) {
    try exclusively(unless: cipher.isAligned(offset, buffer.count)) { () throws(StorageBackendError) in
      try cipher.read(into: buffer, at: offset, stream: file.rawValue) { blocks, at throws(StorageBackendError) in
        try base.read(file, at: start(of: file) + at, into: blocks)
      }
    }
  }
  /// Encrypts and writes.
  package func write(_ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer)
    throws(StorageBackendError)
  {
    try exclusively(unless: cipher.isAligned(offset, bytes.count)) { () throws(StorageBackendError) in
      try cipher.write(bytes, at: offset, stream: file.rawValue) { blocks, at throws(StorageBackendError) in
        try base.read(file, at: start(of: file) + at, into: blocks)
      } store: { blocks, at throws(StorageBackendError) in
        try base.write(file, at: start(of: file) + at, blocks)
      }
    }
  }
  /// Forwards to the wrapped backend.
  package func sync(_ file: StorageFile) throws(StorageBackendError) { try base.sync(file) }
  /// Reserves disk space, rounded up to whole cipher blocks.
  package func reserve(_ file: StorageFile, upTo size: ByteCount) throws(StorageBackendError) {
    try base.reserve(file, upTo: storedSize(size, of: file))
  }
  /// Releases the whole blocks of a range, and overwrites the rest with zeros.
  package func release(_ file: StorageFile, from offset: UInt64, length: ByteCount) throws(StorageBackendError) {
    let end = offset + min(length.value, max(try size(of: file).value, offset) - offset)
    try cipher.clear(offset..<end) { blocks throws(StorageBackendError) in
      try base.release(file, from: start(of: file) + blocks.lowerBound, length: ByteCount(UInt64(blocks.count)))
    } put: { zeros, at throws(StorageBackendError) in
      try write(file, at: at, zeros)
    }
  }
  /// Truncates to whole blocks, and overwrites the rest of the last one with zeros.
  package func truncate(_ file: StorageFile, to size: ByteCount) throws(StorageBackendError) {
    if size.value % 16 != 0 { try release(file, from: size.value, length: ByteCount(16 - size.value % 16)) }
    try base.truncate(file, to: storedSize(size, of: file))
  }
  /// Closes the wrapped backend.
  package func close() {
    envelope.withLock { $0 = nil }
    base.close()
  }
  /// Forwards to the wrapped backend.
  package func findLoss() -> StorageBackendError? { base.findLoss() }
  /// Forwards to the wrapped backend.
  package var freeBytes: ByteCount? { base.freeBytes }

  // MARK: The fast path

  /// Reads and decrypts if the wrapped backend can read without waiting.
  package func readIfReady(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
    struct NotReady: Error {}
    do throws(NotReady) {
      try cipher.read(into: buffer, at: offset, stream: file.rawValue) { blocks, at throws(NotReady) in
        guard base.readIfReady(file, at: start(of: file) + at, into: blocks) else { throw NotReady() }
      }
      return true
    } catch { return false }
  }
  /// Forwards to the wrapped backend.
  package var queuesLogJobs: Bool { base.queuesLogJobs }
  /// Forwards to the wrapped backend.
  package var leadership: (any FlushLeadership)? { base.leadership }
  /// Passes an encrypted copy of a job to the wrapped backend, and returns whether it was queued.
  ///
  /// A job is not queued if it has any operation other than syncs and writes of whole cipher blocks.
  package func begin(_ job: StorageJob, for lane: any LogLane) -> Bool {
    var encrypted = job
    for (index, operation) in job.operations.enumerated() {
      if case .sync = operation { continue }
      guard case .write(let file, let offset, var bytes) = operation, cipher.isAligned(offset, bytes.count) else {
        return false
      }
      bytes.withUnsafeMutableBytes { cipher.encrypt($0, at: offset, stream: file.rawValue) }
      encrypted.operations[index] = .write(file, at: start(of: file) + offset, bytes)
    }
    return base.begin(encrypted, for: PlaintextLane(job, lane: lane))
  }
}

/// Reports the original job to the storage node in place of its encrypted copy.
///
/// If the wrapped backend's queue cannot run a job, the node performs that job itself through
/// `EncryptedStorageBackend.write`. If the node were given the encrypted copy, the data would be encrypted twice.
private final class PlaintextLane: LogLane {
  private let job: Guarded<StorageJob?>
  private let lane: any LogLane

  init(_ job: StorageJob, lane: any LogLane) { (self.job, self.lane) = (Guarded(job), lane) }
  func ended(_: StorageJob, error: StorageBackendError?) {
    if let original = job.withLock({ $0.take() }) { lane.ended(original, error: error) }
  }
  func returned(_: StorageJob) { if let original = job.withLock({ $0.take() }) { lane.returned(original) } }
  func goOn() { lane.goOn() }
}

extension EncryptedStorageBackend {
  /// Reads from the wrapped backend's device, and decrypts.
  package func readFromDevice(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) {
    try read(file, at: offset, into: buffer, from: base.uncached)
  }
  /// Rewrites the damaged copies of the key envelope, without which a start cannot decrypt anything.
  package func repairOwnData() throws(StorageBackendError) -> Int {
    let repaired: Int = try envelope.withLock { envelope throws(StorageBackendError) in
      guard let envelope else { return 0 }
      return try NodeKeyHeader(backend: base.uncached).repair(envelope)
    }
    return try repaired + base.repairOwnData()
  }
}

extension EncryptedStorageBackend: LocalFilesBackend {
  package var allocatedBytes: UInt64? { base.localFiles?.allocatedBytes }
  package func expectLogReads(_ isExpected: Bool) { base.localFiles?.expectLogReads(isExpected) }
}
