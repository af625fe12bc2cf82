import Borealis
import BorealisGlobal
import BorealisLeadership
import BorealisSystem

/// The role driver's state for routing to the instances of other hosts and Regions.
struct Routing: Sendable {
  /// The last known writer of another host, which a `FailoverReport` names as the old writer.
  var lastWriter: (name: String, epoch: UInt32, reportedAt: UInt64, peer: PeerID)?
  /// The last seen value of `Replicator.View.history`, which changes when the readers' cached pages become invalid.
  var history: UInt64?
  /// The stream that the readers of other hosts may follow while this host has a secondary Region's volume open.
  var replica: FollowedWriter?
  /// Identifies the writer whose secrets were copied last, and when they are copied again.
  fileprivate var copied: (source: UInt64, until: Instant)?
  fileprivate var (isCopying, hasSoughtSecrets) = (false, false)
  /// The remote writer and the unreachable hosts and Regions that were last reported in events.
  fileprivate var logged: (writer: InstanceIdentifier?, silent: Set<String>) = (nil, [])
}

// Updates the targets of the endpoints, and the writer that the readers follow.
extension RoleDriver {
  /// The time without a report after which a host's readers are removed from the endpoints, in nanoseconds.
  private static let readerTimeout = 2 * FailureDetector.silence
  /// The interval between copies of the secrets, and the time that a host without secrets waits for them, in
  /// milliseconds.
  private static let secretsInterval: UInt64 = 10_000

  /// Routes the endpoints to the instances of other hosts and of the primary Region, and closes the connections to
  /// remote instances that clients may no longer use.
  func offer(_ others: [HostWatch.Received], _ assignment: WriterAssignment?, isCutOff: Bool, _ now: Instant) {
    let known = (host?.state.withLock { $0.remotes } ?? []) + [region?.state.withLock { $0.remote }].compactMap(\.self)
    var offered: [OfferedInstance] = []
    func add(
      _ instance: HostReport.Instance, as name: String, of peer: PeerID, _ rpc: RPCEndpoint,
      onPosition: (@Sendable (LSN) -> Void)? = nil
    ) -> RemoteInstance {
      let remote =
        known.first {
          ($0.host, $0.name.name, $0.run, $0.role) == (peer, instance.name, instance.run, instance.role)
            && ($0.role == .reader || $0.address == instance.address?.value)
        } ?? RemoteInstance(instance, of: peer, rpc, onPosition: onPosition)
      if remote.note(address: instance.address?.value), let address = remote.address {
        cluster.post(.hosts("reader \(name) now listens on \(address)", .info))
      }
      remote.note(connections: instance.connections)
      let member = EndpointMember(
        InstanceIdentifier(name), role: remote.role, zone: ZoneID(instance.zone), isAvailable: instance.isAvailable)
      offered.append(
        OfferedInstance(
          member, isDraining: instance.isDraining, isStale: instance.isStale == true,
          isWarming: instance.isWarming == true, differs: instance.differs == true, run: instance.run, engine: remote)
      )
      return remote
    }
    if let host {
      let rpc = host.link.rpc
      var names = Set(cluster.offered.map(\.member.instance.name))
      let remotes = others.filter { $0.report.address != nil && rpc.transport.isListening($0.peer) }.flatMap { other in
        Self.usable(other, assignment, now).map { instance in
          // While the API service moves an instance between machines, both hosts report it, so make the name unique.
          let isTaken = !names.insert(instance.name).inserted
          return add(instance, as: instance.name + (isTaken ? "@\(other.report.state.name)" : ""), of: other.peer, rpc)
        }
      }
      host.state.withLock { $0.remotes = remotes }
    }
    let writer = offered.first { $0.member.role == .writer && $0.member.isAvailable }?.member.instance
    if let region {
      var remote: RemoteInstance?
      cluster.setClientsReadOnly(!region.forwardsWrites && region.record.map { $0.primary != region.name } == true)
      if let primary = region.primary, var instance = primary.report.writer, let term = primary.report.record?.term {
        // The routers need an address. The cluster's own queries do not, so they still reach the primary.
        if !region.forwardsWrites { instance.address = nil }
        remote = add(instance, as: "\(instance.name)@\(primary.report.name)", of: primary.peer, region.rpc) {
          [weak region] in region?.noteForwarded($0, in: term)
        }
      }
      region.state.withLock { [remote] in $0.remote = remote }
    }
    cluster.setRemoteInstances(offered)
    for old in known where !offered.contains(where: { $0.engine === old }) { old.terminate() }
    if let writer, writer != routing.logged.writer {
      cluster.post(.hosts("the endpoints route to writer \(writer)", .info))
    }
    routing.logged.writer = writer
    for other in others where other.report.state.isCandidate {
      logReachability(
        "host \(other.report.state.name)", isReachable: now.nanoseconds(since: other.at) < Self.readerTimeout)
    }
    guard let host, isCutOff != cluster.isCutOff else { return }
    cluster.setCutOff(isCutOff)
    if isCutOff { return cluster.post(.hostCutOff, host.cutOffMessage) }
    cluster.post(.hostReconnected, "host \(host.name) accepts clients of the writer endpoint again")
  }
  /// The instances of another host that clients may use.
  ///
  /// An instance whose `run` is 0 has no running engine. A writer gets new connections only on the assigned host. On
  /// the host that gives up the writer in a planned failover (`predecessor`), it is *draining*: it only keeps its open
  /// connections.
  private static func usable(_ other: HostWatch.Received, _ assignment: WriterAssignment?, _ now: Instant)
    -> [HostReport.Instance]
  {
    other.report.instances.filter { $0.run != 0 }.compactMap { reported in
      var instance = reported
      if instance.role == .reader { return now.nanoseconds(since: other.at) < readerTimeout ? instance : nil }
      guard instance.isAvailable || instance.isDraining else { return nil }
      if other.report.state.name == assignment?.host { return instance }
      (instance.isAvailable, instance.isDraining) = (false, true)
      return other.report.state.name == assignment?.predecessor ? instance : nil
    }
  }
  /// Posts an event when another host or Region becomes unreachable, or reachable again.
  func logReachability(_ peer: String, isReachable: Bool) {
    if !isReachable, routing.logged.silent.insert(peer).inserted {
      cluster.post(.hosts("\(peer) is unreachable", .warning))
    }
    if isReachable, routing.logged.silent.remove(peer) != nil {
      cluster.post(.hosts("\(peer) is reachable again", .info))
    }
  }

  // MARK: Readers

  /// Attaches the readers to the stream of the host that has the volume open.
  ///
  /// In a secondary Region, that host can be this host itself.
  func follow(_ holder: HostWatch.Received?, _ now: Instant) async {
    routing.replica = nil
    if let region, controller.state == .holding { return await followPrimary(of: region) }
    guard let host, let holder, controller.state == .following else { return await cluster.follow(nil) }
    await adopt(history: holder.report.history)
    guard let source = holder.report.writer ?? holder.report.replica else { return await cluster.follow(nil) }
    let name = holder.report.instances.first { $0.role == .writer }?.name
    let reportedAt = SystemClock.wallClock - now.nanoseconds(since: holder.at)
    routing.lastWriter = name.map { ($0, source.epoch, reportedAt, holder.peer) }
    note(failure: nil)
    let key = UInt64(source.epoch) &+ (source.revision ?? 0)
    let hasSecrets = copySecrets(key, from: holder.peer, host.link.rpc, .host, writer: source.address?.value)
    await cluster.follow(hasSecrets ? source.followed : nil)
  }
  private func followPrimary(of region: RegionHost) async {
    let (view, primary) = (region.replicator.view, region.primary)
    await adopt(history: view.history)
    guard let term = view.state?.record.term else { return }
    routing.lastWriter = view.state?.isPrimary == true ? routing.lastWriter : nil
    // The readers of a server engine receive the engine's own log, such as PostgreSQL's WAL, directly from the
    // primary's writer. They therefore need its address and its secrets, and must attach again when it is replaced.
    // A change of `revision` makes them do so.
    let writer = primary?.report.writer.flatMap { $0.isAvailable ? $0 : nil }
    let isServer = region.secrets != nil
    var isReady = !isServer
    if let primary, let writer {
      isReady = copySecrets(term.nonce, from: primary.peer, region.rpc, .region, writer: writer.address?.value)
    }
    let revision = isServer ? term.nonce &+ UInt64(primary?.report.epoch ?? 0) : 0
    let source: @Sendable (Replicator.View) -> FollowedWriter? = { [isReady, history = view.history] view in
      guard isReady, view.isReadable, view.history == history, view.state?.record.term == term, let epoch = view.epoch
      else { return nil }
      return FollowedWriter(epoch: epoch, vdl: view.vdl, address: writer?.address?.value, revision: revision)
    }
    await cluster.follow { source(region.replicator.view) }
    if host != nil { routing.replica = source(region.replicator.shareWithOtherHosts()) }
  }
  /// Stops the readers if `history` has changed, because their cached pages may then be invalid.
  ///
  /// They restart when they are next given a writer to follow.
  func adopt(history: UInt64?) async {
    guard let history, history != routing.history else { return }
    let isFirst = routing.history == nil
    routing.history = history
    if !isFirst { await cluster.stopReaders() }
  }

  // MARK: Secrets

  private enum SecretsOutcome {
    case copied
    /// The peer has not replied, or has no secrets.
    case unavailable
    /// The peer has secrets, but cannot read all of them.
    case unreadable(ManagementError)
    /// The secrets have arrived, but could not be saved here.
    case unsaved
  }
  /// Starts a background copy of a writer's secrets if one is due, and returns whether readers may follow that writer.
  ///
  /// `source` identifies the writer. The result is true once its secrets have arrived, or if the engine has none.
  private func copySecrets(
    _ source: UInt64, from peer: PeerID, _ rpc: RPCEndpoint, _ topic: RPCMessage.Topic, writer: EngineAddress?
  ) -> Bool {
    guard host?.secrets ?? region?.secrets != nil else { return true }
    if !routing.isCopying, routing.copied.map({ $0.source != source || SystemClock.now >= $0.until }) ?? true {
      routing.isCopying = true
      Task {
        defer { routing.isCopying = false }
        switch await fetchSecrets(from: peer, rpc, topic, writer: writer) {
        case .unavailable, .unreadable: return
        // A full disk must not keep this process from following the writer. The failed save has been logged, and the
        // next periodic copy repeats it.
        case .copied, .unsaved: break
        }
        routing.copied = (source, SystemClock.now.advanced(byMilliseconds: Self.secretsInterval))
        wake()
      }
    }
    return routing.copied?.source == source
  }
  func copySecretsNow() {
    routing.copied?.until = .zero
    wake()
  }
  /// Copies the secrets of another host or Region.
  ///
  /// If the copied superuser password differs from the local one, and the server at `writer` accepts only the local
  /// one, the local password is sent to `peer` or to the primary Region to correct the copy there.
  private func fetchSecrets(from peer: PeerID, _ rpc: RPCEndpoint, _ topic: RPCMessage.Topic, writer: EngineAddress?)
    async -> SecretsOutcome
  {
    // `RegionRequest.secrets` has the same encoding, so this request also works between Regions.
    let reply: HostReply? = await rpc.call(
      peer, topic, HostRequest.secrets, timeoutMilliseconds: topic == .host ? 1000 : 5000)
    if case .failed(let error)? = reply { return .unreadable(error) }
    guard case .secrets(let texts)? = reply, !texts.isEmpty else { return .unavailable }
    let isSaved = await (host?.secrets ?? region?.secrets)?.adopt(texts, writer: writer) { [region] password in
      // The receiver stores the password only if a writer in its own process accepts it, so a secondary Region sends it
      // to the primary. If the call fails, a later periodic copy finds the same difference and repeats the call.
      if let region, let primary = region.primary {
        _ = await region.rpc.call(primary.peer, .region, RegionRequest.password(password)) as HostReply?
      } else {
        _ = await rpc.call(peer, topic, HostRequest.password(password)) as HostReply?
      }
    }
    return isSaved == false ? .unsaved : .copied
  }
  /// Waits for another host's secrets if this host has none, so that it does not generate a new password.
  ///
  /// If no reachable host has secrets, the call returns after a warning, so that the cluster starts with new ones.
  ///
  /// - Throws: `.refused` if no host supplies secrets and some host has secrets that it cannot read, because newly
  ///   generated secrets would overwrite those. The error is also thrown if the secrets cannot be saved here.
  func findSecrets() async throws(ClusterError) {
    guard let host, let secrets = host.secrets, host.link.roster?.metadata != nil, !routing.hasSoughtSecrets,
      await onThread({ secrets.read().isEmpty })
    else { return }
    let deadline = SystemClock.now.advanced(byMilliseconds: Self.secretsInterval)
    while SystemClock.now < deadline, !host.link.rpc.isClosed {
      var refusal: String?
      for other in host.watch.hosts where other.report.state.name != host.name {
        let writer = other.report.writer?.address?.value
        switch await fetchSecrets(from: other.peer, host.link.rpc, .host, writer: writer) {
        case .copied: return
        case .unavailable: break
        case .unsaved: refusal = "this host cannot save the database credentials; check its disk and its log"
        case .unreadable(let error):
          refusal = "this host needs the database credentials of host \(other.report.state.name), where \(error)"
        }
      }
      if let refusal { throw .refused(refusal) }
      try? await Task.sleep(for: .milliseconds(500))
    }
    routing.hasSoughtSecrets = true
    cluster.post(
      .hosts("no other host has the database credentials, so a new superuser password is generated", .warning))
  }
}
