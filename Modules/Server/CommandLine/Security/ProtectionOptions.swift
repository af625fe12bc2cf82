import ArgumentParser
import Borealis
import BorealisClusterDirectory
import BorealisEncryption
import BorealisService
import BorealisSystem

/// The options of `borealis up` and `borealis host` for encryption, authentication, the allow-list and the audit.
struct ProtectionOptions: ParsableArguments {
  @Option(help: ArgumentHelp("Encrypt a new cluster at rest with this key: \(KeyName.forms).", valueName: "key"))
  var key: String?
  @Option(
    help: ArgumentHelp(
      "A further key for reading, such as the new key of a clone's source. You can repeat this option.",
      valueName: "key"))
  var otherKey: [String] = []
  @Option(
    help: ArgumentHelp(
      """
      The networks from which clients may connect besides the cluster's own machines, comma-separated, or none, or \
      all. Default for a new cluster: all.
      """, valueName: "networks"))
  var allow: String?
  @Option(
    help: ArgumentHelp(
      "Enable IAM database authentication with the access keys in an AWS credentials file, or disable it with none.",
      valueName: "file"))
  var iamCredentials: String?
  @Flag(inversion: .prefixedNo, help: "Add the statements that change data, schemas or roles to the audit trail.")
  var auditSql: Bool?

  var assignments: [Assignment?] {
    [
      Assignment("allow", allow, from: "--allow"), Assignment("auditSQL", auditSql, from: "--audit-sql"),
      Assignment("iamCredentials", iamCredentials, from: "--iam-credentials"),
    ]
  }
  /// Applies the encryption keys to the cluster file, and validates the file of `--iam-credentials`.
  func apply(to file: inout ClusterFile, in directory: String) throws {
    file.setKey(file.key, reading: try otherKey.map(KeyName.normalized))
    if let key { try apply(key: KeyName.normalized(key), to: &file, in: directory) }
    guard let iamCredentials, iamCredentials != "none", file.engineKind.isServer else { return }
    if let problem = AccessKeys(path: iamCredentials).problem { throw ControlError(problem) }
  }

  private func apply(key: String, to file: inout ClusterFile, in directory: String) throws {
    // If `--key` names the cluster's current key or a former one, it is ignored. A systemd unit still passes the
    // original `--key` after a rotation, and that must neither fail nor undo the rotation.
    guard file.key == nil || !file.keyNames.contains(key) else { return }
    let folder = file.secretFolder(in: directory)
    if file.isBegun != true, !folder.isEncrypted {
      throw ControlError(
        file.key.map { "the cluster in \(directory) is encrypted with \($0), not with \(key); omit --key" }
          ?? """
          the cluster in \(directory) is not encrypted, and a key cannot be added to it; create an encrypted copy with \
          `borealis restore \(ShellWord.quoted(directory)) NEW_DIRECTORY --key \(ShellWord.quoted(key))`
          """)
    }
    // A name that the cluster file does not list may still refer to the cluster's key, for example if the key file was
    // moved. The key is therefore accepted if it can decrypt the cluster's secrets. A cluster whose creation has not
    // finished (`isBegun`) may have no encrypted secrets yet, and then accepts any key.
    do { try Keyring(key: KeyName.provider(key)).verify(folder) } catch {
      throw ControlError("\(error). No data was changed")
    }
    file.setKey(key)
    try file.checkKeyLocation(in: directory)
  }
}

/// The keys of an encrypted backup, for commands that are given its destination instead of a cluster directory.
struct SourceKeyOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The key of an encrypted backup, unless the source is a cluster directory. You can repeat this option.",
      valueName: "key"))
  var sourceKey: [String] = []

  func names() throws(ControlError) -> [String] { try sourceKey.map(KeyName.normalized) }
}

extension KeyName {
  static var helpForCopies: ArgumentHelp {
    ArgumentHelp(
      "Encrypt the copy with this key, or not at all with none. Default: the key of an encrypted source.",
      valueName: "key")
  }
  /// Returns the key that encrypts a copy of `source`: the value of `--key`, nil for `none`, or by default the
  /// source's.
  static func ofCopy(_ written: String?, of source: BackupSource) throws -> String? {
    guard let written else { return try source.inheritedKey() }
    return written == "none" ? nil : try normalized(written)
  }
}
