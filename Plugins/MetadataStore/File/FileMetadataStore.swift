import BorealisCore
import BorealisMetadataStore
import Synchronization
import BorealisSystem

/// Metadata in one file of a directory, replaced whole (write, fsync, rename, fsync of the directory) under a lock
/// file.
///
/// Format: lines of `name value`, the last one `crc32c` in hexadecimal over all bytes before that line.
public final class FileMetadataStore: MetadataStore {
  private let directory: String
  private var path: String { directory + "/volume.meta" }
  /// What was read or written last: to write it anew where somebody has deleted it.
  private let known = Mutex<VolumeMetadata?>(nil)

  /// Uses `directory`, which must exist.
  public init(directory: String) { self.directory = directory }

  /// The metadata of the volume; nil where there is none, `.corrupt` where it fails its checksum.
  public func load() throws(MetadataStoreError) -> VolumeMetadata? {
    guard let bytes = try readFile() else { return nil }
    let metadata = try VolumeMetadata(CheckedRecord(bytes, at: path))
    known.withLock { $0 = metadata }
    return metadata
  }

  /// Records a new volume; durable on return.
  public func create(_ metadata: VolumeMetadata) throws(MetadataStoreError) { _ = try change(.create(metadata)) }

  /// Ends the creation; durable on return.
  public func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) { _ = try change(.finish(epoch)) }

  /// Compare-and-swap of the epoch under the lock file; durable on return.
  public func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try advanceEpoch(from: from, atLeast: .zero)
  }

  /// The same in one step, to an epoch that is not below `atLeast`.
  public func advanceEpoch(from: VolumeEpoch, atLeast: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try change(.advance(from: from, atLeast: atLeast)).epoch
  }

  private func change(_ change: MetadataChange) throws(MetadataStoreError) -> VolumeMetadata {
    try locked { () throws(MetadataStoreError) in
      let new = try change.applied(to: try load(), in: path)
      try replace(new)
      return new
    }
  }

  /// How long the lock is waited for: it is held for two flushes of the disk.
  private static let lockWait = Duration.seconds(30)

  private func locked<T>(_ body: () throws(MetadataStoreError) -> T) throws(MetadataStoreError) -> T {
    // Whoever can read it can lock it, and keep every opener out.
    let descriptor = open(directory + "/volume.lock", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw unavailable("open \(directory)/volume.lock") }
    defer { close(descriptor) }
    _ = fchmod(descriptor, 0o600)
    let deadline = ContinuousClock.now + FileMetadataStore.lockWait
    while flock(descriptor, LOCK_EX | LOCK_NB) != 0 {
      if errno == EINTR { continue }
      guard errno == EWOULDBLOCK else { throw unavailable("lock volume.lock") }
      guard ContinuousClock.now < deadline else {
        throw MetadataStoreError(
          .unavailable, "another process has held the lock of \(directory)/volume.lock for 30 s: find it with `fuser`")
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

  /// Writes the metadata anew where the file was deleted since this object read or wrote it; the file's path if so.
  ///
  /// For who has the volume open: nobody else has changed them meanwhile.
  package func restoreIfDeleted() throws(MetadataStoreError) -> String? {
    guard let last = known.withLock({ $0 }), access(path, F_OK) != 0, errno == ENOENT else { return nil }
    return try locked { () throws(MetadataStoreError) in
      guard try readFile() == nil else { return nil }
      try replace(last)
      return path
    }
  }

  private func readFile() throws(MetadataStoreError) -> [UInt8]? {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    if descriptor < 0, errno == ENOENT { return nil }
    guard descriptor >= 0 else { throw unavailable("open \(path)") }
    defer { close(descriptor) }
    var bytes = [UInt8](repeating: 0, count: 4096)
    let count = bytes.withUnsafeMutableBytes { read(descriptor, $0.baseAddress, $0.count) }
    guard count >= 0 else { throw unavailable("read \(path)") }
    return Array(bytes.prefix(count))
  }

  private func unavailable(_ what: String) -> MetadataStoreError {
    let number = errno
    return MetadataStoreError(
      .unavailable, "\(what): \(String(cString: strerror(number)))", advice: systemAdvice(number))
  }
}
