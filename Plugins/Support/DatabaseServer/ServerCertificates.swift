import BorealisCore
import BorealisCrypto
import BorealisSystem

/// The paths of the files with which a database server offers TLS.
package struct ServerCertificates: Hashable, Sendable {
  /// The cluster's certificate authority, which clients specify as `sslrootcert`.
  package let authority: String
  package let certificate: String
  /// The certificate's key, which only the server's user can read.
  package let key: String

  /// The age from which a server gets a new certificate at its next start.
  private static let renewalSeconds = 365 * 86_400

  /// Creates `ca.crt` and `ca.key` in `directory` unless they exist, and returns the path of the certificate; blocks.
  package static func makeAuthority(in directory: String, cluster: String) throws(ServerError) -> String {
    let (key, certificate) = (directory + "/ca.key", directory + "/ca.crt")
    if SystemFiles.exists(certificate), SystemFiles.exists(key) { return certificate }
    let made = try issue("Borealis \(cluster)", by: nil, in: directory)
    do { try SecretFolder(SystemFiles.parent(of: directory)).write(made[0], to: key) } catch {
      throw ServerError(error)
    }
    try SystemFiles.write(made[1], to: certificate, mode: 0o644)
    return certificate
  }

  /// Creates a server's certificate in `directory`, or reuses the existing one; blocks.
  ///
  /// A certificate is reused if it has the same names and authority, and is younger than `renewalSeconds`. It is always
  /// valid for `localhost`, `127.0.0.1` and `::1`, too.
  static func make(
    in directory: String, authority authorityDirectory: String, names: [String], owner: ServiceUser?
  ) throws(ServerError) -> ServerCertificates {
    try SystemFiles.makeOwnDirectory(directory)
    var all = ["localhost", "127.0.0.1", "::1"]
    for name in names where !all.contains(name) && isName(name) { all.append(name) }
    // An IP address is also listed as a DNS name, because libpq 14 and older ignore a certificate's IP entries.
    let entries = all.flatMap { isAddress($0) ? ["IP:\($0)", "DNS:\($0)"] : ["DNS:\($0)"] }
    guard let authority = SystemFiles.text(of: authorityDirectory + "/ca.crt") else {
      throw ServerError(.file, authorityDirectory + "/ca.crt", "could not read the CA certificate")
    }
    // `signer` begins with the CA's key and its certificate. `ca.key` holds both once the CA has been rotated; before
    // that, the certificate comes from `ca.crt`.
    let folder = SecretFolder(SystemFiles.parent(of: authorityDirectory))
    let signer = try blocks(in: authorityDirectory + "/ca.key", folder) + [authority]
    let request = entries.joined(separator: "\n") + "\n" + (signer.dropFirst().first ?? "")
    let made = ServerCertificates(
      authority: directory + "/ca.crt", certificate: directory + "/server.crt",
      key: try folder.prepared(directory + "/server.key"))
    if SystemFiles.text(of: directory + "/server.cnf") == request, SystemFiles.text(of: made.authority) == authority,
      SystemFiles.exists(made.key), let age = SystemFiles.age(of: made.certificate), age < renewalSeconds
    {
      for path in [made.authority, made.certificate, made.key] { try SystemFiles.share(path, with: owner) }
      return made
    }
    let issued = try issue(all[all.count - 1], by: signer.prefix(2).joined(), names: entries, in: authorityDirectory)
    // The certificate is removed first and written last, so that an interruption cannot leave it beside a key that does
    // not match.
    SystemFiles.removeAll(made.certificate)
    try SystemFiles.write(request, to: directory + "/server.cnf", mode: 0o600)
    try SystemFiles.write(issued[0], to: made.key, mode: 0o600)
    try SystemFiles.write(issued[1], to: made.certificate + ".new", mode: 0o644)
    try SystemFiles.write(authority, to: made.authority, mode: 0o644)
    for path in [made.authority, made.certificate + ".new", made.key] { try SystemFiles.share(path, with: owner) }
    try SystemFiles.move(made.certificate + ".new", to: made.certificate)
    return made
  }

  /// Performs one idempotent step of replacing the certificate authority in `directory`; blocks.
  ///
  /// `ca.key` holds the keys and the certificates, with the signing pair first, so that a step is one atomic write.
  /// `ca.crt` is then derived from it.
  ///
  /// - Parameters:
  ///   - step: `start` adds a new authority to `ca.crt`, `switch` signs with it, and `finish` drops the old one.
  ///   - directory: The directory of the cluster's secrets.
  ///   - cluster: The cluster's name, for the name of a new authority.
  static func rotateAuthority(_ step: String, in directory: String, cluster: String) throws(ServerError) {
    let (key, certificate) = (directory + "/ca.key", directory + "/ca.crt")
    let folder = SecretFolder(SystemFiles.parent(of: directory))
    var all = try blocks(in: key, folder)
    if all.count == 1 { all += try blocks(in: certificate, folder) }
    // The number of PEM blocks shows the progress: 2 outside a rotation, 4 after `start` (the old pair and the new
    // pair), and 3 after `switch` (the new pair and the old certificate).
    switch (step, all.count) {
    case ("start", 2):
      // The random number gives the new authority a different name, which clients need to distinguish it from the old.
      all += try issue("Borealis \(UInt32.random(in: 1...UInt32.max)) \(cluster)", by: nil, in: directory)
    case ("switch", 4): all = [all[2], all[3], all[1]]
    case ("finish", 3): all.removeLast()
    case ("start", 4), ("switch", 3), ("finish", 2): break
    default:
      let expected = [2: "start", 4: "switch", 3: "finish"][all.count]
      throw ServerError(
        .file, key, expected.map { "the next step of the rotation is '\($0)'" } ?? "the file is missing or damaged")
    }
    do { try folder.write(all.joined(), to: key) } catch { throw ServerError(error) }
    try SystemFiles.write(all.filter { $0.contains(certificateLabel) }.joined(), to: certificate, mode: 0o644)
  }
  private static let certificateLabel = "BEGIN CERTIFICATE"
  private static func blocks(in path: String, _ folder: SecretFolder) throws(ServerError) -> [String] {
    do { return blocks(of: try folder.text(of: path) ?? "") } catch { throw ServerError(error) }
  }
  private static func blocks(of text: String) -> [String] {
    text.split(separator: "-----BEGIN ", omittingEmptySubsequences: false).dropFirst().map { "-----BEGIN " + $0 }
  }
  /// Returns a new key and its certificate as PEM blocks.
  private static func issue(_ name: String, by authority: String?, names: [String] = [], in directory: String)
    throws(ServerError) -> [String]
  {
    let usage = authority == nil ? nil : "serverAuth"
    guard let text = Crypto.issueCertificate(String(name.prefix(64)), by: authority, names: names, usage: usage) else {
      throw ServerError(.file, directory + "/ca.key", "cannot sign a certificate; restore this file and ca.crt")
    }
    return blocks(of: text)
  }

  /// Returns whether a name is safe in a certificate's list of names.
  private static func isName(_ name: String) -> Bool {
    !name.isEmpty
      && name.utf8.allSatisfy {
        (97...122).contains($0) || (65...90).contains($0) || (48...58).contains($0) || [42, 45, 46].contains($0)
      }
  }
  private static func isAddress(_ name: String) -> Bool {
    name.contains(":") || name.utf8.allSatisfy { (48...57).contains($0) || $0 == 46 }
  }
}

extension SecretFolder {
  /// Returns the path at which a server can read a secret file unencrypted, and prepares its directory.
  package func prepared(_ file: String) throws(ServerError) -> String {
    do { return try preparePlaintextPath(for: file) } catch { throw ServerError(error) }
  }
}
