public import BorealisComputeEngine
import BorealisClusterModel
import BorealisCore
import BorealisSystem

// Becoming a writer or a reader, and the reader's log.
extension PostgreSQLEngineInstance {
  /// How long a new server is given for its first answer.
  private static let firstAnswerMilliseconds: UInt64 = 10_000

  /// Goes on with other storage: the server is ended and started on that.
  ///
  /// A reader's view is thrown away, and a new writer starts from the volume as after a crash: what the old writer has
  /// acknowledged is there. A reader that follows a new writer begins at a fresh read point of it; clients of other
  /// processes connect again.
  ///
  /// - Throws: where it fails, the instance has ended.
  public func attach(_ storage: EngineStorage) async throws(EngineError) {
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
    let order = ServerOrder(
      engine: engine, cluster: cluster, instance: identifier, bounds: bounds,
      onLog: { [weak self, engine, cluster, identifier, onLog] line in
        Self.tell(line, engine, cluster, identifier, onLog)
        self?.noteLog(line)
      }, onWait: onWait, resources: resources, features: features)
    let started: Result<ServedDatabase, EngineError> = await onThread {
      // Nothing of the old one is kept, and the new one needs its port.
      old?.database.terminateAndWait()
      old?.database.storage.close()
      do throws(EngineError) { return .success(try ServedDatabase(order, storage)) } catch { return .failure(error) }
    }
    let database: ServedDatabase
    do throws(EngineError) { database = try started.get() } catch {
      storage.close()
      terminate()
      state.withLock { $0.own.isChanging = false }
      throw error
    }
    // Before anybody is told where it listens: clients may take all connections, those that are for the cluster too.
    let probe = try? await connectProbe(database.server)
    // The first time it needs pages that have to come from storage. On a busy machine that takes longer than a check
    // may.
    if let probe {
      _ = await withTimeLimit(milliseconds: Self.firstAnswerMilliseconds) {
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
    if let line = database.server.lastLines.last { tellSettingsWithoutEffect(after: line) }
    Task { [weak self] in await self?.reserveSession(database.server) }
    // Readers that start now log in by it.
    Task { [weak self] in await self?.checkRole(database.server, 10_000) }
  }
  /// Makes a server that has started the one that the instance works on; false where the instance has ended meanwhile.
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
      // The old server may have said something until its end.
      state.own.staleness = nil
      state.own.probe = probe
      state.own.askableAt = .zero
      state.own.slots = SlotWatch()
      state.own.commits.restart()
      return true
    }
  }

  /// Gets a new writer's connection for the next handover, before clients take all; nobody waits for it.
  ///
  /// - Parameter anywhere: it is needed now, and ends soon: other databases than `postgres` will do.
  func reserveSession(_ server: PostgreSQLServer, anywhere: Bool = false) async {
    var target = server.ownTarget(for: .handover)
    if anywhere {
      target = target.orElse(engine.notes.databases(of: cluster), version: server.installation.version)
    }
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

  /// What the server's own processes say where a reader cannot go on from where it is.
  private static let staleLines = [
    ("walreceiver", "has already been removed", "the writer has already removed WAL that this reader needs"),
    ("startup", "insufficient parameter settings", "the writer's parameter settings are higher than this reader's"),
  ]
  /// Gives a line of the server's log to all who want it.
  private static func tell(
    _ line: String, _ engine: PostgreSQLEngine, _ cluster: String, _ instance: InstanceIdentifier,
    _ onLog: @Sendable (LogLevel, String) -> Void
  ) {
    engine.directories.log(line, of: cluster, instance)
    onLog(LogLevel(ofServerLine: line), line)
    engine.options.onLog(instance, line)
  }
  /// Says in the log, with the time of one of its lines, what `ALTER SYSTEM` has set in vain; nobody waits for it.
  private func tellSettingsWithoutEffect(after line: String) {
    guard let server = attachment()?.database.server, let end = line.firstRange(of: "] ")?.upperBound else { return }
    _ = WorkerThread { [engine, cluster, identifier, onLog] in
      for text in server.settingsWithoutEffect {
        Self.tell("\(line[..<end])borealis WARNING:  \(text)", engine, cluster, identifier, onLog)
      }
    }
  }
  private func noteLog(_ line: String) {
    // One of the writer's is enough: the file is the volume's.
    if role == .writer, line.contains("] postmaster LOG:  received SIGHUP") { tellSettingsWithoutEffect(after: line) }
    if SlotWatch.isRefusal(line) { state.withLock { $0.own.slots.refusedAt = SystemClock.now } }
    guard let staleness = Self.staleness(in: line) else { return }
    state.withLock { state in
      if state.own.role == .reader, state.own.staleness == nil { state.own.staleness = staleness }
    }
  }
  /// Why a reader cannot go on, if a line of its log says so.
  ///
  /// Clients can have anything written there, but not at the beginning of a line: see `log_line_prefix`.
  static func staleness(in line: String) -> String? {
    // "2026-12-19 17:00:00.123 UTC [4711] walreceiver FATAL:  …"; a line that continues another begins with a tab.
    guard !line.hasPrefix("\t"), let process = line.firstRange(of: "] ")?.upperBound else { return nil }
    return staleLines.first { line[process...].hasPrefix($0.0 + " ") && line.contains($0.1) }?.2
  }
}
