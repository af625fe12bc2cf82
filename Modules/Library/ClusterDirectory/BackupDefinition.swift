import BorealisEncryption
import Borealis
import BorealisSystem
import Foundation

/// The definition of a cluster as its backup holds it, from which a restore derives the new `cluster.json`.
///
/// A restore creates either a *replacement*, which takes over the name, ports and secrets of the original cluster, or a
/// *copy*, which runs beside it. The secrets and the parameters that may hold credentials are encrypted under the
/// superuser's password.
///
/// A backup has only the latest definition. That definition also works for a restore to an earlier time, because a
/// writer raises parameters such as `max_prepared_transactions` to the values that its data requires.
package struct BackupDefinition: Sendable {
  /// The stored object.
  private struct Document: Codable {
    var format = 1
    var revision: Int
    /// The cluster's file without the parameters that may hold credentials, whose names are in `withheld`.
    var file: ClusterFile
    var withheld: [String]
    /// The encrypted `Secrets`, or nil if the cluster has no password.
    var sealed: String?
  }
  private struct Secrets: Codable, Equatable {
    var format = 1
    var files: [String: String]
    var parameters: [String: String]
  }
  /// The cluster's file; while the definition is locked, it lacks the parameters that may hold credentials.
  package private(set) var original: ClusterFile
  private var secretFiles: [String: String] = [:]
  /// The names of the parameters that `original` lacks while the definition is locked.
  package private(set) var withheld: [String] = []
  private var sealed: String?
  /// Why some of the directory's secrets are left out, or nil if none are.
  package private(set) var secretsProblem: String?

  /// Whether the definition has encrypted secrets that `unlock(password:)` has not decrypted.
  package var isLocked: Bool { sealed != nil }

  /// Takes the definition and the secrets from a cluster's directory; blocks.
  package init(_ original: ClusterFile, in directory: String) {
    self.original = original
    self.original.parameters = nil
    self.original.localParameters = nil
    if !original.engineParameters.isEmpty { self.original.parameters = original.engineParameters }
    // This registers the keys that decrypt the secrets. If it fails, so does `readAll`, which sets `secretsProblem`.
    _ = try? original.keyring(in: directory)
    let secrets = ServerSecrets(in: original.secretFolder(in: directory).path)
    do { secretFiles = try secrets.readAll() } catch {
      secretFiles = secrets.read()
      secretsProblem = error.description
    }
    secretFiles[ServerSecrets.unsetMark] = nil
  }
  /// Reads the text of a stored definition that was found at `place`.
  package init(text: String, at place: String) throws(ControlError) {
    let document: Document = try StoredJSON.decode(
      text, at: place, advice: "move that object out of the backup to restore the data with default settings")
    original = document.file
    withheld = document.withheld
    sealed = document.sealed
  }
  /// Returns the text to store, with the secrets encrypted; blocks.
  package func text(revision: Int) -> String {
    let parameters = original.parameters ?? [:]
    let hidden = parameters.filter(Self.mayHoldCredentials)
    var document = Document(revision: revision, file: original, withheld: hidden.keys.sorted())
    if !hidden.isEmpty { document.file.parameters = parameters.filter { hidden[$0.key] == nil } }
    if let password = ServerSecrets.password(in: secretFiles) {
      let secrets = StoredJSON.encode(Secrets(files: secretFiles, parameters: hidden))
      document.sealed = SealedText.seal(secrets, password: password)
    }
    return StoredJSON.encode(document) + "\n"
  }
  /// All settings and secrets without encryption, or nil if they include no private key and so could be guessed.
  package var plainText: String? {
    secretFiles["ca.key"] == nil ? nil : StoredJSON.encode(original) + StoredJSON.encode(secretFiles)
  }
  /// Returns whether a backup of `other` would restore the same settings and secrets.
  package func isEquivalent(to other: BackupDefinition) -> Bool {
    func relevant(_ definition: BackupDefinition) -> (ClusterFile, [String: String]) {
      var (file, secrets) = (definition.original, definition.secretFiles)
      // A failover changes the roles in `instances`, so the instances are compared through `settings`, which ignores
      // roles. The marker of an incomplete first start and the cached list of databases are not compared.
      (file.instances, file.isBegun, secrets["databases"]) = ([], nil, nil)
      return (file, secrets)
    }
    return original.settings == other.original.settings && relevant(self) == relevant(other)
  }
  package static func mayHoldCredentials(_ parameter: (key: String, value: String)) -> Bool {
    let (name, value) = (parameter.key, parameter.value.lowercased())
    let words = ["command", "conninfo", "credential", "key", "passphrase", "password", "secret", "token"]
    return name != "password_encryption" && words.contains { name.contains($0) } || value.contains("password")
      || value.contains("://")
  }

  /// Decrypts the secrets with the superuser's password of the original cluster; blocks.
  package mutating func unlock(password: String) throws(ControlError) {
    guard let sealed else { return }
    // The older format of `SealedText` is not authenticated, so a wrong password can also yield text that is not JSON.
    guard let text = SealedText.open(sealed, password: password),
      let secrets: Secrets = try? StoredJSON.decode(text, at: "")
    else {
      throw ControlError(
        """
        the password does not decrypt the secrets in the backup of '\(original.identifier)'; specify the superuser's \
        password that was last in the cluster's file secrets/superuser-password, or omit it to get a new \
        certificate authority
        """)
    }
    for (name, value) in secrets.parameters { original.set(ClusterFile.key(ofParameter: name), to: value) }
    secretFiles = secrets.files
    withheld = []
    self.sealed = nil
  }

  /// Arranges for a replacement cluster to use the original's latest superuser password, even if the restored data has
  /// an older one.
  package mutating func enforcePassword() {
    if ServerSecrets.password(in: secretFiles) != nil { secretFiles[ServerSecrets.unsetMark] = "" }
  }

  /// Returns the file of a cluster that takes the place of the original, in one process and on local files.
  package func replacement() -> ClusterFile {
    var file = original
    for setting in ClusterSetting.all where setting.copy == .never || original.program?.contains(setting.name) == true {
      if !setting.isRequired { setting.take(from: .blank, into: &file) }
    }
    file.parameters = file.parameters.map(EngineKind.withoutLiveCopyParameter)
    file.disableActions(ofStandby: original)
    // Endpoints without members are removed, because only a managed cluster may have them.
    file.endpoints.removeAll { $0.only == [] }
    // A cluster on shared storage may have a replication policy that relies on Ceph's redundancy, which is unsafe on
    // local files. A custom policy exists only in the Swift program that ran the original. In both cases, the
    // replacement gets the default policy.
    if original.storage != nil || original.program?.contains("replication") == true {
      file.replication = FullAndTailPolicy().name
    }
    let writer = file.instances.firstIndex { $0.role == .writer } ?? 0
    for i in file.instances.indices { file.instances[i].role = i == writer ? .writer : .reader }
    return file
  }
  /// Returns the file of a cluster that can run beside the original, with its own name, ports and backup destination.
  package func copy(named name: String) -> ClusterFile {
    var file = replacement()
    for setting in ClusterSetting.all where setting.copy < .restore { setting.take(from: .blank, into: &file) }
    file.identifier = name
    file.instances = file.instances.filter { $0.role == .writer } + file.instances.filter { $0.role != .writer }
    var names: [String: String] = [:]
    for i in file.instances.indices {
      names[file.instances[i].identifier] = "\(name)-\(i + 1)"
      file.instances[i].identifier = "\(name)-\(i + 1)"
    }
    file.endpoints = file.endpoints.map { endpoint in
      var renamed = endpoint
      renamed.only = endpoint.only?.compactMap { names[$0] }
      renamed.allExcept = endpoint.allExcept?.compactMap { names[$0] }
      return renamed
    }
    return file
  }
  /// Gives the directory of a replacement the original's password file and certificate authority; blocks.
  ///
  /// If they are not available, the database keeps its passwords and the cluster creates a new authority.
  package func installSecrets(for file: ClusterFile, in directory: String) throws(ControlError) {
    guard file.engineKind.isServer else { return }
    var files = secretFiles
    if ServerSecrets.password(in: files) == nil { files[ServerSecrets.unknownMark] = "" }
    let folder = file.secretFolder(in: directory)
    defer { folder.release() }
    do {
      if file.key != nil { try file.keyring(in: directory)?.protect(folder) }
      try ServerSecrets(in: folder.path).write(files)
    } catch {
      throw ControlError("cannot store the cluster's secrets: \(error)")
    }
  }

  /// Returns sentences that say how `new` differs from the original.
  package func differences(of new: ClusterFile, isReplacement: Bool) -> [String] {
    var sentences = new.differences(from: original)
    let lost = withheld.filter { new.engineParameters[$0] == nil }
    if !lost.isEmpty {
      sentences.append(
        "These parameters may hold credentials and are not restored without the superuser's password: "
          + "\(lost.joined(separator: ", ")).")
    }
    guard original.engineKind.isServer else { return sentences }
    let folder = "\(new.engineKind.name)/\(new.identifier)/secrets"
    if !isReplacement {
      sentences.append("The superuser's password and the certificate authority are new, and will be in \(folder).")
    } else if secretFiles["ca.key"] == nil {
      sentences += [
        "The certificate authority is new, because its key cannot be recovered without the superuser's password; "
          + "clients that verify the server need \(folder)/ca.crt after the first start.",
        "All roles have the passwords that they had at the restored time, even if those were changed later. Write the "
          + "superuser's into \(folder)/superuser-password, so that `borealis sql` can use it and the backup can hold "
          + "the new authority.",
      ]
    }
    return sentences
  }
}

extension ClusterFile {
  /// Takes the settings that a server needs to run on the data of a backup.
  package mutating func adoptServerSettings(of definition: BackupDefinition) {
    for setting in ClusterSetting.all where setting.copy == .clone {
      setting.take(from: definition.original, into: &self)
    }
    disableActions(ofStandby: definition.original)
  }
}

// The definition is the object `definitions/TIME` of a history. A new one is written before the old one is deleted.
extension BackupDefinition {
  private static func folder(of history: BackupHistory) -> String { "\(history.identifier)/definitions/" }

  /// Returns the names of the definitions of a history, with the newest last.
  package static func names(in history: BackupHistory) async throws(BackupSinkError) -> [String] {
    try await history.place.sink.list(folder(of: history), after: nil, limit: 1000).map(\.name)
  }
  /// Returns the definition in a backup, or nil if it has none, as with backups of earlier releases or Swift programs.
  package static func read(from history: BackupHistory) async throws -> BackupDefinition? {
    guard let (name, text) = try await newest(in: history) else { return nil }
    return try BackupDefinition(text: text, at: "the cluster definition \(history.place.address)/\(name)")
  }
  /// Copies the definition of a backup, if it has one, to another backup.
  package static func copy(from source: BackupHistory, to target: BackupHistory) async throws {
    if let (_, text) = try await newest(in: source) { _ = try await store(text, in: target) }
  }
  /// Copies the definition of a backup, if it has one, without its encrypted secrets.
  ///
  /// Those of a service's cluster include the key of the service's authority, which must not leave with a copy.
  package static func copyWithoutSecrets(from source: BackupHistory, to target: BackupHistory) async throws {
    guard let (name, text) = try await newest(in: source) else { return }
    var document: Document = try StoredJSON.decode(text, at: "the cluster definition \(source.place.address)/\(name)")
    document.sealed = nil
    _ = try await store(StoredJSON.encode(document) + "\n", in: target)
  }

  /// Makes `text` the definition of a history, and returns the name of its object.
  package static func store(_ text: String, in history: BackupHistory) async throws(BackupSinkError) -> String {
    let (old, sink) = (try await names(in: history), history.place.sink)
    let last = old.last.flatMap { UInt64($0.suffix(16), radix: 16) } ?? 0
    let name = folder(of: history) + hexadecimal(max(SystemClock.wallClock, last &+ 1), digits: 16)
    try await sink.write(name, Array(text.utf8))
    // A destination that forbids deletion keeps the older ones, which nothing reads.
    for name in old { try? await sink.delete(name) }
    return name
  }
  package static func newest(in history: BackupHistory) async throws -> (name: String, text: String)? {
    var attempts = 0
    while let name = try await names(in: history).last {
      do throws(BackupSinkError) {
        return (name, String(decoding: try await history.place.sink.read(name, nil), as: UTF8.self))
      } catch {
        // A running cluster may have replaced the definition since it was listed.
        attempts += 1
        guard error.code == .notFound, attempts < 3 else { throw error }
      }
    }
    return nil
  }
}
