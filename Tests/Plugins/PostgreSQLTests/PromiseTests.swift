import BorealisTestSupport
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem
import Foundation
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  /// What the cluster promises stands above `ALTER SYSTEM`.
  @Suite struct PromiseTests {
    /// Parameters that hold whatever `ALTER SYSTEM` says: those on the command line, and all that users may not set at
    /// all, or not to any value.
    private static var promised: Set<String> {
      let table = ServerParameter.table(ServerSettings(version: 15, capacity: InstanceClass.localSmall.capacity))
      return Set(table.filter { $0.place == .commandLine }.map(\.name)).union(ServerParameter.restricted)
    }
    /// Another value than a parameter has, which `ALTER SYSTEM` takes.
    private static func contrary(_ row: SQLRow) throws -> String {
      let (name, setting): (String, String) = (try row.get(0), try row.get(1))
      let chosen = [
        "recovery_target": "immediate", "recovery_target_time": "2026-01-01 00:00:00+00", "recovery_target_lsn": "0/1",
        "recovery_target_xid": "3", "recovery_target_timeline": "1", "log_destination": "csvlog",
        "lc_messages": "POSIX", "listen_addresses": "", "max_wal_size": "10240", "log_min_messages": "panic",
        "wal_level": "minimal", "synchronous_commit": "off",
      ]
      if let value = chosen[name] { return value }
      let kind: String = try row.get(2)
      switch kind {
      case "bool": return setting == "on" ? "off" : "on"
      case "enum":
        let values: String = try row.get(3)
        return try #require(values.split(separator: ",").map(String.init).first { $0 != setting })
      case "integer":
        let (least, most): (String, String) = (try row.get(4), try row.get(5))
        return setting == least ? "\(min(Int(most) ?? 1, (Int(least) ?? 0) + 1))" : least
      default: return "borealis_test"
      }
    }
    private static func settings(_ server: PostgreSQLServer) async throws -> [SQLRow] {
      try await server.rows(
        """
        select name, setting, vartype, array_to_string(enumvals, ','), min_val, max_val from pg_settings
        where context <> 'internal'
        """)
    }

    @Test func nothingPromisedIsChangedByAlterSystem() async throws {
      try await withServers { servers in
        try await servers.initialize()
        let configuration = servers.configuration()
        let first = try await servers.start(configuration)
        let promised = Self.promised
        let before = try await Self.settings(first).filter { promised.contains(try $0.get(0)) }
        #expect(before.count > 50)
        var tried = 0
        for row in before {
          let name: String = try row.get(0)
          do {
            try await first.rows("alter system set \(name) = '\(try Self.contrary(row))'")
            tried += 1
          } catch let error as SQLError {
            #expect(error.message.contains("cannot be changed"), "\(name): \(error)")
          }
        }
        #expect(tried > before.count - 5)
        func check(_ server: PostgreSQLServer, _ when: String) async throws {
          let now = try await Self.settings(server)
          for row in before {
            let name: String = try row.get(0)
            #expect(now.first { $0[0] == row[0] }?[1] == row[1], "\(name) \(when)")
          }
        }
        try await first.rows("alter system set work_mem = '7MB'")
        try await first.rows("select pg_reload_conf()")
        try await eventually("it has read them") { try await first.rows("show work_mem").first?[0] == .text("7MB") }
        try await check(first, "after a reload")
        let told = first.settingsWithoutEffect
        #expect(told.contains { $0.contains("synchronous_commit") && $0.contains("'on'") }, "\(told)")
        #expect(await onThread { first.stop(milliseconds: 60_000) })
        let second = try await servers.start(configuration)
        try await check(second, "after a restart")
        // What a session or a role chooses for itself is its own.
        try await second.rows("alter role postgres set synchronous_commit = off")
        #expect(try await second.rows("show synchronous_commit").first?.values == [.text("off")])
      }
    }
  }
}
