import Borealis
import BorealisMachines
import Foundation
import Synchronization

struct FalseClaim: Error, CustomStringConvertible {
  let claim: String
  var description: String { "it is not true that \(claim)" }
}

// Each command-line option gets one paragraph of output, which describes its measured effect on the running cluster.
extension Choices {
  private static let orders = 100

  func observe(_ configuration: ClusterConfiguration) async throws {
    // The same call starts the configuration with Regions or without.
    try await Deployment.with(configuration) { deployment in
      let cluster = try deployment.primary
      try await cluster.writer.execute("CREATE TABLE orders (id integer PRIMARY KEY, pieces integer)")
      try await observeScalers(cluster)
      let usage = try await observeReplication(cluster)
      try await observeResolver(cluster)
      try await observeBackup(cluster)
      try await observeRegions(deployment)
      let (bill, status) = (Bill(usage.month), await cluster.status())
      show("engine", "\(status.engine) runs \(status.instances[0].address.map { "at \($0)" } ?? "in this process").")
      let cost = Int(configuration.storage.tier.amounts(of: bill).total)
      show("tier", "A month of commits at this rate would cost \(cost) USD on Aurora. The tier changes only the bill.")
      print(bill)
    }
    try await observeBackend(configuration)
  }

  /// The cluster is idle, so only a predictive scaler has a reason to grow.
  private func observeScalers(_ cluster: Cluster) async throws {
    let scaler = cluster.configuration.instances[0].capacity
    let (least, most) = (scaler.bounds.lowerBound.acu, scaler.bounds.upperBound.acu)
    // The configured load history has two busy CPUs at this time yesterday, which need at least 8 ACU.
    let expected = scaler is PredictiveScaler ? min(8, most) : least
    let readers = cluster.configuration.readerScaling?.scaler
    let readersExpected = max(2, readers?.bounds.lowerBound ?? 0)
    try await wait("the scalers have sized the cluster") {
      let (status, hasMeasured) = (await cluster.status(), !cluster.recentLoad.moments.isEmpty)
      return hasMeasured && status.instances[0].load?.acu ?? 0 >= expected
        && status.instances.allSatisfy { $0.state == "available" } && cluster.reader.members.count >= readersExpected
    }
    let status = await cluster.status()
    let acu = status.instances[0].load?.acu ?? 0
    try check((least...most).contains(acu), "the capacity is within the scaler's bounds")
    show(
      "capacity",
      "The writer is idle now and was busy at this time yesterday. It has \(acu) ACU (range \(least) to \(most)) "
        + "and accepts \(status.instances[0].connectionsMax) connections.")
    let added = status.instances.count { $0.isScaled == true }
    show(
      "reader-scaling",
      "The cluster has \(status.instances.count - 1) readers, \(added) of them added automatically"
        + (status.readerScaling.map { " (\($0))." } ?? "."))
  }

  /// Inserts rows, and returns the billable usage.
  ///
  /// If the replication policy tolerates the loss of a zone, the last row is inserted while one zone is stopped.
  private func observeReplication(_ cluster: Cluster) async throws -> Usage {
    func insert(_ id: Int) async throws { try await cluster.writer.execute("INSERT INTO orders VALUES ($1, 1)", id) }
    var usage = Usage()
    usage.add(await cluster.usage, times: -1)
    let before = cluster.fleet.transport.statistics.bytes
    for id in 1..<Self.orders { try await insert(id) }
    let bytes = Int(cluster.fleet.transport.statistics.bytes - before) / (Self.orders - 1)
    let moments = cluster.recentLoad.moments.last?.time
    try await wait("the commits are metered") { cluster.recentLoad.moments.last?.time != moments }
    usage.add(await cluster.usage)

    let policy = cluster.configuration.storage.replication
    let survivesZone = PolicySurvival(policy).ofWrites.contains("zone")
    if survivesZone { try await cluster.chaos.loseZone("a") }
    try await insert(Self.orders)
    let nodes = await cluster.status().nodes
    let running = nodes.count(where: \.isRunning)
    try check(nodes.count == policy.copies && (running < nodes.count) == survivesZone, "each copy has a storage node")
    if survivesZone { try await cluster.chaos.restoreZone("a") }
    show(
      "replication",
      "The volume has \(nodes.count) copies in \(Set(nodes.map(\.zone)).count) zones, and a commit sends \(bytes) bytes. "
        + (survivesZone
          ? "With zone a stopped, a commit succeeded on the other \(running) nodes."
          : "The loss of a zone would stop commits."))
    return usage
  }

  /// Connects from the zone of the first reader, while that reader is busy with other connections.
  private func observeResolver(_ cluster: Cluster) async throws {
    try await wait("all instances are available") {
      await cluster.status().instances.allSatisfy { $0.state == "available" }
    }
    let readers = cluster.reader.members
    var connections: [any SQLConnection] = []
    defer { for connection in connections { connection.close() } }
    for _ in 0..<4 { connections.append(try await cluster.instance(readers[0].instance).connect()) }
    let endpoint = cluster.reader.with(zone: readers[0].zone)
    for _ in 0..<3 * readers.count { connections.append(try await endpoint.connect()) }
    let counts = readers.map { reader in connections.dropFirst(4).count { $0.instance == reader.instance } }
    switch options["resolver"] {
    case "round-robin": try check(counts.allSatisfy { $0 == 3 }, "the readers take turns")
    case "least-connections": try check(counts[0] < counts[1], "the busy reader gets fewer connections")
    default:
      let staysInZone = zip(readers, counts).allSatisfy { $0.zone == readers[0].zone || $1 == 0 }
      try check(staysInZone, "connections stay in their zone")
    }
    let shares = zip(readers, counts).map { "\($1) to \($0.instance)" }.joined(separator: ", ")
    show(
      "resolver",
      "\(readers[0].instance) already had 4 connections. New connections from its zone were routed as follows: \(shares)."
    )
  }

  private func observeBackup(_ cluster: Cluster) async throws {
    guard cluster.configuration.backup.isOn else {
      try check(await (try? cluster.archive()) == nil, "nothing is archived")
      return show("backup", "The cluster has no backup, so it cannot be restored or cloned.")
    }
    let clone = try await cluster.clone("restored")
    let restored = try? await count(on: clone.writer)
    await clone.stop()
    try check(restored == Self.orders, "the backup contains every order")
    let destination = await cluster.status().backup?.place ?? "?"
    show("backup", "The backup is in \(destination). A clone that was started from it has all \(Self.orders) orders.")
  }

  private func observeRegions(_ deployment: Deployment) async throws {
    guard let database = deployment.globalDatabase else { return show("regions", "There is no secondary Region.") }
    for name in regions.dropFirst() {
      let found = try await count(on: database.region(name).reader.with(consistency: .global))
      try check(found == Self.orders, "\(name) has every order")
      show("regions", "\(name) is 40 ms away, and reads all \(found) orders from its own volume.")
    }
  }

  /// Restarts the cluster, and checks that the rows survive only if the backend stores them on disk.
  private func observeBackend(_ configuration: ClusterConfiguration) async throws {
    let (isDurable, syncs) = (options["backend"] != "memory", syncs.count.load(ordering: .relaxed))
    let found = try await Deployment.with(configuration) { deployment in
      try await deployment.writer.execute("CREATE TABLE IF NOT EXISTS orders (id integer)")
      return try await count(on: deployment.writer)
    }
    try check(found == (isDurable ? Self.orders : 0), "only the backends on disk keep the orders")
    try check((syncs >= Self.orders) == (options["backend"] == "custom"), "the custom backend sees every commit")
    show(
      "backend",
      "After a restart, the cluster has \(found) of \(Self.orders) orders."
        + (syncs > 0 ? " The custom backend counted \(syncs) syncs." : ""))
  }

  private func count(on endpoint: ClusterEndpoint) async throws -> Int {
    try await endpoint.rows("SELECT count(*) FROM orders")[0].get(0)
  }
  private func show(_ option: String, _ observation: String) {
    print("--\(option) \(options[option])\n  \(observation)")
  }
  private func check(_ isTrue: Bool, _ claim: String) throws { if !isTrue { throw FalseClaim(claim: claim) } }
  private func wait(_ claim: String, until isTrue: () async -> Bool) async throws {
    let deadline = ContinuousClock.now + .seconds(120)
    while await !isTrue() {
      try check(ContinuousClock.now < deadline, claim)
      try await Task.sleep(for: .milliseconds(10))
    }
  }
}
