import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem
import BorealisVolumeHost

/// An instance of SQLite on a cluster's volume, in this process.
package final class SQLiteEngineInstance: EngineInstance {
  /// The instance's storage and the objects built on it, which `attach` replaces together.
  struct Attachment: EngineAttachment {
    let storage: EngineStorage
    let vfs: SQLiteVFS
    /// The connection of health checks.
    let probe: SQLiteConnection
    let generation: AttachmentGeneration
  }
  /// The instance's name.
  package let identifier: InstanceIdentifier
  let engine: SQLiteEngine
  /// The database's path on the volume.
  package var databasePath: String { engine.path }
  let state: InstanceState<Attachment, Void>
  /// Measures the CPU time of the connections' threads.
  let threads = ThreadAccount()
  let log = StatementLog()
  let features: EngineFeatures
  let parallelQuery = Guarded(ParallelQueryCounts())
  private let onEnd = Callback<@Sendable () -> Void>()

  init(engine: SQLiteEngine, _ start: InstanceStart) {
    self.engine = engine
    (identifier, features) = (start.instance, start.features)
    state = InstanceState(start, own: ())
  }
  deinit { terminate() }

  /// The instance's current role.
  package var role: InstanceRole { state.withLock { $0.attachment?.storage.role ?? .reader } }
  /// Always nil, because the instance runs in this process.
  package var address: EngineAddress? { nil }
  /// The instance's current VFS, or nil after termination.
  ///
  /// Use it with libraries that open databases themselves, such as GRDB. It is tied to the current role, so get it
  /// again after a failover.
  package var vfs: SQLiteVFS? { state.withLock { $0.isTerminated ? nil : $0.attachment?.vfs } }
  /// The instance's current statistics.
  package var statistics: EngineStatistics {
    state.withLock { state in
      var all = state.statistics
      all.commits += state.attachment?.vfs.commits ?? 0
      all.commitNanoseconds += state.attachment?.vfs.commitNanoseconds ?? 0
      let space = state.attachment?.vfs.space
      (all.dataBytes, all.freeDataBytes) = (space?.bytes, space?.free)
      if features.hasParallelQuery { all.parallelQuery = parallelQuery.withLock { $0 } }
      return all
    }
  }

  /// The VDL at which new transactions read.
  package var position: LSN? {
    switch state.withLock({ $0.attachment?.storage }) {
    case .writer(let volume): volume.vdl
    case .reader(let reader, _): reader.appliedVDL
    case nil: nil
    }
  }
  /// Waits until everything up to `lsn` is visible, and returns false on a timeout or termination.
  package func waitUntilVisible(_ lsn: LSN, timeoutMilliseconds: UInt64) async -> Bool {
    let deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    while let position, position < lsn {
      if isTerminated || SystemClock.now >= deadline { return false }
      try? await Task.sleep(for: .milliseconds(1))
    }
    return true
  }

  // MARK: Lifecycle

  /// Checks that the instance is not fenced and can run a statement on a dedicated connection.
  package func checkHealth(timeoutMilliseconds: UInt64) async throws(EngineError) {
    let (attachment, isTerminated, isIsolated) = state.withLock { ($0.attachment, $0.isTerminated, $0.isIsolated) }
    guard let attachment, !isTerminated else { throw state.ended }
    try state.checkNotFenced(attachment.storage)
    let probe = attachment.probe
    let answered = await withTimeout(milliseconds: timeoutMilliseconds) {
      if isIsolated {
        try? await Task.sleep(for: .milliseconds(timeoutMilliseconds))
        return false
      }
      // The probe reads no page, because unreachable storage is not a failure of the instance.
      return (try? await probe.rows("SELECT 1")) != nil
    }
    if state.isTerminated { throw state.ended }
    guard answered == true else {
      throw EngineError(.unresponsive, identifier, "no response within \(timeoutMilliseconds) ms")
    }
  }

  /// Switches to `storage` and closes the previous storage.
  package func attach(_ storage: EngineStorage) async throws(EngineError) {
    let (engine, identifier) = (engine, identifier)
    let opened: Result<SQLiteVFS, EngineError> = await onThread {
      do throws(EngineError) { return .success(try engine.open(storage, for: identifier)) } catch {
        return .failure(error)
      }
    }
    let vfs: SQLiteVFS
    let probe: SQLiteConnection
    do throws(EngineError) {
      vfs = try opened.get()
      do throws(SQLiteError) { probe = try await SQLiteConnection(vfs, engine.path) } catch {
        throw EngineError(error.volumeError != nil ? .volume : .unusableStorage, identifier, "\(error)")
      }
    } catch {
      storage.close()
      throw error
    }
    let (old, isTerminated) = state.withLock { state in
      let old = state.attachment
      guard !state.isTerminated else { return (old, true) }
      let changes = old.map { $0.storage.role != storage.role } ?? false
      state.statistics.commits += old?.vfs.commits ?? 0
      state.statistics.commitNanoseconds += old?.vfs.commitNanoseconds ?? 0
      state.attachment = Attachment(
        storage: storage, vfs: vfs, probe: probe,
        generation: AttachmentGeneration(after: old?.generation, changesRole: changes))
      state.isDraining = false
      return (old, false)
    }
    guard !isTerminated else {
      storage.close()
      throw state.ended
    }
    if state.withLock({ $0.isArmed }) { arm(vfs) }
    old?.storage.close()
  }

  /// Adapts the capacity bounds to a new capacity, and does nothing if they already contain it.
  ///
  /// A capacity outside the current bounds means that the instance class has changed. Both bounds are then set to that
  /// capacity. The connection limit depends on the bounds, so it changes immediately.
  package func resize(to capacity: InstanceCapacity) async { state.withLock { $0.resize(to: capacity) } }
  /// Sets the capacity bounds, and immediately applies the connection limit that is derived from them.
  package func setBounds(_ bounds: ClosedRange<InstanceCapacity>) { state.withLock { $0.bounds = bounds } }
  /// Returns the CPU time and the memory of the connections that `connect` has opened.
  ///
  /// The memory is estimated as 2 MB per connection, the default size of SQLite's page cache.
  package func measure() async -> EngineUsage {
    EngineUsage(
      processorNanoseconds: threads.nanoseconds,
      memoryBytes: state.withLock { UInt64($0.statistics.connections) } * 2_048_000)
  }
  /// Returns whether a client, such as GRDB, has opened a database directly on `vfs`.
  package func hasOtherClients() async -> Bool {
    guard let vfs else { return false }
    // The statistics count only the connections of `connect`, so 1 is added for the connection of health checks.
    return vfs.connections > state.withLock { $0.statistics.connections } + 1
  }

  /// Rejects new transactions, and waits for those in progress.
  package func drain(timeoutMilliseconds: UInt64) async -> Bool {
    await state.drain(until: SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds))
  }
  /// Terminates the instance after waiting up to one second for its transactions.
  package func stop() async {
    // Transactions that are still open after the timeout fail without being acknowledged.
    _ = await drain(timeoutMilliseconds: 1000)
    terminate()
  }
  /// Terminates the instance immediately, without acknowledging pending commits.
  package func terminate() {
    let storage = state.withLock { state in
      defer { state.isTerminated = true }
      return state.isTerminated ? nil : state.attachment?.storage
    }
    storage?.close()
    onEnd.take()?()
  }
  /// Injects a fault for testing.
  package func inject(_ fault: EngineFault) {
    let vfs: SQLiteVFS? = state.withLock { state in
      state.inject(fault)
      return fault == .terminateDuringNextCommit ? state.attachment?.vfs : nil
    }
    if let vfs { arm(vfs) }
  }
  /// Arranges termination after the next commit is submitted to the volume and before it is acknowledged.
  private func arm(_ vfs: SQLiteVFS) { vfs.onSubmit { [weak self] in self?.terminate() } }

  // MARK: Connections

  /// Opens a connection.
  package func connect() async throws(SQLError) -> any SQLConnection { try await connect(isTentative: false) }
  private func connect(isTentative: Bool) async throws(SQLError) -> any SQLConnection {
    try state.admitConnection()
    let connection = SQLiteEngineConnection(self, isTentative: isTentative)
    try await connection.open()
    return connection
  }

  /// How long a statement waits for this reader to be attached to the new writer after a failover.
  private static let followMilliseconds: UInt64 = 10_000
  /// Waits while this reader is fenced and not yet attached to the new writer, because its storage reads would fail.
  func waitWhileFenced() async {
    let deadline = SystemClock.now.advanced(byMilliseconds: Self.followMilliseconds)
    while case .reader(let reader, _)? = state.attachment?.storage, reader.isFenced, SystemClock.now < deadline {
      do { try await Task.sleep(for: .milliseconds(2)) } catch { return }
    }
  }
  var isTerminated: Bool { state.isTerminated }
}

extension SQLiteEngineInstance: TentativeEngineInstance {
  package func connectTentatively() async throws(SQLError) -> any SQLConnection { try await connect(isTentative: true) }
}

extension SQLiteEngineInstance: EndReportingEngineInstance {
  package func whenEnded(_ body: @escaping @Sendable () -> Void) { onEnd.current = body }
}

extension SQLiteEngineInstance: ActivityReportingEngineInstance {
  package func activity(slowQueryTime: Duration) async -> EngineActivity? {
    guard let vfs else { return nil }
    var activity = log.take(slowQueryTime: slowQueryTime)
    activity.sessions = vfs.activeSessions
    return activity
  }
}
