import Borealis
import BorealisRADOS

/// The place of a cluster's volume where that is outside its directory, and other hosts reach it, too.
///
/// All calls block, and throw `StorageBackendError`.
package protocol SharedStorage: Sendable {
  /// The place as people write it.
  var address: String { get }
  /// The metadata of the volume; nil unless one was created.
  func metadata() throws(StorageBackendError) -> VolumeMetadata?
  /// Refuses a policy that does not fit the volume, or the place where there is none yet.
  func check(_ policy: any ReplicationPolicy) throws(StorageBackendError)
  /// Becomes the one user of the place; `.locked` where that is another process, and lives.
  func hold() throws(StorageBackendError)
  /// Lets others have the place.
  func release()
  /// Whether another process has taken the place over.
  var isTaken: Bool { get }
  /// Has `listener` called once, on a thread of its own, when that is found out.
  func onTaken(_ listener: @escaping @Sendable () -> Void)
  /// Holds the place and starts its nodes; `atStop` is called when they are stopped, or could not be started.
  func fleet(
    policy: any ReplicationPolicy, spares: Int, configuration: StorageNodeConfiguration,
    atStop: @escaping @Sendable () -> Void
  ) throws(StorageBackendError) -> StorageFleet
  /// Gives what says, without waiting, how much one copy may take and has left; nil where that is not known.
  func watchRoom() -> (@Sendable () -> (total: ByteCount, free: ByteCount))?
  /// What `writeNotes` has left last; nil where there is nothing.
  func readNotes() throws(StorageBackendError) -> String?
  /// Replaces a text that is kept beside the volume; durable on return.
  func writeNotes(_ text: String) throws(StorageBackendError)
  /// Removes the volume and the notes.
  func remove() throws(StorageBackendError)
}

#if RADOS
  extension RADOSVolume: SharedStorage {
    package var address: String { options.address }
  }
#endif

/// A shared place as people write it: `rados:POOL`, or `rados:POOL/NAME`.
package struct StorageAddress: Sendable {
  /// The address in its shortest form.
  package let text: String
  /// Connects, and takes nothing yet; blocks.
  package let connect: @Sendable () throws(StorageBackendError) -> any SharedStorage

  /// Reads an address; `zonePools` count for a volume that is to be made.
  package init(_ written: String, zonePools: [String] = []) throws(ControlError) {
    guard written.hasPrefix("rados:") else {
      throw ControlError("invalid storage location '\(written)'; specify rados:POOL or rados:POOL/NAME")
    }
    #if RADOS
      var options: RADOSOptions
      do throws(StorageBackendError) { options = try RADOSOptions(address: written) } catch {
        throw ControlError(error)
      }
      options.zonePools = zonePools
      // Only the tool comes here, and it has no exit handlers.
      RADOSExit.skipDestructors()
      text = options.address
      connect = { [options] () throws(StorageBackendError) in try RADOSVolume(options) }
    #else
      throw ControlError(
        "cannot access \(written): this program was built without the trait RADOS; build it with `make tool CEPH=1`")
    #endif
  }

  /// Opens the volume that is there for as long as its nodes run, and never makes one; blocks.
  package func openFleet(_ policy: any ReplicationPolicy, spares: Int, _ nodes: StorageNodeConfiguration)
    throws(StorageBackendError) -> StorageFleet
  {
    let shared = try connect()
    guard try shared.metadata() != nil else { throw Self.missingVolume(text) }
    return try shared.fleet(policy: policy, spares: spares, configuration: nodes) {
      shared.release()
    }
  }

  /// A cluster that has run must not come back empty because its host asks another Ceph.
  static func missingVolume(_ address: String) -> StorageBackendError {
    StorageBackendError(
      .cannotOpen, operation: "open", file: nil, detail: "the volume of this cluster is missing from \(address)",
      advice:
        "check that CEPH_CONF refers to the correct Ceph cluster; if the volume is lost, restore it from its backup")
  }
}

extension ControlError {
  /// Says what a shared place has refused.
  package init(_ error: StorageBackendError) {
    self.init("\(error.detail); \(error.hint)", error.code == .locked ? .taken : .other)
  }
}

extension ClusterFile {
  /// Returns the location of the volume of the cluster in `directory`.
  func place(in directory: String) throws(ControlError) -> StorageLocation {
    guard [nodes != nil, storage != nil, backend != nil].count(where: \.self) <= 1 else {
      throw ControlError("\"nodes\", \"storage\" and \"backend\" cannot be combined; keep only one of them")
    }
    if let nodes { return place(on: nodes, in: directory) }
    if let backend { return try PluginRegistry.location(ofBackend: backend, in: directory) }
    guard let storage else { return .files(at: directory) }
    let address = try StorageAddress(storage)
    return StorageLocation(address.text) { storage throws(StorageBackendError) in
      try address.openFleet(storage.replication, spares: storage.spares, storage.nodes)
    }
  }
}
