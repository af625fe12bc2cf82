import Borealis
import BorealisConformance
import BorealisModelServices
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

@Suite("Models in SQLite") struct ModelTests {
  /// The inputs of each request.
  private let requests = Guarded<[[String]]>([])

  private func lengths(before: @escaping @Sendable () async throws -> Void = {}) -> ClosureModel {
    .embedding { [requests] texts in
      requests.withLock { $0.append(texts) }
      try await before()
      return texts.map { [Float($0.count), 1] }
    }
  }
  private func fill(_ cluster: Cluster, rows: Int) async throws {
    try await cluster.writer.execute(
      """
      CREATE TABLE t (id INTEGER PRIMARY KEY, body TEXT, vector BLOB NOT NULL DEFAULT x''); CREATE TABLE other (v);
      \(numbers(rows)) INSERT INTO t (body) SELECT 'text ' || i FROM n
      """)
  }

  @Test func tenThousandRowsAreBatchedWhileOthersCommit() async throws {
    let writer = Guarded<ClusterEndpoint?>(nil)
    // This commit would wait for ever if the statement held the write lock.
    let model = lengths { try await writer.withLock { $0 }?.execute("INSERT INTO other VALUES (1)") }
    try await withCluster {
      InferenceModel("m", model, timeout: .seconds(300))
    } body: { cluster in
      try await fill(cluster, rows: 10_000)
      writer.withLock { $0 = cluster.writer }
      #expect(try await cluster.writer.execute("UPDATE t SET vector = ml_embed('m', body)") == 10_000)
      let sent = requests.withLock { $0 }
      #expect(sent.count <= 45 && sent.joined().count == 10_000)
      #expect(try await cluster.writer.integer("SELECT count(*) FROM other") == sent.count)
      #expect(try await cluster.writer.rows("SELECT hex(vector) FROM t WHERE id = 100")[0][0] == "000000410000803F")
      #expect(try await cluster.writer.integer("SELECT count(*) FROM t WHERE length(vector) = 8") == 10_000)
    }
  }
  @Test func rowsThatChangeMeanwhileGetTheirOwnAnswers() async throws {
    let writer = Guarded<ClusterEndpoint?>(nil)
    let model = lengths { try await writer.withLock { $0.take() }?.execute("UPDATE t SET body = 'x' WHERE id = 2") }
    try await withCluster {
      InferenceModel("m", model, timeout: .seconds(300))
    } body: { cluster in
      try await fill(cluster, rows: 3)
      writer.withLock { $0 = cluster.writer }
      try await cluster.writer.execute("UPDATE t SET vector = ml_embed('m', body)")
      #expect(try await cluster.writer.integer("SELECT count(*) FROM t WHERE vector = ml_embed('m', body)") == 3)
    }
  }
  @Test func callsNestAndATransactionKeepsItsOtherChanges() async throws {
    try await withCluster {
      InferenceModel("join", .prediction { $0.map { $0.joined(separator: "+") } })
      InferenceModel(
        "mood", .sentiment { texts, language in texts.map { ModelSentiment($0 + language, confidence: 1) } })
    } body: { cluster in
      try await fill(cluster, rows: 3)
      try await cluster.writer.transaction { db in
        try db.execute("INSERT INTO other VALUES ('first')")
        try db.execute(
          "INSERT INTO other SELECT ml_sentiment('mood', ml_predict('join', id, body), 'de') FROM t LIMIT 2")
        try db.execute("INSERT INTO other VALUES (ml_predict('join', NULL))")
      }
      #expect(
        try await cluster.writer.rows("SELECT v FROM other").map { $0[0] } == [
          "first", "1+text 1de", "2+text 2de", nil,
        ])
    }
  }
  @Test func aHungModelEndsAtItsTimeoutOrWhenCancelled() async throws {
    let hung = lengths { try await Task.sleep(for: .seconds(3600)) }
    try await withCluster {
      InferenceModel("short", hung, timeout: .milliseconds(100))
      InferenceModel("long", hung, timeout: .seconds(3600))
    } body: { cluster in
      try await fill(cluster, rows: 3)
      let waiting = Task { try await cluster.writer.execute("UPDATE t SET vector = ml_embed('long', body)") }
      try await waitUntil { requests.withLock { !$0.isEmpty } }
      waiting.cancel()
      await #expect(throws: SQLError.self) { try await waiting.value }
      let error = await #expect(throws: SQLError.self) {
        try await cluster.writer.execute("UPDATE t SET vector = ml_embed('short', body)")
      }
      #expect(error?.message.contains("has not replied within") == true)
      #expect(try await cluster.writer.integer("SELECT sum(length(vector)) FROM t") == 0)
      #expect(await cluster.failoverReports.isEmpty)
    }
  }
  @Test(arguments: [
    ("SELECT ml_embed('http://127.0.0.1:9', 'a')", "there is no model"), ("SELECT ml_embed('m')", "use ml_embed("),
    ("SELECT ml_predict('m', 1)", "returns no predictions"), ("SELECT ml_embed('few', 'a')", "0 results for 1 inputs"),
    ("SELECT ml_embed('m', printf('%.*c', 2000000, 'x'))", "more than 1 MiB"),
    ("CREATE VIEW v AS SELECT ml_embed('m', 'a'); SELECT * FROM v", "unsafe use"),
    ("SELECT ml_similarity(x'00000000', x'00')", "two embeddings"),
  ])
  func invalidCallsAreRefused(sql: String, message: String) async throws {
    try await withCluster {
      InferenceModel("m", lengths())
      InferenceModel("few", .embedding { _ in [] })
    } body: { cluster in
      let error = await #expect(throws: SQLError.self) { try await cluster.writer.execute(sql) }
      #expect(error?.message.contains(message) == true && requests.withLock { $0.isEmpty })
    }
  }

  @Test(arguments: ModelEndpointConformance.checks)
  func aClosureConforms(check: ModelEndpointConformance.Check) async throws { try await check.run(lengths()) }
  @Test func theSuiteRejectsAModelThatReordersItsResults() async throws {
    let reversed = ClosureModel.prediction { $0.reversed().map { $0[0] } }
    await #expect(throws: ConformanceFailure.self) { try await ModelEndpointConformance.checks[0].run(reversed) }
  }
  #if S3
    @Test func theServicesConform() async throws {
      let (mock, input, output) = (Process(), Pipe(), Pipe())
      let script = repositoryURL("Tests/EndToEnd/Features/model_server.py").path
      (mock.executableURL, mock.arguments) = (URL(filePath: "/usr/bin/env"), ["python3", script])
      (mock.standardInput, mock.standardOutput) = (input, output)
      try mock.run()
      defer { try? input.fileHandleForWriting.close() }
      let url = await onThread { String(decoding: output.fileHandleForReading.availableData.dropLast(), as: UTF8.self) }
      try #require(url.hasPrefix("http://127.0.0.1:"))
      let keys = [
        "AWS_ACCESS_KEY_ID": "TESTKEY", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_EC2_METADATA_DISABLED": "true",
      ]
      let models: [any ModelEndpoint] = [
        OpenAIModel(url + "/v1", model: "mock", key: "mock-key"),
        SageMakerModel(url, endpoint: "mock", region: "eu-west-1", environment: keys),
        ComprehendModel(url, region: "eu-west-1", environment: keys),
      ]
      for model in models { for check in ModelEndpointConformance.checks { try await check.run(model) } }
      // The first dimension is the length of the text that the mock has received, and the mock refuses an empty one.
      #expect(try await models[0].embed(["abc", "", "de"]).map(\.first) == [3, 1, 2])
      let error = await #expect(throws: ModelError.self) {
        try await OpenAIModel(url + "/v1", model: "mock", key: "wrong-key").embed(["a"])
      }
      #expect(error?.code == .refused && error?.description.contains("wrong-key") == false)
    }
  #endif
}
