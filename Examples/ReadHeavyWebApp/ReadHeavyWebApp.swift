// A read-heavy web application: a cache answers most requests, and readers are added and removed for the others.
//
//     swift run -c release ReadHeavyWebApp
//
// Example output (the figures depend on the machine):
//
//     traffic   visitors   requests/s   cache hits   readers
//     quiet            1         1576         88 %         1
//     sale            32        15846         94 %         3
//     night            1         1650         93 %         1

import Borealis
import Foundation

@main
enum ReadHeavyWebApp {
  static let products = 20_000
  struct FalseClaim: Error { let claim: String }

  static func main() async throws {
    let directory = FileManager.default.temporaryDirectory.appending(path: "borealis-\(UUID().uuidString)").path
    defer { try? FileManager.default.removeItem(atPath: directory) }
    // Real deployments keep the default cooldowns of five minutes, and run their readers on further machines.
    let cooldown = Duration.seconds(1)
    var scaling = ReaderScaling(
      TargetTrackingScaler(1...3, target: .connections(2), scaleOutCooldown: cooldown, scaleInCooldown: cooldown))
    scaling.processorsFree = 0
    let cluster = try await Cluster.start(
      ClusterConfiguration("catalog") {
        Storage(.files(at: directory))
        Writer()
        Balancing(.leastConnections)
        scaling
      })
    try await cluster.writer.execute("CREATE TABLE product (id INTEGER PRIMARY KEY, cents INTEGER, version INTEGER)")
    let numbers = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT \(products))"
    try await cluster.writer.execute("\(numbers) INSERT INTO product SELECT i, 100 + i % 900, 1 FROM n")
    print("traffic   visitors   requests/s   cache hits   readers")
    try await serve("quiet", visitors: 1, on: cluster, untilReaders: 1)
    try await serve("sale", visitors: 32, on: cluster, untilReaders: 3)
    try await serve("night", visitors: 1, on: cluster, untilReaders: 1)
    await cluster.stop()
  }

  /// Serves visitors for at least a second, until the cluster has the expected number of readers.
  static func serve(_ traffic: String, visitors: Int, on cluster: Cluster, untilReaders readers: Int) async throws {
    let (catalog, begin) = (Catalog(cluster), ContinuousClock.now)
    let isOver: @Sendable () throws -> Bool = {
      guard .now < begin + .seconds(120) else { throw FalseClaim(claim: "the cluster scales to \(readers) readers") }
      return .now > begin + .seconds(1) && cluster.reader.members.count == readers
    }
    let requests = try await withThrowingTaskGroup(of: Int.self) { group in
      for _ in 0..<visitors {
        group.addTask {
          var requests = 0
          while try !isOver() {
            requests += try await visit(catalog)
            if visitors == 1 { try await Task.sleep(for: .milliseconds(10)) }
          }
          return requests
        }
      }
      return try await group.reduce(0, +)
    }
    let (hits, misses) = (await catalog.hits, await catalog.misses)
    let rate = Int(Double(requests) / ((.now - begin) / .seconds(1)))
    let figures = String(format: "%10d %12d %10d %% %9d", visitors, rate, hits * 100 / (hits + misses), readers)
    print(traffic.padding(toLength: 8, withPad: " ", startingAt: 0) + figures)
  }

  /// Searches once, views 20 mostly popular products, and sometimes changes a price; returns the number of requests.
  static func visit(_ catalog: Catalog) async throws -> Int {
    _ = try await catalog.count(below: .random(in: 100...1000))
    for view in 0..<20 { _ = try await catalog.show(.random(in: 1...(view == 0 ? products : 100))) }
    guard Int.random(in: 0..<10) == 0 else { return 21 }
    let id = Int.random(in: 1...100)
    guard let written = try await catalog.setPrice(id, cents: .random(in: 100...999)),
      let shown = try await catalog.show(id), shown.version >= written.version
    else { throw FalseClaim(claim: "a visitor sees the price that it has set") }
    return 23
  }
}
