import Borealis
import BorealisGlobal
import BorealisLeadership
import BorealisSystem

/// Runs the `RoleController` of a host, of a Region, or of a host that is part of a Region, and performs its actions.
///
/// Each call of `reconcile` collects the controller's inputs, starts the action that it returns, and updates the
/// endpoints and the next report. In a Region, a `Replicator` sends or applies the log while the volume is open.
actor RoleDriver {
  /// The intervals between calls of `reconcile` during a role change and at other times, in milliseconds.
  private static let (changing, idle): (UInt64, UInt64) = (25, 1000)

  let cluster: Cluster
  private(set) var host: ClusterHost?
  private(set) var region: RegionHost?
  private(set) var controller: RoleController
  /// Why the last action of the controller, or the last change of the Region's `GlobalRecord`, has failed.
  var failure: String?
  var routing = Routing()
  var membership = RegionMembership()
  var versions: HostVersions = HostVersions(now: SystemClock.now)
  private var lacksStore = false
  private var rules: HostRules
  private let rounds = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))

  /// Creates the driver of the host `name`, or of the Region `name` if that runs in one process.
  init(_ cluster: Cluster, name: String, mode: HostMode = .cluster) {
    (self.cluster, controller, rules) = (cluster, RoleController(host: name), HostRules(host: name, mode: mode))
  }

  /// Schedules a call of `reconcile` because an input has changed; it does not block.
  nonisolated func wake() { rounds.continuation.yield() }
  /// Runs until its task is canceled.
  func run(host: ClusterHost?, region: RegionHost?) async {
    (self.host, self.region) = (host, region)
    await cluster.setRoleCheck { [weak self] isOpen in
      guard let self else { return "the cluster has stopped" }
      return await self.objection(isOpen: isOpen)
    }
    let events = Task { [events = cluster.events] in for await _ in events { wake() } }
    var timer: Task<Void, Never>?
    wake()
    for await _ in rounds.stream where !Task.isCancelled {
      timer?.cancel()
      await reconcile()
      let pause = controller.isSettled && membership.isSettled ? Self.idle : Self.changing
      timer = Task { if (try? await Task.sleep(for: .milliseconds(pause))) != nil { wake() } }
    }
    events.cancel()
    timer?.cancel()
    (self.host, self.region) = (nil, nil)
  }

  private func reconcile() async {
    let writerState = await cluster.writerState
    let (now, hasOlderDuplicate) = (SystemClock.now, host?.hasOlderDuplicate == true)
    var inputs = RoleController.Inputs(region.map { WriterAssignment(term: 1, host: $0.name) })
    if let host {
      let (detector, lease) = host.state.withLock { state in
        host.watch.feed(&state.detector, except: host.name, now: now)
        return (state.detector, state.lease)
      }
      let waited: Bool = rules.waitsSince != nil
      inputs = rules.inputs(detector, lease, isEligible: !hasOlderDuplicate && host.keys != nil, now: now)
      if !waited, rules.waitsSince != nil {
        cluster.post(.hosts("the writer lease has expired, so clients wait until it is renewed", .warning))
      } else if waited, rules.waitsSince == nil {
        cluster.post(.hosts("clients no longer wait for the writer lease", .info))
      }
    }
    let others = host.map { host in host.watch.hosts.filter { $0.report.state.name != host.name } } ?? []
    let holder = others.first { other in
      other.report.state.name == inputs.assignment?.host && now.nanoseconds(since: other.at) < FailureDetector.silence
        && host?.link.rpc.transport.isListening(other.peer) == true
    }
    (inputs.hasWriter, inputs.hasFailed) = (writerState.writer != nil, writerState.hasFailed)
    inputs.hasWriterElsewhere = holder?.report.writer != nil
    shareVersions(among: others, inputs, now)
    var isFenced = false
    if let region {
      inputs.region = observe(region)
      // The replicator sometimes reopens the volume itself. That fences the previous epoch, but is not a failure.
      // `isReopening` is checked twice, because the replicator's thread may begin to reopen after the first check.
      if controller.state == .holding, !region.replicator.isReopening {
        let (volume, view) = (cluster.openedVolume, region.replicator.view)
        isFenced = volume?.isFenced == true && !region.replicator.isReopening && volume === cluster.openedVolume
        inputs.hasFailed = isFenced || view.epoch == nil && view.problem != nil
        inputs.isOpen = volume?.hasEnded == false || isFenced
      }
    }
    if let action = controller.step(inputs, now: now) { await begin(action) }
    if let region { maintain(region, isFenced: isFenced) }
    if controller.duty == .writes, !membership.isRetrying { note(failure: nil) }
    let isCutOff: Bool = rules.clients == .cutOff
    offer(others, isCutOff ? nil : inputs.assignment, isCutOff: isCutOff, now)
    await follow(holder, now)
    report(writerState.writer, tier: writerState.tier)
  }

  // MARK: Actions

  private func begin(_ action: RoleController.Action) async {
    switch action {
    case .cancel: await cluster.beginDemotion(isOrderly: false)
    case .demote(let isGraceful):
      // Another change to the cluster may delay the demotion, but the endpoints must stop routing to the writer now.
      await cluster.beginDemotion(isOrderly: isGraceful)
      Task { await close(isGraceful: isGraceful, after: nil) }
    case .open, .promote:
      Task {
        do throws(ClusterError) {
          if action == .open { try await open() } else { try await promote() }
        } catch { return await close(isGraceful: false, after: error) }
        controller.finish(now: SystemClock.now)
        wake()
      }
    }
  }
  private func open() async throws(ClusterError) {
    precondition(controller.state == .opening, "the role controller decides when the volume is opened")
    try await findSecrets()
    try await cluster.openForFollowing()
    region?.replicator.wake()
  }
  private func promote() async throws(ClusterError) {
    precondition(controller.state == .promoting, "the role controller decides when the writer starts")
    let (assignment, detectedAt) = (controller.served, SystemClock.wallClock)
    let last = routing.lastWriter
    let hasEnded = last.map { host?.link.rpc.transport.isListening($0.peer) != true } ?? true
    if let region { await adopt(history: region.replicator.view.history) } else { try await findSecrets() }
    let (writer, fencedAt) = try await cluster.takeOver(assignment?.instance.map { InstanceIdentifier($0) })
    routing.lastWriter = nil
    guard let last, let epoch = await cluster.writerState.writer?.epoch else { return }
    let cause: FailoverReport.Cause =
      assignment?.predecessor != nil ? .planned : hasEnded ? .writerEnded : .writerUnresponsive
    let now = SystemClock.wallClock
    await cluster.note(
      FailoverReport(
        cause: cause, oldWriter: last.name, newWriter: writer.name, oldEpoch: UInt64(last.epoch),
        newEpoch: UInt64(epoch.value), failedAt: last.reportedAt,
        detectedAt: cause == .planned ? last.reportedAt : detectedAt,
        fencedAt: fencedAt, promotedAt: now, endpointMovedAt: now))
  }
  /// Stops the writer and closes the volume, for a demotion or after an action has failed.
  private func close(isGraceful: Bool, after error: ClusterError?) async {
    var kind: RoleController.Failure?
    if let error {
      if case .engine = error { kind = .engine } else { kind = lacksStore ? .store : .other }
      if controller.mayHold(under: controller.served) { note(failure: "\(error)") }
    }
    await cluster.demote(isOrderly: isGraceful)
    region?.gate.reset()
    // Discard the Region's cached role, because another host may change it before this one reopens the volume.
    if host != nil { region?.replicator.forget() }
    // The writer may have stopped because the Region is becoming a secondary. Commits that the new primary lacks are
    // then discarded, so the readers must stop serving them. The readers keep running if the writer has merely been
    // assigned to another host of this Region.
    if region != nil, host == nil || host?.assignment?.host == host?.name { await cluster.stopReaders() }
    controller.finish(failing: kind, now: SystemClock.now)
    wake()
  }
  /// Lets a primary Region write without having reached the others, and removes the wait from its report at once.
  func endWait(of region: RegionHost) {
    controller.confirm()
    report(region)
  }
  /// Records why the last action or change has failed, or that none has, and reports a new reason as an event.
  func note(failure new: String?) {
    if let new, new != failure, region?.rpc.isClosed != true {
      cluster.post(
        .hosts(region.map { "Region \($0.name): \(new)" } ?? "this host cannot start the writer yet: \(new)", .error))
    }
    failure = new
    host?.state.withLock { $0.writerFailure = new }
    if membership.logged.role.isEmpty, let new { region?.state.withLock { $0.refusal = new } }
  }

  /// Returns why the cluster must not take its next step toward running a writer, or nil if it may.
  ///
  /// That step is to start the writer if `isOpen` is true, and otherwise to open the volume.
  private func objection(isOpen: Bool) async -> String? {
    if let host, let keys = host.keys, !isOpen {
      let problem = await onThread { host.readAssignment(keys) }
      lacksStore = problem != nil
      if let problem { return problem }
      controller.noteStoreResponded()
      if let mismatch = host.regionMismatch { return mismatch }
    }
    // Wait until the replicator has read the Region's role and RPO in the new volume epoch. Until the volume was
    // opened, another host could have changed them.
    let deadline = SystemClock.now.advanced(byMilliseconds: 30_000)
    while controller.mayHold(under: host.map(\.assignment) ?? controller.served) {
      guard isOpen, let region else { return nil }
      let view = region.replicator.view
      if view.epoch == cluster.openedVolume?.epoch {
        return view.state?.isPrimary == true ? region.behindMessage(view.state) : "another Region is the primary"
      }
      region.replicator.wake()
      guard SystemClock.now < deadline, (try? await Task.sleep(for: .milliseconds(1))) != nil else {
        return view.problem ?? "the Region's role could not be read from the volume"
      }
    }
    return host == nil ? "another Region is the primary" : "the writer is assigned to another host"
  }

  // MARK: Reports

  /// Updates the contents of the next reports to other hosts and Regions.
  private func report(_ writer: FollowedWriter?, tier: Int) {
    if let region { report(region) }
    guard let host else { return }
    let (duty, instances) = (controller.duty, cluster.offered.map(HostReport.Instance.init))
    let (engineFailed, replica) = (controller.hasEngineFailed, routing.replica)
    let history = controller.state == .following ? nil : routing.history
    let configuration = cluster.configuration
    let obstacle = configuration.engine?.writerObstacle(of: configuration.identifier)
    // With a tier beyond the valid ones, the failover controllers of every release prefer all other hosts.
    let reason: String? = cluster.versionedEngine?.reasonToYieldWriter(of: configuration.identifier)
    let tier = obstacle == nil && reason == nil ? tier : PromotionTier.range.upperBound + (obstacle == nil ? 1 : 2)
    let hasChanged = host.state.withLock { state in
      let before = state.report
      (state.report.state.duty, state.report.state.tier) = (duty, tier)
      (state.report.writerObstacle, state.report.reasonToYield) = (obstacle, reason)
      state.report.state.engineFailed = engineFailed ? true : nil
      (state.report.instances, state.report.writer) = (instances, writer.map(HostReport.Writer.init))
      (state.report.replica, state.report.history) = (replica.map(HostReport.Writer.init), history)
      return state.report.changesRoles(since: before)
    }
    if hasChanged { host.changed.raise() }
  }
}
