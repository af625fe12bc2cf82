import BorealisBackup
import BorealisComputeEngine
public import BorealisCost
public import BorealisCapacityScaler
import BorealisClusterModel
import BorealisCore
import BorealisDiskSpace
import BorealisEndpointResolver
import BorealisInstanceHost
import BorealisReplicationPolicy
import BorealisStorageFleet
import BorealisStorageNode
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

// Measures the instances, resizes them as their scalers decide, and accumulates billable usage.
extension Cluster {
  /// The time between two measurements of a cluster that is in use, in nanoseconds.
  private static let measuringInterval: UInt64 = 250_000_000
  /// The number of intervals over which CPU use is averaged, so that scalers do not mistake a short burst, such as a
  /// checkpoint, for more load.
  private static let scalerIntervals = 2
  /// The intervals between the values of `loads` and between measurements of the storage nodes, in nanoseconds.
  private static let (momentInterval, storageInterval): (UInt64, UInt64) = (1_000_000_000, 5_000_000_000)

  /// The billable resources that the cluster has used since it started.
  public var usage: Usage { meter.usage }
  /// The load of each second from now on, until the cluster stops.
  ///
  /// A consumer that falls a thousand seconds behind loses the oldest values.
  public nonisolated var loads: AsyncStream<LoadTrace.Moment> { moments.stream() }
  /// The load of the last thousand seconds.
  public nonisolated var recentLoad: LoadTrace { LoadTrace(moments.recent) }
  /// The load of the last two weeks, from which predictive scalers forecast.
  ///
  /// The cluster keeps it in memory only. To keep it across a restart, save `LoadTrace(loadHistory).text`. At the next
  /// start, parse that text with `LoadTrace(text:)`, and add a `LoadHistory` of the trace to the
  /// `ClusterConfiguration`.
  public var loadHistory: LoadHistory { meter.history }
  /// Whether a built-in scaler of this cluster uses the load history.
  package var hasPredictiveScaler: Bool {
    readerScaling.scaler is PredictiveReaderScaler || members.contains { $0.scaler is PredictiveScaler }
  }

  /// Starts the task that measures and scales until the cluster stops.
  ///
  /// It is separate from the health checks, so that it cannot delay them.
  func beginMeasuring() -> Task<Void, Never> {
    (meter.countedAt, meter.history) = (SystemClock.now, configuration.loadHistory)
    let place: StorageLocation = configuration.storage.place
    return Task { [weak self, measuringAlarm] in
      let claim: SpaceClaims.Claim? = await onThread {
        place.isInFiles ? SpaceClaims.Claim(in: SpaceClaims(ofDiskWith: place.name)) : nil
      }
      var (last, interval, nextStorage) = (SystemClock.now, Self.measuringInterval, Instant.zero)
      while !Task.isCancelled {
        // Wait at least half of `measuringInterval`, because rates over a shorter time would be mostly noise.
        let due = last.advanced(byNanoseconds: Self.measuringInterval / 2).next(multipleOf: interval)
        await measuringAlarm.sleep(until: due)
        let now = SystemClock.now
        guard !Task.isCancelled, let self else { return }
        interval = Self.measuringInterval
        guard now >= due else { continue }
        if now >= nextStorage {
          nextStorage = now.next(multipleOf: Self.storageInterval)
          await measureStorage(claiming: claim)
        }
        await measure(isMoment: now >= last.next(multipleOf: Self.momentInterval))
        (last, interval) = (now, await nextMeasuringInterval)
      }
    }
  }
  /// The time until the next measurement, in nanoseconds.
  ///
  /// An idle cluster is measured once per second. If a running instance could still grow, new load has to be noticed
  /// sooner, so the cluster is measured twice per second, or at the usual interval while clients are connected.
  private var nextMeasuringInterval: UInt64 {
    guard idleness.isIdle, members.allSatisfy({ $0.state == .paused || $0.meter.processors() < 0.02 }) else {
      return Self.measuringInterval
    }
    guard !isPaused, members.contains(where: { $0.capacity < $0.scaler.bounds.upperBound }) else {
      return Self.momentInterval
    }
    return members.contains { clients(of: $0) > 0 } ? Self.measuringInterval : Self.momentInterval / 2
  }

  private func measure(isMoment: Bool) async {
    await readMeters()
    guard !isStopped else { return }
    trimIdleConnections()
    let now = SystemClock.now
    count(until: now)
    var load = ClusterLoad(instances: ordered.filter { $0.leavingSince == nil }.map { self.load(of: $0, at: now) })
    load.wallClockSeconds = SystemClock.wallClock / 1_000_000_000
    meter.history.record(load)
    load.history = meter.history
    if isMoment {
      moments.add(moment(load))
      scaleReaders(load, now)
    }
    await scale(load, now)
  }
  /// Measures each instance once.
  package func readMeters() async {
    for member in members where member.state == .available {
      guard let run = member.run, let measured = await host.measure(run) else { continue }
      change(member.identifier) { member in
        let (writes, reads) = member.meter.add(measured, at: SystemClock.now)
        meter.usage.writeIOs += Double(writes)
        meter.usage.readIOs += Double(reads)
      }
    }
  }
  /// Measures the storage, and tells the local caches of this machine how much space its nodes may still need.
  private func measureStorage(claiming claim: SpaceClaims.Claim?) async {
    let fleet = fleet
    let groups = volume?.groups ?? []
    let (caches, copies): (LocalCaches, Int) = (localCaches, configuration.storage.replication.copies)
    let reports = await onThread {
      // A server's `GrowthLimit` assumes the largest reserve for every copy.
      claim?.set(fleet.access.reservedBytes() * UInt64(copies))
      caches.announceUse()
      return fleet.reports(on: groups)
    }
    let pages = reports.compactMap(\.statistics?.pageBytes).max() ?? 0
    nodeMonitor.observe(reports, of: groups, now: SystemClock.now)
    // The nodes coalesce the log into pages with a delay, so use the engine's size of the data if that is larger.
    let writer = ordered.first.map { report(of: $0).statistics }
    if let bytes = writer?.dataBytes { meter.dataBytes = bytes - min(bytes, writer?.freeDataBytes ?? 0) }
    meter.storageBytes = max(pages, meter.dataBytes)
    // The usage follows Aurora's pricing, in which a backup with a retention period of one day is free.
    meter.backupBytes = host.backup.map { $0.windowSeconds > 86_400 ? $0.bytes : 0 } ?? 0
    sampleDisks()
  }
  /// Adds the usage since the last call, assuming the current sizes for the whole interval.
  func count(until now: Instant) {
    let seconds = Double(now.nanoseconds(since: meter.countedAt)) / 1e9
    meter.countedAt = now
    meter.usage.seconds += seconds
    meter.usage.storageByteSeconds += Double(meter.storageBytes) * seconds
    meter.usage.backupByteSeconds += max(0, Double(meter.backupBytes) - Double(meter.storageBytes)) * seconds
    guard !isPaused else { return meter.usage.pausedSeconds += seconds }
    for member in members { meter.usage.addInstance(member.scaler, member.capacity, seconds: seconds) }
  }

  /// The instances, the writer first.
  var ordered: [Member] { members.filter { $0.role == .writer } + members.filter { $0.role == .reader } }

  func load(of member: Member, at now: Instant) -> InstanceLoad {
    let statistics = report(of: member).statistics
    let usedAt = max(Instant(nanoseconds: statistics.lastUse), directory.wantedAt, member.usedAt)
    let clients = clients(of: member)
    if clients > 0 { change(member.identifier) { $0.usedAt = now } }
    var load = InstanceLoad(
      instance: member.identifier, role: member.role, tier: member.tier, capacity: member.capacity,
      connections: clients,
      idleNanoseconds: now.nanoseconds
        - min(now, clients > 0 ? Instant(nanoseconds: statistics.lastUse) : usedAt).nanoseconds)
    load.capacityMax = member.scaler.bounds.upperBound
    guard member.state == .available, let measured = member.meter.last else { return load }
    let (engine, cache) = (measured.engine, measured.cache)
    let own: UInt64 = engine.memoryBytes - min(engine.memoryBytes, engine.backgroundMemoryBytes)
    let pages: UInt64 = cache.workingSetBytes - min(cache.workingSetBytes, engine.backgroundReadBytes)
    // Add the time for which the CPU limit has throttled the instance, or a scaler would never see demand above that
    // limit.
    let throttled = member.meter.rate(over: Self.scalerIntervals, \.throttledNanoseconds) / 1e9
    load.processorsUsed = member.meter.processors(over: Self.scalerIntervals) + throttled
    load.memoryUsed = ByteCount(engine.memoryBytes + cache.cachedBytes)
    load.workingSet = ByteCount(pages)
    // The page cache gets three quarters of an instance's memory, so the working set needs 4/3 of its size.
    load.memoryWanted = ByteCount(max(own + pages, pages / 3 * 4))
    return load
  }
  /// Returns the number of an instance's connections, excluding idle ones in the endpoints' pools.
  func clients(of member: Member) -> Int {
    max(0, report(of: member).statistics.connections - (directory.entry(of: member.identifier)?.idle.count ?? 0))
  }
  /// Closes the idle pooled connections that occupy the last quarter of a database server's limit.
  ///
  /// Drivers connect to the server directly, so the pool does not learn that one of them needs a place.
  private func trimIdleConnections() {
    for member in members {
      guard let entry = directory.entry(of: member.identifier), entry.engine.address != nil else { continue }
      let excess: Int = entry.engine.statistics.connections - member.scaler.bounds.connectionsMax * 3 / 4
      for _ in 0..<max(0, min(excess, entry.idle.count)) { entry.idle.closeOldest() }
    }
  }
  private func moment(_ load: ClusterLoad) -> LoadTrace.Moment {
    let samples = load.instances.map { load in
      let meter = members.first { $0.identifier == load.instance && $0.state == .available }?.meter ?? LoadMeter()
      var sample = LoadTrace.Sample(
        load.instance, load.role, processors: meter.processors(), memoryWanted: load.memoryWanted,
        connections: load.connections)
      (sample.tier, sample.idleSeconds) = (load.tier, load.connections > 0 ? 0 : Double(load.idleNanoseconds) / 1e9)
      (sample.writeIOs, sample.readIOs) = (meter.rate(\.cache.writeIOs), meter.rate(\.cache.readIOs))
      return sample
    }
    return LoadTrace.Moment(
      time: load.wallClockSeconds, samples, storage: ByteCount(meter.storageBytes), backup: ByteCount(meter.backupBytes)
    )
  }

  // MARK: Sizes

  private func scale(_ load: ClusterLoad, _ now: Instant) async {
    var answers: [InstanceCapacity] = []
    for instance in load.instances {
      change(instance.instance) { member in
        // An instance that is neither available nor paused, such as one that is starting, keeps its capacity.
        guard member.state == .available || member.state == .paused else { return answers.append(member.capacity) }
        let (requested, allowed) = member.scaler.boundedCapacity(for: instance, in: load, now: now)
        answers.append(allowed)
        guard requested != allowed, !member.hasReportedBounds else { return }
        member.hasReportedBounds = true
        post(
          .scalerOutOfBounds,
          "the scaler of \(member.identifier) returned a capacity outside its bounds (\(requested)), so the cluster "
            + "uses \(allowed); correct the scaler or widen its bounds", fields: [.instance: member.identifier.name])
      }
    }
    let sizing = Sizing(answers: answers)
    if sizing.isPause != isPaused, !isChanging {
      // Errors can be ignored: pausing throws only if the cluster has stopped, and a failure to resume is posted as an
      // event.
      Task { try? await sizing.isPause ? pause(unusedSince: now) : resume() }
    }
    guard !isPaused, !sizing.isPause else { return }
    var changed: [InstanceIdentifier] = []
    for (instance, capacity) in zip(load.instances, sizing.capacities) where capacity != instance.capacity {
      change(instance.instance) { $0.capacity = capacity }
      log.add(ClusterEvent(.capacityChanged(instance.instance, capacity), load: instance))
      changed.append(instance.instance)
    }
    for name in changed { await resize(name) }
  }
  /// Applies the capacity that the cluster has recorded for an instance to its running engine.
  func resize(_ name: InstanceIdentifier) async {
    guard let member = members.first(where: { $0.identifier == name }) else { return }
    await perform(.resize(member.capacity, within: member.scaler.bounds), on: member)
  }
}

/// A cluster's accumulated usage, and the current sizes from which further usage is calculated.
struct UsageMeter: Sendable {
  var usage = Usage()
  var history = LoadHistory()
  var countedAt = Instant.zero
  /// The size of one copy of the volume's pages.
  var storageBytes: UInt64 = 0
  /// The size of the databases without their free space, as the writer's engine last reported it.
  var dataBytes: UInt64 = 0
  var backupBytes: UInt64 = 0
}
