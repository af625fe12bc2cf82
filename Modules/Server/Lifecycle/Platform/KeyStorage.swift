import Borealis
import BorealisClusterDirectory
import BorealisEncryption
import BorealisSystem

/// The part of a `Platform` that reads and rewraps stored data keys without starting a server; all calls block.
protocol KeyStorage {
  func provider(ofKey reference: String) throws -> any KeyProvider
  /// Reads the data keys of a place, which may be in use; `nodes` has the storage nodes of an open volume.
  func keys(in place: KeyPlace, nodes: (any RunningNodes)?) -> StoredKeys
  /// Rewraps the data keys of a backup, or of a directory that is not in use; durable on return.
  func rewrap(_ place: KeyPlace, _ change: KeyChange) throws
}

/// A directory or a backup location that has data keys.
enum KeyPlace: Equatable, Sendable {
  /// The storage nodes of one volume on a machine, and the directory of one of its hosts.
  case volume(String), host(String)
  /// The directory of a cluster in a service on one machine, with its volume.
  case cluster(String)
  /// All histories and audit chains at a location.
  case backup(String)
}

/// What was found in a `KeyPlace`.
struct StoredKeys: Codable, Equatable, Sendable {
  var wrapped: [WrappedKey] = []
  /// The data keys that the service cannot rewrap, which are in files of lost commits or in a spool.
  var fixed: [WrappedKey] = []
  /// The references to the keys with which a process wraps new data keys, or would if it started.
  var named: [String] = []
  /// What is absent, which is normal only until the data has been created.
  var missing: String?
  /// Why a part could not be read.
  var failure: String?

  /// Collects what `read` finds until it throws.
  static func reading(_ read: (inout StoredKeys) throws -> Void) -> StoredKeys {
    var found = StoredKeys()
    do { try read(&found) } catch { found.failure = "\(error)" }
    return found
  }
  /// Adds the envelope in the text of a file `secrets/data-key`, if there is such a file.
  mutating func add(dataKeyFile text: String?, at path: String) throws(ControlError) {
    guard let text else { return }
    guard let key = [UInt8](hexDigits: text.prefix { !$0.isNewline }).flatMap({ WrappedKey(envelope: $0) }) else {
      throw ControlError("the data key in \(path) is damaged")
    }
    wrapped.append(key)
  }
}

/// The key with which data keys are to be wrapped.
struct KeyChange: Codable, Equatable, Sendable {
  /// Random bytes that the newest version of the key has wrapped, with which a machine checks that it has the same key.
  let probe: WrappedKey
  /// The references to the keys that may have wrapped the data keys so far.
  let others: [String]
}
