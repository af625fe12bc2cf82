import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost

/// Ends all replication with outside servers before the first writer of a rewound or copied database starts.
///
/// Those servers remember WAL positions of the former history, from which they would continue with a gap. The volume
/// says that the work is pending until it is complete, and every step can be repeated, so the writer may be killed at
/// any moment. All calls block.
struct RewindHandler {
  /// The setting with which the first writer reports the WAL position up to which it has its original's changes.
  static let positionSetting: String = "borealis.end_of_recovery"
  /// The settings of the server that does the work, which has no clients, no workers and no archive.
  ///
  /// It keeps no WAL for slots, so that a checkpoint invalidates them.
  private static let overrides: [String: String] = [
    "listen_addresses": "", "max_worker_processes": "0", "max_logical_replication_workers": "0", "autovacuum": "off",
    "archive_mode": "off", "synchronous_standby_names": "", "max_slot_wal_keep_size": "0", "wal_keep_size": "0",
  ]
  private static let timeoutMilliseconds: UInt64 = 600_000
  /// The start of the year 2020, in seconds since 1970.
  private static let timelineEpoch: UInt64 = 1_577_836_800

  private let starter: ServerStarter
  private let storage: EngineStorage
  private let files: VolumeFileSystem
  private(set) var record: RewindRecord
  /// Whether an earlier writer has begun the work.
  private let isResumed: Bool
  /// The WAL position at which the crash recovery of the rewound data has ended, if that is known.
  private(set) var position: String?

  /// Moves a pending rewind from the volume into the record, or returns nil for a reader.
  init?(_ starter: ServerStarter, _ storage: EngineStorage, _ files: VolumeFileSystem) throws {
    guard case .writer(let volume) = storage else { return nil }
    (self.starter, self.storage, self.files) = (starter, storage, files)
    record = try RewindRecord.read(from: files)
    isResumed = record.pending != nil
    guard let rewind = try Self.rewind(of: volume, files) else { return }
    record.pending = rewind
    try record.write(to: files)
    try volume.clearRewind()
  }
  private static func rewind(of volume: Volume, _ files: VolumeFileSystem) throws -> Rewind? {
    let control: FileAttributes? = try? files.attributes(at: "/\(ServedDatabase.folder)/global/pg_control")
    return try volume.pendingRewind(witness: control?.layout.object.map { PageID(object: $0, index: 0) })
  }
  /// Returns whether the next writer has a rewind to handle.
  static func isPending(on volume: Volume, _ files: VolumeFileSystem) throws -> Bool {
    try RewindRecord.read(from: files).pending != nil || rewind(of: volume, files) != nil
  }

  /// Does the pending work, if there is any; `writer` is the configuration of the server that starts afterward.
  mutating func run(before writer: inout ServerConfiguration) throws {
    guard let rewind = record.pending else { return }
    var configuration: ServerConfiguration = writer
    (configuration.access.isClosed, configuration.overrides) = (true, Self.overrides)
    // An interrupted `pg_resetwal` leaves a control file whose checkpoint does not exist yet.
    if isResumed { try beginTimelineIfShutDown(configuration) }
    if Int(configuration.dataFile("PG_VERSION").prefix(while: \.isNumber)) ?? 0 >= 17 {
      configuration.overrides["allow_alter_system"] = "on"
    }
    if rewind == .restore { try removeStatementStatistics() }
    // No server has told this cluster yet which databases it has besides the usual ones, which may be gone.
    let databases: [String] = CatalogNames.databases(CatalogNames.reader(of: files))
    starter.engine.hints.note(
      databases: databases.filter { !["postgres", "template0", "template1"].contains($0) }, of: starter.cluster)
    let server: PostgreSQLServer = try starter.launch(configuration, on: storage)
    defer {
      server.terminate()
      server.waitForEnd(milliseconds: 10_000)
    }
    do {
      let session: PQSession = try PQSession(server.ownTarget(for: .role), timeoutMilliseconds: 60_000)
      defer { session.close() }
      _ = try session.execute("SET lock_timeout = '1min'", parameters: [])
      if !isResumed {
        position = try session.query("SELECT pg_last_wal_replay_lsn()::text", parameters: []).first?.get(0)
      }
      try endReplication(after: rewind, on: session, version: server.installation.version)
      if rewind == .restore { try resetAlteredSettings(on: session) }
    } catch let error as SQLError {
      throw failure("could not be ended: \(error.message)")
    }
    let deadline: Instant = SystemClock.now.advanced(byMilliseconds: Self.timeoutMilliseconds)
    server.beginStop()
    while !server.waitForEnd(milliseconds: 200), !storage.hasEnded, SystemClock.now < deadline {}
    guard !server.isRunning, try beginTimelineIfShutDown(configuration) else {
      throw failure("could not be ended, because the server has not shut down\(server.logExcerpt)")
    }
    // Prepared transactions that were only in the WAL now have files, and the control file has lost their limit.
    writer.requirements = try DataRequirements(files)
    try PageImages.forget(on: files)
    writer.logsPageImages = try PageImages.areNeeded(by: writer, on: files)
    record.pending = nil
    try record.write(to: files)
  }
  private func failure(_ detail: String) -> ServerError {
    ServerError(.notStarted, "the external replication of \(starter.cluster)", detail)
  }

  // MARK: Copies

  /// Removes the statements that modules such as `pg_stat_statements` have saved, which can contain passwords.
  private func removeStatementStatistics() throws(FileSystemError) {
    let path: String = "/\(ServedDatabase.folder)/pg_stat"
    guard try files.has(path) else { return }
    let folder: InodeNumber = try files.attributes(at: path).inode
    // The server's own files contain only counters.
    let own: [String] = ["pgstat.", "global.", "db_"]
    for entry in try files.all(of: folder) where !own.contains(where: { entry.name.bytes.starts(with: $0.utf8) }) {
      try files.removeTree(entry, in: folder)
    }
  }
  /// Removes the values of `ALTER SYSTEM` that would override the parameters which keep a copy quiet.
  private func resetAlteredSettings(on session: PQSession) throws(SQLError) {
    let parameters: [String: String] = starter.engine.parameters.current
    var names: [String] = parameters["archive_mode"] == "off" ? ["archive_mode", "archive_cleanup_command"] : []
    if parameters["max_logical_replication_workers"] == "0" { names.append("max_logical_replication_workers") }
    for name in names { _ = try session.execute("ALTER SYSTEM RESET \(name)", parameters: []) }
  }

  // MARK: Slots and subscriptions

  private mutating func endReplication(after rewind: Rewind, on session: PQSession, version: Int) throws {
    // A copy has a new address, so no outside server waits for its slots, and nothing has failed.
    let hasNoWorkers: Bool =
      starter.engine.isQuietCopy(starter.cluster)
      || starter.engine.parameters.current["max_logical_replication_workers"] == "0"
    let isCopy: Bool = rewind == .detach || rewind == .restore && hasNoWorkers
    let all: [ListedSubscription] = try session.subscriptions(version: version)
    // What has ended before is named only by a later attempt, because the event of the first one may have been lost.
    let attached: [ListedSubscription] = all.filter { $0.hasSlot || isResumed && record.ended.contains($0.oid) }
    let slots: [ExternalReplication] = try session.replicationSlots().filter { $0.state != .failed || isResumed }
    report(slots + attached.map { $0.replication(.stopped) }, rewind, isCopy: isCopy)
    record.ended = isCopy ? [] : all.filter { $0.hasSlot || record.ended.contains($0.oid) }.map(\.oid)
    try record.write(to: files)
    // Without the name of its slot, a subscription cannot be enabled, and dropping it leaves the publisher's slot,
    // which may be the original's. Unlike ALTER SUBSCRIPTION, this needs no connection to the subscription's database.
    let detach: String =
      "UPDATE pg_subscription SET subenabled = false, subslotname = NULL WHERE subslotname IS NOT NULL"
    _ = try session.execute(detach, parameters: [])
    guard try !session.query("SELECT FROM pg_replication_slots", parameters: []).isEmpty else { return }
    // A logical slot is invalidated instead of dropped, because some consumers silently create a missing one.
    for statement in ["SELECT pg_logical_emit_message(true, 'borealis', '')", "SELECT pg_switch_wal()", "CHECKPOINT"] {
      _ = try session.execute(statement, parameters: [])
    }
    // The slots of a blue/green deployment stay, because they tell `removeRemains` that there is work to do.
    let drop: String = """
      SELECT pg_drop_replication_slot(slot_name)::text FROM pg_replication_slots
      WHERE slot_type = 'physical' OR wal_status IS DISTINCT FROM 'lost'
        OR \(isCopy) AND NOT starts_with(slot_name::text, '\(BlueGreenServer.name)_')
      """
    _ = try session.execute(drop, parameters: [])
  }
  private func report(_ found: [ExternalReplication], _ rewind: Rewind, isCopy: Bool) {
    // A backtrack also ends the replicas without a slot, and everything that was created after its target.
    let known: [ExternalReplication] = starter.engine.lastReplication.withLock { $0[starter.cluster] } ?? []
    let titles: Set<String> = Set(found.map(\.title))
    let ended: [ExternalReplication] = found + known.filter { rewind == .backtrack && !titles.contains($0.title) }
    guard !ended.isEmpty else { return }
    let cause: String =
      switch rewind {
      case .restore, .detach: "restored"
      case .backtrack: "backtracked"
      case .failover: "failed over to another Region"
      }
    let explanation: String =
      isCopy
      ? "this cluster is a copy, which must not take the place of its original; the original is not affected"
      : "the database was \(cause), so continuing could skip commits; drop the slots and subscriptions on both sides, "
        + "and set up the replication again with a new copy of the data"
    starter.onEvent(.ended(ended, explanation, level: isCopy ? .info : .warning))
  }

  // MARK: The timeline

  /// Returns the ID of a new timeline, which is the number of seconds since 2020 unless `current` is that high.
  ///
  /// The successor of `current` would not do, because the discarded history may have used it.
  static func timeline(after current: UInt32, wallClock: UInt64) -> UInt32 {
    let seconds: UInt64 = max(wallClock / 1_000_000_000, timelineEpoch) - timelineEpoch
    return max(current + 1, UInt32(min(seconds, UInt64(Int32.max) / 2)))
  }
  /// Discards the WAL of a database that was shut down cleanly, and continues on a timeline that has no ancestors.
  ///
  /// Every standby and every other client of the former WAL then gets an error, whatever its position is.
  ///
  /// - Returns: False if the database needs crash recovery, in which case nothing is changed.
  @discardableResult
  private func beginTimelineIfShutDown(_ configuration: ServerConfiguration) throws -> Bool {
    let version: Int = Int(configuration.dataFile("PG_VERSION").prefix(while: \.isNumber)) ?? 0
    let installation: PostgreSQLInstallation = try .find(version: version, in: configuration.places)
    let owner: ServiceUser? = try configuration.account?.user ?? ServiceUser.needed(configuration.serviceUser)
    let control: ControlData = try ControlData(of: configuration.dataDirectory, by: installation, owner)
    guard control["Database cluster state"] == "shut down",
      let current = control["Latest checkpoint's TimeLineID"].flatMap({ UInt32($0) })
    else { return false }
    let timeline: UInt32 = Self.timeline(after: current, wallClock: SystemClock.wallClock)
    let name: String = hexadecimal(UInt64(timeline), digits: 8).uppercased()
    // Standbys, including the readers, require a history file for every timeline except the first.
    let folder: FileAttributes = try files.attributes(at: "/\(ServedDatabase.folder)/pg_wal")
    let path: String = "/\(ServedDatabase.folder)/pg_wal/\(name).history"
    _ = try files.create(
      FileName("\(name).history"), in: folder.inode, .openExisting,
      owner: FileOwner(mode: 0o600, uid: folder.uid, gid: folder.gid))
    _ = try files.write(files.file(at: path), at: 0, Array("# The database was rewound or copied.\n".utf8))
    // `pg_resetwal` raises the number of the segment above those that exist.
    let arguments: [String] = ["-l", name + String(repeating: "0", count: 16), "-D", configuration.dataDirectory]
    _ = try ChildProcess.run(
      Program(path: installation.program("pg_resetwal"), arguments: arguments, user: owner),
      milliseconds: Self.timeoutMilliseconds)
    return true
  }
}
