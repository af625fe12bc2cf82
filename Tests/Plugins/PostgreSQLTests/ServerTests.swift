import BorealisTestSupport
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisSystem
import Foundation
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  /// Finding, making, starting and ending servers, on plain directories.
  @Suite struct ServerTests {
    @Test func aServerIsInstalled() throws {
      let newest = try PostgreSQLInstallation.find()
      #expect(PostgreSQLInstallation.versions.contains(newest.version))
      #expect(newest.fullVersion.hasPrefix("\(newest.version)"))
      #expect(PostgreSQLInstallation.all().first == newest)
    }

    @Test func aMissingServerIsToldWithWhatInstallsIt() throws {
      let none = #expect(throws: ServerError.self) { try PostgreSQLInstallation.find(in: ["/nowhere"]) }
      #expect(none?.code == .notInstalled)
      #expect(none?.description.contains("apt-get install postgresql") == true)
      let other = #expect(throws: ServerError.self) { try PostgreSQLInstallation.find(version: 13, in: []) }
      #expect(other?.description.contains("apt-get install postgresql-13") == true)
      #expect(other?.description.contains("PATH") == true)
    }

    @Test func theAdviceForAnUnsupportedVersionCanBeFollowed() {
      for version in [12, 19] {
        let error = #expect(throws: ServerError.self) { try PostgreSQLInstallation.find(version: version, in: []) }
        #expect(error?.detail == "is not supported; use version 13 to 18")
      }
      #expect(PostgreSQLInstallation.refusal(ofSource: 12).contains("pg_dump"))
      #expect(PostgreSQLInstallation.refusal(ofSource: 19).contains("later release"))
    }

    @Test func everySpellingOfAFolderFindsTheSameServer() throws {
      let server: PostgreSQLInstallation = try PostgreSQLInstallation.find()
      let places: [String] = ["/", "//", "/.", "/../bin"].map { server.directory + $0 }
      for place in places { #expect(try PostgreSQLInstallation.find(in: [place]) == server) }
      #expect(PostgreSQLInstallation.all(in: places) == [server])
    }

    /// A server that is there and cannot be asked is not "not installed".
    @Test func aServerThatCannotBeAskedIsToldApart() throws {
      let place = FileManager.default.temporaryDirectory.path + "/bpg-place-\(UUID().uuidString)"
      try FileManager.default.createDirectory(atPath: place, withIntermediateDirectories: true)
      defer { try? FileManager.default.removeItem(atPath: place) }
      for name in ["postgres", "initdb", "pg_controldata"] {
        let script = Data("#!/bin/sh\necho broken >&2\nexit 3\n".utf8)
        let isMade = FileManager.default.createFile(
          atPath: "\(place)/\(name)", contents: script, attributes: [.posixPermissions: 0o755])
        #expect(isMade)
      }
      let error = #expect(throws: ServerError.self) { try PostgreSQLInstallation.find(in: [place]) }
      #expect(error?.code == .program, "\(String(describing: error))")
    }

    /// Only one version is installed here.
    @Test func versions13To18AreTakenTheNewestFirst() throws {
      let parent = FileManager.default.temporaryDirectory.path + "/bpg-versions-\(UUID().uuidString)"
      defer { try? FileManager.default.removeItem(atPath: parent) }
      let places = (12...19).map { "\(parent)/\($0)" }
      for (version, place) in zip(12..., places) {
        try FileManager.default.createDirectory(atPath: place, withIntermediateDirectories: true)
        for name in ["postgres", "initdb", "pg_controldata"] {
          let script = Data("#!/bin/sh\necho 'postgres (PostgreSQL) \(version).4 (Debian \(version).4-1)'\n".utf8)
          let isMade = FileManager.default.createFile(
            atPath: "\(place)/\(name)", contents: script, attributes: [.posixPermissions: 0o755])
          #expect(isMade)
        }
      }
      #expect(
        PostgreSQLInstallation.all(in: places).map(\.fullVersion) == ["18.4", "17.4", "16.4", "15.4", "14.4", "13.4"])
      #expect(try PostgreSQLInstallation.find(version: 13, in: places).directory == places[1])
    }

    @Test func aServerStartsStopsAndKeepsItsData() async throws {
      try await withServers { servers in
        try await servers.initialize()
        let configuration = servers.configuration()
        let first = try await servers.start(configuration)
        #expect(first.isRunning)
        try await first.rows("create table t as select 1 as a")
        #expect(try await blocking { try !first.isInRecovery(milliseconds: 2000) })
        #expect(await onThread { first.stop(milliseconds: 60_000) })
        #expect(!first.isRunning)
        #expect(servers.logHas("database system is shut down"))
        let second = try await servers.start(configuration)
        #expect(try await second.rows("select a from t").first?.values == [.integer(1)])
      }
    }

    /// On a machine without time for it; ended, it would begin at the same place.
    @Test func aStartThatGoesOnIsWaitedFor() async throws {
      try await withServers { servers in
        try await servers.initialize()
        let real = try PostgreSQLInstallation.find()
        let place = servers.directory + "/slow"
        try FileManager.default.createDirectory(atPath: place, withIntermediateDirectories: true)
        for name in ["initdb", "pg_controldata"] {
          try FileManager.default.createSymbolicLink(
            atPath: "\(place)/\(name)", withDestinationPath: real.program(name))
        }
        // It works for eight seconds before it begins.
        let script = """
          #!/bin/sh
          if [ "$1" != --version ]; then end=$(($(date +%s) + 8)); while [ $(date +%s) -lt $end ]; do :; done; fi
          exec \(real.program("postgres")) "$@"
          """
        let isMade = FileManager.default.createFile(
          atPath: place + "/postgres", contents: Data(script.utf8), attributes: [.posixPermissions: 0o755])
        #expect(isMade)
        var configuration = servers.configuration()
        configuration.places = [place]
        let slow = configuration
        let server = try await blocking { try PostgreSQLServer(slow, startMilliseconds: 5000) }
        #expect(try await server.rows("select 1").first?.values == [.integer(1)])
        #expect(await onThread { server.stop(milliseconds: 60_000) })
      }
    }

    @Test func theServerRunsAsAnotherUserThanRootAndWithTheClustersParameters() async throws {
      try await withServers { servers in
        try await servers.initialize()
        var configuration = servers.configuration()
        configuration.bounds = InstanceClass.localMedium.capacity...InstanceClass.localMedium.capacity
        configuration.parameters = ["work_mem": "7MB", "log_min_duration_statement": "250ms"]
        let server = try await servers.start(configuration)
        var status = stat()
        #expect(stat("/proc/\(server.pid)", &status) == 0)
        #expect(status.st_uid != 0)
        func setting(_ name: String) async throws -> SQLValue? {
          try await server.rows("show \(name)").first?.values.first
        }
        for (name, value) in [
          ("full_page_writes", "off"), ("wal_init_zero", "off"), ("wal_recycle", "off"), ("fsync", "on"),
          ("checkpoint_timeout", "30s"), ("checkpoint_completion_target", "0.3"), ("shared_buffers", "256MB"),
          ("work_mem", "7MB"), ("wal_level", "replica"),
          ("log_min_duration_statement", "250ms"), ("data_checksums", "off"), ("server_encoding", "UTF8"),
          ("cluster_name", "writer"), ("restart_after_crash", "off"),
        ] { #expect(try await setting(name) == .text(value), "\(name)") }
        let connections = configuration.bounds.connectionsMax + ServerParameter.reservedConnections
        #expect(try await setting("max_connections") == .text("\(connections)"))
      }
    }

    /// The cluster's own connections are the superuser's.
    @Test func whatUsersMakeIsNotFoundByTheClustersOwnConnections() async throws {
      try await withServers { servers in
        try await servers.initialize()
        let server = try await servers.start(servers.configuration())
        try await server.rows("create function public.times(numeric, int) returns numeric language sql as 'select 0.0'")
        try await server.rows("create operator public.* (function = public.times, leftarg = numeric, rightarg = int)")
        try await server.rows("alter role postgres set default_transaction_isolation = 'serializable'")
        func ask(_ use: OwnConnection) async throws -> [SQLValue]? {
          let target = server.ownTarget(for: use)
          return try await blocking {
            let session = try PQSession(target)
            defer { session.close() }
            let sql = "select (2.0 * 3)::int, current_setting('transaction_isolation')"
            return try session.query(sql, parameters: []).first?.values
          }
        }
        #expect(try await ask(.session) == [.integer(0), .text("serializable")])
        for use in OwnConnection.allCases where use != .session {
          #expect(try await ask(use) == [.integer(6), .text("read committed")], "\(use)")
        }
      }
    }

    @Test func killedWithAllItsProcessesItLeavesNothingAndRecovers() async throws {
      try await withServers { servers in
        try await servers.initialize()
        var chosen = servers.configuration()
        // What the wait for a recovery that takes long relies on.
        chosen.progressMilliseconds = 1
        let configuration = chosen
        let server = try await servers.start(configuration)
        try await server.rows("create table t (a int)")
        try await server.rows("insert into t select 0 from generate_series(1, 100000)")
        try await server.rows("delete from t")
        for i in 1...20 { try await server.rows("insert into t values (\(i))") }
        let target = server.ownTarget()
        let busy = Task { try await blocking { try PQSession(target).query("select pg_sleep(60)", parameters: []) } }
        try await eventually("the statement runs") {
          try await server.rows("select 1 from pg_stat_activity where query like '%pg_sleep(60)%'").count >= 2
        }
        let all = [server.pid] + ProcessTree.descendants(of: server.pid)
        #expect(all.count > 5)
        let segments = try #require(SystemFiles.text(of: "/proc/\(server.pid)/maps"))
        let shared = segments.split(separator: "\n").compactMap { line in
          line.firstRange(of: "/dev/shm/PostgreSQL.").map { String(line[$0.lowerBound...]) }
        }
        #expect(!shared.isEmpty)
        server.terminate()
        #expect(await onThread { server.waitForEnd(milliseconds: 60_000) })
        try await eventually("all processes are gone") { all.allSatisfy { kill($0, 0) != 0 } }
        let error = await #expect(throws: SQLError.self) { _ = try await busy.value }
        #expect(error?.code == .connectionLost)
        for path in Set(shared) { #expect(!FileManager.default.fileExists(atPath: path), "\(path) is left behind") }
        let next = try await servers.start(configuration)
        #expect(try await next.rows("select count(*) from t").first?.values == [.integer(20)])
        #expect(servers.logHas("database system was not properly shut down"))
        #expect(servers.logHas("elapsed time: "))
      }
    }

    @Test func aRecoveryThatGoesOnIsTold() {
      let log = LastLines(3)
      log.add("[12] FATAL:  the database system is starting up")
      #expect(log.progressAt == .zero)
      log.add("[11] LOG:  redo in progress, elapsed time: 10.00 s, current LSN: 0/1A2B3C4D")
      #expect(log.progressAt > .zero)
    }

    @Test func aLogIsKeptInTwoFilesOfLimitedSize() throws {
      let path = FileManager.default.temporaryDirectory.path + "/bpg-log-\(UUID().uuidString)"
      defer { for file in [path, path + ".1"] { SystemFiles.removeAll(file) } }
      for i in 0...9 { SystemFiles.append("line \(i)", to: path, bytesMax: 21) }
      #expect(SystemFiles.text(of: path + ".1") == "line 6\nline 7\nline 8\n")
      #expect(SystemFiles.text(of: path) == "line 9\n")
      let attributes = try FileManager.default.attributesOfItem(atPath: path)
      #expect(attributes[.posixPermissions] as? Int == 0o600)
    }

    /// Whoever kills the postmaster alone leaves backends, and not all of them look for it.
    @Test func aKilledPostmasterLeavesNoBackends() async throws {
      try await withServers { servers in
        try await servers.initialize()
        let server = try await servers.start(servers.configuration())
        let target = server.ownTarget()
        let cutter = PQSession.Cutter()
        let busy = Task {
          try await blocking {
            let session = try PQSession(target, cutter: cutter)
            defer { session.close() }
            return try session.execute("DO $$ BEGIN LOOP END LOOP; END $$", parameters: [])
          }
        }
        try await eventually("the loop runs") {
          try await server.rows("select 1 from pg_stat_activity where query like 'DO%' and state = 'active'").count == 1
        }
        let all = [server.pid] + ProcessTree.descendants(of: server.pid)
        #expect(kill(server.pid, SIGKILL) == 0)
        try await eventually("all processes are gone") { all.allSatisfy { kill($0, 0) != 0 } }
        for pid in all where kill(pid, 0) == 0 { kill(pid, SIGKILL) }
        cutter.cut()
        await #expect(throws: SQLError.self) { _ = try await busy.value }
      }
    }

    @Test func aServerThatCannotStartSaysWhyInItsOwnWords() async throws {
      try await withServers { servers in
        try await servers.initialize()
        var wrong = servers.configuration()
        wrong.parameters = ["shared_preload_libraries": "no_such_library"]
        let configuration = wrong
        let error = await #expect(throws: ServerError.self) { _ = try await servers.start(configuration) }
        #expect(error?.code == .notStarted)
        #expect(error?.description.contains("no_such_library") == true)
        var nowhere = servers.configuration(data: "nothing")
        nowhere.onLog = { _ in }
        let empty = nowhere
        let unusable = await #expect(throws: ServerError.self) { _ = try await servers.start(empty) }
        #expect(unusable?.code == .unusableData)
      }
    }

    @Test(arguments: [
      ("password_encryption", "md5"), ("fsync", "off"), ("synchronous_commit", "off"), ("data_sync_retry", "on"),
      ("zero_damaged_pages", "on"),
      ("wal_level", "minimal"), ("hot_standby", "off"), ("port", "5432"), ("primary_conninfo", "host=x"),
      ("work mem", "1MB"), ("work_mem", "1MB\nfsync = off"),
      ("max_wal_senders", "0"), ("log_line_prefix", ""), ("log_min_messages", "fatal"),
    ])
    func parametersThatBreakPromisesAreRefused(name: String, value: String) throws {
      let error = #expect(throws: ServerError.self) { try ServerParameter.check(name, value) }
      #expect(error?.code == .refusedParameter)
      #expect(error?.description.contains(name) == true)
    }
    @Test(arguments: [
      ("work_mem", "64MB"), ("synchronous_commit", "remote_apply"), ("full_page_writes", "on"), ("fsync", "on"),
      ("wal_level", "logical"), ("pg_stat_statements.max", "1000"), ("search_path", "it's \\ \"x\""),
      ("max_wal_senders", "64"),
    ])
    func otherParametersAreTaken(name: String, value: String) throws { try ServerParameter.check(name, value) }

    /// Lines as a server of version 15 has written them.
    @Test(
      arguments: [
        (
          "walreceiver FATAL:  could not receive data from WAL stream: ERROR:  requested WAL segment 0000000100000000000000A3 "
            + "has already been removed", "the writer has already removed WAL that this reader needs"
        ),
        (
          "startup FATAL:  recovery aborted because of insufficient parameter settings",
          "the writer's parameter settings are higher than this reader's"
        ),
        (
          "walreceiver FATAL:  could not receive timeline history file from the primary server: ERROR:  could not open "
            + "file \"pg_wal/0D311CE1.history\": No such file or directory",
          "the writer has begun a timeline that this reader's read point lacks"
        ),
        (
          "walreceiver FATAL:  could not start WAL streaming: ERROR:  requested timeline 221322464 is not in this "
            + "server's history", "the writer has begun a timeline that this reader's read point lacks"
        ),
        ("client backend ERROR:  invalid input syntax: \"has already been removed\"", nil),
        ("checkpointer LOG:  checkpoint starting: time", nil),
      ] as [(String, String?)])
    func onlyTheServerSaysThatAReaderCannotGoOn(line: String, staleness: String?) {
      let time = "2026-12-19 17:00:00.123 UTC [4711] "
      #expect(PostgreSQLEngineInstance.staleness(in: time + line) == staleness)
      #expect(PostgreSQLEngineInstance.staleness(in: "\t" + time + line) == nil)
    }

    @Test(arguments: PostgreSQLInstallation.versions)
    func everyParameterHasAReasonAndAppearsOnce(version: Int) {
      let all = ServerParameter.table(ServerSettings(version: version, capacity: InstanceClass.localSmall.capacity))
      #expect(Set(all.map(\.name)).count == all.count)
      for parameter in all { #expect(!parameter.reason.isEmpty, "\(parameter.name)") }
      // A server does not start with a parameter that it does not know.
      #expect(all.contains { $0.name == "recovery_init_sync_method" } == (version >= 14))
    }
    /// Else a reader of version 13 would take the longer to start the more files the database has.
    @Test(arguments: PostgreSQLInstallation.versions)
    func onlyWhatIsThrownAwayIsNotSynced(version: Int) {
      for isTransient in [false, true] {
        let all = ServerParameter.table(
          ServerSettings(version: version, capacity: InstanceClass.localSmall.capacity, isTransient: isTransient))
        #expect(all.first { $0.name == "fsync" }?.value == (isTransient && version == 13 ? "off" : "on"))
      }
    }
    /// With a full disk every commit waits: what keeps log must leave room for it.
    @Test(arguments: [(1, "64MB", "32MB", "64MB"), (8, "256MB", "128MB", "512MB"), (1024, "512MB", "256MB", "65536MB")])
    func theLogFitsIntoTheRoom(gibibytes: UInt64, checkpoints: String, readers: String, slots: String) {
      var settings = ServerSettings(version: 15, capacity: InstanceClass.localSmall.capacity)
      settings.diskCapacity = .gibibytes(gibibytes)
      let all = ServerParameter.table(settings)
      let values = ["max_wal_size", "wal_keep_size", "max_slot_wal_keep_size"].map { name in
        all.first { $0.name == name }?.value
      }
      #expect(values == [checkpoints, readers, slots])
    }
    /// `pg_dump` takes a lock for each table: a small class must not dump fewer than a stock server.
    @Test(arguments: InstanceClass.all) func thereAreAsManyLocksAsElsewhere(size: InstanceClass) throws {
      let all = ServerParameter.table(ServerSettings(version: 15, capacity: size.capacity))
      func value(_ name: String) throws -> Int { try #require(all.first { $0.name == name }.flatMap { Int($0.value) }) }
      #expect(try value("max_connections") * value("max_locks_per_transaction") >= 6400)
    }
    @Test func aStandbyIsNeverBelowItsWriter() throws {
      var settings = ServerSettings(version: 15, capacity: InstanceClass.localSmall.capacity)
      settings.minima = ["max_connections": 500, "max_wal_senders": 3]
      let all = try ServerParameter.table(settings, user: ["max_connections": "20"])
      #expect(all.first { $0.name == "max_connections" }?.value == "500")
      // Not in the file: the writer's `postgresql.auto.conf` is above that.
      #expect(all.filter { settings.minima[$0.name] != nil }.allSatisfy { $0.place == .commandLine })
      #expect(all.first { $0.name == "max_wal_senders" }?.value == "32")
    }
  }
}
