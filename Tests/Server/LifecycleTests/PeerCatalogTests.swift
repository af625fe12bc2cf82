import BorealisMachines
import Testing

@testable import BorealisLifecycle

/// Three services, whose catalogs copy a global cluster from each other; each member is named after its Region.
@Suite struct PeerCatalogTests {
  private static let regions = ["west", "north", "south"]
  private var catalogs = Dictionary(uniqueKeysWithValues: regions.map { ($0, Catalog()) })

  init() throws {
    catalogs["west"]?.globalClusters = [
      GlobalClusterRecord(id: "g", identifier: "world", engine: "postgresql", engineVersion: "15")
    ]
    exchange()
    #expect(throws: LifecycleError.self) { try join("north") }
    for region in Self.regions {
      try join(region)
      exchange()
    }
  }

  private mutating func join(_ region: String) throws {
    var cluster = ClusterRecord(
      id: region, region: region, identifier: "orders", created: 1, engine: "postgresql", engineVersion: "15",
      network: "127.9.9", port: 5432, backupLocation: "/backup", masterUsername: "master")
    cluster.placement = ClusterPlacement(volume: region, port: 1, replication: "aurora", machines: [], scrubbed: 0)
    cluster.pendingPassword = "secret"
    try catalogs[region]?.join(&cluster, toGlobalCluster: "world")
    catalogs[region]?.clusters.append(cluster)
  }
  private mutating func copy(_ from: String, to: String) {
    if from != to, let shared = catalogs[from]?.shared { catalogs[to]?.merge(shared, from: from, winsTies: to < from) }
  }
  private mutating func exchange() { for to in Self.regions { for from in Self.regions { copy(from, to: to) } } }
  private mutating func report(_ primary: String, generation: UInt32, nonce: UInt64 = 0, in region: String) {
    catalogs[region]?.clusters[0].placement?.primary = .init(region: primary, generation: generation, nonce: nonce)
    catalogs[region]?.followPrimaries()
  }
  private func members(in region: String) -> [String]? { catalogs[region]?.globalClusters.first?.members }

  @Test func everyServiceListsAllMembersWithoutTheirPasswords() {
    for region in Self.regions { #expect(members(in: region) == Self.regions) }
    #expect(catalogs["west"]?.clusters[0].replication?.databaseID == "west")
    #expect(catalogs["north"]?.member(id: "west")?.pendingPassword == nil)
  }

  @Test func newMembersForwardNoWrites() {
    for region in Self.regions { #expect(catalogs[region]?.clusters[0].forwardsWrites == false) }
  }

  /// Each number encodes a different sequence of four copies between the two failovers and the final exchange.
  @Test func concurrentFailoversEndWithTheLatestTermInAnyOrder() {
    for order in 0..<6561 {
      var (world, rest) = (self, order)
      world.report("south", generation: 2, nonce: 9, in: "south")
      for step in 0..<4 {
        if step == 2 { world.report("north", generation: 2, nonce: 1, in: "north") }
        world.copy(Self.regions[rest % 3], to: Self.regions[rest / 3 % 3])
        rest /= 9
      }
      world.exchange()
      #expect(Self.regions.allSatisfy { world.members(in: $0)?.first == "south" && world.members(in: $0)?.count == 3 })
    }
  }

  @Test mutating func aPrimaryThatHasHandedOverKnowsItWithoutItsSuccessor() {
    report("north", generation: 2, in: "west")
    #expect(members(in: "west")?.first == "north")
  }

  @Test mutating func aSecondaryDoesNotBecomeThePrimaryByForgettingIt() {
    for _ in 0..<2 { catalogs["north"]?.merge(PeerRecord(), from: "west") }
    #expect(members(in: "north") == Self.regions)
    #expect(catalogs["north"]?.member(id: "west")?.failure != nil)
    report("north", generation: 2, in: "north")
    catalogs["north"]?.merge(PeerRecord(), from: "west")
    #expect(members(in: "north") == ["north", "south"])
    #expect(catalogs["north"]?.globalClusters[0].home == nil)
  }

  @Test mutating func aGlobalClusterEndsWithOneHome() {
    let west = catalogs.removeValue(forKey: "west")
    for region in ["north", "south"] { catalogs[region]?.merge(PeerRecord(), from: "west") }
    exchange()
    #expect(catalogs.filter { $1.globalClusters[0].home == nil }.map(\.key) == ["north"])
    catalogs["west"] = west
    exchange()
    #expect(catalogs.filter { $1.globalClusters[0].home == nil }.map(\.key) == ["west"])
  }

  @Test func aWaitingPrimaryMayFailOverToItself() throws {
    var cluster = try #require(catalogs["west"]?.clusters[0])
    cluster.replication = RegionReplication(databaseID: "west", failoverFrom: "west", failoverExpires: 10)
    #expect(catalogs["west"]?.isFailoverOutdated(of: cluster, now: 10) == false)
  }

  @Test mutating func aDelayedFailoverIsOutdated() throws {
    var cluster = try #require(catalogs["north"]?.clusters[0])
    cluster.replication = RegionReplication(databaseID: "west", failoverFrom: "west", failoverExpires: 10)
    #expect([10, 11].map { catalogs["north"]?.isFailoverOutdated(of: cluster, now: $0) } == [false, true])
    report("south", generation: 2, in: "north")
    #expect(catalogs["north"]?.isFailoverOutdated(of: cluster, now: 10) == true)
  }

  @Test func aMemberThatCannotRunBlocksNothing() throws {
    let catalog = try #require(catalogs["north"])
    func first(_ command: ClusterCommand, _ process: ClusterObservation.Process) -> ClusterStep? {
      var cluster = catalog.clusters[0]
      (cluster.phase, cluster.cannotStart, cluster.commands) = (.created, true, [command])
      return ClusterPlan(target: ClusterTarget(cluster, in: catalog), seen: .init(process: process)).steps.first
    }
    #expect(first(.promote(allowsDataLoss: false), .unresponsive) == .abandon(.promote(allowsDataLoss: false)))
    #expect(first(.detach, .absent(wasKilled: false)) == .perform(.detach))
  }

  @Test mutating func removalsAndTheDeletionSpread() {
    for region in Self.regions.reversed() {
      catalogs[region]?.globalClusters[0].members.removeAll { $0 == region }
      exchange()
      for other in Self.regions { #expect(members(in: other)?.contains(region) == false) }
    }
    catalogs["west"]?.globalClusters = []
    exchange()
    for region in Self.regions { #expect(members(in: region) == nil) }
  }
}
