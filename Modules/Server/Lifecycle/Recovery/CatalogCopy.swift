import BorealisClusterDirectory
import BorealisEncryption
import BorealisSystem
import Foundation

/// The file `service.json`, with the ID under which a service backs up its catalog.
struct ServiceIdentity: Codable, Equatable, Sendable {
  private var format = 1
  var id = String(UInt64.random(in: 1 << 60...UInt64.max), radix: 16)
  /// The number of times that the service was rebuilt from its backup.
  ///
  /// A service that finds a higher generation in its backup has been replaced, and must change nothing.
  var generation: UInt32 = 0

  private static func path(in directory: String) -> String { directory + "/service.json" }
  /// Reads the file, or returns nil if there is none; blocks.
  static func load(from directory: String) throws(ControlError) -> ServiceIdentity? {
    var text: String?
    do { text = try Files.textIfPresent(of: path(in: directory)) } catch { throw ControlError("\(error)") }
    guard let text else { return nil }
    return try StoredJSON.decode(text, at: path(in: directory)) as ServiceIdentity
  }
  /// Writes the file; durable on return.
  func save(in directory: String) throws {
    try Files.write(StoredJSON.encode(self) + "\n", to: Self.path(in: directory), mode: 0o600)
  }
}

/// One version of a catalog as the backup destination stores it.
///
/// If the service has an encryption key, the contents are complete and encrypted. Otherwise they omit all passwords and
/// keys. The copy has the same `format` as its catalog.
struct CatalogCopy: Codable, Sendable {
  struct Contents: Codable, Sendable {
    var catalog: Catalog
    /// The contents of the files in `fileNames`, by file name.
    var files: [String: String] = [:]
    /// The Regions and names of the Secrets Manager entries that were left out, or nil if the contents are complete.
    var omittedSecrets: [String]?
  }
  /// The files of the service's directory that an encrypted copy includes.
  static let fileNames = ["credentials", "limited-keys", "authority/ca.key", "authority/ca.crt", "metrics-token"]

  private let format: Int
  let service: ServiceIdentity
  let revision: UInt64
  /// The directory of the service, and the location of this copy, at the time when it was written.
  let directory: String
  let location: String
  /// The value of `localMachine` and the process ID of the service that wrote the copy.
  ///
  /// A service that is rebuilt from the copy uses them to check whether the old service still runs on the same machine.
  let machine: String
  let process: Int32
  private var plain: Contents?
  /// The wrapped data key, and the contents that it encrypts.
  private var envelope: Data?
  private var sealed: Data?

  /// An ID of the current boot and of the mount and PID namespaces, within which paths and PIDs are comparable; blocks.
  static var localMachine: String {
    let boot = Files.text(of: "/proc/sys/kernel/random/boot_id")?.prefix { !$0.isNewline } ?? ""
    return ([String(boot)] + ["mnt", "pid"].compactMap { Files.target(of: "/proc/self/ns/\($0)") }).joined()
  }

  /// Makes the copy of a catalog and of the files beside it; blocks.
  init(of catalog: Catalog, _ service: ServiceIdentity, in directory: String, location: String, keyring: Keyring?)
    throws
  {
    (format, self.service, self.directory, self.location) = (catalog.format, service, directory, location)
    (revision, machine, process) = (catalog.revision ?? 0, Self.localMachine, getpid())
    guard let keyring else {
      plain = Contents(withoutSecretsOf: catalog)
      return
    }
    var contents = Contents(catalog: catalog)
    for name in Self.fileNames { contents.files[name] = try SecretFolder(directory).text(of: "\(directory)/\(name)") }
    let (wrapped, cipher) = try keyring.newCipher()
    envelope = Data(wrapped)
    sealed = Data(cipher.seal(Array(StoredJSON.encode(contents).utf8), context: "catalog"))
  }

  func wrappedKeys() throws(ControlError) -> [WrappedKey] {
    guard let envelope else { return [] }
    if let key = WrappedKey(envelope: Array(envelope)) { return [key] }
    throw ControlError("the backup of the catalog in \(location) is damaged")
  }
  /// Returns the contents, which are decrypted if necessary; blocks.
  func contents(_ keyring: Keyring?) throws -> Contents {
    if let plain { return plain }
    guard let keyring else {
      throw ControlError("the backup of the catalog in \(location) is encrypted; specify the service's key with --key")
    }
    guard let envelope, let sealed,
      let bytes = try keyring.cipher(of: Array(envelope)).open(Array(sealed), context: "catalog"),
      let contents = try? JSONDecoder().decode(Contents.self, from: Data(bytes))
    else { throw ControlError("the backup of the catalog in \(location) is damaged; restore it from a copy") }
    return contents
  }
}

extension CatalogCopy.Contents {
  /// The placeholder for a pending master password that was left out; no real password is empty.
  ///
  /// A password is *pending* if it has been requested, but the database does not have it yet.
  private static let omittedPassword = ""

  fileprivate init(withoutSecretsOf complete: Catalog) {
    self.init(catalog: complete)
    omittedSecrets = catalog.documents.removeValue(forKey: "secret")?.keys.sorted() ?? []
    catalog.replacePendingPasswords { _ in Self.omittedPassword }
  }

  /// Returns the restored catalog, and warnings about what the backup did not contain.
  func restored(from address: String, replacesFile: Bool) -> (catalog: Catalog, warnings: [String]) {
    var warnings = [
      replacesFile
        ? "catalog.json was outdated, so it is now catalog.json.outdated, and the catalog was restored from \(address)"
        : "The catalog was restored from \(address)"
    ]
    guard let omittedSecrets else { return (catalog, warnings) }
    warnings.append("The service had no key, so the backup has neither its access keys nor its certificate authority")
    if !omittedSecrets.isEmpty {
      warnings.append("These secrets were not in the backup, and are lost: \(omittedSecrets.joined(separator: ", "))")
    }
    warnings += catalog.clusters.filter { $0.pendingPassword == Self.omittedPassword }.map {
      "Cluster \($0.identifier) of \($0.region) had not received its new master password, which is not in the backup. "
        + "It gets a random one, so set the password again"
    }
    var restored = catalog
    // The requested password is unknown, so a random one is set. Otherwise the old password, which the user wanted to
    // replace, would stay valid.
    restored.replacePendingPasswords { _ in UUID().uuidString }
    return (restored, warnings)
  }
}

extension Catalog {
  fileprivate mutating func replacePendingPasswords(with new: (String) -> String) {
    for index in clusters.indices { clusters[index].pendingPassword = clusters[index].pendingPassword.map(new) }
    for index in snapshots.indices {
      snapshots[index].source.pendingPassword = snapshots[index].source.pendingPassword.map(new)
    }
  }
}
