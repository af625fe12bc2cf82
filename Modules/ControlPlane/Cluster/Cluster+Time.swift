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

/// The position up to which the backup of a running cluster was complete at some moment.
public struct BackupEnd: Hashable, Sendable, Codable {
  package let history: UInt64
  let lsn: UInt64
  let run: UInt32
  /// A time such that the backup contains every commit acknowledged before it, in nanoseconds since 1970.
  package let time: UInt64
  package var head: ArchivePosition { ArchivePosition(LSN(lsn), run: run) }
}

/// The result of a backtrack.
public struct BacktrackReport: Hashable, Sendable, Codable {
  /// The commit that the cluster shows now.
  public let to: RestorePoint
  /// The last commit before the backtrack; a backtrack to `.lsn(from.lsn)` undoes it.
  public let from: RestorePoint
}

/// The last step before a backtrack changes anything; it can throw `.refused` to prevent the backtrack.
package typealias BacktrackStep = @Sendable () async throws(ClusterError) -> Void

// Snapshots, clones, restores, views of the past, and backtrack. All of them name a commit in the backup.
extension Cluster {
  /// The lifetime of an in-memory clone's hold on the backup, in case its process is killed before it releases the
  /// hold.
  private static let temporaryHold = Duration.days(7)

  /// Waits until every commit that was acknowledged before the call is in the backup and can be restored.
  ///
  /// The method lists the backup destination to check that the required objects exist. If any are missing, it writes a
  /// new base backup before it returns.
  ///
  /// - Throws: `BackupError` if the backup is turned off, or if its destination has been failing for several seconds.
  @discardableResult
  public nonisolated func archive() async throws(BackupError) -> BackupEnd {
    let time = SystemClock.wallClock
    let (history, head) = try await retryingAfterPause { () async throws(BackupError) in try await host.archive() }
    return BackupEnd(history: history, lsn: head.lsn.value, run: head.run, time: time)
  }
  /// Returns the backup of this cluster, to list it, verify it and manage its snapshots.
  ///
  /// The method first calls `archive()`, and throws its errors.
  public nonisolated func backups() async throws(BackupError) -> BackupHistory {
    BackupHistory(try await archive().history, in: archiving.place)
  }
  /// Repairs the damage that `BackupHistory.verify` or another reader has found, without waiting for the cluster to.
  ///
  /// A damaged part of a base backup is written again if the volume still has its pages. After any other damage, a new
  /// base backup makes the latest commit restorable.
  ///
  /// - Returns: The damage that remains, or nil if there is none.
  /// - Throws: `BackupError` if the backup is turned off, or if its destination has been failing for several seconds.
  @discardableResult
  public nonisolated func repairBackup() async throws(BackupError) -> BackupDamage? {
    try await retryingAfterPause { () async throws(BackupError) in try await host.repairBackup() }
    return host.backup?.damage
  }
  /// Writes a base backup now, and returns when it is complete.
  ///
  /// - Parameter isFull: Whether to write all pages, so that the new base backup shares no object with an earlier one.
  /// - Throws: `BackupError` if the backup is turned off, or if its destination has been failing for several seconds.
  public nonisolated func writeBaseBackup(isFull: Bool = false) async throws(BackupError) {
    try await retryingAfterPause { () async throws(BackupError) in try await host.writeBaseBackup(isFull: isFull) }
  }
  /// Finds a commit in the backup, after archiving all acknowledged commits.
  ///
  /// If archiving fails or takes more than three seconds, a point other than `.latest` is first looked up in what the
  /// destination already holds, so that a stalled backup does not block access to older commits.
  private nonisolated func resolve(_ given: PointInTime, needsAllParts: Bool = true) async throws(BackupError) -> (
    BackupHistory, ArchivedPoint
  ) {
    let (point, retention) = (given.absolute, archiving.window)
    var prompt: BackupEnd?
    if point != .latest {
      prompt = await withTimeout(milliseconds: 3000) { try? await self.archive() } ?? nil
      if prompt == nil, let number = host.backup?.history.flatMap({ UInt64($0, radix: 16) }) {
        let stored = BackupHistory(number, in: archiving.place).unspooled
        if let found = try? await stored.resolve(point, retention: retention) { return (stored, found) }
      }
    }
    let end = if let prompt { prompt } else { try await archive() }
    let history = BackupHistory(end.history, in: archiving.place)
    let found = try await history.resolve(
      point, head: end.head, complete: end.time, retention: retention, needsAllParts: needsAllParts)
    return (history, found)
  }

  /// Creates a named snapshot of a commit, which outlasts the retention period and the cluster until it is deleted.
  ///
  /// No data is copied. The snapshot is durable in the backup destination when the method returns.
  ///
  /// - Throws: `BackupError` if `point` cannot be restored or the snapshot cannot be stored.
  @discardableResult
  public nonisolated func snapshot(_ name: String, at point: PointInTime = .latest) async throws(BackupError)
    -> RestorePoint
  {
    let (history, found) = try await resolve(point)
    try await history.makeSnapshot(name, at: found, archiving.places)
    return found.described
  }

  /// Starts a copy-on-write clone of this cluster as it was at `point`; neither cluster sees the other's later changes.
  ///
  /// The clone reads the pages that it has not changed from this cluster's backup, and places a hold on them. An
  /// in-memory clone releases the hold when it stops. If that backup is in this cluster's directory, a clone in files
  /// keeps hard links to what it needs, or copies on another disk, so that it survives the deletion of that directory.
  ///
  /// - Parameters:
  ///   - configuration: The clone, on storage that has no volume yet. It uses this cluster's engine if it names none.
  ///   - point: The time, LSN or snapshot to clone.
  ///   - isIndependent: Whether to copy all pages in the background, after which the clone no longer needs this
  ///     cluster's backup.
  /// - Throws: `BackupError` if `point` cannot be restored, the engines differ or the clone cannot start.
  public nonisolated func clone(
    _ configuration: ClusterConfiguration, at point: PointInTime = .latest, isIndependent: Bool = false
  ) async throws(BackupError) -> Cluster {
    let (history, found) = try await resolve(point)
    var clone = configuration
    clone.backup.sources += archiving.places.places
    return try await Cluster.start(clone, from: history, at: found, isCopied: isIndependent, defaultEngine: engine)
  }
  /// Starts an in-memory clone with one instance and one copy of the data, for example for a test.
  public nonisolated func clone(_ identifier: String, at point: PointInTime = .latest) async throws(BackupError)
    -> Cluster
  {
    try await clone(ClusterConfiguration(identifier) { Storage(.inMemory, replication: .single) }, at: point)
  }
  /// Makes a clone independent of its source by copying all pages that it inherits in the background.
  ///
  /// The request is durable when the method returns, and the copy continues after a restart or a failover.
  /// `BackupStatus.origin` becomes nil when it is complete.
  ///
  /// - Returns: `false` if the cluster was already independent.
  /// - Throws: `BackupError` if the cluster has no writer that can commit.
  @discardableResult
  public nonisolated func detachFromSource() async throws(BackupError) -> Bool {
    try await retryingAfterPause { () async throws(BackupError) in try await host.detach() }
  }
  /// Opens a read-only view of the cluster as it was at `point`, without affecting the cluster.
  ///
  /// - Throws: `BackupError` if `point` cannot be restored.
  public nonisolated func at(_ point: PointInTime) async throws(BackupError) -> PastView {
    let name = "\(identifier.prefix(40))-at-\(hexadecimal(.random(in: 0..<1 << 24), digits: 6))"
    let view = ClusterConfiguration(name) {
      Storage(.inMemory, replication: .single)
      Readers(1)
      Backup.off
    }
    return PastView(try await clone(view, at: point))
  }

  /// Restores a backup at `point` into a new cluster, on storage that has no volume yet.
  ///
  /// The new cluster serves queries immediately and copies its pages in the background.
  ///
  /// - Throws: `BackupError` if `point` cannot be restored, the backup was made with another engine, or the cluster
  ///   cannot start.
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
    let (properties, engine) = (try await history.manifest(), described.engine ?? defaultEngine)
    guard properties.engine == engine.name else {
      throw BackupError(
        .refused, "the backup was made with the engine \(properties.engine), but the new cluster uses \(engine.name)")
    }
    var configuration = described
    configuration.storage.nodes.pageSize = properties.pageSize
    configuration.backup.sources.append(history.place)
    if properties.isEncrypted { try configuration.inheritKeys(of: history.place) }
    let (places, isEphemeral) = (
      configuration.archiving(engine: engine.name).places, configuration.storage.place.isEphemeral
    )
    // An encrypted clone cannot keep the plaintext objects of its source, so it copies the pages to survive it.
    let isCopied: Bool = isCopied || !isEphemeral && configuration.encryption != nil && !properties.isEncrypted
    if isCopied { try await history.refuseIfDamaged(point, places) }
    let (origin, rejection) = try await history.readableOrigin(
      at: point, for: "\(configuration.identifier) in \(configuration.storage.place.name)", isCopied: isCopied,
      expires: isEphemeral ? SystemClock.wallClock + temporaryHold.nanoseconds : .max, places)
    let release: @Sendable () async -> String? = {
      // A new task releases the hold even if the caller's task is cancelled.
      let problem = await Task { await releaseHold(of: origin, in: history, places) }.value
      // If the destination refused to store the hold, no hold exists, so a failure to release it is not reported.
      return rejection == nil ? problem : nil
    }
    if !isEphemeral, let beside = configuration.storage.place.backupBeside?() {
      let isEncrypted: Bool = configuration.encryption != nil
      do throws(BackupError) { try await places.keep(origin, in: beside, isEncrypted: isEncrypted) } catch {
        throw BackupError(error.code, [error.description, await release()].compactMap(\.self).joined(separator: "; "))
      }
    }
    let beginning = ClusterStart()
    do throws(ClusterError) {
      let cluster = try await start(
        configuration, defaultEngine: engine, observedBy: beginning, .create(from: origin))
      if isEphemeral {
        await cluster.setAtEnd { [log = cluster.log] in
          guard let problem = await release() else { return }
          log.add(EventNotice(.holdNotReleased, problem, fields: [.hold: origin.hold]))
        }
      }
      if let rejection {
        cluster.post(
          .sourceNotHeld,
          "no hold could be stored in the source backup, so a running source cluster may delete pages that this "
            + "cluster has not copied yet: \(rejection)")
      }
      return cluster
    } catch {
      // A persistent volume outlives this call and reads its inherited pages at the next start, so the hold is kept.
      if beginning.hasOpenedVolume, !isEphemeral {
        throw BackupError(.cluster, "\(error); the new volume was created, and `Cluster.start` opens it")
      }
      if let problem = await release() { throw BackupError(.cluster, "\(error); \(problem)") }
      throw BackupError(.cluster, "\(error)")
    }
  }
  /// Releases a hold that no volume needs, and returns a message for the operator if that fails.
  private static func releaseHold(of origin: VolumeOrigin, in history: BackupHistory, _ places: KnownPlaces) async
    -> String?
  {
    do { try await history.release(origin.hold, at: origin.position, places) } catch {
      return "hold \(origin.hold) still keeps data in the backup, so release it with `borealis backups release`: "
        + "\(error)"
    }
    return nil
  }
  package func setAtEnd(_ body: @escaping @Sendable () async -> Void) { atEnd = body }

  /// Rewinds the cluster to `point` in place, or moves it forward to a state that an earlier backtrack undid.
  ///
  /// Connections are lost as in a failover, and the endpoints remain. The previous state stays in the backup for the
  /// retention period. After a crash during the call, the cluster is either in its previous state or at `point`.
  /// The pages that have changed since `point` are first read from the backup, and nothing is changed if that fails.
  ///
  /// - Throws: `BackupError` if `point` cannot be restored, the cluster is a Region of a global database, or it has no
  ///   writer that can commit.
  @discardableResult
  public func backtrack(to point: PointInTime) async throws(BackupError) -> BacktrackReport {
    do { try Feature.backtrack.check(engine: engine.name, layout) } catch { throw BackupError(.refused, "\(error)") }
    do { try await checkWriterCanRestart() } catch { throw BackupError(.cluster, "\(error)") }
    let (history, found) = try await resolve(point, needsAllParts: false)
    do throws(BackupError) { _ = try await resolve(.latest) } catch {
      throw BackupError(
        error.code,
        "a backtrack needs the commits that it undoes to be in the backup, so nothing was changed; restore or clone "
          + "that point instead, or repair the backup: \(error)")
    }
    showProgress("reading the pages of a backtrack from the backup")
    defer { showProgress(nil) }
    let origin = try await prepareBacktrack(to: found, in: history)
    let step = await backtrackPreparation.current?()
    let isApplied = Guarded(false)
    let left: ArchivePosition?
    do throws(ClusterError) {
      left = try await serialized("a backtrack") { [origin] () async throws(ClusterError) in
        try await holdingClients { () async throws(ClusterError) in
          try await restart(on: origin, after: step, isApplied: isApplied)
        }
      }
    } catch {
      // Release the hold only if the backtrack was refused before it changed the volume. After any other failure, the
      // volume may already inherit pages from the commit that the hold keeps.
      if case .refused = error, !isApplied.withLock({ $0 }),
        let problem = await Self.releaseHold(of: origin, in: history, archiving.places)
      {
        throw BackupError(.cluster, "\(error); \(problem)")
      }
      throw BackupError(.cluster, "\(error)")
    }
    let from = try await history.resolve(.latest, head: left, needsAllParts: false)
    let report = BacktrackReport(to: found.described, from: from.described)
    log.add(.backup(.backtracked(to: report.to, from: report.from)))
    return report
  }
  /// Checks and holds the target of a backtrack, and writes a base backup from which the backtrack can be undone.
  ///
  /// Without that base backup, the current state needs the same objects as the target. The loss of one of them during
  /// the copy would then prevent both the completion and the undo.
  private nonisolated func prepareBacktrack(to target: ArchivedPoint, in history: BackupHistory)
    async throws(BackupError) -> VolumeOrigin
  {
    let (first, places) = (try await checkBacktrack(to: target, in: history), archiving.places)
    // The new base backup could otherwise let the target expire. If this hold cannot be released, it expires.
    let temporary = try await history.origin(
      at: target, for: "a backtrack of \(identifier)", isCopied: true,
      expires: SystemClock.wallClock + Duration.days(1).nanoseconds, places)
    showProgress("writing a base backup from which the backtrack can be undone")
    do throws(BackupError) { try await host.writeBaseBackup(isFull: false) } catch {
      let message = "no base backup precedes the backtrack, so damage to its target could prevent an undo: \(error)"
      post(.backupWarning, message)
    }
    do throws(BackupError) {
      let checked = try await checkBacktrack(to: target, in: history, after: first)
      var origin = try await history.backtrackOrigin(at: target, of: identifier, places)
      origin.left = checked
      _ = await Self.releaseHold(of: temporary, in: history, places)
      return origin
    } catch {
      _ = await Self.releaseHold(of: temporary, in: history, places)
      throw error
    }
  }
  /// Reads the pages that a backtrack needs from the backup, while clients continue to work.
  ///
  /// The pages that change meanwhile are read in a second round, so that few remain for the time in which clients wait.
  ///
  /// - Returns: The position up to which the changed pages have been read.
  private nonisolated func checkBacktrack(
    to target: ArchivedPoint, in history: BackupHistory, after earlier: ArchivePosition? = nil
  ) async throws(BackupError) -> ArchivePosition {
    var (checked, failures): (ArchivePosition?, Set<String>) = (earlier, [])
    while true {
      let head = try await archive().head
      do throws(BackupError) {
        try await history.checkBacktrack(to: target.position, from: head, after: checked, archiving.places)
        if checked != nil { return head }
        checked = head
      } catch {
        guard error.code == .damaged, failures.insert(error.description).inserted, failures.count < 10 else {
          throw BackupError(
            error.code,
            "the backtrack needs pages that cannot be read from the backup, so nothing was changed; choose another "
              + "point, or read the intact data of this one with `borealis at`: \(error)")
        }
        try await host.repairBackup()
      }
    }
  }
  /// Terminates all engines, backtracks the volume to `origin`, and restarts the engines.
  ///
  /// It sets `isApplied` once the volume inherits from `origin`. The call can still throw `.refused` after that, if
  /// this host loses the writer assignment.
  ///
  /// - Returns: The archive position of the last commit before the backtrack.
  private func restart(on origin: VolumeOrigin, after step: BacktrackStep?, isApplied: Guarded<Bool>)
    async throws(ClusterError) -> ArchivePosition?
  {
    showProgress(nil)
    if hasWriter, volume?.hasWriteQuorum == true { try await step?() }
    guard hasWriter, volume?.hasWriteQuorum == true, let writer = members.first(where: { $0.role == .writer }) else {
      throw .refused("the cluster has no writer that can commit; `borealis status` shows why")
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
      let taken = try await openVolume(for: writer.capacity, .backtrack(to: origin))
      isApplied.withLock { $0 = true }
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

/// A read-only view of a cluster at a point in time.
///
/// The view ends when `close()` is called or the last reference to it is released.
public final class PastView: Sendable {
  private let cluster: Cluster
  /// The endpoint of the view's instance, which rejects writes with `.readOnly`.
  ///
  /// Keep a reference to the view for as long as you use the endpoint.
  public let endpoint: ClusterEndpoint

  init(_ cluster: Cluster) {
    self.cluster = cluster
    endpoint = cluster.instance(cluster.configuration.resolvedInstances.last?.identifier ?? "")
  }
  deinit { Task { [cluster] in await cluster.stop() } }

  /// Runs a statement and returns all its rows.
  public func rows(_ sql: String, _ parameters: any SQLConvertible...) async throws(SQLError) -> [SQLRow] {
    defer { withExtendedLifetime(self) {} }
    return try await endpoint.rows(sql, parameters: parameters)
  }
  /// Closes the view and releases its hold on the backup.
  public func close() async { await cluster.stop() }
}
