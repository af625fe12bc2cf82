import Borealis
import BorealisSystem
import Foundation

/// The directory of a cluster whose volume is in shared storage, while this process holds that.
///
/// The storage has a copy of what the next host needs of the directory. The file `stored.json` says what that copy was
/// when this host saw it last. So a start can tell who has changed something: where the copy is as it was, the
/// directory counts, with what people have written there; where another host has changed the copy, that counts. All
/// calls block.
package final class SharedDirectory: Sendable {
  /// Where the volume is.
  package let storage: any SharedStorage
  /// What people should hear of the start.
  package let warnings: [String]
  private let directory: String
  /// What the storage has; held while that is changed.
  private let stored: Guarded<(copy: DirectoryCopy, isSure: Bool)>

  private static func notePath(in directory: String) -> String { directory + "/stored.json" }

  /// Takes the storage of the cluster in a directory, and brings the directory up to date; nil for a cluster on files.
  ///
  /// - Parameter given: the storage that was asked for, which the directory need not know of yet.
  /// - Throws: with reason `.taken` where a process that lives has the storage; where the directory is another
  ///   cluster's.
  package static func take(_ directory: String, given: StorageAddress?) throws(ControlError) -> SharedDirectory? {
    let (path, file) = (notePath(in: directory), try ClusterFile.load(from: directory))
    let note = try Files.text(of: path).map { text throws(ControlError) in try DirectoryCopy(text, at: path) }
    let noted = try note?.file(at: path).storage
    if let noted, let file, file.storage == nil {
      throw ControlError(
        """
        the volume of the cluster in \(directory) is stored in \(noted), but cluster.json does not say so; \
        restore its \"storage\" setting
        """)
    }
    let known = try (file?.storage ?? noted).map { written throws(ControlError) in try StorageAddress(written) }
    guard let address = given ?? known else { return nil }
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
    let storage = try reaching { () throws(StorageBackendError) in
      let storage = try address.connect()
      if let file, file.isBegun != true, try storage.metadata() == nil {
        throw StorageAddress.missingVolume(address.text)
      }
      try storage.hold()
      return storage
    }
    do throws(ControlError) { return try SharedDirectory(directory, storage, note) } catch {
      storage.release()
      throw error
    }
  }

  /// Takes a storage that has no volume, for one that is to be made with `policy` in a new directory.
  package static func takeEmpty(
    _ address: StorageAddress, for directory: String, _ policy: any ReplicationPolicy
  ) throws(ControlError) -> SharedDirectory {
    let occupied = ControlError("\(address.text) already contains a volume; choose another name with rados:POOL/NAME")
    let storage = try reaching(address.connect)
    // Also before the lock is asked for, which would shut out a holder that is only silent.
    guard try reaching(storage.metadata) == nil else { throw occupied }
    try reaching { () throws(StorageBackendError) in
      try storage.check(policy)
      try storage.hold()
    }
    do throws(ControlError) {
      guard try reaching(storage.metadata) == nil else { throw occupied }
      return try SharedDirectory(directory, storage, nil)
    } catch {
      storage.release()
      throw error
    }
  }

  private init(_ directory: String, _ storage: any SharedStorage, _ note: DirectoryCopy?) throws(ControlError) {
    (self.directory, self.storage) = (directory, storage)
    let place = "the object 'directory' of \(storage.address)"
    // Without a volume it is what a first start has left that failed, and binds nobody.
    let text = try reaching { () throws(StorageBackendError) in
      try storage.metadata() == nil ? nil : storage.readNotes()
    }
    guard let text else {
      (stored, warnings) = (Guarded((note ?? DirectoryCopy(), false)), [])
      return
    }
    let copy = try DirectoryCopy(text, at: place)
    if let note, note.identity != copy.identity, try note.file(at: place).isBegun != true {
      throw ControlError(
        """
        \(storage.address) contains a different cluster from the one that ran in \(directory); specify a new \
        directory
        """)
    }
    _ = try copy.file(at: place)
    do { warnings = try Self.bring(directory, upTo: copy, since: note) } catch {
      throw error as? ControlError ?? ControlError("cannot update \(directory) from shared storage: \(error)")
    }
    stored = Guarded((copy, true))
  }

  /// Writes what another host has changed, and what the directory lacks; returns warnings.
  private static func bring(_ directory: String, upTo copy: DirectoryCopy, since note: DirectoryCopy?) throws
    -> [String]
  {
    let (path, own) = (ClusterFile.path(in: directory), DirectoryCopy.cluster(in: directory))
    var warnings: [String] = []
    if own == nil || copy.cluster != note?.cluster && copy.cluster != own {
      if own != nil, own != note?.cluster {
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
      copy.secrets != note?.secrets || DirectoryCopy.secrets(of: file, in: directory).isEmpty
    {
      try copy.writeSecrets(of: file, in: directory)
    }
    if let definition = copy.definition, definition != note?.definition {
      try Files.write(definition, to: DefinitionState.path(in: directory), mode: 0o600)
    }
    if let usage = copy.usage, usage != note?.usage || !Files.exists(UsageFile.path(in: directory)) {
      try Files.write(usage, to: UsageFile.path(in: directory), mode: 0o666)
    }
    // Last: a start that ends before this does all of it again.
    if copy != note { try Files.write(copy.text, to: notePath(in: directory), mode: 0o600) }
    return warnings
  }

  /// Starts the volume's nodes; the storage stays held when they stop.
  package func fleet(_ described: Storage) throws(StorageBackendError) -> StorageFleet {
    try storage.fleet(policy: described.replication, spares: described.spares, configuration: described.nodes) {}
  }

  /// The place of a cluster whose nodes `fleet` starts.
  package var place: StorageLocation {
    var place = StorageLocation(storage.address, open: fleet)
    place.backupBeside = { [directory] in .beside(directory) }
    return place
  }

  /// Refuses a policy that does not fit the storage.
  package func check(_ policy: any ReplicationPolicy) throws(ControlError) {
    try reaching { () throws(StorageBackendError) in try storage.check(policy) }
  }

  /// Has the storage keep what the directory says now, where that has changed; durable on return.
  package func store() throws(ControlError) {
    try stored.withLock { stored throws(ControlError) in
      var new = stored.copy
      new.update(from: directory)
      guard new != stored.copy || !stored.isSure, !new.cluster.isEmpty else { return }
      // A write that fails may arrive all the same.
      stored.isSure = false
      try reaching { [new] () throws(StorageBackendError) in try storage.writeNotes(new.text) }
      do throws(SystemError) { try Files.write(new.text, to: Self.notePath(in: directory), mode: 0o600) } catch {
        throw ControlError("\(error)")
      }
      stored = (new, true)
    }
  }
}

/// Runs calls of a shared storage while their errors are those of a directory.
private func reaching<T>(_ body: () throws(StorageBackendError) -> T) throws(ControlError) -> T {
  do { return try body() } catch { throw ControlError(error) }
}
