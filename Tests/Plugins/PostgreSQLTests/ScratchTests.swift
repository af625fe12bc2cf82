import BorealisTestSupport
import Borealis
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisMount
import BorealisSystem
import Foundation
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  /// Files that nobody needs after a crash: they stay on the instance's machine.
  @Suite(.serialized) struct ScratchTests {
    private static func withCluster(
      readers: Int, _ change: (inout PostgreSQLOptions) -> Void,
      _ body: (Cluster, PostgreSQLEngine) async throws -> Void
    ) async throws {
      let directory = "/tmp/bpg-scratch-\(getpid())-\(UInt32.random(in: 0...UInt32.max))"
      var options = PostgreSQLOptions()
      options.parameters = ["work_mem": "64kB"]
      change(&options)
      let engine = try PostgreSQLEngine(at: directory, mounter: FUSEMounter(), options: options)
      do {
        let configuration = ClusterConfiguration("orders") {
          Engine(engine)
          Writer()
          for _ in 0..<readers { Reader() }
        }
        let cluster = try await Cluster.start(configuration)
        try await body(cluster, engine)
        await cluster.stop()
      } catch {
        await removeWhenUnmounted(directory)
        throw error
      }
      await removeWhenUnmounted(directory)
    }
    /// Names in a directory of the database: as the writer's server sees it, and on the volume.
    private static func names(
      _ path: String, _ cluster: Cluster
    ) async throws -> (seen: [String], stored: [String]) {
      let writer = try #require(cluster.writer.currentEngine as? PostgreSQLEngineInstance)
      guard case .writer(let volume) = try #require(writer.attachment()?.database.storage) else {
        throw CancellationError()
      }
      let rows = try await cluster.writer.rows("SELECT pg_ls_dir($1, true, false)", path)
      let stored = try await blocking {
        let files = try VolumeFileSystem.readOnly(on: volume)
        let directory = try files.attributes(at: "/pgdata/\(path)").inode
        return try files.list(directory, limit: 4096).map(\.name.description).sorted()
      }
      return (try rows.map { try $0.get(0, as: String.self) }.sorted(), stored)
    }

    @Test func whichFilesTheyAre() {
      func isIncluded(_ path: String) -> Bool {
        let parts = path.split(separator: "/").map { FileName($0) }
        return DataLayout.scratch.contains { place in
          let fits = zip(place.directory, parts).allSatisfy { $0 == "*" || $0 == "**" || $0 == $1 }
          let isBelow = place.directory.last == "**" && parts.count >= place.directory.count
          return fits && (isBelow || parts.count == place.directory.count + 1)
            && place.isIncluded(parts[parts.count - 1])
        }
      }
      for path in [
        "pgdata/base/pgsql_tmp/pgsql_tmp77.0", "pgdata/base/pgsql_tmp/pgsql_tmp77.0.fileset/i0of4.p0.0",
        "pgdata/pg_tblspc/16384/PG_15_202209061/pgsql_tmp/pgsql_tmp8.1",
        "pgdata/pg_replslot/s/xid-744-lsn-0-2000000.spill",
      ] { #expect(isIncluded(path), "\(path)") }
      for path in [
        "pgdata/base/5/16384", "pgdata/base/5/t3_16384", "pgdata/pg_replslot/s/state", "pgdata/pg_replslot/s/state.tmp",
        "pgdata/pg_wal/000000010000000000000001", "pgdata/pg_logical/snapshots/0-1.snap", "pgdata/global/1262",
      ] { #expect(!isIncluded(path), "\(path)") }
    }

    /// A sort and a slot, each with its files open, when the writer is lost.
    @Test func aSortAndADecodingSlotBesideAFailover() async throws {
      try await Self.withCluster(readers: 1) { options in
        options.parameters["wal_level"] = "logical"
        options.parameters["logical_decoding_work_mem"] = "64kB"
      } _: { cluster, engine in
        try await cluster.writer.execute("CREATE TABLE t (id int, v text)")
        _ = try await cluster.writer.rows("SELECT pg_create_logical_replication_slot('s', 'test_decoding')")
        let (sorting, writing) = (try await cluster.writer.connect(), try await cluster.writer.connect())
        _ = try await sorting.execute("BEGIN", parameters: [])
        _ = try await sorting.execute(
          "DECLARE c CURSOR FOR SELECT i FROM generate_series(1, 100000) i ORDER BY md5(i::text)", parameters: [])
        _ = try await sorting.rows("FETCH 10 FROM c", parameters: [])
        _ = try await writing.execute("BEGIN", parameters: [])
        _ = try await writing.execute(
          "INSERT INTO t SELECT i, md5(i::text) FROM generate_series(1, 20000) i", parameters: [])
        let client = try await Self.receiveChanges(of: cluster, engine)
        defer { client.terminate() }
        try await eventually("changes are decoded that do not fit into memory") {
          try await Self.names("pg_replslot/s", cluster).seen.contains { $0.hasPrefix("xid-") }
        }
        #expect(try await Self.names("pg_replslot/s", cluster).stored == ["state"])
        let sorts = try await Self.names("base/pgsql_tmp", cluster)
        #expect(sorts.seen.contains { $0.hasPrefix("pgsql_tmp") })
        #expect(sorts.stored == [])

        try await cluster.chaos.killWriter()
        try await eventually("the writer is replaced") { await cluster.failoverReports.count == 1 }
        sorting.close()
        writing.close()
        client.terminate()
        try await eventually("there is a writer") { try await cluster.writer.rows("SELECT 1").count == 1 }
        #expect(try await Self.names("pg_replslot/s", cluster).seen == ["state"])
        #expect(try await Self.names("base/pgsql_tmp", cluster).seen == [])
        // The slot goes on where it was, without the transaction that was lost.
        try await cluster.writer.execute("INSERT INTO t SELECT i, md5(i::text) FROM generate_series(1, 30000) i")
        let changes =
          "SELECT count(*) FROM pg_logical_slot_get_changes('s', NULL, NULL) WHERE data LIKE 'table public.t: INSERT%'"
        try await eventually("nobody else has the slot") { try await cluster.writer.rows(changes)[0][0] == 30000 }
        let sorted = "SELECT v, lag(v) OVER () AS before FROM (SELECT v FROM t ORDER BY v) a"
        let count = "SELECT count(*), count(*) FILTER (WHERE v < before) FROM (\(sorted)) b"
        #expect(try await cluster.writer.rows(count)[0].values == [30000, 0])
        try await eventually("the reader shows and sorts them, too") {
          try await cluster.reader.rows(count)[0].values == [30000, 0]
        }
        _ = try await cluster.writer.rows("SELECT pg_drop_replication_slot('s')")
        #expect(try await Self.names("pg_replslot", cluster).seen == [])
      }
    }
    /// Starts the client that comes with the server; it keeps the slot decoding.
    private static func receiveChanges(of cluster: Cluster, _ engine: PostgreSQLEngine) async throws -> Process {
      let writer = try #require(cluster.writer.currentEngine as? PostgreSQLEngineInstance)
      let process = Process()
      let installation = try PostgreSQLInstallation.find(in: engine.options.places)
      process.executableURL = URL(fileURLWithPath: installation.program("pg_recvlogical"))
      process.arguments = [
        "-d", try #require(writer.connectionString), "--slot", "s", "--start", "--no-loop", "-f", "/dev/null",
      ]
      let password = try #require(SystemFiles.text(of: engine.passwordFile(of: "orders"))).filter { $0 != "\n" }
      process.environment = ["PGPASSWORD": password]
      process.standardInput = FileHandle.nullDevice
      process.standardOutput = FileHandle.nullDevice
      process.standardError = FileHandle.nullDevice
      try process.run()
      return process
    }

    @Test func aSortThatNeedsTooMuchFailsAlone() async throws {
      try await Self.withCluster(readers: 0) {
        $0.temporaryLimit = .mebibytes(4)
      } _: { cluster, _ in
        let sort = "SELECT count(*) FROM (SELECT md5(i::text) FROM generate_series(1, $1::int) i ORDER BY 1) a"
        let error = await #expect(throws: SQLError.self) { _ = try await cluster.writer.rows(sort, 500_000) }
        #expect(error?.message.contains("No space left on device") == true, "\(String(describing: error))")
        let smaller = try await cluster.writer.rows(sort, 20_000)
        #expect(smaller[0][0] == 20_000)
        #expect(await cluster.failoverReports.isEmpty)
      }
    }
  }
}
