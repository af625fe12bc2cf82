import BorealisBackup
import BorealisCapacityScaler
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisEndpointResolver
import BorealisInstanceHost
import BorealisVolumeHost

/// Waits until a Region's volume has the commits that its clients made through write forwarding.
///
/// It returns an LSN of the Region's own volume that includes those commits, or nil if the timeout expires.
package typealias ForwardedCommits = @Sendable (_ milliseconds: UInt64) async -> LSN?

// A cluster as a Region of a global database. While it has no writer, replication writes to its volume.
extension Cluster {
  /// The most recently opened volume, whether for a writer or for replication.
  package nonisolated var openedVolume: Volume? { host.openedVolume }

  /// Opens or creates the volume for replication, without starting a writer.
  package func openForFollowing() async throws(ClusterError) {
    try await serialized("the opening of the volume") { () async throws(ClusterError) in
      guard let capacity = members.first?.capacity else { throw .refused("the Region has no instance") }
      _ = try await openVolumeWithRetries(for: capacity, .openOrCreate)
    }
  }
  /// Reopens the volume for replication in a new epoch; after a failure, the volume is closed.
  package func reopenVolume() async throws(ClusterError) -> Volume {
    do throws(ClusterError) { try await openForFollowing() } catch {
      // The failed attempt may have fenced the volume that is still open here. Close it, or the role driver would
      // conclude that another process has taken the volume over.
      await demote(isOrderly: false)
      throw error
    }
    guard let openedVolume else { throw .stopped }
    return openedVolume
  }
  /// Attaches the readers to the writer that the closure returns.
  ///
  /// The closure runs on this actor, so `stopReaders` cannot run between choosing the writer and following it.
  package func follow(_ writer: @Sendable () -> FollowedWriter?) { follow(writer()) }
  /// Terminates all readers before it returns; they restart when there is a writer to follow.
  package func stopReaders() async {
    hosts?.writer = nil
    hosts?.followed = nil
    let names = members.filter { $0.role == .reader }.map(\.identifier)
    for name in names { directory.setAvailable(name, false) }
    cancelJoins()
    for name in names { await endJoin(name) }
    for member in members where member.role == .reader {
      terminate(member)
      change(member.identifier) { member in
        member.become(.changing)
        member.needsStart = true
      }
      publish(member.identifier)
    }
  }
  /// Copies the volume of a cluster whose backup is off to an empty destination, as a backup with one snapshot.
  ///
  /// The volume may be written during the copy. The snapshot is durable on return.
  package nonisolated func snapshot(_ name: String, copiedTo place: BackupDestination) async throws(BackupError)
    -> RestorePoint
  {
    guard let volume = openedVolume, !archiving.isOn else {
      throw BackupError(.cluster, "the volume is not open, or it already has a backup")
    }
    var settings = archiving
    (settings.place, settings.isOn) = (place.using(configuration.encryption), true)
    let archiver = LogArchiverHost(volume, settings) { _ in }
    // The archiver makes the storage nodes retain unarchived log. They must stop doing so once the copy has ended.
    defer { volume.holdLog(after: nil) }
    await archiver.start()
    do throws(BackupError) {
      let (history, head) = try await archiver.flush()
      let point = try await history.resolve(.latest, head: head)
      try await history.makeSnapshot(name, at: point, settings.places)
      await archiver.stop(isOrderly: true)
      return point.described
    } catch {
      await archiver.stop(isOrderly: true)
      throw error
    }
  }
  /// Sets the function with which reads wait for commits that were forwarded to the primary Region.
  package nonisolated func setForwarded(_ commits: ForwardedCommits?) { directory.forwarded = commits }
  /// Sets the explanation in the error of a call that finds no instance.
  package nonisolated func setReasonForNoWriter(_ reason: String?) { directory.reasonForNoWriter = reason }
  /// Sets whether routers lead the clients of the cluster endpoint to readers; the cluster's own calls are unaffected.
  package nonisolated func setClientsReadOnly(_ areReadOnly: Bool) { directory.areClientsReadOnly = areReadOnly }
}

/// A writer endpoint that belongs to no cluster, and routes to the instances that its owner sets.
///
/// `GlobalDatabase` uses it for the endpoint that routes to whichever Region is currently the primary.
package struct FloatingEndpoint: Sendable {
  package let endpoint: ClusterEndpoint

  package init(for described: ClusterConfiguration) {
    var configuration = ClusterConfiguration(described.identifier)
    configuration.multipleWriters = described.multipleWriters
    let engine: (any ComputeEngine)? = described.regionalClusters.first?.cluster.engine ?? described.engine
    let dialect: SQLDialect? = if let engine { SQLDialect(engine) } else { .sqlite }
    endpoint = ClusterEndpoint(.cluster, EndpointDirectory(configuration, dialect: dialect, log: History()))
  }
  package func route(to instances: [OfferedInstance]) {
    _ = endpoint.directory.setRemoteInstances(instances.map(EndpointDirectory.Entry.init))
  }
  package func close() { endpoint.directory.close() }
}

extension EndpointDirectory.Entry {
  init(_ offered: OfferedInstance) {
    let member = offered.member
    self.init(
      instance: member.instance, role: member.role, zone: member.zone, isAvailable: member.isAvailable,
      engine: offered.engine, isDraining: offered.isDraining, isStale: offered.isStale, isWarming: offered.isWarming,
      differs: offered.differs, idle: offered.idle, isRemote: offered.isRemote)
  }
}
