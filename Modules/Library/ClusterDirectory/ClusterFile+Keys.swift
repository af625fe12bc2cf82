import Borealis
import BorealisEncryption
import BorealisKeyServices
import BorealisSystem
import Foundation

/// Resolves the names of encryption keys on the command line and in `cluster.json`.
package enum KeyName {
  package static let forms = "file:PATH, credential:NAME, kms:KEY or vault:MOUNT/KEY"
  /// The keyrings of this process by the names of their keys, so that each data key is unwrapped only once.
  private static let keyrings = Guarded<[[String?]: Keyring]>([:])

  /// Returns the provider of a key; nothing is read or contacted yet.
  ///
  /// If this process runs the cluster in `directory` through the Swift library, and its configuration has a provider
  /// with this name, that provider is returned. Otherwise, the name is parsed as one of `forms`.
  package static func provider(_ name: String, in directory: String? = nil) throws(ControlError) -> any KeyProvider {
    if let given = ProgramObjects.of(directory)?.keys[name] { return given }
    let (kind, rest) = (name.prefix { $0 != ":" }, String(name.drop { $0 != ":" }.dropFirst()))
    guard !rest.isEmpty, name.utf8.count <= 1024, ["file", "credential", "kms", "vault"].contains(kind),
      name.unicodeScalars.allSatisfy({ $0.value >= 32 }), kind != "file" || rest.hasPrefix("/")
    else { throw ControlError("the key is not valid; use \(forms), with an absolute path") }
    if let key = FileKey.named(name) { return key }
    #if KeyServices
      return kind == "kms" ? KMSKey(rest) : VaultKey(rest)
    #else
      throw ControlError(
        "cannot use \(name): this program was built without the trait KeyServices; build it with `make tool`")
    #endif
  }
  /// Converts a key as a user wrote it, which may be a relative path or the ARN of a KMS key, to one of `forms`.
  package static func normalized(_ written: String) throws(ControlError) -> String {
    var name = written.hasPrefix("arn:") ? "kms:" + written : written
    if name.hasPrefix("file:") || name.hasPrefix("/") || name.hasPrefix(".") || Files.exists(name) {
      let path = String(name.trimmingPrefix("file:"))
      if !path.isEmpty { name = "file:" + URL(fileURLWithPath: path).standardized.path }
    }
    return try provider(name).name
  }
  /// Returns the keyring that writes with `key`, and also reads with `others`.
  package static func keyring(_ key: String?, others: [String], in directory: String? = nil) throws(ControlError)
    -> Keyring
  {
    func find(_ name: String) throws(ControlError) -> any KeyProvider { try Self.provider(name, in: directory) }
    let (provider, providers) = (try key.map(find), try others.map(find))
    return (ProgramObjects.of(directory)?.keyrings ?? keyrings).withLock { known in
      // A key rotation changes the key of an existing keyring, so the keyring cached for `key` may now use another.
      if let found = known[[key] + others], found.keyName == key { return found }
      let keyring = Keyring(key: provider, otherKeys: providers)
      known[[key] + others] = keyring
      return keyring
    }
  }
  /// Makes the keyrings of this process that write with a key use its newest version; blocks.
  package static func adoptNewestVersion(of key: String) {
    for keyring in keyrings.withLock({ Array($0.values) }) where keyring.keyName == key { keyring.adoptNewestVersion() }
  }
  /// Refuses a key file that would be copied or lost together with the data in one of `directories`.
  package static func check(_ name: String, isOutside directories: [String]) throws(ControlError) {
    guard name.hasPrefix("file:") else { return }
    func resolved(_ path: String) -> String { URL(fileURLWithPath: path).resolvingSymlinksInPath().path }
    let path = resolved(String(name.dropFirst(5)))
    for directory in directories where path.hasPrefix(resolved(directory) + "/") {
      throw ControlError("the key \(name) is inside \(directory), whose data it is to protect; move it elsewhere")
    }
  }
}

extension ClusterFile {
  /// The keys that are only used for decryption, followed by the current key.
  package var keyNames: [String] { (otherKeys ?? []) + [key].compactMap(\.self) }
  /// Returns the keyring with which this process can decrypt the secrets and server logs, or nil if there are no keys.
  @discardableResult
  package func keyring(in directory: String? = nil) throws(ControlError) -> Keyring? {
    keyNames.isEmpty ? nil : try KeyName.keyring(key, others: otherKeys ?? [], in: directory)
  }
  /// The folder that holds the cluster's secrets and server logs, and the data key with which they are encrypted.
  package func secretFolder(in directory: String) -> SecretFolder {
    SecretFolder(serverFolder(in: URL(fileURLWithPath: directory).standardizedFileURL.path))
  }
  /// Makes `name` the current key, and keeps the former one for whatever it still encrypts.
  ///
  /// `sources` names further keys to keep for decryption, such as those of the backup from which the cluster is
  /// restored.
  package mutating func setKey(_ name: String?, reading sources: [String] = []) {
    var others: [String] = []
    for other in keyNames + sources where other != name && !others.contains(other) { others.append(other) }
    key = name
    otherKeys = others.isEmpty ? nil : others
  }
  /// Checks that the cluster's keys can decrypt its secrets, and throws if not.
  ///
  /// It changes nothing. The calling thread waits while the keys are read from their files or key services.
  package func checkKey(in directory: String) throws(ControlError) {
    let (folder, keyring) = (secretFolder(in: directory), try keyring(in: directory))
    guard key != nil || !folder.isEncrypted else {
      throw ControlError(
        "the cluster in \(directory) is encrypted, but cluster.json has no \"key\"; specify the key with --key")
    }
    do { try keyring?.verify(folder) } catch { throw ControlError("\(error). No data was changed") }
  }
  /// Refuses a key that is stored with the cluster's data or its backup.
  package func checkKeyLocation(in directory: String) throws(ControlError) {
    guard let key else { return }
    try KeyName.check(key, isOutside: [directory] + [backupTo].compactMap(\.self).filter { $0.hasPrefix("/") })
  }
  /// Parses an allow-list, and throws if it is too long or has an entry that is not a network.
  package static func networks(_ texts: [String]) throws(ControlError) -> [NetworkRange] {
    guard texts.count <= 1000 else { throw ControlError("an allow-list can have at most 1000 networks") }
    return try texts.map { text throws(ControlError) in
      guard let range = NetworkRange(text) else {
        throw ControlError("'\(text.prefix(64))' is not a network; use an IP address or a form such as 10.0.1.0/24")
      }
      return range
    }
  }
}
