public import BorealisComputeEngine
import BorealisSystem
import Synchronization

// What the instance uses, and who uses it.
extension PostgreSQLEngineInstance {
  /// The processor time of the server and its mount; its `shared_buffers`, and what its processes have for themselves.
  public func measure() async -> EngineUsage {
    guard let server = attachment()?.database.server else { return EngineUsage() }
    return await onThread { server.meter.withLock { $0.measure(server.pid, server.configuration) } }
  }

  /// Whether a client of another process is connected or logs in, or logical replication runs in either direction.
  public func hasOtherClients() async -> Bool {
    guard let database = attachment()?.database else { return false }
    let answer = await withTimeLimit(milliseconds: 5000) { [self] in
      // In the order in which a client passes them, so that none slips through: the socket's queue, the login, the
      // server's list.
      guard await onThread({ database.door.isQueueServed() && !Self.hasArrivals(database.server) }) else { return true }
      return (try? await ask(Self.clientQuery, 2000))?.first?[0] != .integer(0)
    }
    return answer ?? true
  }
  private static let clientQuery = """
    select count(*) from pg_stat_get_activity(null)
    where \(OwnConnection.isOther) or backend_type like 'logical replication%worker'
      or backend_type = 'walsender' and pg_get_userbyid(usesysid) <> '\(ClusterRole.name)'
    """
  /// Whether a process of the server is with a client that has not logged in yet.
  ///
  /// Such a process has the postmaster's title until the client has said who it is. Those of the cluster's own
  /// connections are gone within moments.
  private static func hasArrivals(_ server: PostgreSQLServer) -> Bool {
    for _ in 0..<10 {
      let isAnyThere = server.meter.withLock { $0.children(of: server.pid) }.contains { pid in
        let title = SystemFiles.text(of: "/proc/\(pid)/cmdline")?.prefix { $0 != "\0" } ?? ""
        guard title.hasPrefix("postgres: ") else { return !title.isEmpty }
        let words = title.split(separator: " ").filter { $0 != "waiting" }
        // "postgres: shop-1: clerk orders 127.0.0.1(4711) authentication"; the process that replays has fewer words.
        return words.count > 4 && (words.last == "authentication" || words.last == "startup")
      }
      guard isAnyThere else { return false }
      usleep(10_000)
    }
    return true
  }
}
