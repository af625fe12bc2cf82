import BorealisCapacityScaler
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisInstanceHost
import BorealisSystem
import BorealisVolume

// Checks the health of the instances, and restarts those that have failed.
//
// A *tick* is one round of checks. Each missed check adds a weight to the instance's *failure score*, and a successful
// one resets it. The instance has failed when the score reaches `HealthChecks.failuresMax` full weights.
extension Cluster {
  /// The number of ticks after which a writer that was replaced for being unresponsive is terminated.
  static let abandonedTicksMax = 50
  /// The full weight that one missed health check adds to an instance's failure score.
  static let missedCheckWeight = 1 << halvingsMax
  /// The maximum number of times that signs of an overloaded machine halve the weight (see `weightHalvings`).
  ///
  /// With the default settings, a failure then takes 48 missed checks, or half a minute.
  static let halvingsMax = 4
  /// The time for which the replacement or restart of an unresponsive instance reduces the weight of missed checks.
  static let overloadWindowNanoseconds: UInt64 = 120_000_000_000

  /// Runs one round of health checks and restarts, and returns false if the cluster has stopped.
  func tick() -> Bool {
    guard !isStopped else { return false }
    for i in members.indices where members[i].state == .available && !members[i].isBeingChecked {
      guard let run = members[i].run else { continue }
      members[i].isBeingChecked = true
      let (generation, timeout) = (members[i].generation, configuration.healthChecks.timeoutMilliseconds)
      // `ComputeEngine` requires a check to return within its timeout, so this task needs no timeout of its own.
      Task { [weak self, host] in
        let begin = SystemClock.now
        let failure = await host.checkHealth(of: run, timeoutMilliseconds: timeout)
        await self?.checked(run.instance, generation, failure)
        if failure != nil { await self?.noteFailedCheck(begunAt: begin) }
      }
    }
    noteLag()
    noteDifferences()
    noteWarming()
    noteWaitingCommits()
    restartReadersInTurn()
    endAbandoned()
    restartFailed(SystemClock.now)
    return true
  }

  private func checked(_ name: InstanceIdentifier, _ generation: UInt64, _ failure: EngineError?) {
    guard let i = members.firstIndex(where: { $0.identifier == name }), members[i].generation == generation else {
      return
    }
    members[i].isBeingChecked = false
    guard members[i].state == .available, !isStopped else { return }
    guard let failure else {
      members[i].lastSeen = SystemClock.wallClock
      members[i].failureScore = 0
      return
    }
    switch failure.code {
    case .fenced:
      // Another process has fenced the writer. A failover in this process would have changed the writer's state from
      // `.available` before fencing it, and the guard above would have returned.
      isFenced = true
      directory.setAvailable(name, false)
      fail(name, failure.detail)
      if hosts == nil { log.add(.volumeTaken) }
    case .terminated where members[i].role == .reader && writerToFollow == nil && (hosts != nil || isChanging):
      // The writer is being replaced, which terminates its readers, so this does not count as a failure.
      members[i].become(.changing)
      (members[i].needsStart, members[i].failureScore) = (true, 0)
      directory.setAvailable(name, false)
      log.add(.waiting(name.name, for: "the new writer"))
    case .terminated:
      // A failover assumes that an instance with a failure score above zero may still be running. This instance has
      // certainly terminated, so its score is cleared.
      members[i].failureScore = 0
      fail(name, failure.detail)
    case .unresponsive, .cannotStart, .unusableStorage, .volume:
      members[i].failureScore += Cluster.missedCheckWeight >> weightHalvings(with: name)
      if members[i].failureScore / Cluster.missedCheckWeight >= configuration.healthChecks.failuresMax {
        members[i].unresponsiveAt = members[i].unresponsiveAt.suffix(Cluster.halvingsMax - 1) + [SystemClock.wallClock]
        fail(name, failure.detail)
      }
    }
  }

  /// Returns how many times the weight of an instance's missed health check is halved.
  ///
  /// An overloaded machine causes missed checks just as a hung instance does. A failover does not help in that case,
  /// and its recovery adds load, so failovers would repeat until the overload ends. These signs of overload therefore
  /// reduce the weight:
  ///
  /// - The machine has n runnable threads per processor, so that a response takes n times as long. The weight is
  ///   divided by about n.
  /// - Other instances are missing checks too. Each such instance halves the weight once. If no other instance is
  ///   available, this sign cannot be observed and no reader could take over, so the weight is halved at least twice.
  /// - Writers were recently replaced, or this instance was recently restarted, for being unresponsive.
  private func weightHalvings(with name: InstanceIdentifier) -> Int {
    let others = members.filter { $0.identifier != name && $0.state == .available }
    let silent = others.isEmpty ? 2 : others.count { $0.failureScore > 0 }
    let windowStart = SystemClock.wallClock &- Cluster.overloadWindowNanoseconds
    let replaced = failovers.suffix(Cluster.halvingsMax).count {
      $0.cause == .writerUnresponsive && $0.endpointMovedAt > windowStart
    }
    let restarted = members.first { $0.identifier == name }?.unresponsiveAt.count { $0 > windowStart } ?? 0
    return min(
      Cluster.halvingsMax,
      max(silent, Int(SystemInfo.runnableThreadsPerProcessor().exponent)) + max(replaced, restarted))
  }

  /// Marks an instance as failed, removes it from the endpoints, and starts a failover if it is the writer.
  func fail(_ name: InstanceIdentifier, _ reason: String) {
    guard let i = members.firstIndex(where: { $0.identifier == name }), members[i].state != .failed else { return }
    members[i].become(.failed)
    members[i].retryAt = .zero
    endIdleness()
    directory.setAvailable(name, false)
    log.add(.instanceFailed(name, members[i].role, reason: reason))
    guard members[i].role == .writer else { return }
    // Readers cannot attach without a writer.
    cancelJoins()
    // `replaceWriter` posts its failure as an event, and `restartFailed` calls it again on a later tick.
    if !isChanging, !isFenced { Task { [weak self] in try? await self?.replaceWriter() } }
  }

  private func restartFailed(_ now: Instant) {
    if let writer = members.first(where: { $0.role == .writer }), writer.state == .failed {
      // Readers can be restarted only when there is a writer to follow.
      if !isChanging, !isFenced, now >= nextFailover { Task { [weak self] in try? await self?.replaceWriter() } }
      return
    }
    joinReaders(isRestarting: true)
  }

  /// Terminates the unreachable former writers that were replaced more than `abandonedTicksMax` ticks ago.
  private func endAbandoned() {
    for i in abandoned.indices { abandoned[i].ticks += 1 }
    for entry in abandoned where entry.ticks > Cluster.abandonedTicksMax { host.terminate(entry.run) }
    abandoned.removeAll { $0.ticks > Cluster.abandonedTicksMax }
  }
}
