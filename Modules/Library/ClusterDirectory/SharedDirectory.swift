import Borealis
import BorealisSystem
import Foundation

/// The directory of a cluster whose volume is in shared storage, while this process has locked that storage.
///
/// The storage holds a copy of the directory's settings and secrets (`DirectoryCopy`), with which another machine can
/// take over. The local file `stored.json` records that copy as this machine last saw it. At a start, each part of the
/// copy that another machine has changed since then replaces the local version. For the other parts, the directory's
/// files, including any local edits, take precedence. All calls block.
package final class SharedDirectory: Sendable {
  /// The storage of the volume.
  package let storage: any SharedStorage
  /// The warnings about local edits that were replaced by the copy.
  package let warnings: [String]
  private let directory: String
  /// The latest copy, and whether the storage is known to have it; `store` holds this mutex while it writes.
  private let stored: Guarded<(copy: DirectoryCopy, isConfirmed: Bool)>

  private static func lastSeenPath(in directory: String) -> String { directory + "/stored.json" }

  /// Locks the shared storage of a directory's cluster and updates the directory, or returns nil for local files.
  ///
  /// - Parameter given: The requested storage, which the directory need not name yet.
  /// - Throws: `.taken` if a running process holds the storage, or an error if the directory has another cluster.
  package static func take(_ directory: String, given: StorageAddress?) throws(ControlError) -> SharedDirectory? {
    let (path, file) = (lastSeenPath(in: directory), try ClusterFile.load(from: directory))
    let lastSeen = try StoredJSON.text(at: path).map { text throws(ControlError) in try DirectoryCopy(text, at: path) }
    let lastStorage = try lastSeen?.file(at: path).storage
    if let lastStorage, let file, file.storage == nil {
      throw ControlError(
        """
        the volume of the cluster in \(directory) is stored in \(lastStorage), but cluster.json does not say so; \
        restore its \"storage\" setting
        """)
    }
    let known = try (file?.storage ?? lastStorage).map { written throws(ControlError) in try StorageAddress(written) }
    guard let address = given ?? known else { return nil }
    // `isBegun` means that the cluster's first start has not completed, so its volume may not exist yet.
    let isOnFiles =
      Files.exists(directory + "/volume.id") || file.map { $0.storage == nil && $0.isBegun != true } == true
    guard !isOnFiles, known == nil || known?.text == address.text else {
      throw ControlError(
        """
        \(directory) already contains a cluster whose volume is in \
        \(isOnFiles ? "local files" : known?.text ?? ""), not in \(address.text); specify another directory, or \
        move the cluster with `borealis restore`
        """)
    }
    let storage = try convertingErrors { () throws(StorageBackendError) in
      let storage = try address.connect()
      if let file, file.isBegun != true, try storage.metadata() == nil {
        throw StorageAddress.missingVolume(address.text)
      }
      try storage.hold()
      return storage
    }
    do throws(ControlError) { return try SharedDirectory(directory, storage, lastSeen) } catch {
      storage.release()
      throw error
    }
  }

  /// Locks an empty location, in which a volume with `policy` will be created for a new directory.
  package static func takeEmpty(
    _ address: StorageAddress, for directory: String, _ policy: any ReplicationPolicy
  ) throws(ControlError) -> SharedDirectory {
    let occupied = ControlError("\(address.text) already contains a volume; choose another name with rados:POOL/NAME")
    let storage = try convertingErrors(address.connect)
    // The location is checked for a volume both before and after it is locked. Locking fences a previous holder that
    // does not respond, so without the first check it could stop a running cluster that is only slow.
    guard try convertingErrors(storage.metadata) == nil else { throw occupied }
    try convertingErrors { () throws(StorageBackendError) in
      try storage.check(policy)
      try storage.hold()
    }
    do throws(ControlError) {
      guard try convertingErrors(storage.metadata) == nil else { throw occupied }
      return try SharedDirectory(directory, storage, nil)
    } catch {
      storage.release()
      throw error
    }
  }

  private init(_ directory: String, _ storage: any SharedStorage, _ lastSeen: DirectoryCopy?) throws(ControlError) {
    self.directory = directory
    self.storage = storage
    let place = "the object 'directory' of \(storage.address)"
    // A copy without a volume remains from a failed first start, and is ignored.
    let text = try convertingErrors { () throws(StorageBackendError) in
      try storage.metadata() == nil ? nil : storage.readNotes()
    }
    guard let text else {
      stored = Guarded((lastSeen ?? DirectoryCopy(), false))
      warnings = []
      return
    }
    let copy = try DirectoryCopy(text, at: place)
    if let lastSeen, lastSeen.identity != copy.identity, try lastSeen.file(at: place).isBegun != true {
      throw ControlError(
        """
        \(storage.address) contains a different cluster from the one that ran in \(directory); specify a new \
        directory
        """)
    }
    _ = try copy.file(at: place)
    do { warnings = try Self.bring(directory, upTo: copy, since: lastSeen) } catch {
      throw error as? ControlError ?? ControlError("cannot update \(directory) from shared storage: \(error)")
    }
    stored = Guarded((copy, true))
  }

  /// Writes the files that another machine has changed or that are missing, and returns warnings.
  private static func bring(_ directory: String, upTo copy: DirectoryCopy, since lastSeen: DirectoryCopy?) throws
    -> [String]
  {
    let (path, own) = (ClusterFile.path(in: directory), DirectoryCopy.cluster(in: directory))
    var warnings: [String] = []
    if own == nil || copy.cluster != lastSeen?.cluster && copy.cluster != own {
      if own != nil, own != lastSeen?.cluster {
        try Files.move(path, to: path + ".edited")
        warnings.append(
          """
          another machine changed the cluster configuration, and its version takes precedence; the local edits \
          were saved in \(path).edited
          """)
      }
      try Files.write(copy.cluster, to: path, mode: 0o600)
    }
    if let file = try ClusterFile.load(from: directory),
      copy.secrets != lastSeen?.secrets || DirectoryCopy.secrets(of: file, in: directory).isEmpty
    {
      try copy.writeSecrets(of: file, in: directory)
    }
    if let definition = copy.definition, definition != lastSeen?.definition {
      try Files.write(definition, to: DefinitionState.path(in: directory), mode: 0o600)
    }
    if let usage = copy.usage, usage != lastSeen?.usage || !Files.exists(UsageFile.path(in: directory)) {
      try Files.write(usage, to: UsageFile.path(in: directory), mode: 0o666)
    }
    // `stored.json` is written last, so that an interrupted start repeats all steps.
    if copy != lastSeen { try Files.write(copy.text, to: lastSeenPath(in: directory), mode: 0o600) }
    return warnings
  }

  /// Starts the volume's storage nodes; the shared storage stays locked when they stop.
  package func fleet(_ described: Storage) throws(StorageBackendError) -> StorageFleet {
    try storage.fleet(policy: described.replication, spares: described.spares, configuration: described.nodes) {}
  }

  /// Returns the storage location of a cluster whose nodes `fleet` starts.
  package var place: StorageLocation {
    var place = StorageLocation(storage.address, open: fleet)
    place.backupBeside = { [directory] in .beside(directory) }
    return place
  }

  /// Refuses a policy that does not fit the storage.
  package func check(_ policy: any ReplicationPolicy) throws(ControlError) {
    try convertingErrors { () throws(StorageBackendError) in try storage.check(policy) }
  }

  /// Updates the copy in the storage if the directory has changed; durable on return.
  package func store() throws(ControlError) {
    try stored.withLock { stored throws(ControlError) in
      var new = stored.copy
      new.update(from: directory)
      guard new != stored.copy || !stored.isConfirmed, !new.cluster.isEmpty else { return }
      // A write that reports an error may still have been applied.
      stored.isConfirmed = false
      try convertingErrors { [new] () throws(StorageBackendError) in try storage.writeNotes(new.text) }
      do throws(SystemError) { try Files.write(new.text, to: Self.lastSeenPath(in: directory), mode: 0o600) } catch {
        throw ControlError("\(error)")
      }
      stored = (new, true)
    }
  }
}

/// Runs calls to shared storage, and converts their errors to `ControlError`.
private func convertingErrors<T>(_ body: () throws(StorageBackendError) -> T) throws(ControlError) -> T {
  do { return try body() } catch { throw ControlError(error) }
}
