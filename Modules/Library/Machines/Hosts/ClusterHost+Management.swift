public import Borealis
import BorealisLeadership
import BorealisSystem

// Management requests that concern the whole cluster. Any host accepts them, and forwards them if necessary.
extension ClusterHost {
  /// The time without a report from any failover controller after which the status shows a problem, in milliseconds.
  private static let controllerTimeout: UInt64 = 3000

  /// Returns the status of the whole cluster.
  ///
  /// It contains the instances of every host that responds within one second, and the volume as the writer's host sees
  /// it. Unreachable hosts and other problems are listed in `hostTroubles`. `fleet` describes the machines, after a
  /// probe of etcd that can take two seconds.
  public func status() async -> ClusterStatus {
    let etcd = await monitor.etcdMembers()
    var status = await cluster.status()
    var replies = [name: status]
    let (now, others) = (SystemClock.now, watch.expectedHosts.filter { $0.report.state.name != name })
    let (assignment, controllerSeenAt, storeProblem) = state.withLock {
      ($0.detector.appointment, $0.controllerSeenAt, $0.storeProblem)
    }
    var hostProblems = [storeProblem].compactMap(\.self) + writerFailures
    if now > controllerSeenAt.advanced(byMilliseconds: Self.controllerTimeout), keys != nil {
      hostProblems.append(
        "no failover controller is reachable, so automatic failover is unavailable; start `borealis controller`")
    }
    if assignment == nil { hostProblems.append("no host has been assigned the writer yet") }
    for other in others {
      let (host, silence) = (other.report.state.name, now.nanoseconds(since: other.at))
      guard silence < FailureDetector.silence,
        case .status(let theirs)? = try? await ask(other.peer, .status, timeoutMilliseconds: 1000)
      else {
        if other.report.state.isCandidate {
          hostProblems.append("host \(host) has been unreachable for \(silence / 1_000_000_000) s")
        }
        continue
      }
      replies[host] = theirs
      (status.instances, status.failovers) = (status.instances + theirs.instances, status.failovers + theirs.failovers)
      status.awaitedNodes = status.awaitedNodes ?? theirs.awaitedNodes
      hostProblems += (theirs.hostTroubles ?? []).filter { $0.hasPrefix(Self.writerFailurePrefix(of: host)) }
      if let activities = theirs.underWay {
        status.underWay = (status.underWay ?? []) + activities.map { "\(host): \($0)" }
      }
      if let problems = theirs.definitionProblems {
        status.definitionProblems = (status.definitionProblems ?? []) + problems.map { "host \(host): \($0)" }
      }
      if let problem = theirs.proxy?.problem { hostProblems.append("host \(host): \(problem)") }
      status.proxy?.discardedState.merge(theirs.proxy?.discardedState ?? [:]) { own, _ in own }
      status.addSecurityProblems(of: theirs, on: host)
      status.addEnforcement(of: theirs, on: host)
      guard host == assignment?.host else { continue }
      (status.epoch, status.vdl, status.groups, status.backup) = (
        theirs.epoch, theirs.vdl, theirs.groups, theirs.backup
      )
      (status.dataBytes, status.freeDataBytes) = (theirs.dataBytes, theirs.freeDataBytes)
      // Only the writer knows which segments count toward the quorums.
      status.redundancy = theirs.redundancy
      for i in status.nodes.indices {
        guard let node = theirs.nodes.first(where: { $0.identifier == status.nodes[i].identifier }) else { continue }
        (status.nodes[i].segments, status.nodes[i].lagMilliseconds) = (node.segments, node.lagMilliseconds)
        status.nodes[i].trouble =
          status.nodes[i].trouble ?? node.trouble.map { node.isRunning ? $0 : "reported by host \(host): \($0)" }
      }
    }
    let states = others.map(\.report.state) + [state.withLock { $0.report.state }]
    if status.awaitedNodes == nil, Self.lackQuorum(states, answering: Set(replies.keys)) {
      // No host is assigned the writer then, so no recovery begins that could name the nodes.
      let stopped = status.nodes.filter { !$0.isRunning }.map(\.identifier)
      status.awaitedNodes = stopped.isEmpty ? nil : stopped
    }
    status.instances.sort {
      ($0.isWriter ? 0 : 1, $0.identifier) < ($1.isWriter ? 0 : 1, $1.identifier)
    }
    status.failovers.sort { $0.newEpoch < $1.newEpoch }
    let processes = processes
    status.processes = processes.map(\.status)
    hostProblems += processes.flatMap { $0.problems(among: processes) }
    status.hostTroubles = hostProblems.isEmpty ? nil : hostProblems
    status.describeFleet(fleet(replies, etcd: etcd), localHost: name)
    status.listEndpointAddresses(replies)
    return status
  }
  /// Returns whether most hosts answer, and none of those has a writer or reaches a write quorum.
  ///
  /// A minority could be cut off from a writer that is still running.
  static func lackQuorum(_ hosts: [HostState], answering: Set<String>) -> Bool {
    let known = hosts.filter { $0.isCandidate && answering.contains($0.name) }
    return 2 * known.count > hosts.count(where: \.isCandidate)
      && !known.contains { $0.reachesQuorum || $0.duty == .writes }
  }
  private static func writerFailurePrefix(of host: String) -> String { "host \(host) could not start the writer: " }
  /// The reasons why this host has no writer: it is cut off, or it failed to start one and no host has started one
  /// since.
  private var writerFailures: [String] {
    (cluster.isCutOff ? [cutOffMessage] : [])
      + (state.withLock { $0.writerFailure }.map { [Self.writerFailurePrefix(of: name) + $0] } ?? [])
  }
  /// The connected processes of the cluster, including this one.
  ///
  /// The storage machines come first, then the hosts and applications, and then the failover controllers.
  private var processes: [KnownProcess] {
    let rpc = link.rpc
    let (own, controllers) = state.withLock { ($0.report, $0.controllers) }
    let others = watch.hosts.filter { $0.report.state.name != name && rpc.transport.isListening($0.peer) }
    let hosts = ([(rpc.peer, own)] + others.map { ($0.peer, $0.report) }).map { peer, report in
      KnownProcess(
        report.state.isCandidate ? "host" : "application", report.state.name, peer: peer,
        peer == rpc.peer ? rpc.processReport : report.process)
    }
    let watching = controllers.filter { rpc.transport.isListening($0.key) }.map {
      KnownProcess("controller", $0.value.machine ?? "", peer: $0.key, $0.value.process)
    }
    let byName = { (one: KnownProcess, other: KnownProcess) in
      (one.status.name, one.peer.value) < (other.status.name, other.peer.value)
    }
    return link.processes + (hosts + rpc.applications).sorted(by: byName) + watching.sorted(by: byName)
  }

  /// Performs a planned failover to an instance on any host.
  ///
  /// No acknowledged commit is lost.
  ///
  /// Transactions in progress get a limited time to finish, and are rolled back after that.
  ///
  /// - Parameter target: The instance to promote. If it is nil, the instance with the best promotion tier on another
  ///   host is chosen, or one on the writer's host if no other host is eligible.
  /// - Returns: The failover's report, after the new writer has started to accept connections.
  /// - Throws: `.refused` if there is no writer or no eligible successor, or if the cluster store is unreachable;
  ///   `.notFound` if the target does not exist; `.failed` if the failover started but did not complete.
  @discardableResult
  public func failover(to target: InstanceIdentifier? = nil) async throws(ManagementError) -> FailoverReport {
    guard case .failover(let report) = try await onWritersHost(.failover(to: target?.name)) else {
      throw ManagementError(
        .failed, "the writer's host sent an unexpected reply; compare the releases in `borealis status`")
    }
    return report
  }

  /// Performs a request that concerns another host or the whole cluster, and returns nil for a purely local request.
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
  func host(of instance: String) -> HostWatch.Received? {
    watch.hosts.first { $0.report.state.name != name && $0.report.instances.contains { $0.name == instance } }
  }
  private func onWritersHost(_ request: ManagementRequest) async throws(ManagementError) -> ManagementReply {
    let assignedHost = state.withLock { $0.detector.appointment?.host }
    if assignedHost == name { return try await performLocally(request) }
    guard let other = watch.hosts.first(where: { $0.report.state.name == assignedHost }) else {
      throw ManagementError(.refused, "the cluster currently has no writer; `borealis status` shows why")
    }
    return try await ask(other.peer, request)
  }
  private func ask(_ peer: PeerID, _ request: ManagementRequest, timeoutMilliseconds: UInt64 = 5000)
    async throws(ManagementError)
    -> ManagementReply
  {
    try await reply(of: peer, to: .manage(request), timeoutMilliseconds: timeoutMilliseconds)
  }
  func reply(of peer: PeerID, to request: HostRequest, timeoutMilliseconds: UInt64) async throws(ManagementError)
    -> ManagementReply
  {
    switch await link.rpc.call(peer, .host, request, timeoutMilliseconds: timeoutMilliseconds) as HostReply? {
    case .managed(let reply): return reply
    case .failed(let error): throw error
    case .secrets, .performed, nil:
      throw ManagementError(
        .failed, "the other host did not respond; check `borealis status` to see whether the request took effect")
    }
  }

  // MARK: Local requests

  func answer(_ request: HostRequest) async -> HostReply {
    switch request {
    case .secrets: return await onThread { [secrets] in secrets?.reply() ?? .secrets([:]) }
    case .password(let password):
      await secrets?.consider(offered: password)
      return .managed(.done(""))
    case .definition(let text): return await definitionReceiver.answer(text)
    case .perform(let operation): return await answer(operation: operation)
    case .lastFailover:
      guard let report = await cluster.failoverReports.last else {
        return .failed(ManagementError(.failed, "the writer has moved, but its new host has no failover report"))
      }
      return .managed(.failover(report))
    case .manage(let request):
      do { return .managed(try await performLocally(request)) } catch { return .failed(error) }
    }
  }
  /// Sets the management service that handles the requests of other hosts and updates this host's cluster directory.
  package func use(_ service: ManagementService) { self.managementService.withLock { $0 = service } }

  private func performLocally(_ request: ManagementRequest) async throws(ManagementError) -> ManagementReply {
    switch request {
    case .failover(let target): if let report = try await handOver(to: target) { return .failover(report) }
    case .backtrack where cluster.configuration.backup.place == nil:
      throw ManagementError(
        .refused,
        "a backtrack needs a backup that all hosts can read; start every host with the same --backup-to destination")
    default: break
    }
    let reply = try await (managementService.withLock { $0 } ?? ManagementService(cluster)).handleHere(request)
    guard case .status(var status) = reply else { return reply }
    status.hostTroubles = (status.hostTroubles ?? []) + writerFailures
    status.fleet = ownProbes
    return .status(status)
  }
}
