import BorealisComputeEngine
import BorealisClusterModel
import BorealisCore
import BorealisSystem

// Starting the server as a writer or a reader, and monitoring its log.
extension PostgreSQLEngineInstance {
  /// The timeout of the first query on a new server.
  private static let firstAnswerMilliseconds: UInt64 = 10_000

  /// Terminates the current server and starts a new one on `storage`.
  ///
  /// A reader's view is discarded. A new writer performs crash recovery from the volume, which contains every commit
  /// that the old writer acknowledged. A reader that follows a new writer starts at a new read point. External clients
  /// must reconnect.
  ///
  /// - Throws: An `EngineError`, after which the instance is terminated.
  package func attach(_ storage: EngineStorage) async throws(EngineError) {
    let (old, own, bounds, isTerminated) = state.withLock { state in
      defer {
        state.own.isChanging = !state.isTerminated
        state.own.staleness = nil
      }
      return (state.attachment, state.own.takeOwnSessions(), state.bounds, state.isTerminated)
    }
    guard !isTerminated else {
      storage.close()
      throw state.ended
    }
    for session in own { session.close() }
    let starter = ServerStarter(
      engine: engine, cluster: cluster, instance: identifier, bounds: bounds,
      onLog: { [weak self, engine, cluster, identifier, onLog] line in
        Self.emitLog(line, engine, cluster, identifier, onLog)
        self?.noteLog(line)
      }, onWait: onWait, resources: resources, features: features, onEvent: onEvent)
    let started: Result<ServedDatabase, EngineError> = await onThread {
      // The old server is killed first, because its state is not needed and the new server uses its port.
      old?.database.terminateAndWait()
      old?.database.storage.close()
      do throws(EngineError) { return .success(try ServedDatabase(starter, storage)) } catch { return .failure(error) }
    }
    let database: ServedDatabase
    do throws(EngineError) { database = try started.get() } catch {
      storage.close()
      terminate()
      state.withLock { $0.own.isChanging = false }
      throw error
    }
    // The health check connection is opened before the address is published, because clients can take all connection
    // slots, including the reserved ones. If connecting fails here, the first health check tries again.
    let probe = try? await connectProbe(database.server)
    // The health query is run once now, with a long timeout, to warm the cache. Its first run reads pages from storage,
    // which can take longer than the timeout of a regular health check on a busy machine.
    if let probe {
      _ = await withTimeout(milliseconds: Self.firstAnswerMilliseconds) {
        try? await probe.perform { try $0.query(Self.healthQuery, parameters: []) }
      }
    }
    guard adopt(database, as: storage.role, probe: probe, after: old) else {
      probe?.close()
      database.terminate()
      storage.close()
      throw state.ended
    }
    guard storage.role == .writer else { return }
    if let line = database.server.lastLines.last { warnOfIgnoredSettings(after: line) }
    Task { [weak self] in await self?.reserveSession(database.server) }
    guard database.server.configuration.source == nil else { return }
    // Readers log in to the new writer with an internal database role, so that role is checked at once, and repaired if
    // a user has dropped it.
    Task { [weak self] in await self?.checkRole(database.server, 10_000) }
  }
  /// Makes a started server the current attachment, and returns false if the instance was terminated meanwhile.
  private func adopt(
    _ database: ServedDatabase, as role: InstanceRole, probe: SessionThread?, after old: Attachment?
  ) -> Bool {
    state.withLock { state in
      state.own.isChanging = false
      guard !state.isTerminated else { return false }
      let changes = old.map { $0.database.storage.role != role } ?? false
      state.attachment = Attachment(
        database: database, generation: AttachmentGeneration(after: old?.generation, changesRole: changes))
      state.own.role = role
      state.own.address = database.server.configuration.address
      state.isDraining = false
      state.own.replay = ReplayState()
      state.own.visible = .zero
      state.own.isEndingRecord = false
      // `staleness` is the reason why a reader cannot continue replay. `attach` has cleared it, but a late log line of
      // the old server may have set it again.
      state.own.staleness = nil
      state.own.probe = probe
      state.own.nextQueryAt = .zero
      state.own.slots = SlotWatch()
      state.own.commits.restart()
      return true
    }
  }

  /// Opens the connection for the checkpoint of the next planned failover, before clients can take all connection
  /// slots.
  ///
  /// - Parameter anywhere: Whether other databases than `postgres` may be tried. Set it only for a connection that
  ///   closes soon, because a user cannot drop a database while it has a connection.
  func reserveSession(_ server: PostgreSQLServer, anywhere: Bool = false) async {
    var target = server.ownTarget(for: .handover)
    if anywhere {
      target = target.orElse(engine.hints.databases(of: cluster), version: server.installation.version)
    }
    // After a failure, `writeCheckpoint` tries again when it needs the connection.
    let session = try? await SessionThread.connect(target, instance: identifier.name, timeoutMilliseconds: 10_000)
    guard let session else { return }
    let isKept = state.withLock { state in
      guard !state.isTerminated, state.attachment?.database.server === server, state.own.reserve == nil else {
        return false
      }
      state.own.reserve = session
      return true
    }
    if !isKept { session.close() }
  }

  /// The log messages which show that a reader cannot continue replay.
  ///
  /// Each entry has the type of the process that logs the message, a part of its text, and the reason to report.
  private static let staleLines = [
    ("walreceiver", "has already been removed", "the writer has already removed WAL that this reader needs"),
    ("startup", "insufficient parameter settings", "the writer's parameter settings are higher than this reader's"),
    ("walreceiver", "could not receive timeline history file", otherTimeline),
    ("walreceiver", "is not in this server's history", otherTimeline),
  ]
  /// A reader of a secondary Region can start before its volume has received the rewind of a new primary Region.
  private static let otherTimeline: String = "the writer has begun a timeline that this reader's read point lacks"
  /// Passes a line of the server log to the log file, the cluster's log and `PostgreSQLOptions.onLog`.
  private static func emitLog(
    _ line: String, _ engine: PostgreSQLEngine, _ cluster: String, _ instance: InstanceIdentifier,
    _ onLog: @Sendable (LogLevel, String) -> Void
  ) {
    engine.directories.log(line, of: cluster, instance)
    onLog(LogLevel(ofServerLine: line), line)
    engine.options.onLog(instance, line)
  }
  /// Logs a warning in the background for each `ALTER SYSTEM` setting that the server's command line overrides.
  ///
  /// The warnings reuse the timestamp and process ID of `line`, which is a line of the server's log.
  private func warnOfIgnoredSettings(after line: String) {
    guard let server = attachment()?.database.server, let end = line.firstRange(of: "] ")?.upperBound else { return }
    _ = WorkerThread { [engine, cluster, identifier, onLog] in
      for text in server.settingsWithoutEffect {
        Self.emitLog("\(line[..<end])borealis WARNING:  \(text)", engine, cluster, identifier, onLog)
      }
    }
  }
  private func noteLog(_ line: String) {
    // SIGHUP reloads the configuration, which may have new `ALTER SYSTEM` settings. Only the writer warns, because the
    // readers have the same `postgresql.auto.conf` and would repeat its warnings.
    if role == .writer, line.contains("] postmaster LOG:  received SIGHUP") {
      warnOfIgnoredSettings(after: line)
      if let server = attachment()?.database.server { _ = WorkerThread { server.applyCommitDelay() } }
    }
    if SlotWatch.isRefusal(line) { state.withLock { $0.own.slots.refusedAt = SystemClock.now } }
    guard let staleness = Self.staleness(in: line) else { return }
    state.withLock { state in
      if state.own.role == .reader, state.own.staleness == nil { state.own.staleness = staleness }
    }
  }
  /// Returns the reason why a reader cannot continue replay, if a line of its log reports one.
  ///
  /// A line counts only if its `log_line_prefix` names the expected process type. Clients can put arbitrary text in the
  /// log, but cannot forge that prefix.
  static func staleness(in line: String) -> String? {
    // "2026-12-19 17:00:00.123 UTC [4711] walreceiver FATAL:  …"; a line that continues another begins with a tab.
    guard !line.hasPrefix("\t"), let process = line.firstRange(of: "] ")?.upperBound else { return nil }
    return staleLines.first { line[process...].hasPrefix($0.0 + " ") && line.contains($0.1) }?.2
  }
}
