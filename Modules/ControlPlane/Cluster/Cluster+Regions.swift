import BorealisBackup
import BorealisCapacityScaler
import BorealisClusterModel
import BorealisCore
import BorealisEndpointResolver
import BorealisInstanceHost
import BorealisVolumeHost

/// Waits until a Region's volume has what its clients have committed in another one, for so many milliseconds at most.
///
/// It gives an LSN of the Region's own volume that has those commits, and nil where the time was over first.
package typealias ForwardedCommits = @Sendable (_ milliseconds: UInt64) async -> LSN?

// A cluster as a Region of a global database: a host whose volume is written by replication while it has no writer.
extension Cluster {
  /// The volume as it was opened last, for a writer or for following.
  package nonisolated var openedVolume: Volume? { host.openedVolume }

  /// Opens the volume, or creates it, for no engine.
  package func openForFollowing() async throws(ClusterError) {
    try await serialized("the opening of the volume") { () async throws(ClusterError) in
      guard let capacity = members.first?.capacity else { throw .refused("the Region has no instance") }
      _ = try await takeVolumePatiently(for: capacity, .openOrCreate)
    }
  }
  /// Opens the volume once more for no engine; where that fails, none is open.
  package func openAnew() async throws(ClusterError) -> Volume {
    do throws(ClusterError) { try await openForFollowing() } catch {
      // The attempt may have fenced the opening before, which would look as if somebody else had the volume.
      await standDown(isOrderly: false)
      throw error
    }
    guard let openedVolume else { throw .stopped }
    return openedVolume
  }
  /// Has the readers follow what `writer` gives; that is asked in turn with `stopReaders`, and so is never out of date.
  package func follow(_ writer: @Sendable () -> FollowedWriter?) { follow(writer()) }
  /// Ends the readers, which start anew when there is something to follow; none of them runs on return.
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
  /// Copies the volume of a cluster whose backup is off to an empty place, as a backup that has this one snapshot.
  ///
  /// The volume may be written meanwhile. Durable in that place on return.
  package nonisolated func snapshot(_ name: String, copiedTo place: BackupDestination) async throws(BackupError)
    -> RestorePoint
  {
    guard let volume = openedVolume, !archiving.isOn else {
      throw BackupError(.cluster, "the volume is not open, or it already has a backup")
    }
    var settings = archiving
    (settings.place, settings.isOn) = (place.using(configuration.encryption), true)
    let archiver = LogArchiverHost(volume, settings) { _ in }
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
  /// Has readers wait for commits that were forwarded, too.
  package nonisolated func setForwarded(_ commits: ForwardedCommits?) { directory.forwarded = commits }
}

/// A writer endpoint that belongs to no cluster, and leads to whom it is told.
package struct FloatingEndpoint: Sendable {
  package let endpoint: ClusterEndpoint

  package init(for described: ClusterConfiguration) {
    var configuration = ClusterConfiguration(described.identifier)
    configuration.multipleWriters = described.multipleWriters
    endpoint = ClusterEndpoint(.cluster, EndpointDirectory(configuration))
  }
  package func lead(to instances: [OfferedInstance]) {
    _ = endpoint.directory.setElsewhere(instances.map(EndpointDirectory.Entry.init))
  }
  package func close() { endpoint.directory.close() }
}

extension EndpointDirectory.Entry {
  init(_ offered: OfferedInstance) {
    let member = offered.member
    self.init(
      instance: member.instance, role: member.role, zone: member.zone, isAvailable: member.isAvailable,
      engine: offered.engine, isDraining: offered.isDraining, isStale: offered.isStale)
  }
}
