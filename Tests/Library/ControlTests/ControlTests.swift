import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisTestSupport
import Foundation
import Synchronization
import Testing

@Suite("Control of a running cluster over its socket")
struct ControlTests {
  /// A cluster with a server, in a directory that is removed.
  func withServer(
    readers: Int = 1, engine: any ComputeEngine = SQLiteEngine(),
    onEndpoints: @escaping @Sendable ([String: UInt16]) async throws -> Void = ManagementService.Hooks()
      .onEndpoints,
    onChange: @escaping @Sendable () async throws -> Void = {},
    _ body: (Cluster, String) async throws -> Void
  ) async throws {
    let directory = FileManager.default.temporaryDirectory.appendingPathComponent("b-\(UUID().uuidString)").path
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: directory) }
    // Tests of many clusters begin at once: an answer that takes seconds then is no failure. An instance that has ended
    // is still seen at once.
    var checks = HealthChecks()
    checks.timeoutMilliseconds = 20_000
    let patient = checks
    let cluster = try await Cluster.start(
      ClusterConfiguration("orders") {
        Storage(.inMemory)
        Engine(engine)
        Writer()
        Readers(readers)
        patient
      })
    var surroundings = ManagementService.Hooks()
    (surroundings.onChange, surroundings.onEndpoints) = (onChange, onEndpoints)
    let server = try ControlServer(ManagementService(cluster, surroundings), directory: directory)
    try await body(cluster, directory)
    server.stop()
    await cluster.stop()
  }
  /// Sends requests on one connection.
  func ask(
    _ directory: String, _ requests: [ControlRequest]
  ) async throws -> [(replies: [ControlReply], result: Result<String, ControlError>)] {
    let client = try await AsyncControlClient.connect(to: directory)
    var answers: [(replies: [ControlReply], result: Result<String, ControlError>)] = []
    for request in requests { answers.append(await client.ask(request)) }
    return answers
  }
  private func ask(_ directory: String, _ request: ControlRequest) async throws -> (
    replies: [ControlReply], result: Result<String, ControlError>
  ) { try await ask(directory, [request])[0] }

  @Test("status is the cluster's")
  func status() async throws {
    try await withServer { cluster, directory in
      let answer = try await ask(directory, ControlRequest("status"))
      guard case .status(let status) = try #require(answer.replies.first) else { return #expect(Bool(false)) }
      #expect(status.identifier == "orders" && status.instances.map(\.role) == ["writer", "reader"])
      #expect(status.nodes.count == 6 && status.nodes.allSatisfy(\.isRunning))
      #expect(status.endpoints.map(\.members) == [["orders-1"], ["orders-2"]])
      // What has no value is not in the JSON, as it is not in that of an older version.
      #expect(status.certificateAuthority == nil)
      #expect(status.endpoints.allSatisfy { $0.accepted == nil && $0.open == nil })
    }
  }

  @Test("SQL of one connection shares its transaction; every kind of value comes over as it is")
  func sql() async throws {
    try await withServer { _, directory in
      let values: [ControlValue] = [.integer(-7), .real(0.1), .text("tea \"☕\"\n"), .blob([0, 255, 16]), .null]
      let answers = try await ask(
        directory,
        [
          ControlRequest("sql", ["sql": "CREATE TABLE t (a, b, c, d, e)"]), ControlRequest("sql", ["sql": "BEGIN"]),
          ControlRequest("sql", ["sql": "INSERT INTO t VALUES (?, ?, ?, ?, ?)"], parameters: values),
          ControlRequest("sql", ["sql": "COMMIT"]), ControlRequest("sql", ["sql": "SELECT * FROM t"]),
        ])
      for answer in answers { _ = try answer.result.get() }
      #expect(answers[2].replies == [.statement(changes: 1, isInTransaction: true)])
      #expect(
        answers[4].replies == [
          .columns(["a", "b", "c", "d", "e"]), .rows([values]), .statement(changes: nil, isInTransaction: false),
        ])
    }
  }

  @Test("statements of a script come in one text, and are cut where they were joined")
  func batch() async throws {
    try await withServer { _, directory in
      let statements = ["CREATE TABLE t (a);", "INSERT INTO t VALUES ('é;');", "INSERT INTO t VALUES ('\u{301}');"]
      let lengths = statements.map { "\($0.utf8.count)" }
      let answers = try await ask(
        directory,
        [
          ControlRequest("batch", ["sql": statements.joined(), "lengths": lengths.joined(separator: " ")]),
          ControlRequest("sql", ["sql": "SELECT a FROM t"]),
          ControlRequest("batch", ["sql": "DELETE FROM t;", "lengths": "15 -1"]),
        ])
      #expect(answers[0].replies == [.statement(changes: 3, isInTransaction: false)])
      #expect(answers[1].replies.contains(.rows([[.text("é;")], [.text("\u{301}")]])), "\(answers[1].replies)")
      #expect(throws: (any Error).self) { try answers[2].result.get() }
    }
  }

  @Test("many rows come in parts, in order")
  func manyRows() async throws {
    try await withServer { _, directory in
      let answer = try await ask(
        directory,
        ControlRequest(
          "sql",
          ["sql": "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000) SELECT i FROM n"]))
      let rows = answer.replies.flatMap { reply -> [[ControlValue]] in
        if case .rows(let rows) = reply { rows } else { [] }
      }
      #expect(rows == (1...5000).map { [.integer(Int64($0))] })
    }
  }

  @Test("rows of any size come over")
  func largeRows() async throws {
    try await withServer { _, directory in
      let numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 40)"
      let answer = try await ask(directory, sql("\(numbers) SELECT zeroblob(1000000) FROM n"))
      var (count, bytes) = (0, 0)
      for case .rows(let rows) in answer.replies {
        for case .blob(let blob) in rows.joined() { (count, bytes) = (count + 1, bytes + blob.count) }
      }
      #expect(count == 40 && bytes == 40_000_000)
    }
  }
  @Test("a statement whose client has gone ends, and others can write")
  func abandonedStatement() async throws {
    try await withServer { cluster, directory in
      try await cluster.writer.execute("CREATE TABLE t (id INTEGER)")
      let client = try await AsyncControlClient.connect(to: directory)
      _ = try await client.ask(sql("BEGIN IMMEDIATE")).result.get()
      let numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)"
      async let endless = client.ask(sql("\(numbers) SELECT count(*) FROM n"))
      try? await Task.sleep(for: .milliseconds(300))
      client.interrupt()
      _ = await endless
      let deadline = ContinuousClock.now + .seconds(120)
      var isWritten = false
      while !isWritten, ContinuousClock.now < deadline {
        isWritten = (try? await cluster.writer.execute("INSERT INTO t VALUES (1)")) != nil
      }
      #expect(isWritten)
    }
  }

  @Test("errors name SQLite's code, and the connection goes on")
  func errors() async throws {
    try await withServer { _, directory in
      let answers = try await ask(
        directory,
        [
          ControlRequest("sql", ["sql": "SELEC"]), ControlRequest("connect", ["endpoint": "reader"]),
          ControlRequest("sql", ["sql": "CREATE TABLE x (y)"]), ControlRequest("sql", ["sql": "SELECT 1"]),
          ControlRequest("chaos", ["fault": "kill"]), ControlRequest("nonsense"),
          ControlRequest("add-reader", ["class": "db.huge"]), ControlRequest("remove", ["instance": "nobody"]),
        ])
      guard case .error(_, let code, _, _) = try #require(answers[0].replies.first) else { return #expect(Bool(false)) }
      #expect(code == "SQLITE_ERROR (1)")
      guard case .error(_, let readOnly, _, _) = try #require(answers[2].replies.first) else {
        return #expect(Bool(false))
      }
      #expect(readOnly.hasPrefix("SQLITE_READONLY"))
      #expect(answers[3].replies.contains(.rows([[.integer(1)]])))
      for answer in answers[4...] { #expect(throws: ControlError.self) { try answer.result.get() } }
    }
  }

  private func sql(_ text: String) -> ControlRequest { ControlRequest("sql", ["sql": text]) }

  @Test(
    "after a transaction was lost with its connection all is refused until the client ends it: nothing of it is committed",
    arguments: ["ROLLBACK", "COMMIT", "BEGIN"])
  func lostTransaction(end: String) async throws {
    try await withServer { cluster, directory in
      try await cluster.writer.execute("CREATE TABLE t (id INTEGER)")
      let answers = try await ask(
        directory,
        [
          sql("BEGIN"), sql("INSERT INTO t VALUES (1)"), ControlRequest("chaos", ["fault": "kill-writer"]),
          sql("INSERT INTO t VALUES (2)"), sql("INSERT INTO t VALUES (3)"), sql("ROLLBACK TO s"), sql(end),
          sql("INSERT INTO t VALUES (4)"), sql("SELECT id FROM t"),
        ])
      for answer in answers[3...5] {
        guard case .error(let text, _, let isUnknown, let isOpen) = try #require(answer.replies.first) else {
          return #expect(Bool(false), "\(answer)")
        }
        #expect(text.contains("begin again") && !isUnknown && isOpen)
      }
      // Who commits must hear that there was nothing to commit.
      let isRefused = (try? answers[6].result.get()) == nil
      #expect(isRefused == (end == "COMMIT"))
      #expect(answers[7].replies == [.statement(changes: 1, isInTransaction: end == "BEGIN")])
      #expect(answers[8].replies.contains(.rows([[.integer(4)]])))
    }
  }

  @Test("after a commit of which nobody knows what became there is no transaction, and no session")
  func unknownCommit() async throws {
    try await withServer { cluster, directory in
      try await cluster.writer.execute("CREATE TABLE t (id INTEGER)")
      let answers = try await ask(
        directory,
        [
          sql("BEGIN"), sql("INSERT INTO t VALUES (1)"), ControlRequest("chaos", ["fault": "kill-during-commit"]),
          sql("COMMIT"), sql("SELECT count(*) FROM t"), sql("SELECT count(*) FROM t"),
        ])
      guard case .error(_, _, let isUnknown, let isOpen) = try #require(answers[3].replies.first) else {
        return #expect(Bool(false), "\(answers[3])")
      }
      #expect(isUnknown && !isOpen)
      #expect(throws: ControlError.self) { try answers[4].result.get() }
      _ = try answers[5].result.get()
    }
  }

  @Test("an engine that is not SQLite is not asked for SQLite's count: that would fail, and a transaction with it")
  func otherEngine() async throws {
    struct OtherEngine: ComputeEngine {
      let name = "other"
      func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
        try await SQLiteEngine().start(start)
      }
    }
    try await withServer(engine: OtherEngine()) { _, directory in
      let answers = try await ask(directory, [sql("CREATE TABLE t (id INTEGER)"), sql("INSERT INTO t VALUES (1)")])
      #expect(answers[1].replies == [.statement(changes: nil, isInTransaction: false)])
    }
  }

  @Test("who changes the cluster hears where the change could not be saved")
  func unsaved() async throws {
    try await withServer(onChange: { throw ControlError("the disk is full") }) { cluster, directory in
      let answer = try await ask(directory, ControlRequest("add-reader", ["name": "extra"]))
      guard case .failure(let error) = answer.result else { return #expect(Bool(false), "\(answer)") }
      #expect("\(error)".contains("the disk is full"))
      #expect(await cluster.status().instances.contains { $0.identifier == "extra" })
    }
  }

  @Test("readers are added, modified and removed, the writer is moved and killed")
  func changes() async throws {
    try await withServer { cluster, directory in
      #expect(
        try await ask(directory, ControlRequest("add-reader", ["tier": "0", "name": "extra"])).result.get() == "extra")
      let moved = try await ask(directory, ControlRequest("failover"))
      #expect(try moved.result.get() == "extra")
      guard case .failover(let report) = try #require(moved.replies.first) else { return #expect(Bool(false)) }
      #expect(report.oldWriter == "orders-1" && report.cause == .planned)
      _ = try await ask(directory, ControlRequest("modify", ["instance": "orders-2", "tier": "0"])).result.get()
      // A reader that is still attaching to the new writer ranks last, whatever its tier.
      try await eventually { await cluster.status().instances.allSatisfy { $0.state == "available" } }
      #expect(try await ask(directory, ControlRequest("chaos", ["fault": "kill-writer"])).result.get() == "extra")
      try await cluster.writer.execute("CREATE TABLE t (id INTEGER)")
      #expect(await cluster.failoverReports.last?.newWriter == "orders-2")
      _ = try await ask(directory, ControlRequest("remove", ["instance": "orders-1"])).result.get()
      #expect(await !cluster.status().instances.contains { $0.identifier == "orders-1" })
    }
  }

  /// A request about a custom endpoint.
  private func endpoint(_ action: String, _ name: String, _ more: [String: String] = [:]) -> ControlRequest {
    ControlRequest("endpoint", ["action": action, "name": name].merging(more) { $1 })
  }

  @Test("custom endpoints are added, changed and removed; statements go where they lead")
  func endpoints() async throws {
    try await withServer(readers: 2) { cluster, directory in
      for request in [
        endpoint("add", "some", ["static-members": "orders-2, orders-3", "type": "reader"]), endpoint("add", "every"),
        endpoint("add", "others", ["excluded-members": "orders-1"]),
        endpoint("modify", "some", ["static-members": "orders-3"]), endpoint("modify", "others", ["type": "reader"]),
        endpoint("remove", "every"),
      ] {
        let answer = try await ask(directory, request)
        #expect(try answer.result.get() == request.arguments["name"])
      }
      #expect(
        cluster.customEndpoints == [
          CustomEndpoint("some", .reader, .only(["orders-3"])),
          CustomEndpoint("others", .reader, .allExcept(["orders-1"])),
        ])
      let listed = await cluster.status().endpoints
      #expect(listed.map(\.name) == ["cluster", "reader", "some", "others"])
      #expect(listed[2].staticMembers == ["orders-3"] && listed[2].members == ["orders-3"] && listed[2].kind == .reader)
      #expect(listed[3].excludedMembers == ["orders-1"] && listed[3].members == ["orders-2", "orders-3"])
      #expect(try await ask(directory, ControlRequest("connect", ["endpoint": "some"])).result.get() == "orders-3")
    }
  }

  @Test("endpoints that cannot be are refused, and nothing is changed")
  func refusedEndpoints() async throws {
    try await withServer { cluster, directory in
      _ = try await ask(directory, endpoint("add", "some", ["static-members": "orders-1,orders-2"])).result.get()
      let before = cluster.customEndpoints
      for (request, reason) in [
        (endpoint("add", "some"), "already"), (endpoint("add", "reader"), "is already in use"),
        (endpoint("add", "orders-1"), "is already in use"), (endpoint("add", "Some"), "lowercase"),
        (endpoint("add", "x", ["static-members": "orders-9"]), "orders-9"),
        (endpoint("add", "x", ["static-members": ""]), "at least one"),
        (endpoint("add", "x", ["static-members": "orders-1", "excluded-members": "orders-2"]), "not both"),
        (endpoint("add", "x", ["type": "writer"]), "any or reader"),
        (endpoint("add", "x", ["port": "0"]), "not a valid port"),
        (endpoint("add", "x", ["port": "5432"]), "do not listen on ports"),
        (endpoint("modify", "x"), "there are: some"),
        (endpoint("remove", "cluster"), "there are: some"), (endpoint("paint", "some"), "add, modify or remove"),
      ] {
        let answer = try await ask(directory, request)
        let error = #expect(throws: ControlError.self) { try answer.result.get() }
        #expect(error?.description.contains(reason) == true, "\(request): \(error?.description ?? "")")
        #expect(cluster.customEndpoints == before)
      }
    }
  }

  @Test("an endpoint that nothing can listen for is taken back, and one that cannot be changed is as it was")
  func takenBack() async throws {
    let asked = Mutex<[[String: UInt16]]>([])
    let isBroken = Mutex(false)
    let listen: @Sendable ([String: UInt16]) async throws -> Void = { ports in
      asked.withLock { $0.append(ports) }
      if isBroken.withLock({ $0 }) { throw ControlError("the port is taken") }
    }
    try await withServer(onEndpoints: listen) { cluster, directory in
      _ = try await ask(directory, endpoint("add", "some", ["static-members": "orders-2", "port": "5434"])).result.get()
      isBroken.withLock { $0 = true }
      for request in [endpoint("add", "more"), endpoint("modify", "some", ["excluded-members": "orders-2"])] {
        let answer = try await ask(directory, request)
        let error = #expect(throws: ControlError.self) { try answer.result.get() }
        #expect(error?.description == "the port is taken")
        #expect(cluster.customEndpoints == [CustomEndpoint("some", .any, .only(["orders-2"]))])
      }
      #expect(asked.withLock { $0 } == [["some": 5434], [:], [:]])
    }
  }

  @Test("an instance that is removed leaves the endpoints' lists: cluster.json describes a cluster that can be started")
  func removedMembers() async throws {
    try await withServer(readers: 2) { cluster, directory in
      _ = try await ask(directory, endpoint("add", "some", ["static-members": "orders-2,orders-3"])).result.get()
      _ = try await ask(directory, endpoint("add", "rest", ["excluded-members": "orders-2"])).result.get()
      _ = try await ask(directory, ControlRequest("remove", ["instance": "orders-2"])).result.get()
      #expect(
        cluster.customEndpoints == [
          CustomEndpoint("some", .any, .only(["orders-3"])), CustomEndpoint("rest", .any, .allExcept([])),
        ])
      let last = try await ask(directory, ControlRequest("remove", ["instance": "orders-3"]))
      let error = #expect(throws: ControlError.self) { try last.result.get() }
      #expect(error?.description.contains("endpoint 'some'") == true)
      // Neither may one come that has an endpoint's name.
      let reader = try await ask(directory, ControlRequest("add-reader", ["name": "some"]))
      #expect(throws: ControlError.self) { try reader.result.get() }
      var file = ClusterFile(identifier: "orders", readers: 0, size: "local.small")
      file.ports = ["cluster": 5432, ClusterFile.nameServer: 5353, "gone": 5999]
      cluster.setAddress(EngineAddress(host: "127.0.0.1", port: 5440), ofEndpoint: "some")
      file.update(from: await cluster.status(), cluster.customEndpoints)
      #expect(file.ports == ["cluster": 5432, ClusterFile.nameServer: 5353, "some": 5440])
      try file.configuration(in: directory).validate()
    }
  }

  @Test("a second server in one directory is refused; a socket left by a dead process is not in the way")
  func oneServer() async throws {
    try await withServer { cluster, directory in
      #expect(ControlClient.isRunning(directory))
      #expect(throws: ControlError.self) { try ControlServer(ManagementService(cluster), directory: directory) }
    }
    let directory = FileManager.default.temporaryDirectory.appendingPathComponent("b-\(UUID().uuidString)").path
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: directory) }
    #expect(FileManager.default.createFile(atPath: ClusterDirectory.socketPath(in: directory), contents: nil))
    #expect(!ControlClient.isRunning(directory))
    let cluster = try await Cluster.inMemory("orders", readers: 0)
    let server = try ControlServer(ManagementService(cluster), directory: directory)
    #expect(ControlClient.isRunning(directory))
    let attributes = try FileManager.default.attributesOfItem(atPath: ClusterDirectory.socketPath(in: directory))
    #expect((attributes[.posixPermissions] as? NSNumber)?.intValue == 0o600)
    server.stop()
    await cluster.stop()
  }

  @Test("cluster.json describes the cluster that was described, and follows its changes")
  func file() async throws {
    let directory = FileManager.default.temporaryDirectory.appendingPathComponent("b-\(UUID().uuidString)").path
    defer { try? FileManager.default.removeItem(atPath: directory) }
    var file = ClusterFile(identifier: "orders", readers: 2, size: "local.medium")
    #expect(try ClusterFile.load(from: directory) == nil)
    try file.save(in: directory)
    #expect(try ClusterFile.load(from: directory) == file)
    let configuration = try file.configuration(in: directory)
    try configuration.validate()
    #expect(configuration.resolvedInstances.map(\.identifier) == ["orders-1", "orders-2", "orders-3"])
    #expect(configuration.instances.allSatisfy { $0.capacity.initial == InstanceClass.localMedium.capacity })

    let cluster = try await Cluster.inMemory("orders", readers: 2)
    try await cluster.setEndpoint(CustomEndpoint("some", .reader, .allExcept(["orders-3"])))
    try await cluster.failover(to: "orders-2")
    try await cluster.modify("orders-3", tier: 9)
    file.update(from: await cluster.status(), cluster.customEndpoints)
    await cluster.stop()
    let again = try file.configuration(in: directory)
    try again.validate()
    #expect(again.instances.first { $0.role == .writer }?.identifier == "orders-2")
    #expect(again.instances.first { $0.identifier == "orders-3" }?.tier == 9)
    #expect(again.customEndpoints == [CustomEndpoint("some", .reader, .allExcept(["orders-3"]))])

    try Data("{".utf8).write(to: URL(fileURLWithPath: ClusterFile.path(in: directory)))
    #expect(throws: ControlError.self) { try ClusterFile.load(from: directory) }
    file.replication = "raid"
    #expect(throws: ControlError.self) { try file.configuration(in: directory) }
  }
}
