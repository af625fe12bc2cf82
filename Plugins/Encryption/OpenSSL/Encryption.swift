public import BorealisBackup
public import BorealisCluster
public import BorealisKeyProvider

/// Encrypts a cluster at rest: its storage nodes, backups, temporary files, server logs and secrets.
///
///     let configuration = ClusterConfiguration("orders") {
///       Storage(.files(at: "/srv/orders"))
///       Encryption(key: .file("/etc/orders.key"))
///     }
///
/// Encryption is chosen when the volume is created. To encrypt an existing cluster, restore its backup with a key.
public struct Encryption: ClusterPart {
  let keyring: Keyring

  /// Creates the encryption settings of a cluster.
  ///
  /// - Parameters:
  ///   - key: The key for everything that is written.
  ///   - otherKeys: Keys that are only used for reading. To rotate, start the cluster with the new key as `key` and
  ///     the former one here.
  public init(key: any KeyProvider, otherKeys: [any KeyProvider] = []) {
    keyring = Keyring(key: key, otherKeys: otherKeys)
  }
  /// Enables encryption in a configuration.
  public func add(to configuration: inout ClusterConfiguration) {
    configuration.set(\.encryption, to: keyring, by: self)
  }
}

extension BackupDestination {
  /// Returns the destination with the key that opens its encrypted backups, and encrypts copies that are made to it.
  ///
  /// The destination of a cluster with `Encryption` needs no key of its own.
  public func encrypted(with key: any KeyProvider) -> BackupDestination { using(Keyring(key: key)) }
}
