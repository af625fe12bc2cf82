import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisSystem

/// Starts the cluster of a directory, by itself or as one of several hosts, and keeps what comes to be known then.
final class ClusterLauncher: Sendable {
  private let options: ClusterHost.Options?
  private let fleet = Guarded<StorageFleet?>(nil)
  private let started = Guarded<ClusterHost?>(nil)

  init(_ file: ClusterFile, in directory: String) throws(ControlError) { options = try file.hostOptions(in: directory) }

  /// The host, once it runs; nil where one process runs all instances.
  var host: ClusterHost? { started.withLock { $0 } }
  /// What storage nodes of other machines have for one copy; no server asks before they have told.
  var room: MountCapacity {
    let room = fleet.withLock { $0 }?.remote?.room ?? (.tebibytes(1), .tebibytes(1))
    return MountCapacity(total: room.total, free: room.free)
  }

  func start(_ described: ClusterConfiguration, observedBy start: ClusterStart) async throws(ClusterError) -> Cluster {
    let keep: @Sendable (StorageFleet) -> Void = { [fleet] new in fleet.withLock { $0 = new } }
    if var options {
      options.onStorage = keep
      let host = try await ClusterHost.start(described, options, observedBy: start)
      started.withLock { $0 = host }
      return host.cluster
    }
    var configuration = described
    let place = described.storage.place
    configuration.storage.place = StoragePlace(place.name) { storage throws(StorageBackendError) in
      let opened = try place.open(storage)
      keep(opened)
      return opened
    }
    configuration.storage.place.backupBeside = place.backupBeside
    return try await Cluster.start(configuration, observedBy: start)
  }
}
