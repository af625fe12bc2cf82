#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisCore
  import BorealisSystem

  /// Ends the sessions that block the replication of a reader, on a thread of its own.
  ///
  /// Its statements are prepared in advance, because a replicated account statement that waits behind blocked DDL
  /// keeps MySQL from parsing any other statement.
  final class ConflictWatch: Sendable {
    private static let intervalMilliseconds: UInt64 = 250

    private let server: MySQLServer
    private let context: InstanceContext
    private let search: PreparedQuery
    private let kill: PreparedQuery
    private let conflicts = Guarded(LockConflicts())
    /// When the server last reported a session that blocks replication.
    private let foundAt = Guarded<Instant?>(nil)
    private let signal = ThreadSignal()

    /// Connects to the server and starts the thread; blocks.
    ///
    /// `behindSince` returns the time of the oldest commit that the reader has not applied, if there is one.
    init(_ server: MySQLServer, _ context: InstanceContext, behindSince: @escaping @Sendable () -> Instant?) {
      (self.server, self.context) = (server, context)
      search = PreparedQuery(BlockerQuery(flavor: server.flavor).text, on: server.target())
      kill = PreparedQuery("KILL CONNECTION ?", on: server.target())
      _ = WorkerThread("conflicts") { [self] in
        var failures = FailureFilter()
        while !signal.wait(milliseconds: Self.intervalMilliseconds) {
          guard let since = behindSince(), SystemClock.now > since.advanced(byMilliseconds: Self.intervalMilliseconds),
            let message = failures.run({ () throws(SQLError) in try endBlockers(behindSince: since) })
          else { continue }
          context.warn("the sessions that block replication could not be found: \(message)")
        }
      }
    }
    func end() {
      signal.raise()
      for query in [search, kill] { query.close() }
    }

    /// Whether the server has just reported a session that blocks replication.
    ///
    /// The server is then alive, even if the query of the health check cannot be parsed until that session has ended.
    var isResolving: Bool {
      foundAt.withLock { $0.map { SystemClock.now < $0.advanced(byMilliseconds: 2000) } ?? false }
    }
    /// Returns the part of the time since a commit that is no reason to replace the server.
    func excusedSeconds(since start: Instant) -> Double {
      min(LockConflicts.excusedSecondsMax, conflicts.withLock { $0.seconds(since: start) })
    }

    private func endBlockers(behindSince: Instant) throws(SQLError) {
      var found = try search.rows().compactMap { Blocker($0) }
      if found.contains(where: { $0.record != nil }),
        case .text(let status)? = try server.admin.query("SHOW ENGINE INNODB STATUS").first?[2]
      {
        found.removeAll { $0.isCleared(by: status) }
      }
      if !found.isEmpty { foundAt.withLock { $0 = SystemClock.now } }
      for blocker in conflicts.withLock({ $0.observe(found, at: SystemClock.now, behindSince: behindSince) }) {
        // The statement also fails if the session has ended meanwhile.
        guard (try? kill.rows([.integer(blocker.session)])) != nil else {
          conflicts.withLock { $0.noteSurvival(of: blocker.session) }
          continue
        }
        context.onEvent(
          EventNotice(
            .replicationConflict,
            "session \(blocker.session) of the user \(blocker.user.debugDescription) on \(context.instance) was ended, "
              + "because it blocked replication, which had waited for at least \(Int(LockConflicts.limitSeconds)) s and needed "
              + blocker.lock.debugDescription.dropFirst().dropLast()))
      }
    }
  }
#endif
