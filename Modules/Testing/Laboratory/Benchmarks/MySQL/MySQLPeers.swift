#if MySQL
  import Borealis
  import BorealisMySQL
  import BorealisService
  import BorealisSystem
  import Foundation

  /// Runs ordinary MySQL or MariaDB servers with durable commits on local directories, as baselines for the benchmarks.
  struct MySQLPeers: Sendable {
    /// A source and its semi-synchronous replicas.
    struct Group: Sendable {
      let source: EngineAddress
      var replicas: [EngineAddress] = []
    }

    let benchmarks: MySQLBenchmarks
    let directory: String
    let bufferPoolBytes: Int
    private let setup: DeploymentSetup
    private let account = geteuid() == 0 ? ServiceUser.named("nobody") : nil
    private let running = Guarded<[ChildProcess]>([])

    init(
      _ benchmarks: MySQLBenchmarks, in directory: String, bufferPoolBytes: Int,
      setup: DeploymentSetup = DeploymentSetup()
    ) {
      (self.benchmarks, self.directory, self.bufferPoolBytes) = (benchmarks, directory, bufferPoolBytes)
      self.setup = setup
    }
    /// The processes of the only group, which must have been started.
    var roles: Roles {
      running.withLock { Roles(writer: $0[0].pid, isCluster: false, nodes: $0.dropFirst().map(\.pid)) }
    }
    /// Kills all servers; their files are removed with the directory of the cluster.
    func stop() async {
      let servers = running.withLock { $0 }
      for server in servers { server.signal(SIGKILL) }
      await onThread { for server in servers { _ = server.waitForEnd(milliseconds: 10_000) } }
    }

    /// Starts a server without replicas.
    func startPlain() async throws -> Group {
      let source = try await start("plain", ["--log-bin=binlog"])
      try await benchmarks.sql("CREATE DATABASE IF NOT EXISTS main", on: source)
      return Group(source: source)
    }
    /// Starts a group whose servers all have the data that `fill` writes.
    ///
    /// The data is loaded once without a binary log, and the replicas start from copies of the stopped server's files.
    func startLoaded(replicas count: Int, _ fill: (EngineAddress) async throws -> Void) async throws -> Group {
      let name: String = count == 0 ? "plain" : Self.name(0, of: count)
      let address: EngineAddress = try await start(name, ["--skip-log-bin", "--innodb-doublewrite=OFF"])
      try await benchmarks.sql("CREATE DATABASE main", on: address)
      try await fill(address)
      try await benchmarks.sql("SHUTDOWN", on: address)
      try await benchmarks.interruption.until("the loaded server stops", seconds: 600, everyMilliseconds: 100) {
        running.withLock { $0.last?.ending != nil }
      }
      running.withLock { _ = $0.removeLast() }
      guard count > 0 else { return try await startPlain() }
      // Without this file, each server generates a UUID of its own.
      unlink("\(directory)/\(name)/data/auto.cnf")
      for number in 1...count {
        printToStderr("copying the data to replica \(number)")
        let copy = try Program("cp", ["-a", "\(directory)/\(name)", "\(directory)/\(Self.name(number, of: count))"])
        _ = try await setup.on(machine: number) { try await benchmarks.interruption.output(of: copy, seconds: 86_400) }
      }
      return try await startSemiSynchronous(replicas: count)
    }
    private static func name(_ number: Int, of count: Int) -> String {
      (number == 0 ? "source" : "replica-\(number)") + "-of-\(count)"
    }
    /// Starts a source with replicas, and makes each commit wait until a majority of all servers has it.
    func startSemiSynchronous(replicas count: Int = 5) async throws -> Group {
      let source = try await start(
        Self.name(0, of: count),
        [
          "--log-bin=binlog", "--plugin-load-add=semisync_source.so", "--rpl-semi-sync-source-enabled=ON",
          "--rpl-semi-sync-source-wait-for-replica-count=\((count + 1) / 2)",
          "--rpl-semi-sync-source-timeout=\(UInt32.max)",
        ])
      var group = Group(source: source)
      for number in 1...count {
        // A replica acknowledges a commit once it is in the relay log, so a binary log on the replica would only slow
        // the baseline down.
        let replica = try await start(
          Self.name(number, of: count),
          ["--skip-log-bin", "--plugin-load-add=semisync_replica.so", "--rpl-semi-sync-replica-enabled=ON"],
          machine: number)
        try await benchmarks.sql(
          """
          CHANGE REPLICATION SOURCE TO SOURCE_HOST = '\(source.host)', SOURCE_PORT = \(source.port), \
          SOURCE_USER = 'root', SOURCE_AUTO_POSITION = 1, GET_SOURCE_PUBLIC_KEY = 1; START REPLICA
          """, on: replica)
        group.replicas.append(replica)
      }
      try await benchmarks.interruption.until("all replicas are connected") { try await isSemiSynchronous(group) }
      try await benchmarks.sql("CREATE DATABASE IF NOT EXISTS main", on: source)
      return group
    }
    /// Waits until the replicas have applied everything, and checks that replication has stayed semi-synchronous.
    func catchUp(_ group: Group) async throws {
      guard !group.replicas.isEmpty else { return }
      let position = try await benchmarks.sql("SELECT @@GLOBAL.gtid_executed", on: group.source).joined()
      for replica in group.replicas {
        guard try await benchmarks.sql("SELECT WAIT_FOR_EXECUTED_GTID_SET('\(position)', 600)", on: replica) == ["0"]
        else {
          throw BenchError("the replica at \(replica) did not catch up within ten minutes")
        }
      }
      try await checkReplication(group)
    }
    /// Throws unless replication has stayed semi-synchronous.
    func checkReplication(_ group: Group) async throws {
      guard !group.replicas.isEmpty else { return }
      guard try await isSemiSynchronous(group) else {
        throw BenchError("a replica disconnected, or replication became asynchronous during the benchmark")
      }
    }

    private func isSemiSynchronous(_ group: Group) async throws -> Bool {
      let status = try await benchmarks.sql("SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_source_%'", on: group.source)
      return ["status\tON", "clients\t\(group.replicas.count)", "no_times\t0", "no_tx\t0"].allSatisfy {
        status.contains("Rpl_semi_sync_source_" + $0)
      }
    }

    /// Creates an empty database in `home` unless it has one, and returns the arguments that select it.
    private func initialize(_ home: String) async throws -> [String] {
      try FileManager.default.createDirectory(atPath: home, withIntermediateDirectories: true)
      if let account, chown(home, account.user, account.group) != 0 {
        throw BenchError("cannot change the owner of \(home)")
      }
      let shared = ["--no-defaults", "--datadir=\(home)/data", "--tmpdir=\(home)"]
      if Files.exists(home + "/data") { return shared }
      var (path, own) = (benchmarks.installation.program, ["--initialize-insecure"])
      if benchmarks.installation.flavor == .mariadb {
        path = try MySQLBenchmarks.find("mariadb-install-db")
        own = ["--skip-test-db", "--auth-root-authentication-method=normal"]
      }
      _ = try await benchmarks.interruption.output(
        of: Program(path: path, arguments: shared + own, user: account, directory: home), seconds: 600)
      return shared
    }
    private func start(_ name: String, _ own: [String], machine: Int = 0) async throws -> EngineAddress {
      let (home, installation) = (directory + "/" + name, benchmarks.installation)
      printToStderr("local \(installation.flavor.title) in \(home)")
      var arguments = try await initialize(home)
      guard let port = ListeningAddress.freePort(on: "127.0.0.1") else { throw BenchError("no free port is available") }
      arguments += [
        "--bind-address=127.0.0.1", "--port=\(port)", "--socket=socket", "--server-id=\(port)", "--sync-binlog=1",
        "--innodb-flush-log-at-trx-commit=1", "--innodb-doublewrite=ON", "--binlog-format=ROW",
        "--innodb-buffer-pool-size=\(bufferPoolBytes)", "--performance-schema=OFF", "--character-set-server=utf8mb4",
      ]
      let forMySQL = ["--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--loose-mysqlx=OFF", "--tls-version="]
      arguments += installation.flavor == .mysql ? forMySQL : ["--skip-ssl"]
      let program = Program(path: installation.program, arguments: arguments + own, user: account, directory: home)
      let log = Guarded<[String]>([])
      let server: ChildProcess = try await setup.on(machine: machine) {
        try ChildProcess(program, failing: SystemError.self, onLine: { line in log.withLock { $0.append(line) } })
      }
      running.withLock { $0.append(server) }
      let address = EngineAddress(host: "127.0.0.1", port: port)
      try await benchmarks.interruption.until("the server in \(home) accepts connections") {
        let lines = log.withLock { $0 }
        guard server.ending == nil else {
          throw BenchError((["the server in \(home) did not start"] + lines.suffix(8)).joined(separator: "\n  "))
        }
        return lines.contains { $0.contains("ready for connections") }
      }
      return address
    }
  }
#endif
