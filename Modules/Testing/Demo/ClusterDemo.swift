import Borealis
import Foundation
import BorealisSystem

/// A demo that runs a cluster on files under load, adds readers, and fails a storage node, a zone and the writer.
public struct ClusterDemo {
  /// The duration of each stage, in seconds.
  private let act: Double = 2

  /// Creates a demo.
  public init() {}
  /// Runs the demo, and returns whether the final verification found no problems.
  public func run() async throws -> Bool {
    let work = try makeWorkDirectory(in: "/tmp", "borealis-demo")
    defer { try? FileManager.default.removeItem(atPath: work) }
    let cluster = try await Cluster.files("orders", at: work)
    let problems: [String]
    do { problems = try await play(cluster) } catch {
      await cluster.stop()
      throw error
    }
    await cluster.stop()
    return problems.isEmpty
  }

  private func play(_ cluster: Cluster) async throws -> [String] {
    let load = OrderLoad(cluster)
    try await load.prepare()
    let picture = DemoPicture(cluster, load)
    let running = Task { await load.run(readers: 2) }
    defer {
      load.stop()
      running.cancel()
    }
    picture.begin("four clients write and two read; the volume has six copies in three zones")
    await picture.play(
      "one writer, one reader and six storage nodes; four clients place orders and two read", seconds: act)

    let size = try await cluster.writer.rows("SELECT page_count * page_size FROM pragma_page_count, pragma_page_size")
    picture.begin("two readers are added")
    let before = ContinuousClock.now
    for _ in 0..<2 { try await cluster.addReader() }
    let took = before.duration(to: .now) / Duration.milliseconds(2)
    let copied = cluster.recentEvents.reduce(into: UInt64(0)) { sum, event in
      if case .instanceAdded(_, let bytes) = event.kind { sum += bytes }
    }
    let database = ByteCount(UInt64(try size[0].get(0, as: Int64.self)))
    await picture.play(
      note(
        "two readers were added in %.0f ms each; they read %@ of a %@ database", took, "\(ByteCount(copied))",
        "\(database)"),
      seconds: act)

    picture.begin("storage node n1 is killed")
    try await cluster.chaos.stopNode(NodeID(1))
    await picture.play("a storage node is killed: five of six copies remain, and commits continue", seconds: act)
    picture.begin("the node restarts and catches up")
    try await cluster.chaos.startNode(NodeID(1))
    await picture.play("the node restarts and catches up from its peers", seconds: act)

    picture.begin("zone c fails")
    try await cluster.chaos.loseZone("c")
    await picture.play("zone c fails with its instance: four of six copies remain, and commits continue", seconds: act)
    picture.begin("zone c recovers")
    try await cluster.chaos.restoreZone("c")
    await picture.play("zone c recovers", seconds: act)

    picture.begin("the writer is killed during a commit")
    try await picture.playFailover("the writer is killed during a commit, and a reader is promoted", seconds: act) {
      try await cluster.chaos.killWriterDuringNextCommit()
    }
    picture.begin("the writer is unreachable but still running, so it is fenced")
    try await picture.playFailover("the new writer is unreachable but still running, so it is fenced", seconds: act) {
      if let writer = cluster.writer.members.first?.instance { try await cluster.chaos.isolate(writer) }
    }
    picture.begin("a planned failover")
    try await cluster.failover()
    await picture.play("a planned failover: open transactions finish first", seconds: act)

    load.stop()
    await running.value
    return try await report(cluster, load, picture)
  }

  /// Verifies the database, prints a summary, and returns the problems found.
  private func report(_ cluster: Cluster, _ load: OrderLoad, _ picture: DemoPicture) async throws -> [String] {
    let problems = try await load.verify()
    let seen = load.now
    print(picture.latencies)
    print("")
    for report in await cluster.failoverReports { print(report.timeline) }
    let sorted = seen.writes.map(\.took).sorted()
    func milliseconds(_ share: Double) -> Double {
      sorted.isEmpty ? 0 : Double(sorted[min(sorted.count - 1, Int(Double(sorted.count) * share))]) / 1e6
    }
    print("")
    print(
      note(
        "%d orders acknowledged, p50 %.1f ms, p99 %.1f ms; %d reads; %d unknown outcomes resolved, %d orders retried",
        Int(load.acknowledged), milliseconds(0.5), milliseconds(0.99),
        Int(seen.reads), seen.lookedUp, seen.repeated))
    print(
      problems.isEmpty
        ? """
        every acknowledged order is stored exactly once; readers saw only complete transactions; \
        integrity_check: ok
        """
        : "PROBLEMS:\n  " + problems.joined(separator: "\n  "))
    print(
      """

      Try next:
        make tool                     build the command line tool in .build/release
        borealis up /tmp/orders       start your own cluster, and use it from another terminal
        make sim SEEDS=100            run the storage code in the deterministic simulator
        ls Examples                   list the example programs in Swift
      """)
    return problems
  }
}

func note(_ format: String, _ arguments: any CVarArg...) -> String { String(format: format, arguments: arguments) }
