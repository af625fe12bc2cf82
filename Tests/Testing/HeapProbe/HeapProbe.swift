import Borealis
import CBorealisAllocationCounter

/// Checks that a stopped cluster leaves less than 1 KB on the heap once its cancelled timers have expired.
///
/// It is a program of its own, because Swift Testing keeps a backtrace of every error that is thrown in its process.
@main
struct HeapProbe {
  struct Growth: Error { let bytesForEachCluster: Int }

  private static func startAndStop(times: Int) async throws {
    for _ in 0..<times {
      let cluster = try await Cluster.inMemory("shop")
      try await cluster.writer.execute("CREATE TABLE t (n); INSERT INTO t VALUES (1)")
      await cluster.stop()
    }
  }

  static func main() async throws {
    try await startAndStop(times: 5)
    // Each wait is one long sleep, during which Dispatch ends its idle threads and frees their caches.
    try await Task.sleep(for: .seconds(10))
    let (before, times) = (Int(borealis_heap_bytes()), 400)
    precondition(before > 0, "the heap cannot be measured")
    try await startAndStop(times: times)
    var growth = Int.max
    for _ in 0..<4 where growth >= 1000 {
      try await Task.sleep(for: .seconds(70))
      growth = (Int(borealis_heap_bytes()) - before) / times
    }
    guard growth < 1000 else { throw Growth(bytesForEachCluster: growth) }
    print("\(growth) bytes remain of each cluster.")
  }
}
