import BorealisBackupSink
import BorealisStorageBackend
import BorealisSystem

/// The keys and ciphers of a cluster, which the plugin `BorealisEncryption` implements.
package protocol DataEncryption: EnvelopeOpener {
  /// The name of the key for everything that is written, or nil if the keys are only for reading backups.
  var keyName: String? { get }
  /// The names of the former keys, followed by `keyName`.
  var keyNames: [String] { get }
  /// Adds the keys of `other` to those that this object tries when it decrypts.
  func adoptKeys(of other: any DataEncryption)
  /// Checks that the key works, and encrypts the temporary files of this process from now on; blocks.
  func prepare() throws(KeyProviderError)
  /// Gives a folder of secret files a data key unless it has one; blocks.
  ///
  /// Until the folder's `release()` is called, each check or rotation of the user's key also covers that data key.
  func protect(_ folder: SecretFolder) throws(KeyProviderError)
  /// Returns a new cipher, and the envelope from which `cipher(of:)` derives it again; blocks.
  func newCipher() throws(KeyProviderError) -> (envelope: [UInt8], cipher: any MessageCipher)
  /// Returns a backend that encrypts a storage node's files in `backend`, or closes `backend` and throws; blocks.
  func wrap(_ backend: any StorageBackend) throws(StorageBackendError) -> any StorageBackend
  /// Returns a sink that encrypts its objects and stores them in `sink`.
  func wrap(_ sink: any BackupSink) -> any KeyedBackupSink
}

/// A sink that stores its wrapped data keys beside the objects.
package protocol KeyedBackupSink: BackupSink {
  /// Makes sure that the destination has the wrapped data key with which this sink writes, and restores it if deleted.
  ///
  /// - Returns: False, without any change, if there are objects but no key that could decrypt them.
  func maintainKey() async throws(BackupSinkError) -> Bool
  /// Wraps all data keys again with the user's current key, and deletes their previous envelopes.
  func rewrapKeys() async throws(BackupSinkError)
}

/// The parts of the encrypted formats that a program without the plugin has to recognize.
package enum EncryptedFormat {
  /// The first bytes of both journal files of an encrypted storage node.
  package static let nodeMagic = Array("BLENCKEY".utf8)
  /// The folder of an encrypted sink that holds its wrapped data keys.
  package static let keyFolder = "zz.keys/"
  /// The bytes after the header of a `LostCommits` file that mark the file as encrypted.
  ///
  /// In such a file, a storage node saves acknowledged commits that a recovery has voided.
  package static let lostCommitsMagic = Array("BLENCLOG".utf8)
}

extension StorageBackendError {
  /// Creates the error of a node whose data is intact but cannot be decrypted.
  package init(locked detail: String, advice: String) {
    self.init(.cannotOpen, operation: "open", file: nil, detail: detail, advice: advice)
    isKeyProblem = true
  }
  package init(_ error: KeyProviderError) { self.init(locked: "\(error)", advice: "no data was changed") }
}
