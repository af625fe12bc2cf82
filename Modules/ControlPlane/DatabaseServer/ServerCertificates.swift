import BorealisCore
import BorealisSystem

/// The certificates that a server shows to its clients.
///
/// They are made with the program `openssl`, so the engine does not need to link the library.
package struct ServerCertificates: Hashable, Sendable {
  /// The file with the cluster's authority: clients give it as `sslrootcert`, with `sslmode=verify-full`.
  package let authority: String
  /// The server's certificate.
  package let certificate: String
  /// Its key, which only the server's user can read.
  package let key: String

  private static let days = 3650
  /// The age from which on a server's certificate is made anew with its next start.
  private static let renewalSeconds = 365 * 86_400

  /// Makes an authority in `directory` where there is none: `ca.crt` for everybody, `ca.key` for its owner.
  ///
  /// Blocks for some tens of milliseconds. - Throws: `.program`, `.file`.
  package static func makeAuthority(in directory: String, cluster: String, folder: SecretFolder? = nil)
    throws(ServerError) -> String
  {
    let (key, certificate) = (directory + "/ca.key", directory + "/ca.crt")
    if SystemFiles.exists(certificate), SystemFiles.exists(key) { return certificate }
    let options = """
      [req]
      distinguished_name = name
      prompt = no
      x509_extensions = authority
      [name]
      CN = \(commonName("Borealis \(cluster)"))
      [authority]
      basicConstraints = critical, CA:true, pathlen:0
      keyUsage = critical, keyCertSign, cRLSign
      subjectKeyIdentifier = hash

      """
    try SystemFiles.write(options, to: directory + "/ca.cnf", mode: 0o600)
    // Secret from the first moment on: openssl writes into a file that is there.
    let folder = folder ?? SecretFolder(SystemFiles.parent(of: directory))
    let plaintext = try folder.prepared(directory + "/ca.plain")
    defer { unlink(plaintext) }
    try SystemFiles.write("", to: plaintext, mode: 0o600)
    try openssl(
      ["req", "-x509", "-new", "-nodes", "-days", "\(days)", "-config", directory + "/ca.cnf", "-keyout", plaintext]
        + newKey + ["-out", certificate + ".new"])
    do { try folder.write(Files.text(of: plaintext) ?? "", to: key) } catch { throw ServerError(error) }
    try SystemFiles.move(certificate + ".new", to: certificate)
    return certificate
  }

  /// Makes a server's certificate, signed by the authority in `authorityDirectory`, or takes the one that was made for
  /// the same names.
  ///
  /// A failover waits for it.
  ///
  /// - Parameters:
  ///   - names: what clients may call the server by: names and addresses, besides `localhost`, `127.0.0.1` and `::1`.
  ///   - directory: where the certificate, the key and a copy of the authority are put.
  static func make(
    in directory: String, authority authorityDirectory: String, names: [String], owner: ServiceUser?
  ) throws(ServerError) -> ServerCertificates {
    try SystemFiles.makeOwnDirectory(directory)
    var all = ["localhost", "127.0.0.1", "::1"]
    for name in names where !all.contains(name) && isName(name) { all.append(name) }
    // libpq 14 and older know no addresses in certificates, and compare names with them.
    let entries = all.flatMap { isAddress($0) ? ["IP:\($0)", "DNS:\($0)"] : ["DNS:\($0)"] }.joined(separator: ", ")
    // After a rotation has begun, the key's file also says which certificate belongs to the key.
    let folder = SecretFolder(SystemFiles.parent(of: authorityDirectory))
    let keyBlocks = try blocks(in: authorityDirectory + "/ca.key", folder)
    let signer = keyBlocks.first { $0.contains(certificateLabel) }
    let options = """
      \(signer.map { "# Signed by \($0.filter(\.isLetter).suffix(48))\n" } ?? "")[req]
      distinguished_name = name
      prompt = no
      [name]
      CN = \(commonName(all.last ?? "localhost"))
      [server]
      basicConstraints = critical, CA:false
      keyUsage = critical, digitalSignature
      extendedKeyUsage = serverAuth
      subjectAltName = \(entries)

      """
    let made = ServerCertificates(
      authority: directory + "/ca.crt", certificate: directory + "/server.crt",
      key: try folder.prepared(directory + "/server.key"))
    let (settings, request) = (directory + "/server.cnf", directory + "/server.csr")
    guard let authority = SystemFiles.text(of: authorityDirectory + "/ca.crt") else {
      throw ServerError(.file, authorityDirectory + "/ca.crt", "could not read the CA certificate")
    }
    if SystemFiles.text(of: settings) == options, SystemFiles.text(of: made.authority) == authority,
      SystemFiles.exists(made.key), let age = SystemFiles.age(of: made.certificate), age < renewalSeconds
    {
      for path in [made.authority, made.certificate, made.key] { try SystemFiles.share(path, with: owner) }
      return made
    }
    // The certificate comes last, and goes first: while there is one, it is that of the key.
    SystemFiles.removeAll(made.certificate)
    try SystemFiles.write(options, to: settings, mode: 0o600)
    try SystemFiles.write("", to: made.key, mode: 0o600)
    try openssl(["req", "-new", "-nodes", "-config", settings, "-keyout", made.key] + newKey + ["-out", request])
    let signingKey = try folder.prepared(authorityDirectory + "/ca.key")
    if folder.isEncrypted { try SystemFiles.write(keyBlocks.joined(), to: signingKey, mode: 0o600) }
    defer { if signingKey != authorityDirectory + "/ca.key" { unlink(signingKey) } }
    try openssl([
      "x509", "-req", "-in", request, "-CA", signer == nil ? authorityDirectory + "/ca.crt" : signingKey,
      "-CAkey", signingKey,
      "-CAcreateserial", "-CAserial", directory + "/serial", "-days", "\(days)", "-extfile", settings, "-extensions",
      "server", "-out", made.certificate + ".new",
    ])
    try SystemFiles.write(authority, to: made.authority, mode: 0o644)
    for path in [made.authority, made.certificate + ".new", made.key] { try SystemFiles.share(path, with: owner) }
    try SystemFiles.move(made.certificate + ".new", to: made.certificate)
    return made
  }

  /// Takes a step of replacing the authority in `directory`, which can be repeated; blocks.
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
    switch (step, all.count) {
    case ("start", 2):
      let scratch = directory + "/next"
      SystemFiles.removeAll(scratch)
      defer { SystemFiles.removeAll(scratch) }
      try SystemFiles.makeDirectory(scratch, mode: 0o700)
      // Clients tell the two authorities apart by their names.
      let made = try makeAuthority(
        in: scratch, cluster: "\(UInt32.random(in: 1...UInt32.max)) \(cluster)", folder: folder)
      all += try blocks(in: scratch + "/ca.key", folder) + blocks(in: made, folder)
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
    let text: String?
    do { text = try folder.text(of: path) } catch { throw ServerError(error) }
    let parts = (text ?? "").split(separator: "-----BEGIN ", omittingEmptySubsequences: false)
    return parts.dropFirst().map { "-----BEGIN " + $0 }
  }

  /// A certificate's common name has 64 characters at most (RFC 5280, `ub-common-name`); clients go by the other names.
  private static func commonName(_ name: String) -> String { String(name.prefix(64)) }

  private static let newKey = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]

  /// Whether it is safe to write a name into OpenSSL's settings.
  private static func isName(_ name: String) -> Bool {
    !name.isEmpty
      && name.utf8.allSatisfy {
        (97...122).contains($0) || (65...90).contains($0) || (48...58).contains($0) || [42, 45, 46].contains($0)
      }
  }
  private static func isAddress(_ name: String) -> Bool {
    name.contains(":") || name.utf8.allSatisfy { (48...57).contains($0) || $0 == 46 }
  }
  private static func openssl(_ arguments: [String]) throws(ServerError) {
    let places = ["/usr/bin", "/usr/local/bin", "/opt/homebrew/bin", "/bin"]
    guard let place = places.first(where: { SystemFiles.isExecutable($0 + "/openssl") }) else {
      throw ServerError(
        .notInstalled, "openssl",
        "this program is required to create TLS certificates; run 'apt-get install openssl', or disable TLS")
    }
    _ = try ChildProcess.run(Program(path: place + "/openssl", arguments: arguments), milliseconds: 20_000)
  }
}

extension SecretFolder {
  /// Returns `preparePlaintextPath(for:)` with the error type of a server.
  package func prepared(_ file: String) throws(ServerError) -> String {
    do { return try preparePlaintextPath(for: file) } catch { throw ServerError(error) }
  }
}
