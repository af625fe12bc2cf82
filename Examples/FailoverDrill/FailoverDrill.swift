// Replaces the writer in four ways while clients commit, and shows what the cluster does and what the clients see.
//
//     swift run -c release FailoverDrill
//
// Example output (the times depend on the machine):
//
//     planned
//       orders-1 -> orders-2, epoch 2: prepared after 0, fenced 2, promoted 5, endpoint moved 5 ms
//       clients: longest gap 9 ms; outcome unknown: 0
//     kill -9 of the writer
//       orders-2 -> orders-1, epoch 3: detected after 99, fenced 101, promoted 106, endpoint moved 106 ms
//       clients: longest gap 95 ms; outcome unknown: 0
//     kill -9 in the middle of a commit
//       orders-1 -> orders-2, epoch 4: detected after 99, fenced 101, promoted 108, endpoint moved 108 ms
//       clients: longest gap 94 ms; outcome unknown: 1
//     a writer that is unreachable but keeps running
//       orders-2 -> orders-1, epoch 5: detected after 1603, fenced 1606, promoted 1624, endpoint moved 1624 ms
//       clients: longest gap 36 ms; outcome unknown: 1
//     every acknowledged row is present: true; missing: 0

import Borealis
import Synchronization

@main
struct FailoverDrill {
  struct FalseClaim: Error { let claim: String }
  struct Responses: Sendable {
    var acknowledged: [Int] = [], last = ContinuousClock.now, gap = Duration.zero, unknown = 0
    var unexpected: SQLError?
  }
  /// The responses that the clients received.
  final class Ledger: Sendable { let responses = Mutex(Responses()) }
  let cluster: Cluster, ledger = Ledger()

  static func main() async throws {
    let drill = FailoverDrill(cluster: try await Cluster.inMemory("orders", readers: 2))
    try await drill.run()
    await drill.cluster.stop()
  }

  func run() async throws {
    try await cluster.writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
    let load = (0..<4).map { client in Task { await commit(from: client) } }
    try await watch("planned") { try await cluster.failover() }
    try await watch("kill -9 of the writer") { try await cluster.chaos.killWriter() }
    try await watch("kill -9 in the middle of a commit") { try await cluster.chaos.killWriterDuringNextCommit() }
    try await watch("a writer that is unreachable but keeps running") {
      guard let writer = cluster.writer.members.first?.instance else { throw FalseClaim(claim: "there is a writer") }
      try await cluster.chaos.isolate(writer)
    }
    for task in load { task.cancel() }
    for task in load { await task.value }

    let there = Set(try await cluster.writer.rows("SELECT id FROM t").map { try $0.get(0, as: Int.self) })
    let responses = ledger.responses.withLock { $0 }
    let missing = responses.acknowledged.filter { !there.contains($0) }.count
    print("every acknowledged row is present: \(missing == 0); missing: \(missing)")
    if missing > 0 || responses.acknowledged.isEmpty { throw FalseClaim(claim: "no acknowledged row is lost") }
    if let error = responses.unexpected { throw error }
  }

  /// Injects a fault, and waits until the failover is complete.
  func watch(_ name: String, _ fault: () async throws -> Void) async throws {
    try await Task.sleep(for: .milliseconds(200))
    ledger.responses.withLock { ($0.gap, $0.unknown) = (.zero, 0) }
    let (before, deadline) = (await cluster.failoverReports.count, ContinuousClock.now + .seconds(60))
    try await fault()
    while true {
      let (done, status) = (await cluster.failoverReports.count, await cluster.status())
      if done > before, status.instances.allSatisfy({ $0.state == "available" }) { break }
      guard ContinuousClock.now < deadline else {
        throw FalseClaim(claim: "\(name): the failover completes within a minute")
      }
      try await Task.sleep(for: .milliseconds(10))
    }
    try await Task.sleep(for: .milliseconds(200))
    let responses = ledger.responses.withLock { $0 }
    print("\(name)\n  \(await cluster.failoverReports[before])")
    print("  clients: longest gap \(Int(responses.gap / .milliseconds(1))) ms; outcome unknown: \(responses.unknown)")
  }

  /// Inserts rows one after another as one client, and retries a statement only when that is safe.
  func commit(from client: Int) async {
    var row = 0
    while !Task.isCancelled {
      let id = row * 100 + client
      do throws(SQLError) {
        try await cluster.writer.execute("INSERT INTO t VALUES ($1)", id)
        ledger.responses.withLock { responses in
          responses.acknowledged.append(id)
          responses.gap = max(responses.gap, responses.last.duration(to: .now))
          responses.last = .now
        }
      } catch {
        if error.isRetryable { continue }
        // The statement of a cancelled task was not executed, unless its outcome is unknown.
        if Task.isCancelled, !error.isOutcomeUnknown { return }
        ledger.responses.withLock { error.isOutcomeUnknown ? ($0.unknown += 1) : ($0.unexpected = error) }
      }
      row += 1
    }
  }
}
