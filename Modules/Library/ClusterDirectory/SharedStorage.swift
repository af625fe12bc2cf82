import Borealis
import BorealisRADOS

/// A location for a cluster's volume that is outside its directory and that other hosts can reach.
///
/// All calls block, and throw `StorageBackendError`.
package protocol SharedStorage: Sendable {
  /// The address of the location.
  var address: String { get }
  /// Returns the metadata of the volume, or nil if no volume has been created.
  func metadata() throws(StorageBackendError) -> VolumeMetadata?
  /// Refuses a policy that does not match the existing volume or, if there is no volume, does not suit the location.
  func check(_ policy: any ReplicationPolicy) throws(StorageBackendError)
  /// Describes each current setting of the location that endangers commits, with its remedy.
  func unsafeSettings() throws(StorageBackendError) -> [String]
  /// Locks the location, or throws `.locked` if a running process holds it.
  func hold() throws(StorageBackendError)
  /// Unlocks the location.
  func release()
  /// Whether another process has taken over the location.
  var isTaken: Bool { get }
  /// Calls `listener` once, on a thread of its own, when a takeover is detected.
  func onTaken(_ listener: @escaping @Sendable () -> Void)
  /// Locks the location and starts its nodes; `atStop` is called when they have stopped or failed to start.
  func fleet(
    policy: any ReplicationPolicy, spares: Int, configuration: StorageNodeConfiguration,
    atStop: @escaping @Sendable () -> Void
  ) throws(StorageBackendError) -> StorageFleet
  /// Returns a nonblocking function that reports the total and free space per copy of the volume, or nil if unknown.
  func watchFreeSpace() -> (@Sendable () -> (total: ByteCount, free: ByteCount))?
  /// Returns the text of the last `writeNotes`, or nil if there is none.
  func readNotes() throws(StorageBackendError) -> String?
  /// Replaces the notes, a text beside the volume that holds the cluster's settings and secrets; durable on return.
  func writeNotes(_ text: String) throws(StorageBackendError)
  /// Removes the volume and the notes.
  func remove() throws(StorageBackendError)
}

#if RADOS
  extension RADOSVolume: SharedStorage {
    package var address: String { options.address }
  }
#endif

/// The address of shared storage: `rados:POOL` or `rados:POOL/NAME`.
package struct StorageAddress: Sendable {
  /// The address in its shortest form.
  package let text: String
  /// Connects without locking anything; blocks.
  package let connect: @Sendable () throws(StorageBackendError) -> any SharedStorage

  /// Parses an address; `zonePools` names a Ceph pool for each zone, and applies only to a new volume.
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
      // The exit handlers of librados are unsafe while connections are open, so the process exits without running any
      // exit handlers. `borealis` has none that it depends on.
      RADOSExit.skipDestructors()
      text = options.address
      connect = { [options] () throws(StorageBackendError) in try RADOSVolume(options) }
    #else
      throw ControlError(
        "cannot access \(written): this program was built without the trait RADOS; build it with `make tool CEPH=1`")
    #endif
  }

  /// Starts the storage nodes of an existing volume, and keeps the location locked until they stop.
  ///
  /// The call blocks, and never creates a volume.
  package func openFleet(_ policy: any ReplicationPolicy, spares: Int, _ nodes: StorageNodeConfiguration)
    throws(StorageBackendError) -> StorageFleet
  {
    let shared = try connect()
    guard try shared.metadata() != nil else { throw Self.missingVolume(text) }
    return try shared.fleet(policy: policy, spares: spares, configuration: nodes) {
      shared.release()
    }
  }

  /// Returns the error for a volume that should exist.
  ///
  /// The volume is not created instead, because a machine that is configured for the wrong Ceph cluster would then
  /// start an empty database.
  static func missingVolume(_ address: String) -> StorageBackendError {
    StorageBackendError(
      .cannotOpen, operation: "open", file: nil, detail: "the volume of this cluster is missing from \(address)",
      advice:
        "check that CEPH_CONF refers to the correct Ceph cluster; if the volume is lost, restore it from its backup")
  }
}

extension ControlError {
  /// Converts an error of shared storage.
  package init(_ error: StorageBackendError) {
    self.init("\(error.detail); \(error.hint)", error.code == .locked ? .taken : .other)
  }
}

extension ClusterFile {
  /// Returns the location of the volume of the cluster in `directory`.
  func place(in directory: String) throws(ControlError) -> StorageLocation {
    guard storage == nil || nodes == nil && backend == nil else {
      throw ControlError("\"storage\" cannot be combined with \"nodes\" or \"backend\"; keep only one of them")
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
