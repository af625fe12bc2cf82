import BorealisCore
import BorealisKeyProvider
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode

extension StorageFleet {
  /// The keys of the fleet (the storage nodes of one volume) that is being opened.
  ///
  /// The value is task-local so that it also reaches a fleet that an application's own `StorageLocation` creates.
  @TaskLocal static var openingWith: (any DataEncryption)?

  /// Runs `open`, and encrypts the nodes of the fleet that it creates; blocks.
  ///
  /// Nothing is encrypted if `keys` is nil, or has no `keyName` because it serves only to read backups.
  package static func encrypted(
    with keys: (any DataEncryption)?, _ open: () throws(StorageBackendError) -> StorageFleet
  ) throws(StorageBackendError) -> StorageFleet {
    guard let keys, keys.keyName != nil else { return try open() }
    do throws(KeyProviderError) { try keys.prepare() } catch { throw StorageBackendError(error) }
    let fleet = try $openingWith.withValue(keys) { Result(catching: open) }.get()
    guard fleet.remote != nil || fleet.encryption === keys else {
      fleet.stop()
      throw StorageBackendError(
        locked: "the storage location returned a fleet that was not created with the key",
        advice: "create the fleet within the location's function, on its thread")
    }
    return fleet
  }

  /// Returns a function that opens each backend with `keys`.
  ///
  /// It rejects an unencrypted node if there are keys, and an encrypted node if there are none.
  static func decrypting(_ open: @escaping OpenBackend, with keys: (any DataEncryption)?) -> OpenBackend {
    { placement throws(StorageBackendError) in
      let backend = try open(placement)
      do throws(StorageBackendError) {
        // A journal that can be read without decryption shows that the node is not encrypted.
        if keys != nil, try NodeDisk.hasJournal(on: backend) {
          throw StorageBackendError(
            locked: "storage node \(placement.node) is not encrypted, and a key cannot be added to an existing volume",
            advice: "omit the key, or restore the backup into a new cluster with `borealis restore --key`")
        }
        if keys == nil, try isEncrypted(backend) {
          throw StorageBackendError(
            locked: "storage node \(placement.node) is encrypted, and no key was specified",
            advice: "specify the key with --key, or with `Encryption(key:)` in Swift")
        }
      } catch {
        backend.close()
        throw error
      }
      return try keys?.wrap(backend) ?? backend
    }
  }
  private static func isEncrypted(_ backend: any StorageBackend) throws(StorageBackendError) -> Bool {
    let start = UnsafeMutableRawBufferPointer.allocate(byteCount: 512, alignment: 16)
    defer { start.deallocate() }
    for file in [StorageFile.journalA, .journalB] {
      try backend.read(file, at: 0, into: start)
      if start.starts(with: EncryptedFormat.nodeMagic) { return true }
    }
    return false
  }
}
