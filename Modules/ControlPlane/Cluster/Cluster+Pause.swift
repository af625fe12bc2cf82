import BorealisBackup
import BorealisCapacityScaler
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisInstanceHost
import BorealisSystem

// When all scalers return a capacity of 0, the cluster stops its engines, and restarts them for the next client.
//
// The volume stays open with the minimum cache, so repair and backup continue, and resuming only has to start an
// engine.
extension Cluster {
  /// Whether the instances were stopped because they were idle; the next connection resumes the cluster.
  public var isPaused: Bool { members.contains { $0.state == .paused } }
  /// Whether the cluster is pausing, paused or resuming; reading it does not wait for the actor.
  package nonisolated var isDormant: Bool { directory.isDormant }

  /// Resumes a paused cluster and returns when its writer accepts connections.
  ///
  /// A client that connects has the same effect.
  public func resume() async throws(ClusterError) {
    directory.noteWanted()
    guard directory.isDormant else { return }
    // The body is empty, because `serialized` itself resumes a paused cluster before it runs a change.
    try await serialized("the resumption of the cluster") {}
  }
  /// Records a use of the cluster, which delays a pause.
  ///
  /// A router calls this for connections that the kernel forwards directly to a server, which the cluster cannot see.
  package nonisolated func noteClient() { directory.noteWanted() }
  /// Registers a router's callback, which runs when instances leave the endpoints, for example before a pause.
  ///
  /// The callback must not return until its router sends clients only to the current targets of the endpoints.
  package nonisolated func whenTargetsAreRemoved(_ follow: @escaping @Sendable () async -> Void) {
    directory.addRouter(follow)
  }

  /// Calls the archiver, and calls it once more if a pause has interrupted it by reopening the volume.
  nonisolated func retryingAfterPause<Value>(_ call: () async throws(BackupError) -> Value) async throws(BackupError)
    -> Value
  {
    do { return try await call() } catch {
      guard error.code == .cluster, isDormant else { throw error }
      // The wait is limited, because the caller may itself be the change that is in progress.
      for _ in 0..<600 {
        guard await isChanging else { break }
        guard (try? await Task.sleep(for: .milliseconds(100))) != nil else { throw error }
      }
      return try await call()
    }
  }

  /// Stops all engines, unless the cluster has clients or has been used since `moment`.
  func pause(unusedSince moment: Instant) async throws(ClusterError) {
    try await serialized("the pausing of the cluster", waking: false) {
      // The error only says that this kind of deployment cannot pause, in which case the cluster keeps running.
      guard (try? Feature.pause.check(engine: engine.name, layout)) != nil else { return }
      guard members.allSatisfy({ $0.state == .available }), volume?.hasWriteQuorum == true else { return }
      // A client can still connect after this check, so `hasClients` is called again once routing has stopped. Checking
      // first avoids stopping the routing for a cluster that is in use.
      guard await !hasClients(members) else { return directory.noteWanted() }
      // A cluster that could not resume keeps running, and its status says why.
      guard (try? await checkWriterCanRestart()) != nil else { return directory.noteWanted() }
      guard await prepareEngines() else { return directory.noteWanted() }
      await readMeters()
      guard members.allSatisfy({ $0.state == .available }), directory.becomeDormant(unusedSince: moment) else { return }
      for i in members.indices { members[i].become(.changing) }
      await directory.awaitRouters()
      guard await !hasClients(members), directory.wantedAt <= moment, !isStopped else { return await stayAwake() }
      await endEngines()
    }
  }
  func hasClients(_ asked: [Member]) async -> Bool {
    for member in asked {
      if clients(of: member) > 0 { return true }
      if let run = member.run, await host.hasOtherClients(run) { return true }
    }
    return false
  }
  /// Makes the engines run a checkpoint while clients can still connect, so that the shutdown itself is short.
  ///
  /// It returns false if a checkpoint has not finished, in which case the pause must be postponed.
  private func prepareEngines() async -> Bool {
    for member in members {
      guard let engine = member.run.flatMap(host.engine)?.pausable, await !engine.preparePause() else { continue }
      post(
        .pausePostponed, "the pause was postponed because the checkpoint of \(member.identifier) has not finished",
        fields: [.instance: member.identifier.name])
      return false
    }
    return true
  }
  private func stayAwake() async {
    for i in members.indices where members[i].state == .changing { members[i].become(.available) }
    for member in members { publish(member.identifier) }
    directory.endDormancy()
    await directory.awaitRouters()
  }
  private func endEngines() async {
    await withTaskGroup(of: Void.self) { [host] group in
      for run in members.compactMap(\.run) {
        group.addTask {
          // `.stop` kills a server whose shutdown takes too long. A pause is not urgent, so first let the server shut
          // down cleanly.
          await host.engine(of: run)?.pausable?.pause { await self.hasWaitingChanges }
          await host.perform(.stop, on: run)
        }
      }
    }
    count(until: SystemClock.now)
    for i in members.indices {
      members[i].become(.paused)
      (members[i].capacity, members[i].needsStart) = (InstanceCapacity(acu: 0), true)
      publish(members[i].identifier)
    }
    hasVolume = false
    // The writer's engine has closed the volume, so reopen it for repair and backup. If that fails, resuming opens the
    // volume, and reports the error if it persists.
    if !isStopped { _ = try? await openVolume(for: InstanceCapacity(acu: 0)) }
    await onThread { HeapMemory.giveBack() }
    log.add(.paused)
  }

  /// Starts the writer of a paused cluster and attaches the readers; the caller must be inside `serialized`.
  func wakeWriter() async throws(ClusterError) {
    let begin = SystemClock.now
    count(until: begin)
    for i in members.indices {
      members[i].become(.changing)
      members[i].capacity = max(members[i].scaler.initial, members[i].scaler.bounds.nearest(to: .leastRunning))
    }
    guard let writer = members.first(where: { $0.role == .writer }) else { return }
    defer {
      activities.end(writer.identifier)
      directory.endDormancy()
    }
    do throws(ClusterError) {
      if writer.isHeld { throw .refused("its zone is down") }
      if volume?.isFenced == true {
        isFenced = true
        log.add(.volumeTaken)
        throw .refused("another writer has opened the volume")
      }
      let epoch =
        if let volume, !volume.hasEnded { volume.epoch } else { try await openVolume(for: writer.capacity).epoch }
      let run = try await makeWriter(writer, at: epoch, from: nil)
      change(writer.identifier) { $0.begin(run, as: .writer) }
    } catch {
      // Marking the writer as failed starts a failover, which promotes a reader or restarts this instance.
      hasVolume = false
      fail(writer.identifier, "it could not be resumed: \(error)")
      throw error
    }
    if members.contains(where: { $0.role == .reader && !$0.isHeld }) { directory.expectReaders() }
    publish(writer.identifier)
    log.add(.resumed(milliseconds: SystemClock.now.nanoseconds(since: begin) / 1_000_000))
    joinReaders()
  }
}
