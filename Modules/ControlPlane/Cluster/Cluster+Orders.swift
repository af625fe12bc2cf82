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

// What the cluster has its host do, and what it hears from there.
extension Cluster {
  /// The volume as the writer of now has it; nil while there is no writer.
  var volume: VolumeReport? { hasVolume ? host.volume : nil }
  /// Whether there is a writer that takes connections.
  var hasWriter: Bool { members.contains { $0.role == .writer && $0.state == .available } }

  /// Has the volume opened for the next writer, which fences the one before.
  func takeVolume(for capacity: InstanceCapacity, _ taking: VolumeTaking = .open) async throws(ClusterError)
    -> TakenVolume
  {
    if let reason = await hosts?.objection(false) { throw .refused(reason) }
    do throws(InstanceError) {
      let taken = try await host.takeVolume(for: capacity, taking)
      (hasVolume, lastEpoch) = (true, UInt64(taken.epoch.value))
      return taken
    } catch { throw ClusterError(error) }
  }
  /// The same for the first writer, for five minutes where all nodes run and only take their time.
  ///
  /// A crash in the middle of gigabytes of writes leaves a disk that is slow for longer than one opening waits.
  func takeVolumePatiently(for capacity: InstanceCapacity, _ taking: VolumeTaking) async throws(ClusterError)
    -> TakenVolume
  {
    let deadline = SystemClock.now.advanced(byMilliseconds: 300_000)
    while true {
      do throws(ClusterError) { return try await takeVolume(for: capacity, taking) } catch {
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
  /// Gives an order to the engine that runs, or to a new one where `run` is nil.
  func give(_ order: InstanceOrder, to run: InstanceRun?) async throws(ClusterError) -> InstanceRun {
    do throws(InstanceError) {
      guard let run else { return try await host.start(order) }
      try await host.reassign(run, order)
      return run
    } catch { throw ClusterError(error) }
  }
  /// Has an engine become the writer; the end of the cluster withdraws that order.
  func makeWriter(_ member: Member, at epoch: VolumeEpoch, from run: InstanceRun?) async throws(ClusterError)
    -> InstanceRun
  {
    if let reason = await hosts?.objection(true) { throw .refused(reason) }
    guard !isStopped else { throw .stopped }
    guard hosts?.isAppointed != false else { throw .refused("another host is assigned the writer role") }
    let order = order(member, to: .write(epoch))
    writerOrder = order.number
    defer { writerOrder = nil }
    return try await give(order, to: run)
  }
  /// Has a member's engine take a step, where it has one; false where the step's time was over first.
  @discardableResult
  func perform(_ step: InstanceStep, on member: Member) async -> Bool {
    guard let run = member.run else { return true }
    return await host.perform(step, on: run)
  }
  /// Ends a member's engine as kill -9 would, where it has one.
  func terminate(_ member: Member) { if let run = member.run { host.terminate(run) } }
  func report(of member: Member) -> InstanceReport { member.run.map(host.report) ?? InstanceReport() }

  /// Takes what the host tells to those who operate the cluster.
  static func listener(
    _ beginning: ClusterStart, _ servers: History<ServerLogEntry>, _ activities: Activities
  ) -> @Sendable (InstanceNotice) -> Void {
    let (log, filter) = (beginning.log, NewsFilter())
    return { notice in
      switch notice {
      case .starting(let name, let role): beginning.enterInstance("starting \(role) \(name)")
      case .log(let name, let level, let line): servers.add(ServerLogEntry(name, level, line))
      case .waits(let name, ""):
        guard let reason = activities.reason(of: name) else { return }
        activities.end(name)
        // What follows a colon describes the want, and is out of date now.
        log.add(.waitEnded(name, for: String(reason.prefix { $0 != ":" })))
      case .waits(let name, let reason):
        beginning.enter("\(name) waits for \(reason)")
        if activities.begin(name, reason) { log.add(.waiting(name.name, for: reason)) }
      case .event(let name, let kind, let level, let message):
        let kind = ClusterEvent.Name(rawValue: kind)
        log.add(ClusterEvent(kind, message, level: level, fields: ["instance": name.name]))
      case .backup(let event): log.add(.backup(event))
      case .backupNotice(let notice):
        let name = ClusterEvent.Name(rawValue: notice.name)
        log.add(ClusterEvent(name, notice.message, level: notice.isWarning ? .warning : .info, fields: [:]))
      case .volume(let event):
        switch event {
        // The writer tells these once each time that they begin or end.
        case .nodeTrouble, .nodeTroubleEnded: log.add(.volume(event))
        default: if filter.isNews("\(event)") { log.add(.volume(event)) }
        }
      }
    }
  }

  /// Tells the endpoints what an instance is now.
  func publish(_ name: InstanceIdentifier) {
    guard let member = members.first(where: { $0.identifier == name }) else { return directory.remove(name) }
    let (runs, isLeaving) = (member.state == .available, member.leavingSince != nil)
    directory.set(
      EndpointDirectory.Entry(
        instance: name, role: member.role, zone: member.zone, isAvailable: runs && !isLeaving, run: member.run,
        engine: member.run.flatMap(host.engine) ?? UnstartedInstance(name), isDraining: runs && isLeaving,
        isStale: member.isStale))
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
