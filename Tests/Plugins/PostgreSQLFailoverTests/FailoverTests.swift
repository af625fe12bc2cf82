import Borealis
import BorealisMount
import BorealisTestSupport
import Foundation
import Synchronization
import Testing

@testable import BorealisPostgreSQL

/// Real PostgreSQL servers fail over under load.
///
/// These tests have a target of their own, so that `make test` can run them without building the command line tool.
@Suite(.serialized) struct FailoverTests {
  private static func start(_ directory: String, readers: Int) async throws -> Cluster {
    let engine = try PostgreSQLEngine(at: directory, mounter: FUSEMounter())
    return try await Cluster.start(
      ClusterConfiguration("orders") {
        Engine(engine)
        Writer()
        for _ in 0..<readers { Reader() }
      })
  }

  /// Writes rows through the writer's endpoint until it is told to stop, and keeps what was acknowledged.
  private final class Load: Sendable {
    let acknowledged = Mutex<[Int]>([])
    let unknown = Mutex<Set<Int>>([])
    let longestPause = Mutex<Double>(0)
    let isOver = Atomic(false)

    func run(_ cluster: Cluster, client: Int) async {
      var id = client * 1_000_000
      var last = Date()
      // A test that has failed cancels its clients, and waits for them.
      while !isOver.load(ordering: .relaxed), !Task.isCancelled {
        id += 1
        do {
          try await cluster.writer.execute("INSERT INTO t VALUES ($1)", id)
          let now = Date()
          let pause = now.timeIntervalSince(last)
          last = now
          acknowledged.withLock { $0.append(id) }
          longestPause.withLock { $0 = max($0, pause) }
        } catch {
          if error.isOutcomeUnknown { _ = unknown.withLock { $0.insert(id) } }
          try? await Task.sleep(for: .milliseconds(2))
        }
      }
    }
    /// Waits until every client could have finished its current statement, and 20 more commits are acknowledged.
    func waitForCommits() async throws {
      let wanted = acknowledged.withLock { $0.count } + 24
      try await eventually("commits are acknowledged") { acknowledged.withLock { $0.count } >= wanted }
    }
    func check(_ rows: [SQLRow]) {
      let there = Set(rows.compactMap { row -> Int? in if case .integer(let id) = row[0] { Int(id) } else { nil } })
      let told = Set(acknowledged.withLock { $0 })
      #expect(told.subtracting(there) == [], "acknowledged and lost")
      #expect(there.subtracting(told).subtracting(unknown.withLock { $0 }) == [], "there, and told to have failed")
    }
  }

  @Test func aWriterKilledUnderLoadIsReplacedAndNothingAcknowledgedIsLost() async throws {
    try await withServerDirectory { directory in
      let cluster = try await Self.start(directory, readers: 2)
      try await cluster.writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
      let load = Load()
      try await withThrowingTaskGroup(of: Void.self) { group in
        for client in 1...4 { group.addTask { await load.run(cluster, client: client) } }
        for round in 1...3 {
          try await load.waitForCommits()
          // The rounds kill the postmaster, the mount, and all of the server's processes.
          let writer = try #require(cluster.writer.currentEngine as? PostgreSQLEngineInstance)
          let before = await cluster.failoverReports.count
          writer.lose(PostgreSQLEngineInstance.Part.allCases[round - 1])
          // A client that connects now waits for the next writer.
          try await cluster.writer.with(connectTimeoutMilliseconds: 300_000).connect().close()
          try await eventually("failover \(round) is complete") { await cluster.failoverReports.count > before }
        }
        try await load.waitForCommits()
        load.isOver.store(true, ordering: .relaxed)
      }
      load.check(try await cluster.writer.rows("SELECT id FROM t"))
      // A new writer runs crash recovery and keeps the timeline, so that the readers can continue.
      #expect(try await cluster.writer.rows("SELECT timeline_id FROM pg_control_checkpoint()")[0][0] == 1)
      let count = load.acknowledged.withLock { $0.count }
      print("\(count) commits acknowledged, the longest pause of a client was \(load.longestPause.withLock { $0 }) s")
      for report in await cluster.failoverReports { print(report.timeline) }
      try await eventually("all instances are there again, and readers show what the writer has", seconds: 300) {
        let all = try await cluster.writer.rows("SELECT count(*) FROM t")
        for instance in await cluster.status().instances {
          guard instance.state == "available" else { return false }
          let here = try await cluster.instance(InstanceIdentifier(instance.identifier)).rows(
            "SELECT count(*) FROM t")
          guard here == all else { return false }
        }
        return true
      }
      await cluster.stop()
    }
  }

  @Test func aPlannedFailoverLosesNothing() async throws {
    try await withServerDirectory { directory in
      let cluster = try await Self.start(directory, readers: 1)
      try await cluster.writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
      let load = Load()
      try await withThrowingTaskGroup(of: Void.self) { group in
        group.addTask { await load.run(cluster, client: 1) }
        for _ in 1...2 {
          try await load.waitForCommits()
          let report = try await cluster.failover()
          print(report.timeline)
        }
        try await load.waitForCommits()
        load.isOver.store(true, ordering: .relaxed)
      }
      load.check(try await cluster.writer.rows("SELECT id FROM t"))
      print("the longest pause of a planned failover was \(load.longestPause.withLock { $0 }) s")
      await cluster.stop()
    }
  }
}
