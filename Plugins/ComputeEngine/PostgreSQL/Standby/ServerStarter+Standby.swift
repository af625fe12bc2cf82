import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem
import BorealisVolumeHost

/// What makes a `PostgreSQLEngine` that of a standby cluster.
package struct StandbyMode: Sendable {
  package let source: StandbySource
  /// The result of the checks for a new copy, or nil if the writer keeps the database that it has.
  var survey: SourceSurvey.Outcome?
  /// Whether that copy also replaces a complete one.
  var copiesAgain: Bool
  /// The files of the latest writer.
  var files: VolumeFileSystem?

  package init(_ source: StandbySource, survey: SourceSurvey.Outcome? = nil, copiesAgain: Bool = false) {
    (self.source, self.survey, self.copiesAgain) = (source, survey, copiesAgain)
  }
}

// The steps with which a writer copies a source, follows it, and ends the recovery. All calls block.
extension ServerStarter {
  private static let data: String = "/\(ServedDatabase.folder)"
  /// The settings that protect the source, and with which the server retries every second.
  private static let followingOverrides: [String: String] = [
    "hot_standby_feedback": "off", "archive_mode": "off", "wal_retrieve_retry_interval": "1s",
    "wal_receiver_timeout": "15s", "recovery_target_action": "pause",
  ]

  /// Prepares the data directory of a writer, and returns how its server recovers, or nil for an ordinary database.
  func prepareRecovery(_ storage: EngineStorage, _ files: VolumeFileSystem, owner user: ServiceUser?) throws
    -> ServerConfiguration.Recovery?
  {
    guard case .writer(let volume) = storage else { return nil }
    let mode: StandbyMode? = engine.standby.withLock { $0 }
    let record: StandbyRecord? = try StandbyRecord.read(from: files)?.record
    guard mode != nil || record != nil else { return nil }
    let facts: StandbyRecord.Facts = try StandbyRecord.Facts(
      record: record, hasSource: mode != nil, wantsCopy: mode?.copiesAgain == true, hasDatabase: files.has(Self.data),
      hasSignal: files.has(Self.data + "/standby.signal"), isRewound: RewindHandler.isPending(on: volume, files))
    let owner: FileOwner = FileOwner(mode: 0o600, uid: user?.user ?? geteuid(), gid: user?.group ?? getegid())
    switch StandbyRecord.plan(facts) {
    case .serve: return nil
    case .refuse(let reason): throw ServerError(.unusableData, "the volume of \(cluster)", reason)
    case .endRecovery(let isRewound):
      if isRewound { try RewindRecord(pending: .detach).write(to: files) }
      try prepareFiles(files, signal: "recovery.signal", owner)
      return .ending
    case .copy, .follow:
      guard let mode else { return nil }
      try storePassword(of: mode.source)
      if record != .following { try StandbyRecord.following.write(superuser: engine.options.superuser, to: files) }
      if StandbyRecord.plan(facts) == .copy { try copy(mode, to: files, on: storage, owner) }
      engine.standby.withLock { mode in
        mode?.files = files
        mode?.copiesAgain = false
      }
      try prepareFiles(files, signal: "standby.signal", owner)
      return .following(mode.source)
    }
  }
  private func storePassword(of source: StandbySource) throws {
    guard let password = source.password else { return }
    try SystemFiles.makeDirectory(engine.directories.secrets(of: cluster), mode: 0o711)
    let path: String = "\(engine.directories.secrets(of: cluster))/\(StandbySource.passwordName)"
    try engine.directories.folder(of: cluster).write(password, to: path)
  }
  private func prepareFiles(_ files: VolumeFileSystem, signal: String, _ owner: FileOwner) throws(FileSystemError) {
    try files.removeTree(at: "/\(CopiedDirectory.folder)")
    let segments: [String] = try files.all(of: files.attributes(at: Self.data + "/pg_wal").inode).map { "\($0.name)" }
    var names: [String] = StandbyRecord.unfollowedHistories(among: segments).map { "pg_wal/" + $0 }
    // `ALTER SYSTEM` on a standby could redirect it, or load a scheduler in its copies.
    if try files.has(Self.data + "/standby.signal") { names.append("postgresql.auto.conf") }
    for name in names + ["promote", "standby.signal", "recovery.signal"] where name != signal {
      try files.removeTree(at: "\(Self.data)/\(name)")
    }
    // The server does not read the empty `postgresql.conf`, but tools such as `pg_upgrade` expect both files.
    for name in [signal, "postgresql.conf", "postgresql.auto.conf"] {
      try files.close(files.file(at: "\(Self.data)/\(name)", .openExisting, owner: owner))
    }
  }

  // MARK: Copying

  private func copy(_ mode: StandbyMode, to files: VolumeFileSystem, on storage: EngineStorage, _ owner: FileOwner)
    throws
  {
    let subject: String = "the copy of \(mode.source.title)"
    guard let survey = mode.survey else {
      throw ServerError(.unusableData, subject, "is missing; start the cluster with --copy-again")
    }
    let (target, limit): (CopiedDirectory, GrowthLimit?) = (try .init(on: files, owner: owner), .init(engine.options))
    limit?.begin()
    func check() throws(SQLError) {
      if storage.hasEnded { throw SQLError(.unavailable, "the cluster was stopped") }
      if limit?.refusesGrowth == true { throw SQLError(.full, "the disk is nearly full") }
    }
    var shown: (percent: UInt64, at: ContinuousClock.Instant) = (0, .now)
    func show(_ done: UInt64, of total: UInt64) {
      let percent: UInt64 = done * 100 / max(1, total)
      guard .now - shown.at >= .seconds(percent == shown.percent ? 60 : 3) else { return }
      shown = (percent, .now)
      onWait("\(subject): \(percent) %, \(ByteCount(done)) of \(ByteCount(total))")
    }
    onWait("\(subject): a checkpoint on the source")
    defer { onWait("") }
    do { try BaseBackup(source: mode.source, target: target, check: check, onProgress: show).run() } catch let error
      as SQLError
    {
      throw ServerError(
        .notStarted, subject, "was interrupted: \(error.message); correct that, and repeat the command to continue")
    }
    try survey.settings.write(to: files)
    // The version and the database cannot change at once, so no server may start on what a crash in between leaves.
    let collation: CollationRecord? = survey.collationVersion.map { CollationRecord(version: $0) }
    if try files.has(Self.data), try CollationRecord.read(from: files) != collation {
      try CollationRecord.write(CollationRecord(version: Collation.incomplete), to: files)
    }
    let hasFormer: Bool = try files.has(Self.data)
    if !hasFormer { try CollationRecord.write(collation, to: files) }
    try files.close(files.file(at: "/\(CopiedDirectory.folder)/standby.signal", .openExisting, owner: owner))
    try files.rename(
      CopiedDirectory.folder, in: .root, to: ServedDatabase.folder, in: .root, hasFormer ? .exchange : .noReplace)
    try CollationRecord.write(collation, to: files)
    try VersionRecord.remove(from: files)
    let reused: String = target.reusedBytes == 0 ? "" : "; \(ByteCount(target.reusedBytes)) was already stored"
    let omitted: String = target.omitted.sorted().joined(separator: ", ")
    onEvent(EventNotice(.standbyCopied, "\(subject) is complete\(reused); these entries were left out: \(omitted)"))
  }

  // MARK: Following

  /// Starts the server of a standby cluster; `configuration` is that of an ordinary writer.
  func follow(
    _ source: StandbySource, _ configuration: ServerConfiguration, _ files: VolumeFileSystem, on storage: EngineStorage
  ) throws -> PostgreSQLServer {
    var configuration: ServerConfiguration = configuration
    (configuration.recovery, configuration.overrides) = (.following(source), Self.followingOverrides)
    configuration.overrides["primary_slot_name"] = source.slot
    configuration.onLaunch = { [onLaunch = configuration.onLaunch] server in
      onLaunch(server)
      StandbyMonitor.start(self, following: source, on: server)
    }
    do { return try launch(configuration, files, on: storage, replaying: engine.replay) { $0 } } catch {
      guard let end = engine.replay.end, !storage.hasEnded else { throw error }
      throw ServerError(
        .notStarted, "the standby \(cluster)",
        "cannot stop its replay where \(end.reason); \(StandbyWatch.copyRemedy). Its start has failed: \(error)")
    }
  }
  /// Starts servers that replay the source's WAL, until one of them gets through `body`.
  private func launch<T>(
    _ configuration: ServerConfiguration, _ files: VolumeFileSystem, on storage: EngineStorage,
    replaying replay: Replay,
    _ body: (PostgreSQLServer) throws -> T
  ) throws -> T {
    var configuration: ServerConfiguration = configuration
    let data: StoppedData = try stoppedData(of: configuration, files)
    // The login with which the standby follows is the one that the source is least likely to have removed.
    let ofSource: [LoginFinder.Login] = configuration.source.map { [$0.login] } ?? []
    configuration.finder = LoginFinder(
      first: (configuration.superuser, PostgreSQLServer.ownDatabase), others: ofSource, read: data.read)
    configuration.onLog = { [onLog] line in
      replay.note(line)
      onLog(line)
    }
    return try replay.run(in: data) { settings in
      configuration.overrides.merge(settings) { $1 }
      return try body(launch(configuration, on: storage))
    }
  }
  private func stoppedData(of configuration: ServerConfiguration, _ files: VolumeFileSystem) throws -> StoppedData {
    let owner: ServiceUser? = try configuration.account?.user ?? ServiceUser.needed(configuration.serviceUser)
    return StoppedData(path: configuration.dataDirectory, owner: owner, read: CatalogNames.reader(of: files))
  }
  /// Throws if a standby, which cannot rebuild an index, has another C library than its copy.
  func checkCollationOfStandby(_ files: VolumeFileSystem) throws {
    guard let recorded = try CollationRecord.read(from: files)?.version,
      try recorded != engine.options.collationVersion()
    else { return }
    throw ServerError(
      .notInstalled, "the collation of \(cluster)",
      "the copy needs the locale \(Collation.linguistic) of glibc \(recorded), which this machine lacks; give it the "
        + "source's version, and if that has changed, \(StandbyWatch.copyRemedy)")
  }

  // MARK: Ending the recovery

  /// Makes a standby's database a primary; `writer` is the configuration of the server that starts afterward.
  func endRecovery(before writer: inout ServerConfiguration, _ files: VolumeFileSystem, on storage: EngineStorage)
    throws
  {
    var configuration: ServerConfiguration = writer
    let version: Int = Int(writer.dataFile("PG_VERSION").prefix(while: \.isNumber)) ?? 0
    let installation: PostgreSQLInstallation = try .find(version: version, in: writer.places)
    (configuration.recovery, configuration.access.isClosed) = (.ending, true)
    configuration.overrides = Replay.endingSettings(version: version)
    let (data, replay): (StoppedData, Replay) = (try stoppedData(of: writer, files), Replay())
    let isProved: Bool = try StandbyRecord.read(from: files)?.record == .promoted
    // A promotion that has promised every commit must fail instead of ending early.
    if isProved { configuration.overrides["recovery_target_action"] = "shutdown" }
    try data.unlockingIfNeeded {
      try launch(configuration, files, on: storage, replaying: replay) { server in
        try administer(server, after: replay, in: data, on: storage)
      }
    }
    if let end = replay.end { onEvent(EventNotice(.standbyRecoveryShortened, end.loss)) }
    if try ControlData(of: data.path, by: installation, data.owner)["Data page checksum version"] != "0" {
      _ = try ChildProcess.run(
        Program(
          path: installation.program("pg_checksums"), arguments: ["--disable", "-D", data.path], user: data.owner),
        milliseconds: 600_000)
    }
    (writer.superuser, writer.requirements) = (engine.options.superuser, try DataRequirements(files))
    try StandbyRecord.remove(from: files)
  }
  /// Waits until a server has become a primary, gives it what an ordinary cluster needs, and shuts it down.
  private func administer(
    _ server: PostgreSQLServer, after replay: Replay, in data: StoppedData, on storage: EngineStorage
  )
    throws -> StoppedData.Outcome
  {
    defer { server.terminate() }
    while !replay.isOver, !server.waitForEnd(milliseconds: 10), !storage.hasEnded {}
    var outcome: StoppedData.Outcome = .done
    do { if replay.isOver { try adoptNames(of: server) } } catch {
      guard LoginFinder.isLockedOut(error) else { throw error }
      outcome = .lockedOut(server.program, error)
    }
    server.beginStop()
    let deadline: ContinuousClock.Instant = .now + .seconds(600)
    while !server.waitForEnd(milliseconds: 200), !storage.hasEnded, .now < deadline {}
    let control: ControlData = try ControlData(of: data.path, by: server.installation, data.owner)
    guard replay.isOver, !server.isRunning, control["Database cluster state"] == "shut down" else {
      throw ServerError(.notStarted, "the recovery of \(cluster)", "has not ended\(server.logExcerpt)")
    }
    return outcome
  }
  /// Creates the cluster's role, and makes the source's first superuser that of the cluster.
  private func adoptNames(of server: PostgreSQLServer) throws {
    let session: PQSession = try PQSession(server.ownTarget(for: .role), timeoutMilliseconds: 60_000)
    defer { session.close() }
    func texts(_ query: String) throws -> [String] { try session.query(query, parameters: []).map { try $0.get(0) } }
    try engine.makeRole(of: cluster, on: session)
    _ = try session.execute(StoppedData.unlocking, parameters: [])
    engine.hints.note(databases: try texts(PostgreSQLEngineInstance.databaseQuery), of: cluster)
    guard let name = try texts("SELECT rolname::text FROM pg_authid WHERE oid = 10").first,
      ![engine.options.superuser, ClusterRole.name].contains(name), let save = engine.saveSuperuser.current
    else { return }
    try save(name)
    engine.renamedSuperuser.withLock { $0 = name }
  }
}
