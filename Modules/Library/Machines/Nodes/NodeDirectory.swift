import BorealisEncryption
import Borealis
import BorealisSystem

/// The data directory of a storage machine, which contains `node.json` and a subdirectory `node-N` for each node.
///
/// A file lock restricts the directory to one process at a time. All calls block.
///
/// `node.json` holds the machine's `Membership`: the roster, the machine's index in it, and the disk's generation.
final class NodeDirectory: Sendable {
  let path: String
  let keys: NodeKeys
  private let lock: Guarded<Int32?>
  private var file: String { path + "/node.json" }

  /// Creates the directory if necessary, and locks it.
  init(_ path: String, keyProvider: @escaping NodeKeys.Resolver = { FileKey.named($0) }) throws(MachinesError) {
    (self.path, keys) = (path, NodeKeys(keyProvider))
    do throws(SystemError) {
      if !Files.exists(path) {
        try Files.makeDirectory(path, mode: 0o700)
        try Files.syncDirectory(of: path)
      }
    } catch { throw MachinesError(.directory, "\(error)") }
    let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else {
      throw MachinesError(
        .directory, "\(path) cannot be opened: \(Files.reason())", advice: "pass the path of a directory")
    }
    guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
      close(descriptor)
      throw MachinesError(
        .taken, "another process runs the storage nodes in \(path)", advice: "stop that process first")
    }
    lock = Guarded(descriptor)
  }
  deinit { release() }
  /// Unlocks the directory.
  func release() { if let descriptor = lock.withLock({ $0.take() }) { Files.closeLocked(descriptor) } }

  /// Returns the stored membership, or nil if the directory has no storage nodes.
  func load() throws(MachinesError) -> Membership? { try Self.load(from: path) }
  /// Reads the membership without the lock, which another process may hold.
  static func load(from path: String) throws(MachinesError) -> Membership? {
    let file = path + "/node.json"
    struct Head: Decodable { var format: Int }
    let advice = "if the disk is lost, empty the directory, and run `borealis machine replace` or start with --replace"
    guard Files.exists(file) else {
      guard let name = Files.names(in: path).first(where: { $0.hasPrefix("node-") || $0 == "cluster.json" }) else {
        return nil
      }
      throw MachinesError(
        .directory, "\(path) contains \(name) but no node.json",
        advice: "use a dedicated directory for the storage nodes; " + advice)
    }
    let bytes = Files.bytes(of: file)
    if let format = Head(json: bytes)?.format, format > FormatLevel.supported {
      let (detail, advice) = FormatLevel.refusal(of: format, at: file)
      var error = MachinesError(.directory, detail, advice: advice)
      error.unsupportedFormatLevel = format
      throw error
    }
    guard let membership = Membership(json: bytes), membership.isValid, membership.format >= FormatLevel.first else {
      throw MachinesError(.directory, "\(file) is damaged or cannot be read", advice: advice)
    }
    return membership
  }
  /// Writes `node.json` durably.
  func save(_ membership: Membership) throws(MachinesError) {
    do throws(SystemError) {
      try Files.write(String(decoding: membership.json, as: UTF8.self) + "\n", to: file, mode: 0o644)
    } catch { throw MachinesError(.directory, "\(error)") }
  }
  /// Whether `node.json` is missing although node directories exist.
  var hasLostFile: Bool { !Files.exists(file) && Files.names(in: path).contains { $0.hasPrefix("node-") } }

  /// Throws unless this process has the volume's key and its storage backend.
  func checkCanRun(_ roster: Roster) throws(MachinesError) { _ = try (keys.open(roster), backend(of: roster)) }
  private func backend(of roster: Roster) throws(MachinesError) -> NamedBackend? {
    guard let text = roster.backend else { return nil }
    return try NamedBackend(text, in: path)
  }

  /// Saves a membership and formats its nodes, unless that was done before; durable on return.
  func format(_ membership: Membership) throws(MachinesError) -> Membership {
    guard !membership.isFormatted else { return membership }
    var formatted = membership
    try checkCanRun(membership.roster)
    try save(membership)
    // The first start formats the nodes. It uses a transport that no writer can reach, so that the nodes acknowledge no
    // records before `isFormatted` is saved. Until that flag is saved, a restart treats a node that has lost its files
    // as new, so the loss of such records would go unnoticed.
    try start(membership, on: InProcessTransport()).stop()
    formatted.isFormatted = true
    try save(formatted)
    return formatted
  }
  /// Starts the machine's nodes, and formats them the first time.
  func start(_ membership: Membership, on network: any Transport, _ options: NodeServer.Options? = nil)
    throws(MachinesError)
    -> StorageFleet
  {
    let (roster, isFormatted) = (membership.roster, membership.isFormatted)
    // `StorageFleet` formats an empty node only if the volume has no metadata. Once the nodes are formatted,
    // placeholder metadata makes it report an empty node as data loss instead. Storing the placeholder cannot fail,
    // because the store is new and in memory.
    let known = InMemoryMetadataStore()
    if isFormatted {
      try? known.create(
        VolumeMetadata(
          volume: roster.volumeID, epoch: .zero, pageSize: roster.settings.pageSize, extentPages: 1, groupPages: 1,
          policy: roster.policy, allocationLimit: 0))
    }
    let formatted = Guarded<Set<NodeID>>([])
    let (keyring, custom) = try (keys.open(roster), backend(of: roster))
    var configuration = roster.configuration
    configuration.scrubPeriod = options?.scrubPeriod ?? configuration.scrubPeriod
    if options?.isOneOfMany == true { configuration.gossipInterval *= 4 }
    do throws(StorageBackendError) {
      return try StorageFleet.encrypted(with: keyring) { () throws(StorageBackendError) in
        try StorageFleet(
          volume: roster.volumeID, topology: roster.nodes(of: membership.machine, generation: membership.generation),
          metadataStore: known, configuration: configuration, network: network
        ) { [path] place throws(StorageBackendError) in
          guard !roster.lostNodes.contains(place.node) else { throw .declaredLost(place.node) }
          if let custom { return try custom.open(place) }
          let isNew = !isFormatted && formatted.withLock { $0.insert(place.node).inserted }
          return try FileStorageBackend(
            directory: "\(path)/node-\(place.node.value)",
            options: FileStorageOptions(creation: isNew ? .createIfMissing : .mustExist))
        }
      }
    } catch { throw MachinesError(error.code == .locked ? .taken : .directory, error.detail, advice: error.hint) }
  }
}
