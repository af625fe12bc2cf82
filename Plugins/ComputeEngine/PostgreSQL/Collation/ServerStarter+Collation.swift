import BorealisComputeEngine
import BorealisFileSystem
import BorealisSystem

extension ServerStarter {
  private var subject: String { "the collation of \(cluster)" }

  /// Returns the locale of a new database, after recording its version on the volume.
  func chooseLocale(_ files: VolumeFileSystem) throws -> String {
    let locale =
      engine.parameters.current[Collation.localeParameter]
      ?? (engine.options.sortsAsAurora ? Collation.linguistic : Collation.binary)
    let version = locale == Collation.binary ? nil : try engine.options.collationVersion()
    guard version != nil || locale == Collation.binary else {
      throw ServerError(
        .notInstalled, subject,
        "\(Collation.missingLocale), or set the parameter \(Collation.localeParameter) to \(Collation.binary)")
    }
    try CollationRecord.write(version.map { CollationRecord(version: $0) }, to: files)
    return locale
  }

  /// Throws if this machine must not serve the database.
  ///
  /// - Returns: The volume's record, and the version for which a rebuild is due, if any.
  func checkCollation(_ files: VolumeFileSystem, isWriter: Bool, mayRebuild: Bool = true) throws
    -> (record: CollationRecord?, newVersion: String?)
  {
    let record: CollationRecord? = try CollationRecord.read(from: files)
    let installed = record == nil ? nil : try engine.options.collationVersion()
    engine.collations.withLock { $0[cluster] = (record, installed) }
    let requested = mayRebuild ? engine.parameters.current[Collation.versionParameter] : nil
    switch Collation.decide(record, installed: installed, requested: requested, isWriter: isWriter) {
    case .serve: return (record, nil)
    case .rebuild(let version): return (record, version)
    case .refuse(let reason): throw ServerError(.notInstalled, subject, reason)
    }
  }

  /// Rebuilds the indexes on a server without clients and background workers, and returns the new record.
  func rebuildIndexes(
    for version: String, after old: CollationRecord, _ writer: ServerConfiguration, _ files: VolumeFileSystem,
    on storage: EngineStorage
  ) throws -> CollationRecord {
    var configuration = writer
    configuration.access.isClosed = true
    // Subscriptions and scheduled jobs would use the indexes that have not been rebuilt yet.
    configuration.overrides = ["max_worker_processes": "0", "autovacuum": "off"]
    let server = try launch(configuration, on: storage)
    defer { server.stop(milliseconds: 60_000) }
    var rebuild = IndexRebuild(self, on: server, files, after: old)
    do {
      let record: CollationRecord = try rebuild.run(for: version)
      engine.collations.withLock { $0[cluster] = (record, version) }
      return record
    } catch let error as SQLError {
      throw ServerError(
        .notStarted, subject,
        "the rebuild of the indexes has stopped: \(error.message); correct this on the machine, and start the cluster "
          + "again")
    }
  }
}

extension ServerConfiguration {
  /// Keeps the clients out of the databases that a record restricts.
  mutating func restrict(as record: CollationRecord) {
    guard !record.restricted.isEmpty else { return }
    let cause: String =
      record.isPostponed
      ? "prepared transactions keep its indexes from being rebuilt" : "a unique or exclusion index could not be rebuilt"
    let reason: String =
      "this database admits only the master user, because \(cause) after an upgrade of the operating system; "
      + "`borealis check` and the cluster's events say what to do"
    restriction = (reason, record.restricted)
    guard record.isPostponed else { return }
    // A prepared transaction can commit an index in the former order, which is valid until the writer restarts.
    overrides = ["default_transaction_read_only": "on", "enable_indexscan": "off", "enable_bitmapscan": "off"]
  }
}
