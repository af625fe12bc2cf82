import BorealisBackup
import BorealisCapacityScaler
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisInstanceHost
import BorealisReplicationPolicy
import BorealisStorageFleet
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisVolumeHost
import BorealisWire

// The cluster's use of its `InstanceHost`, the object that opens the volume and runs the engines.
//
// An *order* (`InstanceOrder`) tells it to run an instance as the writer or as a reader. A *run* (`InstanceRun`)
// identifies a started engine, and a `Member` is the cluster's record of an instance.
extension Cluster {
  /// The state of the volume as the current writer sees it, or nil if there is no writer.
  var volume: VolumeReport? { hasVolume ? host.volume : nil }
  /// Whether this cluster has a writer that accepts connections.
  var hasWriter: Bool { members.contains { $0.role == .writer && $0.state == .available } }

  /// Opens the volume for the next writer, which fences the previous one.
  func openVolume(for capacity: InstanceCapacity, _ mode: VolumeOpenMode = .open) async throws(ClusterError)
    -> VolumeOpenResult
  {
    precondition(isChanging, "the volume is opened within a serialized change")
    if let reason = await hosts?.objection(false) { throw .refused(reason) }
    do throws(InstanceError) {
      let taken = try await host.openVolume(for: capacity, mode)
      if lastEpoch == 0 { reportChangedPolicy() }
      (hasVolume, lastEpoch) = (true, UInt64(taken.epoch.value))
      return taken
    } catch { throw ClusterError(error) }
  }
  /// Opens the volume for the first writer, and retries timeouts for five minutes as long as all nodes are reachable.
  ///
  /// If the previous process crashed while it was writing gigabytes, the disks can stay busy for longer than the
  /// timeout of one recovery.
  func openVolumeWithRetries(for capacity: InstanceCapacity, _ mode: VolumeOpenMode) async throws(ClusterError)
    -> VolumeOpenResult
  {
    let deadline = SystemClock.now.advanced(byMilliseconds: 300_000)
    while true {
      do throws(ClusterError) { return try await openVolume(for: capacity, mode) } catch {
        guard case .volume(let failure) = error, failure.isLate, !isStopped, SystemClock.now < deadline,
          fleet.topology.allSatisfy({ fleet.access.transport.isListening(.node($0.node)) })
        else { throw error }
        beginning.enter("opening the volume; the disks of the storage nodes are slow")
      }
    }
  }
  func order(_ member: Member, to duty: InstanceOrder.Duty) -> InstanceOrder {
    lastOrder += 1
    return InstanceOrder(
      number: lastOrder, instance: member.identifier, zone: member.zone, capacity: member.capacity,
      bounds: member.scaler.bounds, duty: duty)
  }
  /// Sends an order to a running engine, or starts a new engine with it if `run` is nil.
  func give(_ order: InstanceOrder, to run: InstanceRun?) async throws(ClusterError) -> InstanceRun {
    do throws(InstanceError) {
      guard let run else { return try await host.start(order) }
      try await host.reassign(run, order)
      return run
    } catch { throw ClusterError(error) }
  }
  /// Starts or promotes an engine as the writer; stopping the cluster cancels this.
  func makeWriter(_ member: Member, at epoch: VolumeEpoch, from run: InstanceRun?) async throws(ClusterError)
    -> InstanceRun
  {
    if let reason = await hosts?.objection(true) { throw .refused(reason) }
    guard !isStopped else { throw .stopped }
    guard hosts?.isAssigned != false else { throw .refused("another host is assigned the writer role") }
    precondition(isChanging && writerOrder == nil, "one writer starts at a time, within a serialized change")
    precondition(UInt64(epoch.value) == lastEpoch, "a writer starts in the epoch that the cluster has opened last")
    let order = order(member, to: .write(epoch))
    writerOrder = order.number
    defer { writerOrder = nil }
    return try await give(order, to: run)
  }
  /// Performs an operation, such as a resize or a stop, on a member's engine, and returns false if it timed out.
  ///
  /// Nothing is done for a member without an engine.
  @discardableResult
  func perform(_ step: InstanceStep, on member: Member) async -> Bool {
    guard let run = member.run else { return true }
    return await host.perform(step, on: run)
  }
  /// Terminates a member's engine, if it has one, as `kill -9` would.
  func terminate(_ member: Member) { if let run = member.run { host.terminate(run) } }
  func report(of member: Member) -> InstanceReport { member.run.map(host.report) ?? InstanceReport() }

  /// Returns a callback that converts the instance host's notifications into events, log lines and progress reports.
  static func listener(
    _ beginning: ClusterStart, _ servers: History<ServerLogEntry>, _ activities: Activities
  ) -> @Sendable (InstanceNotice) -> Void {
    let (log, filter) = (beginning.log, RepeatFilter())
    return { notice in
      switch notice {
      case .starting(let name, let role): beginning.enterInstance("starting \(role) \(name)")
      case .log(let name, let level, let line): servers.add(ServerLogEntry(name, level, line))
      // An empty reason means that the wait has ended.
      case .waits(let name, ""):
        guard let reason = activities.reason(of: name) else { return }
        activities.end(name)
        // A reason has the form "what: details". The details are out of date when the wait ends, so omit them.
        log.add(.waitEnded(name, for: String(reason.prefix { $0 != ":" })))
      case .waits(let name, let reason):
        beginning.enter("\(name) waits for \(reason)")
        if activities.begin(name, reason) { log.add(.waiting(name.name, for: reason)) }
      case .event(let notice): log.add(notice)
      case .backup(let event): log.add(.backup(event))
      case .volumeNotice(let notice):
        guard filter.shouldReport(notice.message) else { return }
        switch notice {
        case .cacheDamaged: log.add(EventNotice(.cacheDamaged, notice.message))
        case .pageRewritten: log.add(EventNotice(.pageRewritten, notice.message))
        }
      case .volume(let event):
        switch event {
        // The writer reports these only when a problem begins or ends, so they need no deduplication.
        case .nodeTrouble, .nodeTroubleEnded: log.add(.volume(event))
        default: if filter.shouldReport("\(event)") { log.add(.volume(event)) }
        }
      }
    }
  }

  /// Copies an instance's current state to the routing table of the endpoints.
  func publish(_ name: InstanceIdentifier) {
    guard let member = members.first(where: { $0.identifier == name }) else { return directory.remove(name) }
    let (runs, isLeaving) = (member.state == .available, member.leavingSince != nil)
    directory.set(
      EndpointDirectory.Entry(
        instance: name, role: member.role, zone: member.zone, isAvailable: runs && !isLeaving, run: member.run,
        engine: member.run.flatMap(host.engine) ?? UnstartedInstance(name), isDraining: runs && isLeaving,
        isStale: member.isStale, isWarming: member.warmingSince != nil, differs: member.differs))
  }
  func index(of name: InstanceIdentifier) throws(ClusterError) -> Int {
    if let i = members.firstIndex(where: { $0.identifier == name }) { return i }
    throw .notFound("instance '\(name)'; there are: \(members.map(\.identifier.name).joined(separator: ", "))")
  }
  func zone(named name: String?) -> ZoneID {
    ZoneID(
      UInt8(
        clamping: name.flatMap { configuration.zones.firstIndex(of: $0) } ?? members.count % configuration.zones.count))
  }
}

extension ClusterError {
  init(_ error: InstanceError) {
    switch error {
    case .volume(let failure): self = .volume(failure)
    case .engine(let failure): self = .engine(failure)
    case .backup(let failure): self = .refused("\(failure)")
    case .withdrawn: self = .refused("the writer has stopped")
    }
  }
}
