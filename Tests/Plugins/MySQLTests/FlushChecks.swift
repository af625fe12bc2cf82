#if MySQL
  import Borealis
  import BorealisTestSupport
  import Testing

  @testable import BorealisMySQL

  /// Checks that a commit waits for the write quorum, by stopping three of the six storage nodes.
  ///
  /// Killing a server cannot show this, because nodes on the same machine receive even unflushed writes in time.
  struct FlushChecks: Sendable {
    /// A commit that was sent without a write quorum, and what was observed during the next three seconds.
    private struct Attempt: Sendable {
      let commit: Task<Void, any Error>
      let wasAcknowledged: Bool
      let wasVisible: Bool
    }
    private static let stoppedNodes = [NodeID(0), NodeID(1), NodeID(3)]

    private let cluster: TestCluster
    private let writer: MySQLEngineInstance
    private let reader: MySQLEngineInstance

    private init(_ cluster: TestCluster) async throws {
      self.cluster = cluster
      let writer = try await cluster.startWriter()
      try await writer.values("CREATE TABLE t (id INT PRIMARY KEY)")
      self.writer = writer
      reader = try await cluster.startReader(of: writer)
    }

    /// Checks that a commit without a quorum is neither acknowledged nor visible, and that no acknowledged row is lost.
    static func commitsWaitForTheQuorum(_ flavor: MySQLFlavor) async throws {
      try await TestCluster.run(flavor) { cluster in
        let checks = try await FlushChecks(cluster)
        let delayed = try await checks.commitWithoutQuorum(round: 1)
        #expect(!delayed.wasAcknowledged)
        #expect(!delayed.wasVisible)
        try await checks.restoreQuorum()
        try await delayed.commit.value

        let interrupted = try await checks.commitWithoutQuorum(round: 2)
        #expect(!interrupted.wasAcknowledged)
        #expect(!interrupted.wasVisible)
        checks.writer.terminate()
        checks.reader.terminate()
        let error = await #expect(throws: SQLError.self) { try await interrupted.commit.value }
        #expect(error?.code == .connectionLost)
        try await checks.restoreQuorum()

        // The interrupted commit of row 21 may or may not have taken effect.
        let next = try await cluster.startWriter("next")
        let rows = try await next.values("SELECT id FROM t WHERE id <> 21 ORDER BY id")
        let expected: [[SQLValue]] = [[10], [11], [20]]
        #expect(rows == expected)
      }
    }

    /// Checks that the same procedure detects a server that does not flush its binary log.
    static func aMissingFlushIsDetected(_ flavor: MySQLFlavor) async throws {
      let overrides = ["sync_binlog": "0", "innodb_flush_log_at_trx_commit": "2"]
      try await TestCluster.run(flavor, overrides: overrides) { cluster in
        let checks = try await FlushChecks(cluster)
        // A background flush of the redo log can block a commit too, so one round may not be enough.
        for round in 1...30 {
          let attempt = try await checks.commitWithoutQuorum(round: round)
          if attempt.wasAcknowledged { return }
          try await checks.restoreQuorum()
          try await attempt.commit.value
        }
        Issue.record("no commit was acknowledged without a quorum, although sync_binlog is 0")
      }
    }

    /// Commits the row `10 * round`, stops the nodes, and tries to commit the next row; the nodes stay stopped.
    private func commitWithoutQuorum(round: Int) async throws -> Attempt {
      let (writing, reading) = (try await writer.connect(), try await reader.connect())
      defer { reading.close() }
      let (id, query) = (10 * round, "SELECT id FROM t WHERE id = $1")
      try await writing.execute("INSERT INTO t VALUES ($1)", id)
      try await eventually("row \(id) is visible") { try await reading.rows(query, id).count == 1 }
      // The pause lets the server flush that commit's redo log in the background.
      try await Task.sleep(for: .milliseconds(1500))
      try await onOwnThread { [fleet = cluster.fleet] in
        for node in FlushChecks.stoppedNodes { fleet.stop(node) }
      }
      let isAcknowledged = Flag()
      let commit = Task<Void, any Error> {
        defer { writing.close() }
        try await writing.execute("INSERT INTO t VALUES ($1)", id + 1)
        isAcknowledged.isOn = true
      }
      try await Task.sleep(for: .seconds(3))
      let visible = try await reading.rows(query, id + 1)
      return Attempt(commit: commit, wasAcknowledged: isAcknowledged.isOn, wasVisible: !visible.isEmpty)
    }
    private func restoreQuorum() async throws {
      try await onOwnThread { [fleet = cluster.fleet] in
        for node in FlushChecks.stoppedNodes { try fleet.start(node) }
      }
    }
  }
#endif
