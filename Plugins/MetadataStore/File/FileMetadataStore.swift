import BorealisCore
import BorealisMetadataStore
import Synchronization
import BorealisSystem

/// A metadata store that keeps a volume's metadata in one file.
///
/// The file is replaced atomically and durably under a lock file. It consists of `name value` lines; the last line is
/// `crc32c`, with the hexadecimal checksum of all preceding bytes.
public final class FileMetadataStore: MetadataStore {
  private let directory: String
  private var path: String { directory + "/volume.meta" }
  /// The metadata that was last read or written, from which a deleted file is restored.
  private let known = Mutex<VolumeMetadata?>(nil)

  /// Creates a store in `directory`, which must already exist.
  public init(directory: String) { self.directory = directory }

  /// Returns the volume's metadata, or nil if there is none.
  ///
  /// - Throws: `.corrupt` if the checksum does not match, or `.unavailable` if the file cannot be read.
  public func load() throws(MetadataStoreError) -> VolumeMetadata? {
    guard let bytes = try readFile() else { return nil }
    let metadata = try VolumeMetadata(CheckedRecord(bytes, at: path))
    known.withLock { $0 = metadata }
    return metadata
  }

  /// Durably records a new volume.
  public func create(_ metadata: VolumeMetadata) throws(MetadataStoreError) { _ = try change(.create(metadata)) }

  /// Durably marks the creation of the volume as complete.
  public func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) { _ = try change(.finish(epoch)) }

  /// Durably advances the epoch with a compare-and-swap under the lock file.
  public func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try advanceEpoch(from: from, atLeast: .zero)
  }

  /// Durably advances the epoch to at least `atLeast`, in a single compare-and-swap.
  public func advanceEpoch(from: VolumeEpoch, atLeast: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try change(.advance(from: from, atLeast: atLeast)).epoch
  }

  /// Durably applies a change under the lock file, and returns the new metadata.
  public func change(_ change: MetadataChange) throws(MetadataStoreError) -> VolumeMetadata {
    try locked { () throws(MetadataStoreError) in
      let new = try change.applied(to: try load(), in: path)
      try replace(new)
      return new
    }
  }

  /// The timeout for acquiring the lock, which is normally held only while the file and its directory are flushed.
  private static let lockWait = Duration.seconds(30)

  private func locked<T>(_ body: () throws(MetadataStoreError) -> T) throws(MetadataStoreError) -> T {
    // Only the owner may open the lock file, because any user who can read it could lock it and so block the volume.
    // `fchmod` restricts an existing file if possible; locking works even if that fails.
    let descriptor = open(directory + "/volume.lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw unavailable("could not open \(directory)/volume.lock") }
    defer { Files.closeLocked(descriptor) }
    _ = fchmod(descriptor, 0o600)
    let deadline = ContinuousClock.now + FileMetadataStore.lockWait
    while flock(descriptor, LOCK_EX | LOCK_NB) != 0 {
      if errno == EINTR { continue }
      guard errno == EWOULDBLOCK else { throw unavailable("could not lock volume.lock") }
      guard ContinuousClock.now < deadline else {
        throw MetadataStoreError(
          .unavailable,
          "another process has held the lock on \(directory)/volume.lock for 30 s; use `fuser` to identify it")
      }
      usleep(2000)
    }
    return try body()
  }

  private func replace(_ m: VolumeMetadata) throws(MetadataStoreError) {
    do throws(SystemError) { try Files.write(m.record.text, to: path, mode: 0o644) } catch {
      throw MetadataStoreError(.unavailable, "\(error)", advice: systemAdvice(error.number))
    }
    known.withLock { $0 = m }
  }

  /// Restores the file if it was deleted since this store last read or wrote it, and returns its path in that case.
  ///
  /// The caller must have the volume open, so that no other process has changed the metadata in the meantime.
  package func restoreIfDeleted() throws(MetadataStoreError) -> String? {
    guard let last = known.withLock({ $0 }), access(path, F_OK) != 0, errno == ENOENT else { return nil }
    return try locked { () throws(MetadataStoreError) in
      guard try readFile() == nil else { return nil }
      try replace(last)
      return path
    }
  }

  /// Rewrites a file that is missing, unreadable or corrupt with the metadata that this store last read or wrote.
  ///
  /// The caller must have the volume open, as for `restoreIfDeleted`.
  package func restoreIfDamaged() throws(MetadataStoreError) {
    try locked { () throws(MetadataStoreError) in
      do throws(MetadataStoreError) { if try load() != nil { return } } catch {
        guard error.unsupportedFormatLevel == nil else { throw error }
      }
      if let last = known.withLock({ $0 }) { try replace(last) }
    }
  }

  private func readFile() throws(MetadataStoreError) -> [UInt8]? {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    if descriptor < 0, errno == ENOENT { return nil }
    guard descriptor >= 0 else { throw unavailable("could not open \(path)") }
    defer { close(descriptor) }
    var bytes = [UInt8](repeating: 0, count: 4096)
    let count = bytes.withUnsafeMutableBytes { read(descriptor, $0.baseAddress, $0.count) }
    guard count >= 0 else { throw unavailable("could not read \(path)") }
    return Array(bytes.prefix(count))
  }

  private func unavailable(_ what: String) -> MetadataStoreError {
    let number = errno
    return MetadataStoreError(
      .unavailable, "\(what): \(String(cString: strerror(number)))", advice: systemAdvice(number))
  }
}
