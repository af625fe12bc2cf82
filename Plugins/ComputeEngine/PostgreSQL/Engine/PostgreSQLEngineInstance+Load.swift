import BorealisComputeEngine
import BorealisCore
import BorealisSystem
import Synchronization

// Resource usage, and the detection of clients.
extension PostgreSQLEngineInstance {
  /// Measures the CPU time of the server and its mount, and the sum of `shared_buffers` and private process memory.
  package func measure() async -> EngineUsage {
    guard let server = attachment()?.database.server else { return EngineUsage() }
    return await onThread {
      let threads = server.configuration.mountThreads()
      return server.meter.withLock {
        $0.measure(server.pid, mountThreads: threads, sharedBytes: UInt64(server.settings.sharedMebibytes) << 20)
      }
    }
  }

  /// Whether a client other than this process is connected or logging in, or the server is doing work of its own.
  ///
  /// The cluster does not pause an idle serverless instance while this is true. Logical replication in either direction
  /// and running background jobs always count. Autovacuum counts for at most one hour.
  package func hasOtherClients() async -> Bool {
    guard let database = attachment()?.database else { return false }
    // A paused standby cluster would miss its source's WAL.
    guard database.server.configuration.source == nil else { return true }
    let answer = await withTimeout(milliseconds: 5000) { [self] in
      // The listen queue, the logins and the active sessions are checked in the order in which a client passes through
      // them, so that no client is missed.
      guard await onThread({ database.acceptProbe.isQueueServed() && !Self.hasPendingLogins(database.server) }) else {
        return true
      }
      guard let row = (try? await runQuery(Self.clientQuery, 2000))?.first, row[0] == .integer(0) else { return true }
      return countsVacuum(isRunning: row[1] != .integer(0))
    }
    return answer ?? true
  }
  private func countsVacuum(isRunning: Bool) -> Bool {
    state.withLock { state in
      let (now, lastUse) = (SystemClock.now, Instant(nanoseconds: state.statistics.lastUse))
      let since = state.own.vacuumingSince.flatMap { $0 >= lastUse ? $0 : nil } ?? now
      state.own.vacuumingSince = isRunning ? since : nil
      return isRunning && .nanoseconds(now.nanoseconds(since: since)) < state.own.vacuumLimit
    }
  }
  /// Counts clients and jobs, and separately the autovacuum workers that are processing a table.
  ///
  /// An extension chooses the `backend_type` of its workers, so any active process of an unknown type counts as a job.
  /// Launchers and schedulers are excluded, because they never exit. PostgreSQL's auxiliary processes do not match,
  /// because they have neither a state nor a transaction.
  ///
  /// An enabled subscription counts even while its publisher is unreachable, because nothing would resume the cluster
  /// when the publisher returns.
  private static let clientQuery = """
    select count(*) filter (
        where \(OwnConnection.isOther) or backend_type like 'logical replication%worker'
          or backend_type = 'walsender' and pg_get_userbyid(usesysid) <> '\(ClusterRole.name)'
          or backend_type not in ('client backend', 'walsender', 'autovacuum worker')
            and backend_type !~* '(launcher|scheduler)$' and (state <> 'idle' or xact_start is not null))
        + (select count(*) from pg_subscription where subenabled and not pg_is_in_recovery()
          and current_setting('max_logical_replication_workers')::int > 0),
      count(*) filter (where backend_type = 'autovacuum worker' and query like 'autovacuum:%')
    from pg_stat_get_activity(null)
    """
  /// Returns whether a backend serves a client that has not logged in yet.
  ///
  /// Such a backend is recognized by its process title. It has the postmaster's title until it receives the startup
  /// packet, and then a title that ends in "authentication" or "startup". The result is true only if every scan during
  /// 100 ms finds such a backend, so that internal connections, which log in quickly, do not count.
  private static func hasPendingLogins(_ server: PostgreSQLServer) -> Bool {
    for _ in 0..<10 {
      let isAnyPending = server.meter.withLock { $0.children(of: server.pid) }.contains { pid in
        let title = SystemFiles.text(of: "/proc/\(pid)/cmdline")?.prefix { $0 != "\0" } ?? ""
        guard title.hasPrefix("postgres: ") else { return !title.isEmpty }
        let excerpt = title.split(separator: " ").filter { $0 != "waiting" }
        // An example is "postgres: shop-1: clerk orders 127.0.0.1(4711) authentication". The title of PostgreSQL's
        // startup process can also end in "startup", but has fewer words.
        return excerpt.count > 4 && (excerpt.last == "authentication" || excerpt.last == "startup")
      }
      guard isAnyPending else { return false }
      usleep(10_000)
    }
    return true
  }
}
