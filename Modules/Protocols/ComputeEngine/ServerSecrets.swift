import BorealisSystem

/// An engine whose servers need the same secrets on all hosts of a cluster.
package protocol SecretKeepingEngine: ComputeEngine {
  /// Where this host keeps them.
  func secrets(of cluster: String) -> ServerSecrets
}

/// The passwords and the certificate authority of a cluster's servers, as files of one machine.
///
/// All calls block.
package struct ServerSecrets: Sendable {
  /// While this file is there, the database may have another password than the one beside it.
  package static let unsetMark = "superuser-password-unset"
  /// No other names are written, whatever a copy says.
  ///
  /// The mark is read after the password, and written before it.
  private static let names = ["superuser-password", "cluster-password", "ca.key", "ca.crt", "databases", unsetMark]

  private let servers: String

  /// Names the folder that has `secrets`, and one folder for each instance.
  package init(in servers: String) { self.servers = servers }

  /// The texts of the files, by name.
  package func read() -> [String: String] {
    var found: [String: String] = [:]
    for name in Self.names { found[name] = Files.text(of: "\(servers)/secrets/\(name)") }
    return found
  }
  /// Makes the files those of another machine; durable on return.
  package func write(_ secrets: [String: String]) throws(SystemError) {
    let found = read()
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
