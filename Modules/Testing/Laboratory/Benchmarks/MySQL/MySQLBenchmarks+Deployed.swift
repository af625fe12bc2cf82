#if MySQL
  import Borealis
  import BorealisMySQL
  import Foundation

  // Measures clusters that are started by `borealis up`. The baselines are a single plain server and, for MySQL but not
  // MariaDB, servers with semisynchronous replication.
  extension MySQLBenchmarks {
    func deployed(in directory: String) async throws -> [Measurement] {
      let (storages, flavor) = (DeployedCluster.Storage.allCases, installation.flavor)
      return try await DeployedCluster.with(storages, engine: flavor.name, in: directory, interruption) { clusters in
        var sides: [DeployedComparison.Side] = []
        var bufferPoolBytes = 0
        for storage in storages {
          guard let cluster = clusters[storage] else { continue }
          let user = MySQLOptions(flavor: flavor).superuser
          let client = Sysbench(benchmarks: self, address: cluster.address, user: user, password: cluster.password)
          sides.append(try await side(storage.rawValue, isPeer: false, client) {})
          let size = try await sql(
            "SELECT @@innodb_buffer_pool_size", on: cluster.address, user: user, password: cluster.password)
          bufferPoolBytes = size.last.flatMap { Int($0) } ?? 0
        }
        let peers = MySQLPeers(self, in: directory + "/peers", bufferPoolBytes: bufferPoolBytes)
        let result: Result<[Measurement], any Error>
        do { result = .success(try await compare(sides, with: peers, in: directory)) } catch {
          result = .failure(error)
        }
        await peers.stop()
        return try result.get()
      }
    }

    private func compare(_ clusters: [DeployedComparison.Side], with peers: MySQLPeers, in directory: String)
      async throws -> [Measurement]
    {
      var groups = [("plain", try await peers.startPlain())]
      for (name, count) in [("two-replicas", 2), ("five-replicas", 5)] where installation.flavor == .mysql {
        groups.append((name, try await peers.startSemiSynchronous(replicas: count)))
      }
      var sides = clusters
      for (name, group) in groups {
        let client = Sysbench(benchmarks: self, address: group.source)
        sides.append(try await side(name, isPeer: true, client) { try await peers.catchUp(group) })
      }
      let comparison = DeployedComparison(
        directory: directory, rounds: rounds, effort: effort, interruption: interruption)
      return try await comparison.run("deployed-write-only", unit: "tps", sides)
    }
    /// Fills the tables of a deployment, and returns it as a side of the comparison.
    private func side(
      _ name: String, isPeer: Bool, _ client: Sysbench, finish: @escaping @Sendable () async throws -> Void
    ) async throws -> DeployedComparison.Side {
      try await client.prepare()
      try await finish()
      return DeployedComparison.Side(
        name: name, isPeer: isPeer,
        run: {
          let tps = try await client.run("oltp_write_only", seconds: seconds)
          return (tps, tps * Double(seconds))
        }, finish: finish)
    }
  }
#endif
