#if MySQL
  import Borealis
  import BorealisControl
  import BorealisMount
  import BorealisMySQL
  import BorealisService
  import BorealisSystem
  import Foundation

  /// The benchmarks of `borealis-lab bench mysql`.
  struct MySQLBenchmarks: Sendable {
    let installation: MySQLInstallation
    let sysbenchPath: String
    let seconds: Int
    let clients: Int
    let runs: Int
    let rounds: Int
    let gibibytes: Int
    let sustained: (seconds: Int, rows: Int)
    let effort: Effort
    let interruption = Interruption()
    let large: LargeOptions
    let wanted: [String]?

    init(_ command: BenchMySQLCommand) throws {
      let effort = command.common.effort
      installation = try MySQLInstallation.find(command.engine == "mysql" ? .mysql : .mariadb)
      sysbenchPath = try Self.find("sysbench")
      (seconds, runs, rounds) = (effort(command.seconds), effort(command.runs), effort(command.rounds))
      (clients, gibibytes) = (command.clients, command.gibibytes)
      sustained = (effort(command.sustainedSeconds), command.sustainedRows)
      (self.effort, large) = (effort, command.large)
      wanted = command.common.only?.split(separator: ",").map(String.init)
    }
    /// Returns the path of an installed program.
    static func find(_ name: String) throws -> String {
      let paths = MySQLInstallation.places.map { $0 + "/" + name }
      guard let path = paths.first(where: { FileManager.default.isExecutableFile(atPath: $0) }) else {
        throw BenchError("the program \(name) was not found; install it, or add its directory to PATH")
      }
      return path
    }

    var all: [Benchmark] {
      let names = Self.workloads.flatMap { workload in baselines.map { "\(workload.name)-\($0.rawValue)" } }
      return [
        Benchmark(names: ["deployed-write-only"]) { work, _ in try wait { try await deployed(in: work + "/deployed") }
        },
        Benchmark(names: SustainedComparison.steadyNames) { work, _ in
          try wait { try await sustainedWrites(in: work + "/sustained") }
        },
        Benchmark(names: LargeComparison.names) { work, _ in try wait { try await compareLarge(in: work) } },
        benchmark(names) { try await compare($0, $1, in: $2) },
        benchmark(["failover-planned"], readers: 1) { cluster, _, _ in try await failover(cluster, isPlanned: true) },
        benchmark(["failover-crash"], readers: 2) { cluster, _, _ in try await failover(cluster, isPlanned: false) },
        benchmark(["reader-lag"]) { cluster, sysbench, _ in try await readerLag(cluster, sysbench) },
        benchmark(["reader-add"]) { cluster, sysbench, _ in try await addReaders(cluster, sysbench) },
      ]
    }
    /// Returns a benchmark that calls `body` with a new cluster, a client of its writer, and its directory.
    private func benchmark(
      _ names: [String], readers: Int = 0,
      _ body: @escaping @Sendable (Cluster, Sysbench, String) async throws -> [Measurement]
    ) -> Benchmark {
      Benchmark(names: names) { work, _ in
        try wait { try await withCluster(in: work + "/" + names[0], readers: readers, body) }
      }
    }
    private func withCluster(
      in directory: String, readers: Int, _ body: @Sendable (Cluster, Sysbench, String) async throws -> [Measurement]
    ) async throws -> [Measurement] {
      try interruption.check()
      printToStderr("cluster, \(installation), in \(directory)")
      let options = MySQLOptions(flavor: installation.flavor)
      let engine = try MySQLEngine(at: directory + "/servers", mounter: FUSEMounter(), options: options)
      let configuration = ClusterConfiguration(BenchCluster.name) {
        Storage(.files(at: directory + "/volume"))
        Engine(engine)
        Writer(.provisioned(.localMedium))
        Readers(readers, .provisioned(.localMedium))
      }
      return try await BenchCluster.running(configuration, in: directory) { cluster in
        guard let address = cluster.writer.target()?.address else { throw BenchError("the writer has no address") }
        let password = try await BenchCluster.password(in: engine.passwordFile(of: BenchCluster.name))
        let sysbench = Sysbench(benchmarks: self, address: address, user: options.superuser, password: password)
        return try await body(cluster, sysbench, directory)
      }
    }
    /// Runs statements with the installed client, and returns their rows with tabs between the columns.
    @discardableResult
    func sql(_ text: String, on address: EngineAddress, user: String = "root", password: String = "") async throws
      -> [String]
    {
      let flavor = installation.flavor
      guard let client = MySQLInstallation.client(.shell, for: flavor) else {
        throw BenchError("the \(flavor.title) client is not installed; install the program \(flavor.name)")
      }
      let login = ["--no-defaults", "--protocol=TCP", "-h", address.host, "-P", "\(address.port)", "-u", user]
      let program = Program(
        path: client.path, arguments: login + ["-N", "-B", "-e", text], environment: ["MYSQL_PWD=\(password)"])
      return try await interruption.output(of: program, seconds: 660)
    }
    /// Fills the tables of the cluster, and waits until the storage nodes have processed them.
    func prepare(_ cluster: Cluster, _ sysbench: Sysbench) async throws {
      // Storage nodes pause coalescing for `openingPause` after a volume is opened. `settle` would mistake that pause
      // for the end of their work, so it is called only afterwards.
      let end = ContinuousClock.now + .nanoseconds(StorageNodeConfiguration().openingPause)
      try await sysbench.prepare()
      if !effort.isTrial { try await Task.sleep(until: end, clock: .continuous) }
      try await settle(cluster)
    }
    /// Waits until the disk and the storage nodes are idle, so that one run does not slow down the next.
    func settle(_ cluster: Cluster) async throws {
      if !effort.isTrial { try await PGBench.settle(cluster.fleet, interruption) }
    }
  }

  // The comparison of throughput.
  extension MySQLBenchmarks {
    private enum Baseline: String {
      case local, semisync
      case sameDurability = "same-durability"

      var summary: String {
        switch self {
        case .local: "one copy"
        case .semisync: "three of five semi-synchronous replicas"
        case .sameDurability: "three of five semi-synchronous replicas with sync_relay_log=1"
        }
      }
    }
    private static let workloads = [
      (name: "write-only", script: "oltp_write_only"), (name: "read-write", script: "oltp_read_write"),
    ]
    private var baselines: [Baseline] {
      installation.flavor == .mysql ? [.local, .semisync, .sameDurability] : [.local]
    }

    private func compare(_ cluster: Cluster, _ sysbench: Sysbench, in directory: String) async throws -> [Measurement] {
      let bytes: Int = try await cluster.writer.rows("SELECT @@innodb_buffer_pool_size")[0].get(0)
      let peers = MySQLPeers(self, in: directory + "/peers", bufferPoolBytes: bytes)
      let result: Result<[Measurement], any Error>
      do { result = .success(try await compare(cluster, sysbench, with: peers)) } catch { result = .failure(error) }
      await peers.stop()
      return try result.get()
    }
    /// Measures the throughput of the cluster and of each baseline.
    ///
    /// They run one after the other, and then again in reverse order, so that a gradual change in the machine's speed
    /// affects all alike.
    private func compare(_ cluster: Cluster, _ sysbench: Sysbench, with peers: MySQLPeers) async throws -> [Measurement]
    {
      try await prepare(cluster, sysbench)
      // The two semi-synchronous baselines share their servers, so the key is whether a baseline is `.local`.
      var groups: [Bool: MySQLPeers.Group] = [:]
      var measurements: [Measurement] = []
      for workload in Self.workloads {
        let chosen = baselines.filter { baseline in
          wanted?.contains { "\(workload.name)-\(baseline.rawValue)".hasPrefix($0) } ?? true
        }
        guard !chosen.isEmpty else { continue }
        for baseline in chosen where groups[baseline == .local] == nil {
          let group = try await baseline == .local ? peers.startPlain() : peers.startSemiSynchronous()
          try await Sysbench(benchmarks: self, address: group.source).prepare()
          try await peers.catchUp(group)
          groups[baseline == .local] = group
        }
        // Nil stands for the cluster.
        let sides: [Baseline?] = [nil] + chosen.map { Optional($0) }
        var rates: [Baseline?: Double] = [:]
        for side in sides + sides.reversed() {
          let group = side.flatMap { groups[$0 == .local] }
          for replica in group?.replicas ?? [] {
            try await sql("SET GLOBAL sync_relay_log = \(side == .sameDurability ? "1" : "DEFAULT")", on: replica)
          }
          try await settle(cluster)
          let client = group.map { Sysbench(benchmarks: self, address: $0.source) } ?? sysbench
          let tps = try await client.run(workload.script, seconds: seconds)
          printToStderr("  \(workload.script), \(side?.rawValue ?? "cluster"): \(Int(tps)) tps")
          rates[side, default: 0] += tps / 2
          if let group { try await peers.catchUp(group) }
        }
        let hasTargets = workload.name == "write-only" && clients == 32
        let targets: [Baseline: String] = hasTargets ? [.local: "ratio >= 0.8", .semisync: "ratio >= 2"] : [:]
        for baseline in chosen {
          let (ours, peer) = (rates[nil, default: 0], rates[baseline, default: 0])
          measurements.append(
            Measurement(
              name: "\(workload.name)-\(baseline.rawValue)", value: ours, unit: "tps", peer: peer, ratio: ours / peer,
              target: targets[baseline], note: "\(clients) clients; peer: \(baseline.summary)"))
        }
      }
      return measurements
    }
  }
#endif
