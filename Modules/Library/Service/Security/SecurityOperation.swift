import Borealis
import BorealisMachines

/// The operations behind `borealis key`, `borealis secrets rotate` and `borealis allow`.
package enum SecurityOperation {
  static let (rotateKeyName, checkKeyName, followKeyName) = ("rotate-key", "check-key", "follow-key")
  static let (rotateSecretName, copySecretsName, accessName) = ("rotate-secret", "copy-secrets", "set-access")
  static let (confirmAccessName, keepLoginsName, learnKeysName) = ("confirm-access", "keep-logins", "learn-keys")

  /// Rewraps the data keys with the key `name`, or with the newest version of the current key if `name` is nil.
  package static func rotateKey(to name: String?) -> ManagementOperation {
    ManagementOperation(rotateKeyName, arguments: name.map { ["key": $0] } ?? [:], runsOnWriterHost: true)
  }
  /// Checks, without waiting for the periodic check, that the key provider still allows the use of the current key.
  package static let checkKey = ManagementOperation(checkKeyName)
  static func check(_ key: VolumeKey) -> ManagementOperation {
    ManagementOperation(checkKeyName, arguments: ["key": key.name, "probe": key.probe])
  }
  /// Lets all hosts read with further keys, such as the one to which the backup of a clone's source is about to change.
  package static func learnKeys(_ names: [String], isForwarded: Bool = false) -> ManagementOperation {
    ManagementOperation(
      learnKeysName, arguments: ["keys": names.joined(separator: "\n"), "forwarded": "\(isForwarded)"])
  }
  /// Returns the `WrappedKey`s of the storage nodes in the cluster's process as JSON, or fails if a node does not run.
  package static let listNodeKeys = ManagementOperation("list-node-keys")
  /// The operations with which a host makes the other hosts adopt a rotated key, or copy the changed secrets.
  static let (followKey, copySecrets) = (ManagementOperation(followKeyName), ManagementOperation(copySecretsName))

  /// Rotates the superuser's password now, and schedules further rotations every `intervalSeconds`.
  ///
  /// A nil interval keeps the existing schedule. An interval of 0 removes the schedule without rotating the password.
  package static func rotateSecret(overlapSeconds: Int?, intervalSeconds: Int?) -> ManagementOperation {
    var arguments: [String: String] = [:]
    (arguments["overlap"], arguments["interval"]) = (overlapSeconds.map(String.init), intervalSeconds.map(String.init))
    return ManagementOperation(rotateSecretName, arguments: arguments, runsOnWriterHost: true)
  }
  /// Raises the format level of a cluster whose storage nodes run in its own process.
  package static let raiseFormatLevel = ManagementOperation("raise-format-level")
  /// Raises the format level, but not above `level`.
  package static func raiseFormatLevel(to level: Int) -> ManagementOperation {
    ManagementOperation(raiseFormatLevel.name, arguments: ["level": "\(level)"])
  }
}
