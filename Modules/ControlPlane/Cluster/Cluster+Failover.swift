import BorealisCapacityScaler
import BorealisCore
public import BorealisClusterModel
import BorealisComputeEngine
import BorealisInstanceHost
import BorealisSystem
import BorealisVolume

extension Cluster {
  /// Promotes a reader in a planned failover.
  ///
  /// The writer first does the work that would delay its successor, such as a PostgreSQL checkpoint, while it still
  /// serves clients. Open transactions then get a limited time to finish. No acknowledged commit is lost. If a failed
  /// writer is already being replaced, the method waits for that failover and returns its report.
  ///
  /// The method returns when the new writer accepts connections. Readers reattach in the background, and no endpoint
  /// routes to a reader until it has done so.
  ///
  /// - Parameter target: The reader to promote, or nil for the one that an automatic failover would choose.
  /// - Returns: The old and the new writer, and the time of each step.
  /// - Throws: `.refused` if no reader can be promoted or the storage nodes lack a write quorum, and `.notFound` if
  ///   `target` does not exist.
  @discardableResult
  public func failover(to target: InstanceIdentifier? = nil) async throws(ClusterError) -> FailoverReport {
    try await resume()
    let askedAt = SystemClock.wallClock
    let old = members.first { $0.role == .writer }
    if old?.state == .available {
      try checkSuccessor(target)
      try await checkWriterCanRestart()
      // `prepareHandover` may take long to write a checkpoint. It runs outside `serialized`, so that other changes of
      // the cluster can run meanwhile, including the replacement of a failed writer.
      if let old {
        _ = activities.begin(old.identifier, "its last changes to be written before the failover")
        await perform(.prepareHandover, on: old)
        activities.end(old.identifier)
      }
    }
    return try await serialized("a planned failover") { () async throws(ClusterError) in
      let now = members.first { $0.role == .writer }?.identifier
      // If another failover has replaced the writer meanwhile and satisfies this request, return its report.
      if now != old?.identifier, target == nil || target == now, let report = failovers.last { return report }
      try checkSuccessor(target)
      return try await holdingClients { () async throws(ClusterError) in
        try await moveWriter(.planned, to: target, failedAt: askedAt, detectedAt: SystemClock.wallClock)
      }
    }
  }
  private func checkSuccessor(_ target: InstanceIdentifier?) throws(ClusterError) {
    if hosts?.isAssigned == false {
      throw .refused("the writer is on another host; use `ClusterHost.failover` to move it")
    }
    if isFenced { throw .refused("another writer has opened the volume; restart the cluster to take it back") }
    // No successor could start without a write quorum, whereas the current writer can still serve reads.
    if let volume, !volume.hasWriteQuorum {
      throw .refused(
        "too few storage nodes are running for a new writer to start; `borealis status` shows which are down")
    }
    if let target {
      let i = try index(of: target)
      guard members[i].role == .reader else { throw .refused("'\(target)' is already the writer") }
      guard candidates.contains(target) else { throw .refused("'\(target)' is \(members[i].state.rawValue)") }
    } else if candidates.isEmpty {
      throw .refused("there is no reader to promote; add one first")
    }
  }

  /// Replaces a writer that has failed, unless that was done meanwhile.
  func replaceWriter() async throws(ClusterError) {
    try await serialized("the replacement of the writer") { () async throws(ClusterError) in
      guard let old = members.first(where: { $0.role == .writer }), old.state == .failed, !isFenced else { return }
      guard hosts?.isAssigned != false else { return }
      let cause: FailoverReport.Cause =
        old.isHeld ? .zoneLost : old.failureScore > 0 ? .writerUnresponsive : .writerEnded
      _ = try await moveWriter(cause, to: nil, failedAt: old.lastSeen, detectedAt: SystemClock.wallClock)
    }
  }

  /// The readers that can be promoted, in order of preference; those that are attached to the writer come first.
  var candidates: [InstanceIdentifier] {
    let able = members.filter { member in
      guard member.role == .reader, !member.isHeld else { return false }
      return member.state == .available || member.state == .changing && member.run != nil
    }
    // A reader ranks last if its engine would have to be started for the promotion. That is the case if the engine is
    // not running, or if the promotion would interrupt it while it is attaching to the writer.
    func distance(_ member: Member) -> Int {
      if member.state == .available { return 0 }
      return member.needsStart || joins[member.identifier] != nil ? 2 : 1
    }
    return (0...2).flatMap { rank in
      FailoverChoice.order(able.filter { distance($0) == rank }.map(\.candidate)).map(\.instance)
    }
  }

  private func moveWriter(
    _ cause: FailoverReport.Cause, to target: InstanceIdentifier?, failedAt: UInt64, detectedAt: UInt64
  ) async throws(ClusterError) -> FailoverReport {
    guard let old = members.first(where: { $0.role == .writer }) else { throw .refused("the cluster has no writer") }
    let oldEpoch = lastEpoch
    // Update the endpoints before posting the event, so that subscribers such as routers see the change.
    if cause == .planned { directory.drain(old.identifier) } else { directory.setAvailable(old.identifier, false) }
    // Keep new clients away from the successor too. AWS's database drivers connect to every instance when they lose the
    // writer, and the promotion would close that new connection.
    let successor = cause == .planned ? target ?? candidates.first : nil
    if let successor { directory.drain(successor) }
    log.add(.failoverBegan(cause, from: old.identifier))
    if cause == .planned {
      await handOver(old)
    } else if old.failureScore > 0, let run = old.run {
      // The writer has missed health checks, but may still be running. It is terminated later; until then, only the new
      // volume epoch prevents it from committing.
      abandoned.append((run, 0))
    } else {
      terminate(old)
    }
    var tried: [InstanceIdentifier] = []
    while true {
      let next = target ?? candidates.first { !tried.contains($0) } ?? old.identifier
      do throws(ClusterError) {
        let fencedAt = try await promote(next, isRestart: next == old.identifier)
        var report = FailoverReport(
          cause: cause, oldWriter: old.identifier.name, newWriter: next.name, oldEpoch: oldEpoch, newEpoch: lastEpoch,
          failedAt: failedAt, detectedAt: detectedAt, fencedAt: fencedAt, promotedAt: SystemClock.wallClock,
          endpointMovedAt: 0)
        if next != old.identifier {
          change(old.identifier) { $0.role = .reader }
          publish(old.identifier)
        }
        publish(next)
        report.endpointMovedAt = SystemClock.wallClock
        failovers.append(report)
        log.add(.failoverCompleted(report))
        joinReaders()
        return report
      } catch {
        if isStopped { throw .stopped }
        tried.append(next)
        // After an engine error, another candidate may succeed. A storage error would affect all of them.
        if case .engine = error, next != old.identifier, target == nil { continue }
        if let successor { publish(successor) }
        log.add(.failoverStalled(reason: "\(error)"))
        hosts?.hasFailed = true
        change(old.identifier) { $0.state = .failed }
        nextFailover = SystemClock.now.advanced(byMilliseconds: 500)
        throw error
      }
    }
  }

  /// Lets the open transactions of a writer finish, and detaches it from the volume.
  ///
  /// The caller must already have stopped routing new connections to that writer.
  func handOver(_ old: Member) async {
    change(old.identifier) { $0.state = .changing }
    // There is no point in attaching readers to the outgoing writer.
    cancelJoins()
    activities.change = "a failover from \(old.identifier), whose transactions are finishing"
    let isDrained = await perform(.drain(milliseconds: configuration.healthChecks.drainMilliseconds), on: old)
    directory.setAvailable(old.identifier, false)
    log.add(.instanceDrained(old.identifier, isEmpty: isDrained))
    await perform(.finishHandover(milliseconds: configuration.healthChecks.drainMilliseconds), on: old)
  }

  /// Makes an instance the writer, and returns the time at which the old writer was fenced, in nanoseconds since 1970.
  func promote(_ name: InstanceIdentifier, isRestart: Bool) async throws(ClusterError) -> UInt64 {
    await endJoin(name)
    let before = members[try index(of: name)].capacity
    // The new writer inherits the load, so it starts with at least the old writer's capacity, within its own bounds.
    if let old = members.first(where: { $0.role == .writer })?.capacity, !isRestart {
      change(name) { $0.capacity = $0.scaler.bounds.nearest(to: max($0.capacity, old)) }
    }
    let i = try index(of: name)
    let member = members[i]
    // Terminate a writer before restarting it. An unresponsive one is in `abandoned`, and is terminated later.
    if isRestart, !abandoned.contains(where: { $0.run == member.run }) { terminate(member) }
    // The new volume epoch makes storage reject this reader's requests. In the state `changing`, the health checks that
    // fail because of that are ignored.
    if !isRestart { change(name) { $0.state = .changing } }
    let epoch = try await openVolume(for: member, isRestart: isRestart)
    let fencedAt = SystemClock.wallClock
    _ = withdrawReaders()
    for i in members.indices where members[i].role == .reader && members[i].state == .available {
      members[i].become(.changing)
    }
    change(name) { $0.become(isRestart ? .failed : .changing) }
    activities.change = "a failover to \(name), which is being promoted"
    defer { activities.end(name) }
    do throws(ClusterError) {
      if !isRestart, member.needsStart { terminate(member) }
      let run = try await makeWriter(member, at: epoch, from: isRestart || member.needsStart ? nil : member.run)
      change(name) { $0.begin(run, as: .writer) }
      hosts?.hasFailed = false
      if member.capacity != before { await resize(name) }
    } catch {
      hasVolume = false
      if case .engine(let failure) = error, failure.code == .terminated, !isRestart, !member.needsStart, !isStopped {
        // The reader's engine had terminated before a health check noticed. The reader is still a valid candidate, so
        // retry with a new engine. The retry starts from the beginning, because the failed promotion closed the volume.
        change(name) { $0.needsStart = true }
        return try await promote(name, isRestart: false)
      }
      fail(name, "it could not be promoted: \(error)")
      throw error
    }
    return fencedAt
  }
  /// Opens the volume for the next writer, and removes the previous writer's readers from the endpoints.
  private func openVolume(for next: Member, isRestart: Bool) async throws(ClusterError) -> VolumeEpoch {
    activities.change = "a failover to \(next.identifier), for which the volume is being recovered"
    // Recovery makes storage reject the requests of the current readers, so they normally leave the endpoints first.
    // Without a write quorum, recovery can wait indefinitely, so in that case the readers stay in the endpoints and
    // keep serving from their caches.
    let withdrawn = host.volume?.hasWriteQuorum == true ? withdrawReaders() : []
    // In a multi-host cluster, the volume may not exist yet: the first host that is assigned the writer creates it.
    let mode: VolumeOpenMode = hosts == nil ? .open : .openOrCreate
    do throws(ClusterError) { return try await openVolume(for: next.capacity, mode).epoch } catch {
      // The readers keep their role and return to the endpoints.
      if !isRestart { change(next.identifier) { $0.become(next.state) } }
      for name in withdrawn { publish(name) }
      throw error
    }
  }

  /// Modifies the cluster's record of an instance, unless the instance has been removed.
  func change(_ name: InstanceIdentifier, _ body: (inout Member) -> Void) {
    if let i = members.firstIndex(where: { $0.identifier == name }) { body(&members[i]) }
  }
}
