import BorealisSystem

/// An engine whose servers need the same secrets on all hosts of a cluster.
package protocol SecretKeepingEngine: ComputeEngine {
  /// Returns the secrets of a cluster on this host.
  func secrets(of cluster: String) -> ServerSecrets
  /// Returns whether the server at `address` accepts `password` for the superuser, or nil if that cannot be determined.
  ///
  /// The call blocks.
  func accepts(password: String, at address: EngineAddress, of cluster: String) -> Bool?
}

/// The passwords and the certificate authority of a cluster's servers, as files of one machine.
///
/// All calls block.
package struct ServerSecrets: Sendable {
  /// The marker file that indicates that the database's password may differ from the stored one.
  package static let unsetMark = "superuser-password-unset"
  /// The marker file that indicates that Borealis does not know the database's password, and must not generate one.
  package static let unknownMark = "superuser-password-unknown"
  /// The name of the file with the superuser's password.
  package static let passwordName = "superuser-password"
  /// The names of the file with a password that is being set, and of the file with the schedule and state of rotations.
  package static let (pendingName, rotationName) = ("superuser-password-pending", "password-rotation")
  /// The files that an encrypted cluster encrypts.
  private static let confidential = [passwordName, pendingName, "cluster-password", "ca.key"]
  /// The names of all secret files; any other name that another machine sends is ignored.
  ///
  /// They are read in this order and written in reverse. The marker `unsetMark`, which says that the database may not
  /// have the stored password yet, is thus written before the password and read after it. Neither a concurrent read nor
  /// a crash can therefore yield a new password without that marker.
  private static let names = [
    passwordName, "cluster-password", "ca.key", "ca.crt", "databases", pendingName, rotationName, unknownMark,
    unsetMark,
  ]

  private let servers: String
  package var folder: SecretFolder { SecretFolder(servers) }

  /// Creates access to the secrets in `servers`, a directory with the folder `secrets` and a folder for each instance.
  package init(in servers: String) { self.servers = servers }

  private func path(_ name: String) -> String { "\(servers)/secrets/\(name)" }

  /// Returns the texts of the files by name.
  ///
  /// With `asStored`, the texts are not decrypted, and the result also includes the file with their wrapped key. Files
  /// that cannot be read or decrypted are left out, so use `readAll()` if the result will replace another machine's
  /// files, where an omitted file would be deleted.
  package func read(asStored: Bool = false) -> [String: String] {
    var found: [String: String] = [:]
    for name in Self.names { found[name] = asStored ? Files.text(of: path(name)) : try? text(name) }
    if asStored { found[SecretFolder.keyName] = Files.text(of: folder.keyPath) }
    return found
  }
  /// Returns the texts of the files by name, and throws if one of them cannot be read or decrypted.
  package func readAll() throws(SystemError) -> [String: String] {
    var found: [String: String] = [:]
    for name in Self.names { found[name] = try text(name) }
    return found
  }
  /// Returns whether a file is known not to exist.
  package func isAbsent(_ name: String) -> Bool {
    do { return try Files.textIfPresent(of: path(name)) == nil } catch { return false }
  }
  /// Returns the text of one file, or nil if there is none.
  package func text(_ name: String) throws(SystemError) -> String? { try folder.text(of: path(name)) }
  /// Replaces one file, or removes it for nil; durable on return.
  package func write(_ text: String?, as name: String, asStored: Bool = false) throws(SystemError) {
    guard let text else {
      let file = path(name)
      if unlink(file) == 0 { return try Files.syncDirectory(of: file) }
      let number = errno
      if number == ENOENT || isAbsent(name) { return }
      let detail = "could not remove the file: \(Files.reason(number)); check its directory's permissions and the disk"
      throw SystemError(.file, file, detail, number: number)
    }
    let stored = Self.confidential.contains(name) && !asStored ? try folder.sealed(text) : text
    try Files.write(stored, to: path(name), mode: name == "ca.crt" ? 0o644 : 0o600)
  }
  /// Encrypts the files that an operator has written as plaintext, if the folder is encrypted.
  package func encryptInPlace() throws(SystemError) {
    for name in Self.confidential { try folder.encryptInPlace(path(name)) }
  }
  /// Returns the superuser's password among the texts of the files.
  package static func password(in secrets: [String: String]) -> String? {
    secrets[passwordName]?.split(separator: "\n").first.map(String.init)
  }
  /// Replaces the superuser's password with one that the database accepts; durable on return.
  package func write(password: String) throws(SystemError) {
    try write(password + "\n", as: Self.passwordName)
  }
  /// Replaces the files with those of another machine; durable on return.
  ///
  /// - Parameters:
  ///   - secrets: The texts of the files, by name.
  ///   - keepingPassword: Whether to leave the superuser's password as it is.
  ///   - asStored: Whether the texts are those of `read(asStored: true)`.
  package func write(_ secrets: [String: String], keepingPassword: Bool = false, asStored: Bool = false)
    throws(SystemError)
  {
    let found = read(asStored: asStored)
    var secrets = secrets
    for name in [Self.passwordName, Self.unsetMark] where keepingPassword { secrets[name] = found[name] }
    guard found != secrets else { return }
    if found["ca.crt"] != secrets["ca.crt"] {
      // The certificate authority is being replaced. The instances' certificates are removed, because the previous
      // authority signed them and clients will no longer trust it.
      for instance in Files.names(in: servers) {
        let certificates = "\(servers)/\(instance)/certificates"
        guard Files.exists(certificates) else { continue }
        Files.removeAll(certificates)
        guard !Files.exists(certificates) else {
          throw SystemError(.file, certificates, "could not remove the directory; check its permissions and the disk")
        }
        try Files.syncDirectory(of: certificates)
      }
    }
    try Files.makeDirectory(servers + "/secrets", mode: 0o711)
    for name in (asStored ? [SecretFolder.keyName] : []) + Self.names.reversed() where found[name] != secrets[name] {
      try write(secrets[name], as: name, asStored: asStored)
    }
  }
}
