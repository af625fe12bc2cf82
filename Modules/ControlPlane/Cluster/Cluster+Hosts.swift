import BorealisCapacityScaler
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisEndpointResolver
import BorealisInstanceHost
import BorealisSystem

/// The information that a reader needs to attach to a running writer.
package struct FollowedWriter: Hashable, Sendable {
  package let epoch: VolumeEpoch
  package let vdl: LSN
  package let address: EngineAddress?
  /// A number that changes when the readers must reattach although `epoch` is the same.
  ///
  /// In a secondary Region, that happens when the primary Region's writer is replaced.
  package let revision: UInt64

  package init(epoch: VolumeEpoch, vdl: LSN, address: EngineAddress?, revision: UInt64 = 0) {
    (self.epoch, self.vdl, self.address, self.revision) = (epoch, vdl, address, revision)
  }
}

/// An instance on any host, with the state that the endpoints need for routing.
package struct OfferedInstance: Sendable {
  package let member: EndpointMember
  /// Whether the instance gets no new connections, but its open transactions may finish.
  package let isDraining: Bool
  /// Whether it is a reader that lags too much for the reader endpoint.
  package let isStale: Bool
  /// Whether it is a new reader that is warming its cache.
  package let isWarming: Bool
  /// Whether it is a reader whose data is known to differ from the writer's.
  package let differs: Bool
  /// A number that changes whenever the instance's engine is restarted.
  package let run: UInt64
  package let engine: any EngineInstance
  /// The idle pooled connections to `engine`.
  package fileprivate(set) var idle = IdleConnections()
  /// Whether `engine` only stands for an instance of another host.
  fileprivate(set) var isRemote = true

  package init(
    _ member: EndpointMember, isDraining: Bool, isStale: Bool, isWarming: Bool, differs: Bool = false, run: UInt64,
    engine: any EngineInstance
  ) {
    (self.isStale, self.isWarming, self.differs) = (isStale, isWarming, differs)
    (self.member, self.isDraining, self.run, self.engine) = (member, isDraining, run, engine)
  }
}

/// The additional state of a cluster that is one host of a multi-host deployment, or a Region.
struct OtherHosts: Sendable {
  /// The writer of another host, which the readers here follow.
  var writer: FollowedWriter?
  /// The writer to which the readers were last attached, which `follow` keeps even while `writer` is nil.
  var followed: FollowedWriter?
  /// Whether this host is assigned the writer.
  var isAssigned = false
  /// Whether this host's last attempt to start a writer failed.
  var hasFailed = false
  /// Returns the reason why this host must not continue to start a writer, or nil if it may continue.
  ///
  /// It is called with `isOpen` false before the volume is opened, and with `isOpen` true afterwards.
  var objection: @Sendable (_ isOpen: Bool) async -> String? = { _ in "this host is not assigned the writer role" }
}

// A cluster as one of several hosts. It always runs its own instances, but has a writer only while it is assigned one.
extension Cluster {
  /// Starts a cluster without a writer, whose instances wait until `follow` names another host's writer or `takeOver`
  /// promotes one of them.
  package static func startAsHost(
    _ configuration: ClusterConfiguration, defaultEngine engine: any ComputeEngine, observedBy start: ClusterStart
  ) async throws(ClusterError) -> Cluster {
    var configuration = configuration
    configuration.listFirstInstanceAsWriter()
    return try await self.start(configuration, defaultEngine: engine, observedBy: start, nil)
  }
  func enterAsReaders() {
    hosts = OtherHosts()
    let all = configuration.resolvedInstances
    nextNumber = all.count
    readerScaling.scaler = configuration.readerScaling?.scaler
    for described in all { members.append(newMember(described, as: .reader)) }
    for member in members { publish(member.identifier) }
  }

  /// The writer that readers are to follow, here or on another host; nil while there is none.
  var writerToFollow: FollowedWriter? { ownWriter ?? hosts?.writer }
  private var ownWriter: FollowedWriter? {
    guard hasWriter, let volume, !volume.hasEnded, let writer = members.first(where: { $0.role == .writer }) else {
      return nil
    }
    return FollowedWriter(epoch: volume.epoch, vdl: volume.vdl, address: report(of: writer).address)
  }
  /// This host's writer, whether a writer here was fenced or failed to start, and the lowest promotion tier of this
  /// host's instances.
  package var writerState: (writer: FollowedWriter?, hasFailed: Bool, tier: Int) {
    (ownWriter, isFenced || hosts?.hasFailed == true, members.map(\.tier.value).min() ?? PromotionTier.range.upperBound)
  }
  /// The instances of this host.
  package nonisolated var offered: [OfferedInstance] {
    directory.entries.map { entry in
      var offered = OfferedInstance(
        entry.member, isDraining: entry.isDraining, isStale: entry.isStale, isWarming: entry.isWarming,
        differs: entry.differs, run: entry.run?.number ?? 0, engine: entry.engine)
      (offered.idle, offered.isRemote) = (entry.idle, false)
      return offered
    }
  }
  /// Sets the instances of other hosts to which the endpoints also route.
  package nonisolated func setRemoteInstances(_ instances: [OfferedInstance]) {
    let entries = instances.map(EndpointDirectory.Entry.init)
    if directory.setRemoteInstances(entries) { Task { await directory.awaitRouters() } }
  }

  /// Attaches the readers to the writer of another host; nil means that there is currently none.
  package func follow(_ writer: FollowedWriter?) {
    guard !isStopped, hosts?.isAssigned == false, !members.contains(where: { $0.role == .writer }) else { return }
    let before = hosts?.writer
    hosts?.writer = writer
    guard let writer else { return before == nil ? () : cancelJoins() }
    guard writer.epoch != hosts?.followed?.epoch || writer.revision != hosts?.followed?.revision else { return }
    hosts?.followed = writer
    lastEpoch = UInt64(writer.epoch.value)
    cancelJoins()
    _ = withdrawReaders()
    for i in members.indices where members[i].state == .available { members[i].become(.changing) }
    for i in members.indices { members[i].retryAt = .zero }
    joinReaders(isRestarting: true)
  }

  /// Sets the check that runs before and after each opening of the volume, including in a failover within this host.
  ///
  /// The check returns the reason why this host must not continue, or nil if it may.
  package func setRoleCheck(_ objection: @escaping @Sendable (_ isOpen: Bool) async -> String?) {
    hosts?.objection = objection
  }
  /// Opens the volume, which fences the writer of any other host, and makes an instance of this host the writer.
  ///
  /// - Parameter wanted: The instance to promote, if it can be promoted.
  /// - Returns: The instance, and the time at which the volume was opened, in nanoseconds since 1970.
  package func takeOver(_ wanted: InstanceIdentifier?) async throws(ClusterError) -> (
    writer: InstanceIdentifier, fencedAt: UInt64
  ) {
    hosts = hosts.map { OtherHosts(isAssigned: true, objection: $0.objection) }
    cancelJoins()
    return try await serialized("the promotion of this host") { () async throws(ClusterError) in
      let able = candidates + members.filter { !$0.isHeld }.map(\.identifier)
      guard let next = able.first(where: { $0 == wanted }) ?? able.first else {
        hosts?.hasFailed = true
        throw .refused("the zone of this host's instances is down")
      }
      change(next) { if $0.state == .failed { $0.needsStart = true } }
      do throws(ClusterError) {
        let fencedAt = try await promote(next, isRestart: false)
        publish(next)
        log.add(.instanceStarted(next, .writer))
        joinReaders()
        return (next, fencedAt)
      } catch {
        await host.releaseVolume(isOrderly: false)
        hosts?.hasFailed = true
        throw error
      }
    }
  }
  /// Records the report of a failover that moved the writer to this host.
  package func note(_ report: FailoverReport) {
    failovers.append(report)
    log.add(.failoverCompleted(report))
  }

  /// Makes the writer do the work that would delay its successor, such as a checkpoint, while it still serves clients.
  package func prepareHandover() async {
    if let writer = members.first(where: { $0.role == .writer }) { await perform(.prepareHandover, on: writer) }
  }
  /// Removes this host's writer from the endpoints and cancels any promotion; `demote` must follow.
  ///
  /// - Parameter isOrderly: Whether open transactions may finish.
  package func beginDemotion(isOrderly: Bool) {
    guard hosts?.isAssigned == true else { return }
    hosts?.isAssigned = false
    if let writerOrder { host.withdraw(order: writerOrder) }
    guard let writer = members.first(where: { $0.role == .writer }) else { return }
    if isOrderly { directory.drain(writer.identifier) } else { directory.setAvailable(writer.identifier, false) }
    post(.hosts("writer \(writer.identifier) is being demoted", .info))
  }
  /// Demotes this host's writer to a reader, and closes the volume.
  package func demote(isOrderly: Bool) async {
    beginDemotion(isOrderly: isOrderly)
    // This throws only if the cluster is stopping, which also stops the writer and closes the volume.
    try? await serialized("the demotion of this host") {
      if let old = members.first(where: { $0.role == .writer }) {
        if isOrderly, old.state == .available {
          await handOver(old)
          await host.releaseVolume(isOrderly: true)
        }
        terminate(old)
        change(old.identifier) { member in
          member.become(.changing)
          (member.role, member.needsStart) = (.reader, true)
        }
        publish(old.identifier)
      }
      cancelJoins()
      await host.releaseVolume(isOrderly: false)
      (hasVolume, isFenced) = (false, false)
      hosts?.hasFailed = false
    }
  }
}
