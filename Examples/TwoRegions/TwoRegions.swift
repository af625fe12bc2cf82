import BorealisMachines

/// Runs two Regions under load, loses the primary, and shows what the clients in both Regions see.
///
///     swift run -c release TwoRegions
@main
struct TwoRegions {
  /// A client that inserts orders and records the responses.
  actor Client {
    let name: String
    private(set) var acknowledged: Set<Int> = []
    private var failures = 0
    private var shown = (commits: 0, failures: 0)

    init(_ name: String) { self.name = name }
    func sell(from first: Int, on endpoint: ClusterEndpoint) async {
      for id in first... {
        do {
          try await endpoint.execute("INSERT INTO orders VALUES (?)", id)
          acknowledged.insert(id)
        } catch { failures += 1 }
        guard (try? await Task.sleep(for: .milliseconds(10))) != nil else { return }
      }
    }
    func progress() -> String {
      defer { shown = (acknowledged.count, failures) }
      let commits = acknowledged.count - shown.commits
      let bar = String(repeating: "#", count: min(20, (commits + 1) / 2))
      let errors = failures > shown.failures ? "errors" : "      "
      return "\(name) \(bar)\(String(repeating: " ", count: 21 - bar.count))\(errors)"
    }
  }

  static func main() async throws {
    let database = try await GlobalDatabase.start(
      ClusterConfiguration("shop") {
        Region("eu-west-1") { Writer() }
        Region("us-east-1") { Reader() }
        Link(delay: .milliseconds(40))
        RecoveryPoint(.seconds(1))
      })
    let (europe, america) = (try database.region("eu-west-1"), try database.region("us-east-1"))
    try await europe.writer.execute("CREATE TABLE orders (id INTEGER PRIMARY KEY)")
    _ = try await america.reader.with(consistency: .global).rows("SELECT * FROM orders")
    // Each client uses its own Region; America's writes are forwarded while Europe is the primary.
    let clients = [Client("Europe"), Client("America")]
    let workloads = [
      Task { await clients[0].sell(from: 0, on: europe.writer) },
      Task { await clients[1].sell(from: 1_000_000, on: america.writer) },
    ]
    func watch(_ what: String) async throws {
      print(what)
      for _ in 0..<3 {
        try await Task.sleep(for: .milliseconds(400))
        let near = america.reader.with(consistency: .eventual)
        let count = (try? await near.rows("SELECT count(*) FROM orders").first?.get(0) as Int?) ?? 0
        print("  \(await clients[0].progress())   \(await clients[1].progress())   America reads \(count) orders")
      }
    }
    try await watch("Europe is the primary; each bar shows the commits in 0.4 s:")
    try await database.lose("eu-west-1")
    try await watch("Europe is lost. America still reads, and its writes wait.")
    try await watch("\(try await database.failover(allowingLoss: true))")

    for task in workloads { task.cancel() }
    for task in workloads { await task.value }
    let kept = Set(try await database.writer.rows("SELECT id FROM orders").map { try $0.get(0) as Int })
    for client in clients {
      let acknowledged = await client.acknowledged
      print(
        "\(client.name): \(acknowledged.count) orders acknowledged, \(acknowledged.subtracting(kept).count) of them lost"
      )
    }
    await database.stop()
  }
}
