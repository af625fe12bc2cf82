public import Borealis
import BorealisLeadership
import BorealisSystem

// What operators ask of the whole cluster, on whatever host.
extension ClusterHost {
  /// After so many milliseconds without a word of any control, the status says so.
  private static let controlSilence: UInt64 = 3000

  /// The cluster now, with the instances of all hosts that answer, and the volume as the writer's host has it.
  public func status() async -> ClusterStatus {
    var status = await cluster.status()
    let (now, others) = (SystemClock.now, watch.hosts.filter { $0.report.state.name != name })
    let (appointment, controlHeardAt, storeTrouble) = state.withLock {
      ($0.roll.appointment, $0.controlHeardAt, $0.storeTrouble)
    }
    var troubles = [storeTrouble].compactMap(\.self)
    if now > controlHeardAt.advanced(byMilliseconds: Self.controlSilence), keys != nil {
      troubles.append("no control is heard, so nobody would replace a lost writer: start `borealis control`")
    }
    if appointment == nil { troubles.append("no host is appointed to write yet") }
    for other in others {
      let (host, silence) = (other.report.state.name, now.nanoseconds(since: other.at))
      guard silence < FailureDetector.silence,
        case .status(let theirs)? = try? await ask(other.peer, .status, patience: 1000)
      else {
        if other.report.state.isCandidate {
          troubles.append("host \(host) has not been heard for \(silence / 1_000_000_000) s")
        }
        continue
      }
      status.instances += theirs.instances
      status.failovers += theirs.failovers
      if let underWay = theirs.underWay {
        status.underWay = (status.underWay ?? []) + underWay.map { "\(host): \($0)" }
      }
      guard host == appointment?.host else { continue }
      (status.epoch, status.vdl, status.groups, status.backup) = (
        theirs.epoch, theirs.vdl, theirs.groups, theirs.backup
      )
      (status.dataBytes, status.freeDataBytes) = (theirs.dataBytes, theirs.freeDataBytes)
      // Only the writer knows which copies count.
      for i in status.nodes.indices {
        guard let node = theirs.nodes.first(where: { $0.identifier == status.nodes[i].identifier }) else { continue }
        status.nodes[i].segments = node.segments
        status.nodes[i].trouble =
          status.nodes[i].trouble ?? node.trouble.map { node.isRunning ? $0 : "for host \(host), \($0)" }
      }
    }
    status.instances.sort {
      ($0.role == "writer" ? 0 : 1, $0.identifier) < ($1.role == "writer" ? 0 : 1, $1.identifier)
    }
    status.failovers.sort { $0.newEpoch < $1.newEpoch }
    status.hostTroubles = troubles.isEmpty ? nil : troubles
    return status
  }

  /// Moves the writer to an instance of any host: transactions under way end first, as far as they do in time.
  ///
  /// - Parameter target: who shall write; nil: the best tier of another host, or of the same one where there is none.
  /// - Returns: what happened, once the new writer takes connections.
  /// - Throws: `.refused` where there is no writer or no successor, or the store does not answer; `.notFound`;
  ///   `.failed`.
  @discardableResult
  public func failover(to target: InstanceIdentifier? = nil) async throws(ManagementError) -> FailoverReport {
    guard case .failover(let report) = try await onWritersHost(.failover(to: target?.name)) else {
      throw ManagementError(.failed, "the hosts are of different versions")
    }
    return report
  }

  /// Carries out a request that concerns another host, or all; nil where it is this one's own affair.
  package func forward(_ request: ManagementRequest) async throws(ManagementError) -> ManagementReply? {
    switch request {
    case .status: return .status(await status())
    case .failover, .archive, .backtrack, .fault(.killWriter, _), .fault(.killDuringCommit, _):
      return try await onWritersHost(request)
    case .removeInstance(let instance), .modifyInstance(let instance, _, _), .fault(.kill, let instance?),
      .fault(.isolate, let instance?):
      guard !cluster.offered.contains(where: { $0.member.instance.name == instance }), let other = host(of: instance)
      else { return nil }
      return try await ask(other.peer, request)
    default: return nil
    }
  }
  private func host(of instance: String) -> HostWatch.Heard? {
    watch.hosts.first { $0.report.state.name != name && $0.report.instances.contains { $0.name == instance } }
  }
  private func onWritersHost(_ request: ManagementRequest) async throws(ManagementError) -> ManagementReply {
    let appointed = state.withLock { $0.roll.appointment?.host }
    if appointed == name { return try await carryOut(request) }
    guard let other = watch.hosts.first(where: { $0.report.state.name == appointed }) else {
      throw ManagementError(.refused, "no host has the writer at the moment; `status` shows why")
    }
    return try await ask(other.peer, request)
  }
  private func ask(_ peer: PeerID, _ request: ManagementRequest, patience: UInt64 = 5000) async throws(ManagementError)
    -> ManagementReply
  {
    try await reply(of: peer, to: .manage(request), patience: patience)
  }
  private func reply(of peer: PeerID, to request: HostRequest, patience: UInt64) async throws(ManagementError)
    -> ManagementReply
  {
    switch await link.desk.call(peer, .host, request, patience: patience) as HostReply? {
    case .managed(let reply): return reply
    case .failed(let error): throw error
    case .secrets, .performed, nil:
      throw ManagementError(.failed, "the other host has not answered; `status` shows what was done")
    }
  }

  // MARK: This host's part

  func answer(_ request: HostRequest) async -> HostReply {
    switch request {
    case .secrets: return .secrets(await onThread { [secrets] in secrets?.read() ?? [:] })
    case .perform(let operation): return await answer(operation: operation)
    case .lastFailover:
      guard let report = await cluster.failoverReports.last else {
        return .failed(ManagementError(.failed, "the writer has moved, and its new host has no report of that"))
      }
      return .managed(.failover(report))
    case .manage(let request):
      do { return .managed(try await carryOut(request)) } catch { return .failed(error) }
    }
  }
  /// Has requests of other hosts go to the desk that keeps this one's files, from now on.
  package func use(_ desk: ManagementService) { self.desk.withLock { $0 = desk } }

  private func carryOut(_ request: ManagementRequest) async throws(ManagementError) -> ManagementReply {
    switch request {
    case .status: return .status(await cluster.status())
    case .failover(let target): if let report = try await handOver(to: target) { return .failover(report) }
    case .backtrack where cluster.configuration.backup.place == nil:
      throw ManagementError(
        .refused, "after a backtrack all hosts read pages from the backup: give them one place for it that all reach")
    default: break
    }
    return try await (desk.withLock { $0 } ?? ManagementService(cluster)).handleHere(request)
  }

  /// Appoints another host, and waits until that writes; nil where the successor is an instance of this one.
  private func handOver(to target: String?) async throws(ManagementError) -> FailoverReport? {
    guard let keys, let next = try successor(target) else { return nil }
    guard await cluster.standing.writer != nil, let current = state.withLock({ $0.roll.appointment }),
      current.host == name
    else { throw ManagementError(.refused, "the writer is being replaced already; try again when `status` shows one") }
    let askedAt = SystemClock.wallClock
    await cluster.prepareHandover()
    let new = WriterAssignment(
      term: current.term + 1, host: next.report.state.name, predecessor: name, instance: target)
    try await onThread(throwing: { () throws(ManagementError) in
      do throws(MetadataStoreError) {
        let stored = try keys.appointment()
        if stored.value.map({ $0 <= current }) ?? true, try keys.appoint(new, after: stored.text) { return }
        // A swap whose answer was lost may have happened.
        if try keys.appointment().value == new { return }
      } catch { throw ManagementError(.refused, "\(error.detail); a failover needs it") }
      throw ManagementError(.refused, "another host was appointed meanwhile")
    })
    state.withLock { $0.roll.learn(new, now: SystemClock.now) }
    changed.raise()
    let preparedAt = SystemClock.wallClock
    while !watch.hosts.contains(where: {
      $0.report.state.appointment == new && $0.report.state.duty == .writes && $0.peer == next.peer
    }) {
      guard state.withLock({ $0.roll.appointment }) == new, link.desk.transport.isListening(next.peer),
        !watch.hosts.contains(where: { $0.peer == next.peer && $0.report.state.duty == .failed }),
        (try? await Task.sleep(for: .milliseconds(10))) != nil
      else { throw ManagementError(.failed, "host \(new.host) has got no writer; the controls appoint another one") }
    }
    guard case .failover(var report) = try await reply(of: next.peer, to: .lastFailover, patience: 5000) else {
      return nil
    }
    (report.failedAt, report.detectedAt) = (askedAt, preparedAt)
    return report
  }
  private func successor(_ target: String?) throws(ManagementError) -> HostWatch.Heard? {
    let able = Set(
      state.withLock { $0.roll.heard(now: SystemClock.now) }.filter { $0.isCandidate && $0.reachesQuorum }.map(\.name))
    guard let target else {
      return watch.hosts.filter { $0.report.state.name != name && able.contains($0.report.state.name) }
        .min {
          ($0.report.state.tier, $0.report.state.name > name ? 0 : 1) < (
            $1.report.state.tier, $1.report.state.name > name ? 0 : 1
          )
        }
    }
    guard let other = host(of: target) else { return nil }
    guard able.contains(other.report.state.name) else {
      throw ManagementError(
        .refused, "the host of '\(target)' cannot write: it is silent, only reads, or reaches too few storage nodes")
    }
    return other
  }
}
