#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisCore
  import BorealisSystem

  // Replacing the server of a reader, for example because its overlay has grown too large or its replication has
  // stopped. A second server starts on a new view and takes the new connections, while the old server keeps serving its
  // existing connections.
  extension MySQLEngineInstance {
    /// The maximum time for a new server to reach the replication position of the old server.
    private static let catchUpMilliseconds: UInt64 = 60_000
    /// The time between one attempt at a replacement and the next.
    private static let pauseMilliseconds: UInt64 = 5000

    /// Starts a replacement in the background.
    ///
    /// It does nothing if any reader of this engine is already replacing its server, if this reader's last attempt was
    /// too recent, or if this reader is draining its connections.
    func beginReplacement(of attachment: Attachment, _ verdict: ReaderCondition.Verdict) {
      let isDue = state.withLock { state in
        guard SystemClock.now >= state.own.replaceableAt, !state.isDraining,
          !engine.isReplacing.withLock({ exchange(&$0, with: true) })
        else { return false }
        state.own.replaceableAt = Instant(nanoseconds: .max)
        return true
      }
      guard isDue else { return }
      Task {
        let isReplaced = await replace(attachment, verdict)
        state.withLock {
          $0.own.replaceableAt = SystemClock.now.advanced(byMilliseconds: Self.pauseMilliseconds)
        }
        engine.isReplacing.withLock { $0 = false }
        if isReplaced { await retire(attachment.database, isUrgent: verdict.isUrgent) }
      }
    }

    private func replace(_ attachment: Attachment, _ verdict: ReaderCondition.Verdict) async -> Bool {
      let (old, name) = (attachment.database, context.instance)
      let starter = starter(on: old.storage)
      let new: ServedDatabase
      do throws(EngineError) {
        new = try await onThread(throwing: { () throws(EngineError) in try Self.start(starter, after: old) })
      } catch {
        context.onWait("")
        guard state.attachment?.generation == attachment.generation, !old.storage.hasEnded else { return false }
        context.onEvent(
          EventNotice(.readerReplacementFailed, "\(name) needs a new server because \(verdict.reason): \(error)"))
        if verdict.isUrgent { _ = terminate(ifStill: attachment) }
        return false
      }
      context.onWait("")
      // An instance keeps only one replaced server, so a server that remains from the previous replacement is killed.
      let older = state.withLock { $0.own.retiring }
      guard await adopt(new, in: attachment.generation, isReplacement: true) else { return false }
      older?.terminate()
      context.onEvent(
        EventNotice(
          .readerReplaced, "\(name) has a new server on \(new.server.address), because \(verdict.reason)",
          level: verdict.isUrgent ? .warning : .info))
      return true
    }

    /// Starts the new server, and blocks until it has caught up, so that clients do not see the data go back in time.
    private static func start(_ starter: ServerStarter, after old: ServedDatabase)
      throws(EngineError) -> ServedDatabase
    {
      let new = try ServedDatabase(starter)
      let deadline = SystemClock.now.advanced(byMilliseconds: catchUpMilliseconds)
      // The wait is skipped if the old server cannot report its position. It is also skipped if the old server's
      // replication has failed, because that position may then contain GTIDs that the writer no longer has, and that
      // the new server would never reach.
      while old.replica?.condition.replicationError == nil,
        let position = (try? old.server.admin.query(old.server.flavor.appliedPosition))?.first?[0],
        new.replica?.wait(for: position, milliseconds: 100) == false
      {
        guard SystemClock.now < deadline, starter.isWanted(), new.server.isRunning,
          new.replica?.condition.verdict?.isUrgent != true
        else {
          throw EngineError(.unresponsive, starter.start.instance, "the new server did not catch up with the old one")
        }
        usleep(20_000)
      }
      return new
    }

    /// Terminates a replaced server once its clients have left or `retirementTimeout` has expired.
    ///
    /// `isUrgent` means that the server shows wrong data, because it differs from the writer, or its replication has
    /// stopped or lags too far. It is then terminated without waiting for its clients. The wait also ends if its
    /// replication gets into that state later, or if the read point of its view expires.
    private func retire(_ old: ServedDatabase, isUrgent: Bool) async {
      let deadline = ContinuousClock.now + engine.options.retirementTimeout
      // This gives the endpoints on other hosts time to learn the new server's address.
      try? await Task.sleep(for: .seconds(isUrgent ? 1 : 2))
      let query = """
        SELECT (SELECT COUNT(*) FROM information_schema.innodb_trx JOIN information_schema.processlist \
        ON id = trx_mysql_thread_id WHERE user <> 'system user' AND user <> '\(Accounts.clusterUser)') \
        + (SELECT COUNT(*) FROM information_schema.processlist WHERE \(Self.isOtherClient) \
        OR user = '\(engine.options.superuser)' AND command <> 'Sleep')
        """
      while .now < deadline, !isUrgent, let replica = old.replica, replica.condition.verdict?.isUrgent != true,
        !replica.view.isExpired, old.server.isRunning,
        await onThread({ (try? old.server.admin.query(query))?.first?[0] != 0 })
      { try? await Task.sleep(for: .milliseconds(500)) }
      old.terminate()
      state.withLock { if $0.own.retiring === old { $0.own.retiring = nil } }
    }
  }
#endif
