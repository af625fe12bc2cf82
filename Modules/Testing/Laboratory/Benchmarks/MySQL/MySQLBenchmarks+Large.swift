#if MySQL
  import Borealis
  import BorealisMySQL
  import BorealisSystem
  import Foundation

  // Compares the deployments of the sustained benchmarks on data that exceeds the memory of their machines.
  extension MySQLBenchmarks {
    private static let bytesPerRow: Int = 240

    func compareLarge(in work: String) async throws -> [Measurement] {
      let comparison = LargeComparison(options: large, effort: effort, interruption: interruption) { [wanted] name in
        wanted?.contains { name.hasPrefix($0) } ?? true
      }
      return try await comparison.run(in: work) { run in
        let (directory, rows): (String, Int) = (work + "/large", large.dataBytes / Self.bytesPerRow)
        if run.side == .cluster {
          try await measureCluster(run, rows: rows, in: directory)
        } else {
          try await measurePeer(run, rows: rows, in: directory)
        }
      }
    }
    private func measureCluster(_ run: LargeRun, rows: Int, in directory: String) async throws {
      let flavor: MySQLFlavor = installation.flavor
      var setup: DeploymentSetup = run.setup
      // The connections of one run of sysbench can still be open when the next one begins.
      setup.parameters["max_connections"] = "\(2 * clients + 10)"
      try await DeployedCluster.with(
        [.nodes], engine: flavor.name, size: .localSmall, setup: setup, in: directory, interruption
      ) { all in
        guard let cluster = all[.nodes] else { throw BenchError("the cluster did not start") }
        let client = Sysbench(
          benchmarks: self, address: cluster.address, user: MySQLOptions(flavor: flavor).superuser,
          password: cluster.password, rows: rows)
        try await run.load { try await client.prepare() }
        let server = Server(
          directory: directory, client: client, reader: { try await cluster.addReader(.localSmall, interruption) })
        try await run.measure(server, cluster: cluster, roles: cluster.roles)
      }
    }
    private func measurePeer(_ run: LargeRun, rows: Int, in directory: String) async throws {
      try Files.makeDirectory(directory, mode: 0o711)
      // InnoDB bypasses the kernel's cache, so only a large buffer pool lets the peer use its memory.
      let peers = MySQLPeers(self, in: directory, bufferPoolBytes: Int(large.memoryBytes / 2), setup: run.setup)
      let result: Result<Void, any Error>
      do {
        let group = try await peers.startLoaded(replicas: installation.flavor == .mysql ? 2 : 0) { address in
          try await run.load { try await Sysbench(benchmarks: self, address: address, rows: rows).prepare() }
        }
        let server = Server(
          directory: directory, client: Sysbench(benchmarks: self, address: group.source, rows: rows),
          reader: { group.replicas.first ?? group.source }, catchUp: { try await peers.catchUp(group) },
          checkReplication: { try await peers.checkReplication(group) })
        result = .success(try await run.measure(server, cluster: nil, roles: peers.roles))
      } catch { result = .failure(error) }
      await peers.stop()
      try await BenchCluster.remove(directory)
      try result.get()
    }
  }

  extension MySQLBenchmarks.Server: LargeComparison.Deployment {
    var login: String {
      "MYSQL_PWD='\(client.password)' mysql -h \(client.address.host) -P \(client.address.port) -u \(client.user) main"
    }

    func scan(on reader: EngineAddress?) async throws -> Double {
      try await forEachTable(on: reader) { "SELECT COUNT(*) FROM main.sbtest\($0) WHERE pad LIKE '%zzzz%'" }
      return try await databaseBytes()
    }
    func scanIndexes(on reader: EngineAddress?) async throws {
      try await forEachTable(on: reader) { "SELECT SUM(k) FROM main.sbtest\($0) FORCE INDEX (k_\($0))" }
    }
    func write(seconds: Int, interval: Int, onRate: @escaping @Sendable (Double) -> Void) async throws {
      _ = try await client.writeSteadily(seconds: seconds, interval: interval, onRate: onRate)
      try await checkReplication()
    }
    private func forEachTable(on reader: EngineAddress?, _ query: (Int) -> String) async throws {
      let text: String = (1...Sysbench.tables).map(query).joined(separator: "; ")
      try await client.benchmarks.sql(text, on: reader ?? client.address, user: client.user, password: client.password)
    }
  }
#endif
