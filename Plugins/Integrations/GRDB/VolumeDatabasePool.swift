#if GRDB
  public import BorealisSQLite
  import Dispatch
  public import GRDB

  /// The equivalent of `DatabasePool` for a volume, with one write connection and several concurrent read connections.
  ///
  /// GRDB's own pool requires WAL mode, and fails on a volume. This pool does not need WAL, because every transaction
  /// on a volume has snapshot isolation, so reads continue while the writer commits. In this file, a *snapshot* is the
  /// state that one transaction sees.
  ///
  ///     let pool = try VolumeDatabasePool(vfs, "/orders.db")     // was: DatabasePool(path: "orders.db")
  ///     try pool.write { db in try Order(what: "tea").insert(db) }
  ///     let count = try pool.read { db in try Order.fetchCount(db) }
  ///
  /// On a reader instance, all connections are read-only, and a write fails with `SQLITE_READONLY`. On any instance, a
  /// `ValueObservation` sees the commits of other connections, because the pool polls for changes every
  /// `observationIntervalMilliseconds` while observations exist.
  ///
  /// The pool does not follow a failover. Afterwards, its reads and writes throw `SQLITE_IOERR`, and its observations
  /// end with that error, so open a new pool. A write that throws this error may have been committed.
  ///
  /// Differences from `DatabasePool`: no `makeSnapshot` (use a `read`), and observations fetch on the writing
  /// connection, as those of a `DatabaseQueue` do.
  public final class VolumeDatabasePool: Sendable {
    /// The interval at which observations poll for commits of other connections.
    public static let observationIntervalMilliseconds = 50

    let writer: DatabaseQueue
    let readers: PoolReaders
    let watch: ChangeWatch
    /// The dispatch key that identifies the connection on whose queue the caller runs.
    let connectionKey = DispatchSpecificKey<ConnectionID>()

    /// Opens a database on a volume; on the writer, a missing database is created.
    ///
    /// - Parameter configuration: The same as for `DatabaseQueue(borealis:_:configuration:)`. The pool opens
    ///   `maximumReaderCount` read connections.
    /// - Throws: `DatabaseError` with `SQLITE_CANTOPEN` if a reader finds no such database, or the path is not a file.
    public init(_ vfs: SQLiteVFS, _ path: String, configuration: Configuration = Configuration()) throws {
      try SQLiteVFS.requireURIs()
      let configuration = configuration.onVolume()
      let (connectionKey, uri) = (connectionKey, vfs.uri(path))
      precondition(configuration.maximumReaderCount > 0, "maximumReaderCount must be at least 1")
      func queue(_ configuration: Configuration, _ name: String, _ here: ConnectionID) throws -> DatabaseQueue {
        var own = configuration
        let target = DispatchQueue(
          label: name, qos: configuration.qos, target: here == .writer ? configuration.writeTargetQueue : nil)
        if let outer = configuration.targetQueue, here != .writer || configuration.writeTargetQueue == nil {
          target.setTarget(queue: outer)
        }
        target.setSpecific(key: connectionKey, value: here)
        own.writeTargetQueue = nil
        own.targetQueue = target
        own.label = (configuration.label ?? "Borealis") + "." + name
        return try DatabaseQueue(path: uri, configuration: own)
      }
      // A `ValueObservation` on a `readonly` connection reports no changes. The pool therefore does not set that flag
      // on the writing connection, even on a reader instance, where the VFS rejects writes anyway.
      writer = try queue(configuration, "writer", .writer)
      var reading = configuration
      reading.readonly = true
      readers = PoolReaders(
        try (0..<configuration.maximumReaderCount).map { n in
          PoolReader(number: n, queue: try queue(reading, "reader.\(n)", .reader(n)))
        })
      watch = ChangeWatch(writer)
    }
  }

  /// Identifies one connection of a pool.
  enum ConnectionID: Equatable, Sendable {
    case writer
    case reader(Int)
  }

  extension VolumeDatabasePool: DatabaseReader {
    /// The configuration of the writing connection.
    public var configuration: Configuration { writer.configuration }
    /// The SQLite URI of the database, which can be passed to other GRDB types as a path.
    public var path: String { writer.path }
    /// Closes all connections after the reads in progress have finished.
    public func close() throws {
      watch.end()
      let all = readers.takeAll()
      defer { readers.release(all) }
      try writer.close()
      readers.close()
      for reader in all { try reader.queue.close() }
    }
    /// Interrupts the running statements of all connections.
    public func interrupt() {
      writer.interrupt()
      for reader in readers.all { reader.queue.interrupt() }
    }

    // MARK: Reading

    /// Runs `value` on a snapshot; waits for a free connection, never for a writer.
    @_disfavoredOverload
    public func read<T>(_ value: (Database) throws -> T) throws -> T {
      requireOutsideReader()
      let reader = readers.take()
      defer { readers.release([reader]) }
      try readers.requireOpen()
      return try reader.queue.read { db in
        try reader.refresh(db)
        return try value(db)
      }
    }
    /// Runs `value` on a snapshot; waits for a free connection, never for a writer.
    public func read<T: Sendable>(_ value: @Sendable (Database) throws -> T) async throws -> T {
      let reader = await readers.take()
      defer { readers.release([reader]) }
      try readers.requireOpen()
      return try await reader.queue.read { db in
        try reader.refresh(db)
        return try value(db)
      }
    }
    /// Runs `value` asynchronously on a snapshot.
    public func asyncRead(_ value: @escaping @Sendable (Result<Database, any Error>) -> Void) {
      readers.take { [readers] reader in
        do { try readers.requireOpen() } catch {
          readers.release([reader])
          return value(.failure(error))
        }
        reader.queue.asyncRead { result in
          value(result.refreshed(reader))
          readers.release([reader])
        }
      }
    }
    /// Runs `value` on a reading connection without a transaction: each statement uses its own snapshot.
    @_disfavoredOverload
    public func unsafeRead<T>(_ value: (Database) throws -> T) throws -> T {
      requireOutsideReader()
      let reader = readers.take()
      defer { readers.release([reader]) }
      try readers.requireOpen()
      return try reader.queue.unsafeRead { db in
        try reader.refresh(db)
        return try value(db)
      }
    }
    /// Runs `value` on a reading connection without a transaction: each statement uses its own snapshot.
    public func unsafeRead<T: Sendable>(_ value: @Sendable (Database) throws -> T) async throws -> T {
      let reader = await readers.take()
      defer { readers.release([reader]) }
      try readers.requireOpen()
      return try await reader.queue.unsafeRead { db in
        try reader.refresh(db)
        return try value(db)
      }
    }
    /// Runs `value` asynchronously on a reading connection without a transaction.
    public func asyncUnsafeRead(_ value: @escaping @Sendable (Result<Database, any Error>) -> Void) {
      readers.take { [readers] reader in
        do { try readers.requireOpen() } catch {
          readers.release([reader])
          return value(.failure(error))
        }
        reader.queue.asyncUnsafeRead { result in
          value(result.refreshed(reader))
          readers.release([reader])
        }
      }
    }
    /// Runs `value` on the connection that the caller is on already, or else on a reading one.
    public func unsafeReentrantRead<T>(_ value: (Database) throws -> T) throws -> T {
      switch DispatchQueue.getSpecific(key: connectionKey) {
      case .reader(let number): return try readers.all[number].queue.unsafeReentrantRead(value)
      case .writer: return try writer.unsafeReentrantRead(value)
      case nil: return try unsafeRead(value)
      }
    }
    private func requireOutsideReader() {
      if case .reader = DispatchQueue.getSpecific(key: connectionKey) {
        preconditionFailure("Database methods are not reentrant.")
      }
    }

    // MARK: Observations

    // swift-format-ignore: NoLeadingUnderscores
    /// Starts an observation; GRDB's protocol requires the underscore in the name.
    public func _add<Reducer: ValueReducer>(
      observation: ValueObservation<Reducer>, scheduling scheduler: some ValueObservationScheduler,
      onChange: @escaping @Sendable (Reducer.Value) -> Void
    ) -> AnyDatabaseCancellable {
      let inner = PoolObservation(observation, on: writer, scheduling: scheduler, onChange: onChange)
      watch.begin(inner)
      return AnyDatabaseCancellable { [watch] in
        inner.cancel()
        watch.leave(inner)
      }
    }
  }

  extension VolumeDatabasePool: DatabaseWriter {
    /// Runs `updates` on the writing connection.
    @_disfavoredOverload
    public func writeWithoutTransaction<T>(_ updates: (Database) throws -> T) rethrows -> T {
      try writer.writeWithoutTransaction(updates)
    }
    /// Runs `updates` on the writing connection.
    public func writeWithoutTransaction<T: Sendable>(_ updates: @Sendable (Database) throws -> T) async throws -> T {
      try await writer.writeWithoutTransaction(updates)
    }
    /// Runs `updates` on the writing connection while no connection of the pool reads.
    @_disfavoredOverload
    public func barrierWriteWithoutTransaction<T>(_ updates: (Database) throws -> T) throws -> T {
      let all = readers.takeAll()
      defer { readers.release(all) }
      return try writer.writeWithoutTransaction(updates)
    }
    /// Runs `updates` on the writing connection while no connection of the pool reads.
    public func barrierWriteWithoutTransaction<T: Sendable>(
      _ updates: @Sendable (Database) throws -> T
    ) async throws -> T {
      let all = await readers.takeAll()
      defer { readers.release(all) }
      return try await writer.writeWithoutTransaction(updates)
    }
    /// Runs `updates` asynchronously on the writing connection while no connection of the pool reads.
    public func asyncBarrierWriteWithoutTransaction(
      _ updates: @escaping @Sendable (Result<Database, any Error>) -> Void
    ) {
      readers.takeAll { [readers, writer] all in
        writer.asyncWriteWithoutTransaction { db in
          updates(.success(db))
          readers.release(all)
        }
      }
    }
    /// Runs `updates` asynchronously on the writing connection.
    public func asyncWriteWithoutTransaction(_ updates: @escaping @Sendable (Database) -> Void) {
      writer.asyncWriteWithoutTransaction(updates)
    }
    /// Runs `updates` on the writing connection, which the caller may be on already.
    public func unsafeReentrantWrite<T>(_ updates: (Database) throws -> T) rethrows -> T {
      try writer.unsafeReentrantWrite(updates)
    }
    /// Runs `value` on a snapshot of the writing connection's last commit, concurrently with later writes.
    ///
    /// Must be called on the writing connection, outside of a transaction.
    public func spawnConcurrentRead(_ value: @escaping @Sendable (Result<Database, any Error>) -> Void) {
      precondition(DispatchQueue.getSpecific(key: connectionKey) == .writer, "must be called on the writing connection")
      writer.unsafeReentrantWrite { db in
        precondition(!db.isInsideTransaction, "must not be called from inside a transaction.")
      }
      let isolated = DispatchSemaphore(value: 0)
      readers.take { [readers] reader in
        // There is no need to check that the pool is still open, because `close` must first close the writing
        // connection, which the caller is occupying.
        reader.queue.asyncRead { result in
          // `refreshed` reads the schema version, which starts the snapshot before the writing connection continues.
          let result = result.refreshed(reader)
          isolated.signal()
          value(result)
          readers.release([reader])
        }
      }
      isolated.wait()
    }
  }
#else
  /// A placeholder for the type that the package trait `GRDB` enables.
  @available(*, unavailable, message: "add traits: [\"GRDB\"] to the .package line of borealis")
  public enum VolumeDatabasePool {}
#endif
