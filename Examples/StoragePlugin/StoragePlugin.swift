// A complete third-party plugin that uses only public API. TieredStorageBackend.swift is the plugin,
// ConformanceTest.swift is its test, and this file runs a cluster on it.
//
//     swift run -c release StoragePlugin
//
// A package of your own needs the products `Borealis` for the plugin and `BorealisConformance` for its test.

import Borealis
import Foundation

struct FalseClaim: Error { let claim: String }

@main
enum StoragePlugin {
  static func main() async throws {
    // The checks block, so they run on a thread outside Swift's cooperative pool.
    let passed = try await withCheckedThrowingContinuation { continuation in
      Thread.detachNewThread { continuation.resume(with: Result { try checkConformance() }) }
    }
    print("The plugin passes all \(passed) conformance checks.")

    let directory = FileManager.default.temporaryDirectory.appending(path: "borealis-\(UUID().uuidString)").path
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let configuration = ClusterConfiguration("orders") {
      Storage(.tiered(fast: directory + "/nvme", slow: directory + "/hdd"))
    }
    try await Cluster.with(configuration) { cluster in
      try await cluster.writer.execute("CREATE TABLE orders (id INTEGER PRIMARY KEY, item TEXT)")
      try await cluster.writer.execute("INSERT INTO orders (item) VALUES ('tea'), ('milk')")
    }

    // The plugin keeps each node's log on a fast device and its pages on a slow one. Here, one of the six nodes loses
    // its slow device while the cluster is stopped.
    let lost = NodeID(0)
    try FileManager.default.removeItem(atPath: "\(directory)/hdd/\(lost)")
    try await Cluster.with(configuration) { cluster in
      let count: Int = try await cluster.writer.rows("SELECT count(*) FROM orders")[0].get(0)
      guard count == 2 else { throw FalseClaim(claim: "the orders survive a restart") }
      print("After a restart, the cluster reads its \(count) orders.")
      let stopped = await cluster.status().nodes.filter { !$0.isRunning }.map(\.identifier)
      guard stopped == ["\(lost)"] else { throw FalseClaim(claim: "only the node without its pages stays stopped") }
      print("Node \(lost) has lost its slow device and stays stopped; the other five nodes serve the volume.")
    }
  }
}
