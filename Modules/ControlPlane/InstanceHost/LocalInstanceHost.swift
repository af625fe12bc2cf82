import BorealisArchive
import BorealisBackup
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost
import Synchronization

/// Runs instances in this process, or as child processes if the engine is a server.
///
/// An *order* (`InstanceOrder`) is the cluster's request to run an instance as the writer or as a reader. A *run*
/// (`InstanceRun`) identifies a started engine.
package final class LocalInstanceHost: InstanceHost {
  private struct Running: Sendable {
    let run: InstanceRun
    let engine: any EngineInstance
    var storage: EngineStorage
    /// The number of the order that attached the engine to `storage`.
    var order: UInt64
    var isTerminated = false
  }
  private struct State: Sendable {
    /// The engines, oldest first.
    ///
    /// A terminated engine remains in the list until its instance has a new one.
    var running: [Running] = []
    /// The orders in progress, each with its storage once that is open.
    var orders: [UInt64: EngineStorage?] = [:]
    /// The most recently opened volume, which is kept even if closed, because the next writer takes over its cache.
    var writer: Volume?
    var archiver: LogArchiverHost?
    var resources: [InstanceIdentifier: InstanceResources] = [:]
    /// The number of each instance's latest order whose storage has a local cache.
    var cachingOrders: [InstanceIdentifier: UInt64] = [:]

    mutating func forgetReplaced() {
      let all = running
      running.removeAll { old in
        old.isTerminated && all.contains { $0.run.instance == old.run.instance && $0.run.number > old.run.number }
      }
    }
  }
  private let cluster: String
  private let engine: any ComputeEngine
  private let features: EngineFeatures
  private let storage: InstanceStorage
  private let archiving: ArchiverSettings
  private let addLocalCache: @Sendable (EngineStorage) async -> Bool
  private let notify: @Sendable (InstanceNotice) -> Void
  private let state = Mutex(State())

  /// Creates a host without any instances.
  ///
  /// - Parameters:
  ///   - options: The writer's options, except for the cache size, which is derived from its capacity.
  ///   - addLocalCache: Gives the storage of an instance a cache on a local disk, and returns whether it has one.
  ///   - onNotice: Receives notifications. It is called on any thread and must not block.
  package init(
    cluster: String, engine: any ComputeEngine, access: VolumeAccess, options: VolumeOptions,
    archiving: ArchiverSettings, features: EngineFeatures = EngineFeatures(),
    addLocalCache: @escaping @Sendable (EngineStorage) async -> Bool,
    onNotice: @escaping @Sendable (InstanceNotice) -> Void
  ) {
    self.cluster = cluster
    self.engine = engine
    (self.archiving, self.features, self.addLocalCache) = (archiving, features, addLocalCache)
    var access = access
    access.findOrigins(in: archiving.places, own: archiving.place)
    access.onNotice = { onNotice(.volumeNotice($0)) }
    storage = InstanceStorage(access: access, options: options)
    notify = onNotice
  }

  // MARK: Orders

  package func openVolume(for capacity: InstanceCapacity, _ mode: VolumeOpenMode) async throws(InstanceError)
    -> VolumeOpenResult
  {
    let previous = state.withLock { $0.writer }
    // Opening the volume fences this process's previous writer. That is expected, so it is not reported as an event.
    previous?.onEvent { [notify] event in
      if case .fenced = event { return }
      notify(.volume(event))
    }
    let new = try await storage.openWriter(capacity, mode, succeeding: previous)
    // The previous writer has lost its cache, which must not be counted twice.
    for resources in state.withLock({ $0.resources }).values { resources.setReplacesKernelCache(false) }
    new.onEvent { [notify] in notify(.volume($0)) }
    let archiver = LogArchiverHost(
      new, archiving, onEvent: { [notify] in notify(.backup($0)) }, onNotice: { [notify] in notify(.event($0)) })
    // The archiver is created first, so that the nodes keep the unarchived log meanwhile.
    if let reason = await archiving.objection?(new, previous != nil || state.withLock { !$0.running.isEmpty }) {
      await onThread { new.close() }
      // Hosts repeat the attempt, and report it, like that of an engine which cannot start.
      throw .engine(EngineError(.cannotStart, InstanceIdentifier(cluster), reason))
    }
    let former = state.withLock { state in
      defer { (state.writer, state.archiver) = (new, archiver) }
      return state.archiver
    }
    await archiver.start(succeeding: former)
    await archiver.reportPosition(end: nil)
    var taken = VolumeOpenResult(epoch: new.epoch)
    if case .backtrack(let origin) = mode {
      taken.left = try await backtrack(new, to: origin, archiver)
    } else {
      try await replaceBacktrack(of: new, archiver)
    }
    await archiver.startCopying()
    return taken
  }
  private static func origin(of volume: Volume) -> VolumeOrigin? {
    volume.inheritedReader.flatMap { try? VolumeOrigin(decoding: $0.inheritance.origin) }
  }
  /// Carries out the backtrack that an operator has requested in place of an unfinished one, if any.
  private func replaceBacktrack(of volume: Volume, _ archiver: LogArchiverHost) async throws(InstanceError) {
    guard let unfinished = Self.origin(of: volume) else { return }
    let history = BackupHistory(unfinished.history, in: archiving.place)
    guard let point = await history.replacement(of: unfinished) else { return }
    let target: VolumeOrigin
    do throws(BackupError) {
      target = try await history.beginReplacement(of: unfinished, with: point, for: cluster, archiving.places)
    } catch {
      volume.close()
      throw .backup(error)
    }
    // A reader that a failover promotes must not keep what it has cached of the previous state.
    for running in state.withLock({ $0.running }) where !running.isTerminated { terminate(running.run) }
    let left = try await backtrack(volume, to: target, archiver)
    // The commit is needed only for the event.
    guard let from = try? await history.resolve(.latest, head: left, needsAllParts: false) else { return }
    notify(.backup(.backtracked(to: point.described, from: from.described)))
  }
  /// Archives the volume's current state, and then makes the volume inherit the pages of the target state.
  ///
  /// `target.left` is the position up to which the changed pages have been found readable in the backup.
  private func backtrack(_ volume: Volume, to target: VolumeOrigin, _ archiver: LogArchiverHost)
    async throws(InstanceError) -> ArchivePosition?
  {
    var origin = target
    // The previous origin is needed only to let its hold in the backup expire. If the origin cannot be decoded, the
    // hold stays, which only keeps backup data for longer than necessary.
    let former = Self.origin(of: volume)
    do throws(InstanceError) {
      do throws(BackupError) {
        let (history, head) = try await archiver.flush()
        do throws(BackupError) {
          try await history.checkBacktrack(to: target.position, from: head, after: target.left, archiving.places)
        } catch {
          // If the release fails, the hold only keeps data, and `borealis backups` lists it.
          try? await history.release(target.hold, at: target.position, archiving.places)
          throw BackupError(error.code, "the backtrack cannot read its pages, so the data was not changed: \(error)")
        }
        origin.left = head
      } catch { throw .backup(error) }
      try await storage.inherit(origin, on: volume)
    } catch {
      volume.close()
      throw error
    }
    if let former { await archiver.retire(former) }
    return origin.left
  }

  package func releaseVolume(isOrderly: Bool) async {
    let (writer, archiver) = state.withLock { ($0.writer.take(), $0.archiver.take()) }
    await archiver?.stop(isOrderly: isOrderly)
    writer?.close()
  }

  package func archive() async throws(BackupError) -> (history: UInt64, head: ArchivePosition) {
    while true {
      let archiver = try runningArchiver()
      do throws(BackupError) {
        let (history, head) = try await archiver.flush()
        return (history.number, head)
      } catch {
        // If a pause or a failover has replaced the archiver meanwhile, retry with the new archiver, which continues
        // the log of the old one.
        guard let next = state.withLock({ $0.archiver }), next !== archiver, !Task.isCancelled else { throw error }
      }
    }
  }
  package func detach() async throws(BackupError) -> Bool { try await runningArchiver().detach() }
  package func repairBackup() async throws(BackupError) { try await runningArchiver().repair() }
  package func writeBaseBackup(isFull: Bool) async throws(BackupError) {
    try await runningArchiver().writeBase(isFull: isFull)
  }
  private func runningArchiver() throws(BackupError) -> LogArchiverHost {
    guard let archiver = state.withLock({ $0.archiver }) else {
      throw BackupError(.cluster, "the cluster is not running, or its writer is on another host")
    }
    return archiver
  }

  package func start(_ order: InstanceOrder) async throws(InstanceError) -> InstanceRun {
    let (name, notify) = (order.instance, notify)
    let run = InstanceRun(instance: name, number: order.number)
    try await execute(order) { storage async throws(EngineError) in
      notify(.starting(name, storage.role))
      var start = InstanceStart(
        cluster: cluster, instance: name, zone: order.zone, capacity: order.capacity, storage: storage,
        onLog: { notify(.log(name, $0, $1)) }, onWait: { notify(.waits(name, $0)) })
      (start.bounds, start.resources, start.features) = (order.bounds, resources(of: name), features)
      start.onEvent = { notify(.event($0.about(name))) }
      let started = try await engine.start(start)
      state.withLock { state in
        state.running.append(Running(run: run, engine: started, storage: storage, order: order.number))
        state.forgetReplaced()
      }
    }
    return run
  }

  package func reassign(_ run: InstanceRun, _ order: InstanceOrder) async throws(InstanceError) {
    try await execute(order) { storage async throws(EngineError) in
      guard let engine = engine(of: run) else { throw Self.forgotten(run) }
      try await engine.attach(storage)
      state.withLock { state in
        guard let i = state.running.firstIndex(where: { $0.run == run }) else { return }
        (state.running[i].storage, state.running[i].order) = (storage, order.number)
      }
    }
  }

  /// Opens the storage for an order, and passes it to `body`, which attaches an engine to it.
  private func execute(
    _ order: InstanceOrder, _ body: (EngineStorage) async throws(EngineError) -> Void
  ) async throws(InstanceError) {
    let number = order.number
    state.withLock { $0.orders[number] = .some(nil) }
    defer { state.withLock { $0.orders[number] = nil } }
    let opened = try await open(order)
    if await addLocalCache(opened) { state.withLock { $0.cachingOrders[order.instance] = number } }
    let isWanted = state.withLock { $0.orders[number] != nil && $0.orders.updateValue(opened, forKey: number) != nil }
    guard isWanted else {
      opened.close()
      throw .withdrawn
    }
    resources(of: order.instance).begin(order.capacity, within: order.bounds)
    let sizing = sizeCacheDuringStart(of: order.instance, opened)
    defer { sizing?.cancel() }
    do throws(EngineError) { try await body(opened) } catch {
      opened.close()
      releaseUnusedResources(of: order.instance)
      // A database server does not say that a page of the backup was the cause.
      guard case .writer(let volume) = opened, let advice = Self.origin(of: volume)?.undoAdvice,
        !error.detail.contains(advice)
      else { throw .engine(error) }
      throw .engine(EngineError(error.code, error.instance, "\(error.detail); \(advice)"))
    }
  }
  private func open(_ order: InstanceOrder) async throws(InstanceError) -> EngineStorage {
    switch order.duty {
    case .write(let epoch):
      guard let writer = state.withLock({ $0.writer }), writer.epoch == epoch else {
        throw .volume(VolumeError(.fenced, operation: "open", detail: "this host has no volume at epoch \(epoch)"))
      }
      return .writer(writer)
    case .follow(let epoch, let lsn, let address):
      let isWanted: @Sendable () -> Bool = { [self] in state.withLock { $0.orders[order.number] != nil } }
      do throws(InstanceError) {
        let reader = try await storage.openReader(order.capacity, following: epoch, upTo: lsn, isWanted: isWanted)
        return .reader(reader, writer: address)
      } catch { throw isWanted() ? error : .withdrawn }
    }
  }

  package func withdraw(order number: UInt64) {
    // `ComputeEngine` requires a pending start or attachment to fail promptly when its storage is closed.
    state.withLock { $0.orders.removeValue(forKey: number) }??.close()
  }

  package func perform(_ step: InstanceStep, on run: InstanceRun) async -> Bool {
    guard let engine = engine(of: run) else { return true }
    switch step {
    case .prepareHandover: await engine.prepareHandover()
    case .drain(let milliseconds):
      resources(of: run.instance).liftProcessorLimit()
      return await engine.drain(timeoutMilliseconds: milliseconds)
    case .finishHandover(let milliseconds): await engine.finishHandover(timeoutMilliseconds: milliseconds)
    case .resize(let capacity, let bounds):
      resources(of: run.instance).resize(to: capacity, within: bounds)
      if let storage = running(run)?.storage { resizeCache(of: run.instance, storage) }
      engine.setBounds(bounds)
      await engine.resize(to: capacity)
    case .stop:
      resources(of: run.instance).liftProcessorLimit()
      await engine.stop()
      state.withLock { $0.running.removeAll { $0.run == run || $0.run.instance == run.instance && $0.isTerminated } }
      releaseUnusedResources(of: run.instance)
    }
    return true
  }

  package func checkHealth(of run: InstanceRun, timeoutMilliseconds: UInt64) async -> EngineError? {
    guard let engine = engine(of: run) else { return Self.forgotten(run) }
    let resources = state.withLock { $0.resources[run.instance] }
    do throws(EngineError) { try await engine.checkHealth(timeoutMilliseconds: timeoutMilliseconds) } catch {
      // The CPU limit may have delayed the response. Lift the limit until a check succeeds, so that throttling cannot
      // cause a failover.
      resources?.liftProcessorLimit()
      if let limit = resources?.takeMemoryKill() {
        let message =
          "the kernel has killed a process of \(run.instance), whose memory limit is \(limit); choose a larger "
          + "instance class, or lower the memory that queries may use"
        notify(.event(EventNotice(.memoryLimitExceeded, message).about(run.instance)))
      }
      return error
    }
    resources?.enforce()
    return nil
  }
  package func measure(_ run: InstanceRun) async -> InstanceMeasurement? {
    guard let running = running(run) else { return nil }
    resizeCache(of: run.instance, running.storage)
    if case .writer(let volume) = running.storage { volume.compactCache() }
    let cache =
      switch running.storage {
      case .writer(let volume): volume.cacheUse
      case .reader(let reader, _): reader.cacheUse
      }
    let throttled = state.withLock { $0.resources[run.instance] }?.group?.throttledNanoseconds ?? 0
    return InstanceMeasurement(
      order: running.order, engine: await running.engine.measure(), cache: cache, throttledNanoseconds: throttled,
      hasLocalCache: state.withLock { $0.cachingOrders[run.instance] } == running.order)
  }
  package func hasOtherClients(_ run: InstanceRun) async -> Bool { await engine(of: run)?.hasOtherClients() ?? false }
  private static func forgotten(_ run: InstanceRun) -> EngineError {
    EngineError(.terminated, run.instance, "the instance has stopped")
  }

  package func terminate(_ run: InstanceRun) {
    engine(of: run)?.terminate()
    state.withLock { state in
      if let i = state.running.firstIndex(where: { $0.run == run }) { state.running[i].isTerminated = true }
      state.forgetReplaced()
    }
  }

  package func inject(_ fault: EngineFault, into run: InstanceRun) { engine(of: run)?.inject(fault) }

  package func stop() async {
    let last = state.withLock { state in
      defer { state = State() }
      return state
    }
    // A new archiver first records its archiver run in the volume, which takes a commit. Wait for that commit now,
    // because stopping the writer's engine closes the volume.
    await last.archiver?.prepareToStop()
    for resources in last.resources.values { resources.liftProcessorLimit() }
    defer { for resources in last.resources.values { resources.release() } }
    await withTaskGroup(of: Void.self) { group in
      for running in last.running { group.addTask { await running.engine.stop() } }
    }
    let end = last.writer?.vdl
    await last.archiver?.stop(isOrderly: true)
    await last.archiver?.reportPosition(end: end)
    last.writer?.close()
  }

  // MARK: Resources

  private func resources(of instance: InstanceIdentifier) -> InstanceResources {
    state.withLock { state in
      let resources = state.resources[instance] ?? InstanceResources(cluster: cluster, instance: instance)
      state.resources[instance] = resources
      return resources
    }
  }
  private func releaseUnusedResources(of instance: InstanceIdentifier) {
    state.withLock { state in
      state.running.contains { $0.run.instance == instance } ? nil : state.resources.removeValue(forKey: instance)
    }?.release()
  }
  /// Sizes the cache of a starting instance, and for a writer returns a task that repeats this until it is cancelled.
  ///
  /// `measure` is called only for available instances, but crash recovery needs the free memory too.
  private func sizeCacheDuringStart(of instance: InstanceIdentifier, _ storage: EngineStorage) -> Task<Void, Never>? {
    guard case .writer(let volume) = storage else {
      resizeCache(of: instance, storage)
      return nil
    }
    // Until the engine has mounted the volume, assume that it shares the cache if the previous writer did.
    resources(of: instance).setReplacesKernelCache(volume.frameMemory != nil)
    resizeCache(of: instance, storage)
    return Task {
      while (try? await Task.sleep(for: .milliseconds(100))) != nil { resizeCache(of: instance, storage) }
    }
  }
  private func resizeCache(of instance: InstanceIdentifier, _ storage: EngineStorage) {
    let bytes = state.withLock { $0.resources[instance] }?.takeCacheChange {
      if case .writer(let volume) = storage { UInt64(volume.allocatedCacheBytes) } else { 0 }
    }
    guard let bytes else { return }
    switch storage {
    case .writer(let volume): volume.resizeCache(to: bytes)
    case .reader(let reader, _): reader.resizeCache(to: bytes)
    }
  }

  // MARK: Reports

  package var volume: VolumeReport? {
    state.withLock { $0.writer }.map {
      VolumeReport(
        epoch: $0.epoch, vdl: $0.vdl, hasEnded: $0.hasEnded, isFenced: $0.isFenced, hasWriteQuorum: $0.hasWriteQuorum,
        groups: $0.configurations, statistics: $0.statistics)
    }
  }

  package var openedVolume: Volume? { state.withLock { $0.writer } }
  package var backup: BackupStatus? { state.withLock { $0.archiver }?.status }

  package func report(of run: InstanceRun) -> InstanceReport {
    var report = InstanceReport()
    guard let engine = engine(of: run) else { return report }
    (report.address, report.statistics, report.lagMilliseconds) = (
      engine.address, engine.statistics, engine.lagMilliseconds
    )
    (report.restartReason, report.differences) = (engine.restartReason, engine.differences)
    report.externalReplication =
      engine.unwrapped(as: (any ExternallyReplicatingEngineInstance).self)?.externalReplication
    report.limitProblem = state.withLock { $0.resources[run.instance] }?.problem
    return report
  }

  package func position(of run: InstanceRun) -> ReaderPosition? {
    guard case .reader(let reader, _)? = running(run)?.storage else { return nil }
    let statistics = reader.statistics
    // `bytesRead` counts a page twice if it is requested while it is being prefetched.
    return ReaderPosition(
      applied: reader.appliedVDL, lowestReadPoint: reader.lowestReadPoint, timestamp: statistics.lastTimestamp,
      bytesRead: (statistics.cacheMisses + statistics.pagesAhead) * UInt64(reader.pageSize))
  }

  package func engine(of run: InstanceRun) -> (any EngineInstance)? { running(run)?.engine }
  private func running(_ run: InstanceRun) -> Running? { state.withLock { $0.running.first { $0.run == run } } }
}
