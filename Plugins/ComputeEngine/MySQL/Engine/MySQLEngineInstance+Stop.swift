#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisCore
  import BorealisSystem

  // Planned failovers, and the end of an instance.
  extension MySQLEngineInstance {
    /// Flushes dirty pages for up to five seconds, so that the next writer has little to recover.
    ///
    /// It does so by lowering InnoDB's limits on dirty pages temporarily, and stops early once at most 500 pages are
    /// dirty or their number no longer falls. Errors are ignored, because a failure only changes how soon pages are
    /// written, and loses no data.
    func prepareHandover() async {
      guard let server = database?.server, role == .writer else { return }
      await onThread {
        let (high, low) = ("innodb_max_dirty_pages_pct", "innodb_max_dirty_pages_pct_lwm")
        guard let before = (try? server.admin.query("SELECT @@\(high), @@\(low)"))?.first else { return }
        // The limit is just above 0, because MariaDB interprets 0 as no limit.
        _ = try? server.admin.query("SET GLOBAL \(low) = 0.001, GLOBAL \(high) = 0.001")
        defer { _ = try? server.admin.query("SET GLOBAL \(high) = $1, GLOBAL \(low) = $2", before[0], before[1]) }
        var least = Int.max
        for _ in 0..<5 {
          let row = (try? server.admin.query("SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_pages_dirty'"))?.first
          guard let dirty = row.flatMap({ Int("\($0[1])") }), dirty > 500, dirty < least else { return }
          least = dirty
          usleep(1_000_000)
        }
      }
    }

    /// Waits for the transactions that are open now, and then makes the server refuse later commits.
    ///
    /// A client that commits later gets an error, instead of losing its connection during a commit whose outcome it
    /// cannot know.
    func drain(timeoutMilliseconds: UInt64) async -> Bool {
      let deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
      let isIdle = await state.drain(until: deadline)
      guard let database else { return isIdle }
      let isDrained = await withTimeout(milliseconds: timeoutMilliseconds + 1000) { [context] in
        await onThread { [server = database.server, context] in
          let query = """
            SELECT CONCAT(id, ' ', trx_started, ' ', IF(trx_rows_modified > 0, trx_id, '')) \
            FROM information_schema.innodb_trx JOIN information_schema.processlist ON id = trx_mysql_thread_id \
            WHERE \(Self.isOtherClient)
            """
          let hasFinished = Self.waitForTransactions(until: deadline) {
            guard server.isRunning else { return [] }
            return (try? server.admin.query(query)).map { rows in Set(rows.map { $0[0] }) }
          }
          // Only a reader has a `replica`, and a reader's server is read-only already.
          guard database.replica == nil else { return hasFinished }
          do throws(SQLError) { try server.admin.query("SET GLOBAL read_only = ON") } catch {
            if error.isAnswer { context.warn("the server could not be made read-only: \(error.message)") }
          }
          return hasFinished
        }
      }
      return isIdle && isDrained == true
    }
    /// Blocks until the transactions that `list` first reports have ended, and returns false after the deadline.
    ///
    /// `list` returns nil if its query has failed, and is then called again.
    static func waitForTransactions(until deadline: Instant, list: () -> Set<SQLValue>?) -> Bool {
      var waiting = list()
      while waiting?.isEmpty != true, SystemClock.now < deadline {
        // The server refreshes `innodb_trx` only if it has not been read for 100 ms.
        usleep(110_000)
        if let open = list() { waiting = waiting?.intersection(open) ?? open }
      }
      return waiting?.isEmpty == true
    }
    /// Kills the server, because the next writer's crash recovery loses no commit and is faster than a normal shutdown.
    ///
    /// A writer with a full-text index first shuts down for as long as it makes progress, which stores the index.
    /// Crash recovery would leave out the rows whose transactions were open when the index was last stored.
    func finishHandover(timeoutMilliseconds: UInt64) async {
      guard let server = database?.server else { return }
      let hasIndex: Bool? = await withTimeout(milliseconds: 5000) { [role] in
        await onThread { role == .writer && (try? server.hasFullTextIndex()) == true }
      }
      await onThread {
        if hasIndex == true {
          server.beginStop()
          var last: LSN?
          repeat { last = self.position } while !server.waitForEnd(milliseconds: 10_000) && self.position != last
        }
        server.terminate()
        server.waitForEnd(milliseconds: timeoutMilliseconds)
      }
    }

    func stop() async {
      _ = await drain(timeoutMilliseconds: 1000)
      guard let database = end() else { return }
      let isClean = await onThread { [timeout = engine.options.progressMilliseconds] in
        defer { database.storage.close() }
        return database.stop(timeoutMilliseconds: timeout)
      }
      guard !isClean else { return }
      context.onEvent(
        EventNotice(
          .instanceKilled,
          "\(context.instance) was killed because its shutdown made no progress. Committed transactions are safe, and the "
            + "next writer performs crash recovery."))
    }
    func terminate() {
      let database = end()
      // The server is killed first, so that it cannot acknowledge another commit.
      database?.terminate()
      database?.storage.close()
    }
    /// Terminates the instance if `attachment` is current and not being replaced, and returns whether it did so.
    func terminate(ifStill attachment: Attachment) -> Bool {
      let isSame = state.withLock { !$0.own.isChanging && $0.attachment?.generation == attachment.generation }
      if isSame { terminate() }
      return isSame
    }
    /// Marks the instance as terminated, and returns its database, which the caller must stop or terminate.
    private func end() -> ServedDatabase? {
      let (database, retiring, probe) = state.withLock { state in
        defer { (state.isTerminated, state.attachment, state.own.retiring, state.own.probe) = (true, nil, nil, nil) }
        return (state.attachment?.database, state.own.retiring, state.own.probe)
      }
      probe?.close()
      retiring?.terminate()
      return database
    }
  }
#endif
