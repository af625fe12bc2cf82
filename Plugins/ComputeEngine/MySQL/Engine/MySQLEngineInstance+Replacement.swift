#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisCore
  import BorealisSystem

  // A reader gets a second server on a new view, which takes the new connections while the first one keeps its own.
  extension MySQLEngineInstance {
    /// The time for which a new server may try to reach the position of the old one.
    private static let catchUpMilliseconds: UInt64 = 60_000
    /// The time between a failed replacement and the next attempt.
    private static let retryMilliseconds: UInt64 = 10_000

    /// Starts a replacement in the background, unless one is running in this process.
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
          $0.own.replaceableAt = SystemClock.now.advanced(byMilliseconds: isReplaced ? 0 : Self.retryMilliseconds)
        }
        engine.isReplacing.withLock { $0 = false }
        if isReplaced { await retire(attachment.database, isUrgent: verdict.isUrgent) }
      }
    }

    private func replace(_ attachment: Attachment, _ verdict: ReaderCondition.Verdict) async -> Bool {
      let (old, name) = (attachment.database, context.instance)
      let order = order(on: old.storage)
      let new: ServedDatabase
      do throws(EngineError) {
        new = try await onThread(throwing: { () throws(EngineError) in
          let new = try ServedDatabase(order)
          // Clients should not see the database go back in time.
          let deadline = SystemClock.now.advanced(byMilliseconds: Self.catchUpMilliseconds)
          while SystemClock.now < deadline, order.isWanted(), new.server.isRunning,
            new.replica?.condition.verdict == nil,
            let position = (try? old.server.admin.query(old.server.flavor.appliedPosition))?.first?[0],
            new.replica?.wait(for: position, milliseconds: 100) == false
          { usleep(20_000) }
          return new
        })
      } catch {
        context.onWait("")
        guard state.attachment?.generation == attachment.generation, !old.storage.hasEnded else { return false }
        context.onEvent(
          "readerReplacementFailed", .warning, "\(name) needs a new server because \(verdict.reason): \(error)")
        if verdict.isUrgent { _ = terminate(ifStill: attachment) }
        return false
      }
      context.onWait("")
      // An instance has two servers at most.
      let older = state.withLock { $0.own.retiring }
      guard await adopt(new, in: attachment.generation, isReplacement: true) else { return false }
      older?.terminate()
      context.onEvent(
        "readerReplaced", verdict.isUrgent ? .warning : .info,
        "\(name) has a new server on \(new.server.address), because \(verdict.reason)")
      return true
    }

    /// Ends a replaced server when its clients have left, its time is over, or it has fallen behind.
    private func retire(_ old: ServedDatabase, isUrgent: Bool) async {
      let deadline = ContinuousClock.now + engine.options.retirementTimeout
      // Routers on other hosts learn of the new address with this host's next report.
      try? await Task.sleep(for: .seconds(isUrgent ? 1 : 2))
      let query = """
        SELECT (SELECT COUNT(*) FROM information_schema.innodb_trx JOIN information_schema.processlist \
        ON id = trx_mysql_thread_id WHERE user <> 'system user' AND user <> '\(Accounts.clusterUser)') \
        + (SELECT COUNT(*) FROM information_schema.processlist WHERE \(Self.isOtherClient) \
        OR user = '\(engine.options.superuser)' AND command <> 'Sleep')
        """
      while .now < deadline, !isUrgent, let replica = old.replica, replica.condition.verdict?.isUrgent != true,
        !replica.view.isExpired, await onThread({ ((try? old.server.admin.query(query))?.first?[0] ?? 0) != 0 })
      { try? await Task.sleep(for: .milliseconds(500)) }
      old.terminate()
      state.withLock { if $0.own.retiring === old { $0.own.retiring = nil } }
    }
  }
#endif
