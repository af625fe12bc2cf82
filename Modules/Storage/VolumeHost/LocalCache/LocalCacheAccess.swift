import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

/// An instance's optional local cache, with the steps that a writer and a reader have in common.
final class LocalCacheAccess: Sendable {
  private let slot: AtomicLazyReference<LocalCacheFile> = AtomicLazyReference()
  var file: LocalCacheFile? { slot.load() }

  /// Creates the file; a second call has no effect.
  func start(_ settings: LocalCacheSettings, for owner: any LocalCacheFile.Owner) throws(SystemError) {
    guard file == nil else { return }
    let new: LocalCacheFile = try LocalCacheFile(settings, for: owner)
    if slot.storeIfNil(new) === new { LocalCacheKeeper.add(new) }
  }
  /// Reads the page that `findLocal` has returned, and returns its LSN, or nil if it must come from the nodes.
  func read<Machine: LocallyCaching & Sendable & ~Copyable>(
    _ entry: LocalPage?, of machine: Guarded<Machine>, into buffer: UnsafeMutableRawBufferPointer
  ) -> LSN? {
    guard let entry, let file, buffer.count >= file.pageSize else { return nil }
    let read: LocalRead = file.read(entry, into: buffer)
    let contents: UnsafeRawBufferPointer = UnsafeRawBufferPointer(rebasing: buffer[..<file.pageSize])
    return machine.withLock { $0.finishLocalRead(read, contents) } ? entry.lsn : nil
  }
  /// Brings the old versions of the pages of a mini-transaction into the buffer pool, if that needs no disk access.
  func loadBases(of transaction: borrowing MiniTransaction, into writer: Guarded<VolumeWriter>) {
    guard let file, file.allocatedBytes > 0 else { return }
    for base in writer.withLock({ $0.localBases(of: transaction) }) {
      withUnsafeTemporaryAllocation(byteCount: file.pageSize, alignment: 16) { buffer in
        guard let read = file.readWithoutWaiting(base, into: buffer) else { return }
        _ = writer.withLock { $0.finishLocalRead(read, UnsafeRawBufferPointer(buffer)) }
      }
    }
  }
}

/// What a database server needs to read a writer's local cache itself.
package struct SharedLocalCache: Sendable {
  private let file: LocalCacheFile

  /// A read-only descriptor of the file, which stays open for the lifetime of this value.
  package var descriptor: Int32 { file.readOnlyDescriptor }
  package var chunkBytes: Int { file.chunkBytes }
  /// The most chunks that the file can ever have.
  package var chunksMax: Int { file.chunksMax }

  /// Returns nil for an encrypted file, which only this process can read.
  fileprivate init?(_ file: LocalCacheFile?) {
    guard let file, !file.isEncrypted else { return nil }
    self.file = file
  }
  /// Publishes the cache's pages in `directory` from now on, and withdraws them from any earlier one.
  package func share(in directory: any LocalDirectory) { file.owner?.withLocalCache { $0.share(in: directory) } }
}

extension VolumeWriterHost {
  /// Keeps evicted pages on a local disk until the volume is closed; call it before the volume is mounted.
  package func useLocalCache(_ settings: LocalCacheSettings) throws(SystemError) {
    try driver.local.start(settings, for: driver)
    if hasEnded { driver.local.file?.end() }
  }
  package var sharedLocalCache: SharedLocalCache? { SharedLocalCache(driver.local.file) }
}

extension VolumeReaderHost {
  /// Keeps evicted pages on a local disk until the reader is closed.
  package func useLocalCache(_ settings: LocalCacheSettings) throws(SystemError) {
    try local.start(settings, for: self)
    if hasEnded { local.file?.end() }
  }
}
