import BorealisClusterModel
import BorealisComputeEngine
import BorealisInstanceHost
import BorealisSystem

// These methods restart the engine of one instance without a failover.
extension Cluster {
  /// Restarts an instance gracefully in its current role, and returns when it accepts connections again.
  ///
  /// If the cluster is paused, the call just resumes it, because resuming already starts all engines again.
  public func reboot(_ name: InstanceIdentifier) async throws(ClusterError) {
    _ = try index(of: name)
    let wasPaused = isPaused
    try await serialized("the reboot of \(name)") { () async throws(ClusterError) in
      let member = members[try index(of: name)]
      // Outside of a reboot, `isHeld` is set only to keep the instances of a zone that is down from starting.
      guard !member.isHeld else { throw .refused("the zone of '\(name)' is down; restore the zone first") }
      guard !wasPaused else { return }
      if member.role == .writer { try await rebootWriter(member) } else { await rebootReader(member) }
    }
    try await waitUntilAvailable(name)
    post(.instanceRebooted, "\(name) was rebooted", fields: [.instance: name.name])
  }

  private func rebootWriter(_ writer: Member) async throws(ClusterError) {
    try await checkWriterCanRestart()
    try await prepareStop(of: writer)
    try await holdingClients { () async throws(ClusterError) in
      await stopWriter(writer)
      try await restartWriter(writer.identifier, after: "a reboot")
    }
  }
  /// Throws if the installed version of the engine would not start a writer here, so that the running one must stay.
  func checkWriterCanRestart() async throws(ClusterError) {
    guard let versioned = engine.unwrapped(as: (any MinorVersionedEngine).self),
      let obstacle = await onThread({ [identifier] in versioned.obstacleToRestart(of: identifier) })
    else { return }
    throw .refused("the writer keeps running, because a new one would not start on this machine: \(obstacle)")
  }
  func prepareStop(of writer: Member) async throws(ClusterError) {
    guard writer.state == .available, !isFenced, hosts?.isAssigned != false, volume?.hasWriteQuorum == true else {
      throw .refused("the cluster has no writer that can commit; `borealis status` shows why")
    }
    await perform(.prepareHandover, on: writer)
  }
  func stopWriter(_ writer: Member) async {
    change(writer.identifier) { $0.become(.changing) }
    cancelJoins()
    await stopEngine(of: writer)
  }
  func restartWriter(_ name: InstanceIdentifier, after cause: String) async throws(ClusterError) {
    do throws(ClusterError) { _ = try await promote(name, isRestart: true) } catch {
      hasVolume = false
      fail(name, "it could not be started after \(cause): \(error)")
      throw error
    }
    publish(name)
    log.add(.instanceStarted(name, .writer))
    joinReaders()
  }
  private func rebootReader(_ reader: Member) async {
    let name = reader.identifier
    // `isHeld` prevents an automatic restart while the old engine is still stopping.
    change(name) { $0.isHeld = true }
    await endJoin(name)
    await holdingClients(readersOnly: true) {
      change(name) { $0.become(.changing) }
      await stopEngine(of: members.first { $0.identifier == name } ?? reader)
    }
    change(name) { ($0.isHeld, $0.needsStart) = (false, true) }
    joinReaders()
  }
  private func stopEngine(of member: Member) async {
    directory.drain(member.identifier)
    await directory.awaitRouters()
    await perform(.drain(milliseconds: configuration.healthChecks.drainMilliseconds), on: member)
    await perform(.stop, on: member)
    publish(member.identifier)
    await directory.awaitRouters()
  }
  private func waitUntilAvailable(_ name: InstanceIdentifier) async throws(ClusterError) {
    let deadline = ContinuousClock.now + .seconds(600)
    while !isStopped {
      let state = members[try index(of: name)].state
      if state == .available || state == .paused { return }
      guard state != .failed, .now < deadline, (try? await Task.sleep(for: .milliseconds(50))) != nil else {
        throw .refused("'\(name)' has not started again, and the cluster keeps trying; `borealis events` shows why")
      }
    }
    throw .stopped
  }
}
