import BorealisArchive
import BorealisBackup
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisInstanceHost
import BorealisReplicationPolicy
import BorealisStorageNode
import BorealisSystem
import BorealisVolumeHost

/// Where the backup of a running cluster ended at some moment.
public struct BackupEnd: Hashable, Sendable, Codable {
  package let history: UInt64
  let lsn: UInt64
  let run: UInt32
  /// Nothing more had been committed at this time, in nanoseconds since 1970.
  package let time: UInt64
  package var head: ArchivePosition { ArchivePosition(LSN(lsn), run: run) }
}

/// What a backtrack has done.
public struct BacktrackReport: Hashable, Sendable, Codable {
  /// The commit that the cluster shows now.
  public let to: RestorePoint
  /// The last commit before the backtrack: another one to `.lsn(from.lsn)` goes forth again.
  public let from: RestorePoint
}

// Snapshots, clones, restores, views of the past, and backtrack. All of them name a commit in the backup.
extension Cluster {
  /// How long the backup is held for a volume in memory whose process is killed.
  private static let passingHold = Duration.days(7)

  /// Waits until everything that was acknowledged is in the backup, and can be restored.
  ///
  /// - Throws: where the backup is switched off, or its sink has refused for some seconds.
  @discardableResult
  public nonisolated func archive() async throws(BackupError) -> BackupEnd {
    let time = SystemClock.wallClock
    let (history, head) = try await host.archive()
    return BackupEnd(history: history, lsn: head.lsn.value, run: head.run, time: time)
  }
  /// The cluster's backup, with all that was acknowledged: to list it, to verify it, and for its snapshots.
  public nonisolated func backups() async throws(BackupError) -> BackupHistory {
    BackupHistory(try await archive().history, in: archiving.place)
  }
  private nonisolated func resolve(_ point: PointInTime) async throws(BackupError) -> (BackupHistory, ArchivedPoint) {
    let end = try await archive()
    let history = BackupHistory(end.history, in: archiving.place)
    return (history, try await history.resolve(point, head: end.head, complete: end.time))
  }

  /// Keeps a commit under a name until that is deleted, also after the window and the cluster have ended.
  ///
  /// Nothing is copied. Durable in the backup's place on return.
  @discardableResult
  public nonisolated func snapshot(_ name: String, at point: PointInTime = .latest) async throws(BackupError)
    -> RestorePoint
  {
    let (history, found) = try await resolve(point)
    try await history.makeSnapshot(name, at: found, archiving.places)
    return found.described
  }

  /// Starts another cluster that shows this one as it was at `point`; from then on neither sees the other's changes.
  ///
  /// Nothing is copied: the clone reads from this cluster's backup what it has not changed, and has a hold there. A
  /// clone in memory gives that up when it stops.
  ///
  /// - Parameters:
  ///   - configuration: the clone, on storage that has no volume yet; with this cluster's engine where it names none.
  ///   - isIndependent: its pages are copied in the background, and then it needs this cluster's backup no more.
  public nonisolated func clone(
    _ configuration: ClusterConfiguration, at point: PointInTime = .latest, isIndependent: Bool = false
  ) async throws(BackupError) -> Cluster {
    let (history, found) = try await resolve(point)
    var clone = configuration
    clone.backup.sources += archiving.places.places
    return try await Cluster.start(clone, from: history, at: found, isCopied: isIndependent, defaultEngine: engine)
  }
  /// A clone in memory with one instance and one copy: a branch for a test.
  public nonisolated func clone(_ identifier: String, at point: PointInTime = .latest) async throws(BackupError)
    -> Cluster
  {
    try await clone(ClusterConfiguration(identifier) { Storage(.inMemory, replication: .single) }, at: point)
  }
  /// Shows the cluster as it was at `point`, to be read; this cluster goes on as it is.
  public nonisolated func at(_ point: PointInTime) async throws(BackupError) -> PastView {
    let name = "\(identifier.prefix(40))-at-\(hexadecimal(.random(in: 0..<1 << 24), digits: 6))"
    let view = ClusterConfiguration(name) {
      Storage(.inMemory, replication: .single)
      Readers(1)
      Backup.off
    }
    return PastView(try await clone(view, at: point))
  }

  /// Starts a new cluster as a backup has one at `point`.
  ///
  /// It answers at once, and copies the pages in the background.
  ///
  /// - Parameter configuration: the new cluster, on storage that has no volume yet.
  public static func restore(
    _ configuration: ClusterConfiguration, from history: BackupHistory, to point: PointInTime = .latest,
    defaultEngine engine: any ComputeEngine
  ) async throws(BackupError) -> Cluster {
    try await start(
      configuration, from: history, at: try await history.resolve(point), isCopied: true, defaultEngine: engine)
  }
  private static func start(
    _ described: ClusterConfiguration, from history: BackupHistory, at point: ArchivedPoint, isCopied: Bool,
    defaultEngine: any ComputeEngine
  ) async throws(BackupError) -> Cluster {
    let (card, engine) = (try await history.card(), described.engine ?? defaultEngine)
    guard card.engine == engine.name else {
      throw BackupError(.refused, "the backup is of \(card.engine), and the new cluster's engine is \(engine.name)")
    }
    var configuration = described
    configuration.storage.nodes.pageSize = card.pageSize
    configuration.backup.sources.append(history.place)
    let (places, isPassing) = (
      configuration.archiving(engine: engine.name).places, configuration.storage.place.isPassing
    )
    let origin = try await history.origin(
      at: point, for: "\(configuration.identifier) in \(configuration.storage.place.name)", isCopied: isCopied,
      expires: isPassing ? SystemClock.wallClock + passingHold.nanoseconds : .max, places)
    let release: @Sendable () async -> Void = { try? await history.release(origin.hold, at: origin.position, places) }
    do throws(ClusterError) {
      let cluster = try await start(
        configuration, defaultEngine: engine, observedBy: ClusterStart(), .create(from: origin))
      if isPassing { await cluster.setAtEnd(release) }
      return cluster
    } catch {
      // Where only an engine has failed, the volume is there, and needs the hold at its next start.
      if case .engine = error, !isPassing { throw BackupError(.cluster, "\(error)") }
      await release()
      throw BackupError(.cluster, "\(error)")
    }
  }
  package func setAtEnd(_ body: @escaping @Sendable () async -> Void) { atEnd = body }

  /// Takes the cluster back to `point`, in place, or forth to a state that an earlier backtrack has left.
  ///
  /// Connections are lost as in a failover, and endpoints stay. Nothing is lost: the state that is left stays in the
  /// backup for as long as the window. After a crash the cluster is where it was, or at `point`.
  @discardableResult
  public func backtrack(to point: PointInTime) async throws(BackupError) -> BacktrackReport {
    guard configuration.storage.volume.gate == nil else {
      throw BackupError(.refused, "a Region of a global database cannot be taken back in place; clone it at that point")
    }
    let (history, found) = try await resolve(point)
    var origin = try await history.origin(
      at: found, for: "a backtrack of \(identifier)", isCopied: true, archiving.places)
    origin.address = ""
    let left: ArchivePosition?
    do throws(ClusterError) {
      left = try await serialized("a backtrack") { [origin] () async throws(ClusterError) in
        try await restart(on: origin)
      }
    } catch {
      // After other failures the volume may show the point, and so need the hold.
      if case .refused = error { try? await history.release(origin.hold, at: origin.position, archiving.places) }
      throw BackupError(.cluster, "\(error)")
    }
    let from = try await history.resolve(.latest, head: left)
    let report = BacktrackReport(to: found.described, from: from.described)
    log.add(.backup(.backtracked(to: report.to, from: report.from)))
    return report
  }
  /// Ends all engines, has the volume show `origin`, and starts them again; gives the position that it has left.
  private func restart(on origin: VolumeOrigin) async throws(ClusterError) -> ArchivePosition? {
    guard hasWriter, volume?.hasWriteQuorum == true, let writer = members.first(where: { $0.role == .writer }) else {
      throw .refused("the cluster has no writer that could commit; `status` shows why")
    }
    for i in members.indices {
      directory.setAvailable(members[i].identifier, false)
      members[i].become(.changing)
    }
    for name in members.map(\.identifier) { await endJoin(name) }
    for i in members.indices {
      terminate(members[i])
      members[i].become(.changing)
      members[i].needsStart = true
    }
    defer { activities.end(writer.identifier) }
    do throws(ClusterError) {
      let taken = try await takeVolume(for: writer.capacity, .backtrack(to: origin))
      let run = try await makeWriter(writer, at: taken.epoch, from: nil)
      change(writer.identifier) { $0.begin(run, as: .writer) }
      publish(writer.identifier)
      log.add(.instanceStarted(writer.identifier, .writer))
      joinReaders()
      return taken.left
    } catch {
      hasVolume = false
      fail(writer.identifier, "it could not be started after a backtrack: \(error)")
      throw error
    }
  }
}

/// A cluster as it was at some moment, to be read.
///
/// It ends with `close`, or when nobody has it any more.
public final class PastView: Sendable {
  private let cluster: Cluster
  /// Leads to the instance that shows the past, which refuses writes.
  ///
  /// Keep the view for as long as you use this.
  public let endpoint: ClusterEndpoint

  init(_ cluster: Cluster) {
    self.cluster = cluster
    endpoint = cluster.instance(cluster.configuration.resolvedInstances.last?.identifier ?? "")
  }
  deinit { Task { [cluster] in await cluster.stop() } }

  /// Runs a statement and gives all its rows.
  public func rows(_ sql: String, _ parameters: any SQLConvertible...) async throws(SQLError) -> [SQLRow] {
    defer { withExtendedLifetime(self) {} }
    return try await endpoint.rows(sql, parameters: parameters)
  }
  /// Ends the view, and gives up its hold in the backup.
  public func close() async { await cluster.stop() }
}
