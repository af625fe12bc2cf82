import Borealis
import BorealisClusterDirectory
import BorealisEncryption
import BorealisMachines
import BorealisService
import BorealisSystem
import Foundation

// Finds the envelopes that Formats-Encryption.md describes. An error is never taken for the absence of one.
extension SystemPlatform {
  func provider(ofKey reference: String) throws -> any KeyProvider { try KeyName.provider(reference) }

  func keys(in place: KeyPlace, nodes: (any RunningNodes)?) -> StoredKeys {
    StoredKeys.reading { found in
      switch place {
      case .volume(let path): try read(volume: path, open: nodes, into: &found)
      case .host(let path):
        guard let file = try ClusterFile.load(from: path) else { return }
        // A host gets a new `cluster.json` at each start.
        if ClusterProcess(directory: path).exists, let key = file.key { found.named.append(key) }
        try readSecrets(of: file, in: path, into: &found)
      case .cluster(let path): try read(cluster: path, into: &found)
      case .backup(let location):
        if let problem = DestinationMark.problem(ofBackupIn: location) { throw ControlError(problem) }
        guard location.contains("://") || Files.exists(location) else {
          found.missing = "\(location) is missing; mount it, or create it empty if you have removed it on purpose"
          return
        }
        found.wrapped = try keys(inBackup: BackupDestination(saved: location))
      }
    }
  }

  func rewrap(_ place: KeyPlace, _ change: KeyChange) throws {
    let key: any KeyProvider = try KeyName.provider(change.probe.keyName)
    _ = try key.unwrap(change.probe.bytes)
    // A cached keyring would use data keys whose user's key has been withdrawn since.
    func keyring(adding names: [String] = []) -> Keyring {
      let others: [String] = Set(change.others + names).subtracting([key.name]).sorted()
      return Keyring(key: key, otherKeys: others.compactMap { try? KeyName.provider($0) })
    }
    switch place {
    case .volume(let path):
      try StoredVolume.rotate(in: path, to: change.probe, of: key) { volume in
        try NodeFiles(volume, in: path).rewrap(with: keyring(adding: volume.keyNames))
      }
    case .host(let path), .cluster(let path):
      guard !ClusterProcess(directory: path).exists else { throw ControlError("its process has not changed the key") }
      guard var file = try ClusterFile.load(from: path), file.key != nil else { return }
      let keys: Keyring = keyring(adding: file.keyNames)
      if case .cluster = place {
        guard file.storage == nil else { throw Self.stoppedInCeph }
        // The file comes first because it keeps the former key, so that the cluster starts after a crash at any point.
        file.setKey(key.name)
        try file.save(in: path)
        try NodeFiles(file, in: path).rewrap(with: keys)
      }
      let folder: SecretFolder = file.secretFolder(in: path)
      guard let envelope = try folder.envelope() else { return }
      try Files.write(keys.rewrapped(envelope: envelope).hexDigits + "\n", to: folder.keyPath, mode: 0o600)
    case .backup(let location): try rewrap(backup: BackupDestination(saved: location), with: keyring())
    }
  }

  // MARK: Directories

  private static var stoppedInCeph: ControlError {
    ControlError("its volume is in Ceph, and is examined and rewrapped only while the cluster runs; start the cluster")
  }

  private func read(volume path: String, open: (any RunningNodes)?, into found: inout StoredKeys) throws {
    guard let volume = try StoredVolume(in: path) else {
      found.missing = "\(path) has no storage nodes"
      return
    }
    guard let probe = volume.probe else { return }
    found.wrapped.append(probe)
    try readLostCommits(in: path, into: &found)
    guard volume.backend != nil, let open else { return try NodeFiles(volume, in: path).read(into: &found) }
    // A custom backend may be opened only once.
    let keys: [WrappedKey] = open.wrappedKeys
    guard keys.count >= volume.nodes.count else { throw ControlError("one of its storage nodes does not run") }
    found.wrapped += keys
  }

  private func read(cluster path: String, into found: inout StoredKeys) throws {
    struct Notes: Decodable { let secrets: [String: String] }
    guard let file = try ClusterFile.load(from: path) else {
      found.missing = "\(ClusterFile.path(in: path)) is missing"
      return
    }
    guard let key = file.key else { return }
    found.named.append(key)
    try readSecrets(of: file, in: path, into: &found)
    try readLostCommits(in: path, into: &found)
    // This file records the secrets that are stored in Ceph.
    if let text = try Files.textIfPresent(of: path + "/stored.json", bytesMax: 64 << 20) {
      let notes: Notes = try JSONDecoder().decode(Notes.self, from: Data(text.utf8))
      try found.add(dataKeyFile: notes.secrets[SecretFolder.keyName], at: path + "/stored.json")
    }
    if file.storage != nil || file.backend != nil, ClusterProcess(directory: path).exists {
      let text: String = try perform(SecurityOperation.listNodeKeys, in: path)["keys"] ?? ""
      found.wrapped += try JSONDecoder().decode([WrappedKey].self, from: Data(text.utf8))
    } else if file.storage != nil {
      throw Self.stoppedInCeph
    } else {
      try NodeFiles(file, in: path).read(into: &found)
    }
  }

  private func readSecrets(of file: ClusterFile, in directory: String, into found: inout StoredKeys) throws {
    let path: String = file.secretFolder(in: directory).keyPath
    try found.add(dataKeyFile: Files.textIfPresent(of: path), at: path)
    guard ClusterFile.hasSpooled(in: directory) else { return }
    found.fixed += try keys(inBackup: .directory(directory + "/spool"))
  }
  private func readLostCommits(in directory: String, into found: inout StoredKeys) throws {
    for name in try completeNames(in: directory) where name.hasPrefix("lost-commits-") && !name.hasSuffix(".new") {
      let bytes: [UInt8] = try NodeFiles.start(of: "\(directory)/\(name)", count: 1 << 20)
      let start: Int = bytes.firstRange(of: EncryptedFormat.lostCommitsMagic)?.upperBound ?? bytes.count
      let length: Int = bytes.dropFirst(start).prefix(4).reversed().reduce(0) { $0 << 8 | Int($1) }
      guard let key = WrappedKey(envelope: Array(bytes.dropFirst(start + 4).prefix(length))) else {
        throw ControlError("the data key in \(directory)/\(name) is damaged")
      }
      found.fixed.append(key)
    }
  }

  // MARK: Backups

  private func keys(inBackup place: BackupDestination) throws -> [WrappedKey] {
    try encryptedFolders(in: place).flatMap { folder in
      try access(place) { try await WrappedKey.all(inSink: FolderSink(base: $0, folder: folder)) }
    }
  }
  private func rewrap(backup place: BackupDestination, with keyring: Keyring) throws {
    var failure: (any Error)?
    for folder in try encryptedFolders(in: place) {
      do { try access(place) { try await keyring.rewrap(sink: FolderSink(base: $0, folder: folder)) } } catch {
        failure = failure ?? error
      }
    }
    if let failure { throw failure }
  }
  /// Returns the folders of all audit chains and histories, including a history that lacks its manifest.
  private func encryptedFolders(in place: BackupDestination) throws -> [String] {
    let histories: [String] = try folders(in: "", of: place).filter {
      $0.count == 17 && UInt64($0.dropLast(), radix: 16) != nil
    }
    let chains: [String] = try folders(in: "audit/", of: place).flatMap { try folders(in: $0, of: place) }
    return histories + chains.filter { $0.hasSuffix(".encrypted/") }
  }
  private func folders(in parent: String, of place: BackupDestination) throws -> [String] {
    var (found, after): ([String], String?) = ([], nil)
    while true {
      let page: [BackupObject] = try access(place) { [after] in try await $0.list(parent, after: after, limit: 1) }
      guard let name = page.first?.name else { return found }
      guard let slash = name.dropFirst(parent.count).firstIndex(of: "/") else {
        after = name
        continue
      }
      found.append(String(name[...slash]))
      // "0" is the character after "/", so the next listing skips the objects of this folder.
      after = String(name[..<slash]) + "0"
    }
  }
}

/// Returns the sorted names in a directory, or none if it does not exist; unlike `Files.names`, it throws on errors.
func completeNames(in directory: String) throws(ControlError) -> [String] {
  if access(directory, F_OK) != 0, errno == ENOENT { return [] }
  do { return try FileManager.default.contentsOfDirectory(atPath: directory).sorted() } catch {
    throw ControlError("\(directory) cannot be listed: \(error.localizedDescription)")
  }
}

/// The storage nodes of one directory, in files or in a custom backend; all calls block.
private struct NodeFiles {
  /// Each node with the directory that it has if it uses files.
  private let nodes: [(place: NodePlacement, path: String)]
  private let backend: NamedBackend?

  init(_ volume: StoredVolume, in directory: String) throws {
    nodes = volume.nodes.map { ($0, "\(directory)/node-\($0.node.value)") }
    backend = try volume.backend.map { try NamedBackend($0, in: directory) }
  }
  init(_ file: ClusterFile, in directory: String) throws {
    let all: [NodePlacement] = StorageFleet.topology(
      for: try PluginRegistry.policy(file.replication), spares: file.spares)
    nodes = all.map { ($0, "\(directory)/zone-\($0.zone)/node-\($0.node.value)") }
    backend = try file.backend.map { try NamedBackend($0, in: directory) }
  }

  /// Returns the first bytes of a file, or none if it does not exist.
  static func start(of path: String, count: Int) throws(ControlError) -> [UInt8] {
    let descriptor: Int32 = open(path, O_RDONLY | O_CLOEXEC)
    if descriptor < 0, errno == ENOENT { return [] }
    defer { if descriptor >= 0 { close(descriptor) } }
    var bytes = [UInt8](repeating: 0, count: count)
    let found: Int = descriptor < 0 ? -1 : pread(descriptor, &bytes, count, 0)
    guard found >= 0 else { throw ControlError("cannot read \(path): \(Files.reason())") }
    return Array(bytes.prefix(found))
  }

  private func keys(of node: (place: NodePlacement, path: String)) throws -> [WrappedKey] {
    if let opened = try backend?.open(node.place) {
      defer { opened.close() }
      return try WrappedKey.all(inNode: opened)
    }
    return try ["journal-a", "journal-b"].compactMap {
      WrappedKey(nodeHeader: try Self.start(of: "\(node.path)/\($0)", count: WrappedKey.nodeHeaderSize))
    }
  }
  func read(into found: inout StoredKeys) throws {
    for node in nodes {
      let all: [WrappedKey] = try keys(of: node)
      if all.isEmpty { found.missing = "storage node \(node.place.node) is missing, or its data key is damaged" }
      for key in all where !found.wrapped.contains(key) { found.wrapped.append(key) }
    }
  }
  /// Opens and closes each node that has a data key, which rewraps it; a failure does not keep the others from that.
  func rewrap(with keyring: Keyring) throws {
    var failure: (any Error)?
    for node in nodes {
      do {
        guard try !keys(of: node).isEmpty else { continue }
        let options = FileStorageOptions(creation: .mustExist, logWrites: .blocking)
        let opened: any StorageBackend =
          try backend?.open(node.place) ?? FileStorageBackend(directory: node.path, options: options)
        try keyring.wrap(opened).close()
      } catch { failure = failure ?? error }
    }
    if let failure { throw failure }
  }
}
