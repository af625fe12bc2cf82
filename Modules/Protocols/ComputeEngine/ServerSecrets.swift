import BorealisSystem

/// An engine whose servers need the same secrets on all hosts of a cluster.
package protocol SecretKeepingEngine: ComputeEngine {
  /// Where this host keeps them.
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
  /// While this file is there, the database may have another password than the one beside it.
  package static let unsetMark = "superuser-password-unset"
  /// This file stands for a password that the database has and Borealis does not know, so none is generated.
  package static let unknownMark = "superuser-password-unknown"
  /// The name of the file with the superuser's password.
  package static let passwordName = "superuser-password"
  /// No other names are written, whatever a copy says.
  ///
  /// The mark is read after the password, and written before it.
  private static let names = [
    passwordName, "cluster-password", "ca.key", "ca.crt", "databases", unknownMark, unsetMark,
  ]

  private let servers: String

  /// Names the folder that has `secrets`, and one folder for each instance.
  package init(in servers: String) { self.servers = servers }

  /// The texts of the files, by name.
  package func read() -> [String: String] {
    var found: [String: String] = [:]
    for name in Self.names { found[name] = Files.text(of: "\(servers)/secrets/\(name)") }
    return found
  }
  /// Returns the superuser's password among the texts of the files.
  package static func password(in secrets: [String: String]) -> String? {
    secrets[passwordName]?.split(separator: "\n").first.map(String.init)
  }
  /// Replaces the superuser's password with one that the database accepts; durable on return.
  package func write(password: String) throws(SystemError) {
    try Files.write(password + "\n", to: "\(servers)/secrets/\(Self.passwordName)", mode: 0o600)
  }
  /// Makes the files those of another machine; durable on return.
  ///
  /// - Parameters:
  ///   - secrets: The texts of the files, by name.
  ///   - keepingPassword: Whether to leave the superuser's password as it is.
  package func write(_ secrets: [String: String], keepingPassword: Bool = false) throws(SystemError) {
    let found = read()
    var secrets = secrets
    for name in [Self.passwordName, Self.unsetMark] where keepingPassword { secrets[name] = found[name] }
    guard found != secrets else { return }
    if found["ca.crt"] != secrets["ca.crt"] {
      // They are signed by an authority that clients do not know.
      for instance in Files.names(in: servers) { Files.removeAll("\(servers)/\(instance)/certificates") }
    }
    try Files.makeDirectory(servers + "/secrets", mode: 0o711)
    for name in Self.names.reversed() where found[name] != secrets[name] {
      let path = "\(servers)/secrets/\(name)"
      guard let text = secrets[name] else {
        Files.removeAll(path)
        continue
      }
      try Files.write(text, to: path, mode: name == "ca.crt" ? 0o644 : 0o600)
    }
  }
}
