import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisSystem

/// Starts the cluster of a directory, by itself, as one of several hosts or as a Region, and keeps what is known then.
final class ClusterLauncher: Sendable {
  private let options: ClusterHost.Options?
  private let regionOptions: RegionHost.Options?
  private let startedRegion = Guarded<RegionHost?>(nil)
  private let fleet = Guarded<StorageFleet?>(nil)
  private let started = Guarded<ClusterHost?>(nil)

  init(_ file: ClusterFile, in directory: String) throws(ControlError) {
    (options, regionOptions) = (try file.hostOptions(in: directory), try file.regionOptions(in: directory))
  }

  /// The host, once it runs; nil where one process runs all instances.
  var host: ClusterHost? { started.withLock { $0 } }
  /// The Region, once it runs; nil where the cluster is none.
  var region: RegionHost? { startedRegion.withLock { $0 } }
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
      startedRegion.withLock { $0 = host.region }
      return host.cluster
    }
    var configuration = described
    let place = described.storage.place
    configuration.storage.place = StorageLocation(place.name) { storage throws(StorageBackendError) in
      let opened = try place.open(storage)
      keep(opened)
      return opened
    }
    configuration.storage.place.backupBeside = place.backupBeside
    guard let regionOptions else { return try await Cluster.start(configuration, observedBy: start) }
    let region = try await RegionHost.start(configuration, regionOptions, observedBy: start)
    startedRegion.withLock { $0 = region }
    return region.cluster
  }
}
