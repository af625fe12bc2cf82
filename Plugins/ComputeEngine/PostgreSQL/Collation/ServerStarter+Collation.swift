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
      throw PostgreSQLError(
        .notInstalled, subject,
        "\(Collation.missingLocale), or set the parameter \(Collation.localeParameter) to \(Collation.binary)")
    }
    try Collation.record(version, on: files)
    return locale
  }

  /// Throws if this machine must not serve the database, and returns the version for which a rebuild is due, if any.
  func checkCollation(_ files: VolumeFileSystem, isWriter: Bool, mayRebuild: Bool = true) throws -> String? {
    let recorded = try Collation.recordedVersion(on: files)
    let installed = recorded == nil ? nil : try engine.options.collationVersion()
    engine.collations.withLock { $0[cluster] = (recorded, installed) }
    let requested = mayRebuild ? engine.parameters.current[Collation.versionParameter] : nil
    switch Collation.decide(recorded: recorded, installed: installed, requested: requested, isWriter: isWriter) {
    case .serve: return nil
    case .rebuild(let version): return version
    case .refuse(let reason): throw PostgreSQLError(.notInstalled, subject, reason)
    }
  }

  /// Rebuilds the indexes on a server without clients and background workers, and records their new version.
  func rebuildIndexes(
    for version: String, _ writer: ServerConfiguration, _ files: VolumeFileSystem, on storage: EngineStorage
  ) throws {
    var configuration = writer
    configuration.access.isClosed = true
    // Subscriptions and scheduled jobs would use the indexes that have not been rebuilt yet.
    configuration.parameters.merge(["max_worker_processes": "0", "autovacuum": "off"]) { $1 }
    let server = try launch(configuration, on: storage)
    defer { server.stop(milliseconds: 60_000) }
    func failure(_ cause: String) -> PostgreSQLError {
      PostgreSQLError(
        .notStarted, subject,
        "the indexes could not be rebuilt: \(cause); to correct this in SQL, start the cluster on a machine with the "
          + "previous glibc, with that version in \(Collation.versionParameter)")
    }
    do {
      let client = AdminClient(server.ownTarget(for: .role))
      guard try client.texts("SHOW max_worker_processes") == ["0"] else {
        throw failure("ALTER SYSTEM has set max_worker_processes, which must be reset first")
      }
      if let name = try client.texts("SELECT gid FROM pg_prepared_xacts").first {
        throw failure("the prepared transaction '\(name)' must be committed or rolled back first")
      }
      onWait("the indexes to be rebuilt for glibc \(version)")
      try Collation.record(Collation.incomplete, on: files)
      try client.rebuildIndexes { onLog("[\(getpid())] borealis WARNING:  \($0)") }
    } catch let error as SQLError { throw failure("\(error)") }
    try Collation.record(version, on: files)
    engine.collations.withLock { $0[cluster] = (version, version) }
  }
}

extension AdminClient {
  /// The statements that rebuild all indexes except the plain ones on numbers, times and UUIDs.
  ///
  /// An index without a collation can still depend on one, for example through `jsonb`, a range or a predicate.
  private static let reindexing = """
    SELECT format('REINDEX INDEX %s', c.oid::regclass) FROM pg_index i JOIN pg_class c ON c.oid = indexrelid
    WHERE c.oid >= 16384 AND relkind = 'i' AND relpersistence <> 't' AND indisvalid
      AND (indexprs IS NOT NULL OR indpred IS NOT NULL OR EXISTS (SELECT FROM pg_opclass o WHERE o.oid = ANY (indclass)
        AND opcintype <> ALL ('{bool,int2,int4,int8,oid,numeric,date,timestamp,timestamptz,uuid}'::regtype[])))
    """

  /// Rebuilds the indexes of all databases, and updates the collation versions that PostgreSQL keeps itself.
  fileprivate func rebuildIndexes(warn: (String) -> Void) throws(SQLError) {
    // A connection limit of -2 marks a database whose removal was interrupted.
    let listing = "SELECT datname::text FROM pg_database WHERE datname <> 'template0' AND datconnlimit <> -2"
    let open = try databases()
    for database in try texts(listing) {
      let allow = "ALTER DATABASE \(database.asSQLIdentifier) ALLOW_CONNECTIONS"
      if !open.contains(database) {
        try run("\(allow) true")
        // The session stays open when new ones are refused again.
        try run("SELECT", in: database)
        try run("\(allow) false")
      }
      try rebuildIndexes(in: database, warn: warn)
      close(database)
    }
    guard try majorVersion() >= 15 else { return }
    try run(
      "UPDATE pg_database SET datcollversion = pg_database_collation_actual_version(oid) "
        + "WHERE datcollversion IS NOT NULL")
  }
  private func rebuildIndexes(in database: String, warn: (String) -> Void) throws(SQLError) {
    let partitioned = """
      SELECT partrelid::regclass::text FROM pg_partitioned_table WHERE partstrat = 'r' AND 0 <> ANY (partcollation)
      """
    for table in try texts(partitioned, in: database) {
      warn("the table \(table) of database \(database) is partitioned by ranges of text; check that its rows still fit")
    }
    try run(
      """
      DO $$ DECLARE id oid; BEGIN
        FOR id IN SELECT oid FROM pg_collation WHERE collversion IS NOT NULL LOOP
          BEGIN
            UPDATE pg_collation SET collversion = pg_collation_actual_version(id) WHERE oid = id;
          EXCEPTION WHEN internal_error OR invalid_parameter_value THEN NULL; -- This machine lacks the locale.
          END;
        END LOOP;
      END $$
      """, in: database)
    let statements = try texts(Self.reindexing, in: database)
    // The functions of an index may rely on the usual search path. They run as the owner of the table.
    try run("SET search_path = pg_catalog, public, pg_temp", in: database)
    for statement in statements { try run(statement, in: database) }
  }
}
