#if MySQL
  import Borealis
  import BorealisMySQL
  import BorealisSystem
  import Foundation

  // Long-running benchmarks that compare a cluster on three node processes with a source and two semi-synchronous
  // replicas.
  extension MySQLBenchmarks {
    struct Server: SustainedComparison.Deployment {
      let directory: String
      let client: Sysbench
      let reader: @Sendable () async throws -> EngineAddress
      var catchUp: @Sendable () async throws -> Void = {}
      var checkReplication: @Sendable () async throws -> Void = {}

      func fill() async throws { try await client.prepare() }
      func write(seconds: Int, interval: Int) async throws -> SustainedComparison.Run {
        try await client.writeSteadily(seconds: seconds, interval: interval)
      }
      func read(on reader: EngineAddress?, seconds: Int) async throws -> Double {
        let target = Sysbench(
          benchmarks: client.benchmarks, address: reader ?? client.address, user: client.user,
          password: client.password, rows: client.rows)
        return try await target.run("oltp_point_select", seconds: seconds)
      }
      /// Waits only for the replicas, because InnoDB has no checkpoint command and flushes its pages when it is idle.
      func checkpoint() async throws { try await catchUp() }
      func databaseBytes() async throws -> Double {
        // The sizes of the tablespace files are used, because those in `information_schema.tables` may be stale.
        let view = client.benchmarks.installation.flavor == .mysql ? "innodb_tablespaces" : "innodb_sys_tablespaces"
        return try await number("SELECT SUM(file_size) FROM information_schema.\(view) WHERE name LIKE 'main/%'")
      }
      func number(_ query: String) async throws -> Double {
        let lines = try await client.benchmarks.sql(
          query, on: client.address, user: client.user, password: client.password)
        guard let value = lines.last.flatMap(Double.init) else {
          throw BenchError("the query returned no number: \(query)")
        }
        return value
      }
    }

    /// Runs the comparison; MariaDB's baseline is a single server, because `MySQLPeers` sets up replicas only for
    /// MySQL.
    func sustainedWrites(in directory: String) async throws -> [Measurement] {
      let comparison = SustainedComparison(
        seconds: sustained.seconds, rounds: rounds, effort: effort, interruption: interruption)
      let flavor = installation.flavor
      var bufferPoolBytes = 0
      return try await comparison.compare {
        try await DeployedCluster.with([.nodes], engine: flavor.name, in: directory, interruption) { all in
          guard let cluster = all[.nodes] else { throw BenchError("the cluster did not start") }
          let client = Sysbench(
            benchmarks: self, address: cluster.address, user: MySQLOptions(flavor: flavor).superuser,
            password: cluster.password, rows: sustained.rows)
          let server = Server(
            directory: directory, client: client, reader: { try await cluster.addReader(.localMedium, interruption) })
          bufferPoolBytes = Int(try await server.number("SELECT @@innodb_buffer_pool_size"))
          return try await comparison.steady(server)
        }
      } peer: {
        try Files.makeDirectory(directory, mode: 0o711)
        let peers = MySQLPeers(self, in: directory, bufferPoolBytes: bufferPoolBytes)
        let result: Result<[SustainedComparison.Figure], any Error>
        do {
          let group = try await flavor == .mysql ? peers.startSemiSynchronous(replicas: 2) : peers.startPlain()
          let server = Server(
            directory: directory, client: Sysbench(benchmarks: self, address: group.source, rows: sustained.rows),
            reader: { group.replicas.first ?? group.source }, catchUp: { try await peers.catchUp(group) })
          result = .success(try await comparison.steady(server))
        } catch { result = .failure(error) }
        await peers.stop()
        try await BenchCluster.remove(directory)
        return try result.get()
      }
    }
  }
#endif
