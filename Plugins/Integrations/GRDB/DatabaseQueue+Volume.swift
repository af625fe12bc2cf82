#if GRDB
  public import BorealisSQLite
  public import GRDB

  // To run on a cluster, an application changes only how it opens its database.
  extension DatabaseQueue {
    /// Opens a database on a volume; on the writer, a missing database is created.
    ///
    /// GRDB's record types, migrations, observations and savepoints work unchanged. A write returns when it is durable
    /// on a write quorum. A read sees a consistent state and does not wait for other transactions. On a reader
    /// instance, the queue is read-only, and each read sees the commits that the reader has applied when the read
    /// begins.
    ///
    /// After a failover, the queue throws `SQLITE_IOERR` and must be reopened. A write that throws this error may have
    /// been committed.
    ///
    ///     let queue = try DatabaseQueue(borealis: vfs, "/orders.db")      // was: DatabaseQueue(path: "orders.db")
    ///     try queue.write { db in try Order(what: "tea").insert(db) }
    ///
    /// - Parameter configuration: The GRDB configuration, to which `Configuration.onVolume()` is applied.
    /// - Throws: `DatabaseError` with `SQLITE_CANTOPEN` if a reader finds no such database, or the path is not a file.
    public convenience init(
      borealis vfs: SQLiteVFS, _ path: String, configuration: Configuration = Configuration()
    ) throws {
      try SQLiteVFS.requireURIs()
      var configuration = configuration.onVolume()
      if vfs.isReadOnly { configuration.readonly = true }
      // The queue needs no reference to `vfs`, because SQLite retains the VFS while any file is open through it.
      try self.init(path: vfs.uri(path), configuration: configuration)
    }
  }

  extension Configuration {
    /// The default time that a write waits for the write lock.
    static let waitSeconds = 5.0

    /// Returns the configuration adapted to a volume.
    ///
    /// - `busyMode`: GRDB's default of failing immediately becomes a timeout of five seconds, because other sessions
    ///   and programs may write to the same database. To fail immediately, use a callback that returns false.
    /// - `journalMode`: The default mode is always used. On a volume, reads do not wait for writes even without WAL.
    ///
    /// GRDB begins write transactions with `BEGIN IMMEDIATE`. Such a transaction waits for the write lock before its
    /// first read, so another connection cannot make it fail by writing after that read.
    public func onVolume() -> Configuration {
      var result = self
      result.journalMode = .default
      if case .immediateError = busyMode { result.busyMode = .timeout(Configuration.waitSeconds) }
      return result
    }
  }

  extension SQLiteVFS {
    /// Throws unless SQLite accepts URIs, without which GRDB could not select the VFS and would open a local file.
    static func requireURIs() throws {
      guard SQLiteVFS.readsURIs else {
        throw DatabaseError(
          resultCode: .SQLITE_MISUSE,
          message: "this SQLite library does not accept URIs; create the SQLiteVFS before anything else uses SQLite")
      }
    }
  }
#endif
