import BorealisCapacityScaler
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisInstanceHost
import BorealisSystem
import BorealisVolume

// Watching instances, and starting again what has ended.
extension Cluster {
  /// Ticks after which a former writer that does not answer is ended, whether it was seen to be fenced or not.
  static let abandonedTicksMax = 50
  /// What a check without an answer says against an instance, where nothing speaks for it.
  static let silenceOfCheck = 1 << patienceMax
  /// That is halved so often at most: 48 checks take half a minute, with the defaults.
  static let patienceMax = 4
  /// How long it counts that a writer was replaced for its silence.
  static let silenceRememberedNanoseconds: UInt64 = 120_000_000_000

  /// One round; false: the cluster has ended.
  func tick() -> Bool {
    guard !isStopped else { return false }
    for i in members.indices where members[i].state == .available && !members[i].isBeingChecked {
      guard let run = members[i].run else { continue }
      members[i].isBeingChecked = true
      let (generation, timeout) = (members[i].generation, configuration.healthChecks.timeoutMilliseconds)
      // The check ends within its time limit (contract 5 of ComputeEngine).
      Task { [weak self, host] in
        let begin = SystemClock.now
        let failure = await host.checkHealth(of: run, timeoutMilliseconds: timeout)
        await self?.checked(run.instance, generation, failure)
        if failure != nil { await self?.noteFailedCheck(begunAt: begin) }
      }
    }
    noteLag()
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
      members[i].silence = 0
      return
    }
    switch failure.code {
    case .fenced:
      // Not by this cluster: a writer that it replaces is no longer available.
      isTaken = true
      directory.setAvailable(name, false)
      fail(name, failure.detail)
      if hosts == nil { log.add(.volumeTaken) }
    case .terminated where members[i].role == .reader && writerToFollow == nil && (hosts != nil || isChanging):
      // A new writer ends the readers of the previous one, which is no failure of theirs.
      members[i].become(.changing)
      (members[i].needsStart, members[i].silence) = (true, 0)
      directory.setAvailable(name, false)
      log.add(.waiting(name.name, for: "the new writer"))
    case .terminated:
      // It has ended, whatever it left unanswered before: nothing has to be waited for.
      members[i].silence = 0
      fail(name, failure.detail)
    case .unresponsive, .cannotStart, .unusableStorage, .volume:
      members[i].silence += Cluster.silenceOfCheck >> patience(with: name)
      if members[i].silence / Cluster.silenceOfCheck >= configuration.healthChecks.failuresMax {
        members[i].givenUpAt = members[i].givenUpAt.suffix(Cluster.patienceMax - 1) + [SystemClock.wallClock]
        fail(name, failure.detail)
      }
    }
  }

  /// How often what a check without an answer says against an instance is halved.
  ///
  /// Seen from here a machine that has no time for anybody looks like an instance that hangs; but there a failover
  /// helps nobody, and the recovery that it takes makes matters worse: without this one followed the other until the
  /// machine had time again. Where n threads want each processor an answer takes n times as long. Each other instance
  /// that gives no answer at the moment speaks for the machine as well, and so does each writer that was replaced for
  /// its silence lately, or each time that this instance was started again for its own. Where there is nobody else to
  /// tell by, and to take over, it is halved twice.
  private func patience(with name: InstanceIdentifier) -> Int {
    let others = members.filter { $0.identifier != name && $0.state == .available }
    let silent = others.isEmpty ? 2 : others.count { $0.silence > 0 }
    let lately = SystemClock.wallClock &- Cluster.silenceRememberedNanoseconds
    let replaced = failovers.suffix(Cluster.patienceMax).count {
      $0.cause == .writerUnresponsive && $0.endpointMovedAt > lately
    }
    let restarted = members.first { $0.identifier == name }?.givenUpAt.count { $0 > lately } ?? 0
    return min(Cluster.patienceMax, max(silent, Int(SystemInfo.crowding().exponent)) + max(replaced, restarted))
  }

  /// An instance has failed: it leaves its endpoints at once.
  func fail(_ name: InstanceIdentifier, _ reason: String) {
    guard let i = members.firstIndex(where: { $0.identifier == name }), members[i].state != .failed else { return }
    members[i].become(.failed)
    members[i].retryAt = .zero
    endIdleness()
    directory.setAvailable(name, false)
    log.add(.instanceFailed(name, members[i].role, reason: reason))
    guard members[i].role == .writer else { return }
    // They need the writer.
    cancelJoins()
    if !isChanging, !isTaken { Task { [weak self] in try? await self?.replaceWriter() } }
  }

  private func restartFailed(_ now: Instant) {
    if let writer = members.first(where: { $0.role == .writer }), writer.state == .failed {
      // Readers can be started when there is a writer to follow.
      if !isChanging, !isTaken, now >= nextFailover { Task { [weak self] in try? await self?.replaceWriter() } }
      return
    }
    joinReaders(isRestarting: true)
  }

  /// Ends former writers that were out of reach, once they cannot do harm or have had their time.
  private func endAbandoned() {
    for i in abandoned.indices { abandoned[i].ticks += 1 }
    for entry in abandoned where entry.ticks > Cluster.abandonedTicksMax { host.terminate(entry.run) }
    abandoned.removeAll { $0.ticks > Cluster.abandonedTicksMax }
  }
}
