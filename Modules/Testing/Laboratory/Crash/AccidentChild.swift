import ArgumentParser
import Borealis
import BorealisControl
import BorealisMount
import BorealisPostgreSQL
import BorealisService
import BorealisSystem
import Foundation

/// `borealis-lab child accident-child`: runs a cluster under load, and injects a fault or verifies the data after one.
///
/// It prints each step before starting it, and waits without a timeout. The parent process detects stalls.
struct AccidentChild: ParsableCommand, Sendable {
  enum Phase: String, ExpressibleByArgument, Sendable {
    /// Creates the cluster, injects the fault, and continues the load until it is killed.
    case first
    /// Restarts the cluster on a full disk, and runs until the cluster reports a problem.
    case cramped
    /// Restarts the cluster, prints the recovered state, commits, and stops.
    case last
  }

  @Argument var directory: String
  @Argument var accident: Accident
  @Argument var life: Phase
  @Option var changes: Int
  /// The name of a planted bug to enable.
  @Option var lie: String?

  /// The number of changes to a page after which a storage node stores another version of it.
  ///
  /// It is far below the default, so that a few seconds of changes create many versions.
  static let changesPerVersion = 64

  func run() throws {
    do { try wait { try await runPhase() } } catch { say("failed: \(error)") }
  }

  private func runPhase() async throws {
    say("step startup")
    let cluster: Cluster
    do { cluster = try await Cluster.start(try configuration()) } catch {
      return say("hindered at startup: \(error)")
    }
    let load = AccidentLoad(cluster)
    if life == .first { try await load.makeTables() } else { try await load.audit() }
    load.start()
    if life == .cramped { return try await awaitNodeProblem(cluster) }
    try await load.awaitCommits("after startup")
    guard life == .first else {
      await load.pause()
      await cluster.stop()
      return say("stopped")
    }
    switch accident {
    case .hotPage: try await heatPage(cluster, load)
    case .lostFiles: try await loseFiles(cluster)
    case .hungServer: try await hangServer(cluster, load)
    case .fullDisk: break  // The parent fills the disk before the next start.
    }
    try await load.awaitCommits("after the fault")
    try await awaitKill(saying: "survived")
  }

  /// Prints a line and waits for the parent to kill this process, with a timeout in case the parent has exited.
  private func awaitKill(saying line: String) async throws {
    say(line)
    try await Task.sleep(for: .seconds(180))
  }

  private func configuration() throws -> ClusterConfiguration {
    var nodes = Storage.defaultNodes
    nodes.chunkSize = 1 << 20
    nodes.changesPerVersion = Self.changesPerVersion
    if lie == "versions" { nodes.plantedBug = .keepNoVersionsAhead }
    var volume = VolumeOptions()
    // As in a global database or below format level 4, no image may shorten the chain of the hot page's records.
    if accident == .hotPage { volume.deltasPerImage = 0 }
    if accident == .lostFiles {
      volume.repair?.checkEvery = 50_000_000
      volume.repair?.downAfter = 3_000_000_000
    }
    var configuration = ClusterConfiguration("accident") {
      Storage(.files(at: directory + "/volume"), spares: accident == .lostFiles ? 3 : 0, volume: volume, nodes: nodes)
      Writer()
      Readers(1)
    }
    if accident == .hungServer {
      configuration.engine = try PostgreSQLEngine(at: directory + "/servers", mounter: FUSEMounter())
    }
    return configuration
  }

  // MARK: Faults

  /// Updates one row many times while a transaction is open, and then adds a reader and fails over to it.
  ///
  /// The transaction's read point makes the nodes retain the records of all these updates. The check fails if a node
  /// has to apply that many records to serve the new reader.
  private func heatPage(_ cluster: Cluster, _ load: AccidentLoad) async throws {
    let report = try await cluster.reader.with(consistency: .eventual).connect()
    try await report.execute("BEGIN")
    let seen = try await counter(on: report)
    let end = load.count + changes
    while load.count < end {
      say("step change \(load.count) of the row")
      let next = min(end, load.count + 1000)
      while load.count < next { try await Task.sleep(for: .milliseconds(10)) }
    }
    await load.pause()
    let before = try await recordsAppliedAtRest(cluster.fleet)
    say("step adding a reader")
    let added = try await cluster.addReader()
    let shown = try await cluster.instance(added).rows("SELECT n FROM counter")[0].get(0, as: Int.self)
    guard shown == load.count else { throw BenchError("a new reader counts \(shown) of \(load.count) transactions") }
    let applied = zip(recordsApplied(cluster.fleet), before).map { $0 - $1 }.max() ?? 0
    guard applied < changes else {
      throw BenchError("one node applied \(applied) records to serve a new reader, after \(changes) updates of one row")
    }
    say("step the open transaction reads again")
    guard try await counter(on: report) == seen else { throw BenchError("an open transaction sees later changes") }
    load.start()
    say("step a failover")
    try await cluster.failover(to: added)
  }
  private func counter(on connection: any SQLConnection) async throws -> Int {
    try await connection.rows("SELECT n FROM counter")[0].get(0, as: Int.self)
  }
  private func recordsApplied(_ fleet: StorageFleet) -> [UInt64] {
    fleet.topology.map { fleet.host($0.node)?.statistics.recordsApplied ?? 0 }
  }
  /// Returns each node's count of applied records, after the nodes have created all pending page versions.
  private func recordsAppliedAtRest(_ fleet: StorageFleet) async throws -> [UInt64] {
    say("step the storage nodes become idle")
    while true {
      let before = recordsApplied(fleet)
      try await Task.sleep(for: .milliseconds(500))
      if recordsApplied(fleet) == before { return before }
    }
  }

  /// Deletes the files of half of the copies, and waits for spares to replace those copies.
  ///
  /// Without the wait, the cluster's next start would find only half of the copies, and fail.
  private func loseFiles(_ cluster: Cluster) async throws {
    let lost = Array(cluster.fleet.topology.prefix(3))
    let places = lost.map { "\(directory)/volume/zone-\($0.zone)/node-\($0.node.value)" }
    try await onThread { Result { for place in places { try FileManager.default.removeItem(atPath: place) } } }.get()
    say("step spares replace the nodes that lost their files")
    let names = lost.map { "\($0.node)" }
    while await cluster.status().nodes.contains(where: { names.contains($0.identifier) && $0.segments > 0 }) {
      try await Task.sleep(for: .milliseconds(50))
    }
  }

  /// Reports to the parent the first storage node problem that appears in the status.
  private func awaitNodeProblem(_ cluster: Cluster) async throws {
    say("step commits exhaust the reserved space, and the status reports it")
    while true {
      for node in await cluster.status().nodes {
        if let problem = node.trouble {
          return try await awaitKill(saying: "hindered at \(node.identifier): \(problem)")
        }
      }
      try await Task.sleep(for: .milliseconds(50))
    }
  }

  /// Suspends the postmaster, which blocks new connections but not existing sessions, and waits for the failover.
  private func hangServer(_ cluster: Cluster, _ load: AccidentLoad) async throws {
    guard let writer = cluster.writer.members.first?.instance else { throw BenchError("the cluster has no writer") }
    let failovers = await cluster.failoverReports.count
    let server = try await HungServer(writer)
    say("step another writer replaces the hung writer")
    while await cluster.failoverReports.count == failovers { try await Task.sleep(for: .milliseconds(20)) }
    await server.wake()
    try await load.awaitCommits("on the next writer")
    say("step the hung instance rejoins as a reader")
    while await !cluster.status().instances.allSatisfy(\.isAvailable) {
      try await Task.sleep(for: .milliseconds(50))
    }
  }
}
