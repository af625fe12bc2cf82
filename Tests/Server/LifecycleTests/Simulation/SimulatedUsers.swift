#if Router && Etcd
  import Borealis
  import BorealisSystem

  @testable import BorealisLifecycle

  /// Sends requests and commits through one machine, and checks that nothing that the service has accepted is lost.
  final class SimulatedUsers: @unchecked Sendable {
    var entrance: SimulatedMachine
    /// When each cluster that has a client last committed, by its name, which is also its network.
    var lastCommits: [String: UInt64] = [:]
    var lastAnswer: UInt64 = 0
    var isChanging = false
    /// The name of the key for each cluster that does not get the default key.
    var keyNames: [String: String] = [:]
    /// Whether every volume must stay on three machines, which it cannot if disks are lost.
    var countsCopies: Bool = true
    /// The catalog of the last leader that was reached.
    private(set) var catalog = Catalog()
    private let world: ServiceWorld
    private var (sent, answered) = (0, 0)
    /// The volume of each cluster that has committed and that has not been deleted.
    private var needed: [String: String] = [:]

    init(_ world: ServiceWorld) { (self.world, entrance) = (world, world.machines[0]) }

    /// The process to which the agent would forward a request.
    var leader: SimulatedProcess? {
      guard let agent = entrance.process?.agent, let peer = agent.leader, agent.reports.link.isConnected(peer) else {
        return nil
      }
      return world.links.first { $0.peer == peer && $0.process.supervisor != nil }?.process
    }

    func start() {
      platform.startThread("requests") { [self] in
        while !world.isOver {
          if isChanging { change() }
          platform.sleep(milliseconds: platform.random(in: 500...2000))
        }
      }
    }
    private static func lastChange(in catalog: Catalog) -> Int {
      catalog.documents["ledger"]?["last"].flatMap { Int($0) } ?? 0
    }
    private func change() {
      sent += 1
      let number = sent
      let isAnswered = request { [self] catalog in
        let stored = Self.lastChange(in: catalog)
        if stored < answered, number > answered {
          world.fail("lost request: \(answered) was answered, but the catalog has \(stored)")
        }
        catalog.documents["ledger"] = ["last": "\(max(stored, number))"]
      }
      if isAnswered { (answered, lastAnswer) = (number, world.now) }
    }
    /// Changes the catalog as the API does, and returns whether the request has succeeded.
    func request(_ body: @escaping @Sendable (inout Catalog) -> Void) -> Bool {
      guard let leader, let supervisor = leader.supervisor else { return false }
      let (result, done) = (Guarded(false), platform.makeSignal())
      leader.startThread("request") {
        let isStored = (try? supervisor.change(body)) != nil
        result.withLock { $0 = isStored }
        done.raise()
      }
      while !done.wait(milliseconds: 500), self.leader === leader {}
      return result.withLock { $0 }
    }

    func create(_ name: String, zones: [String], pauses: Bool = false, from source: String? = nil) -> Bool {
      let cluster: ClusterRecord = record(name, zones: zones, pauses: pauses, from: source)
      return request { if $0.cluster(id: name) == nil { $0.clusters.append(cluster) } }
    }

    func record(_ name: String, zones: [String], pauses: Bool = false, from source: String? = nil) -> ClusterRecord {
      var cluster = ClusterRecord(
        id: name, region: "eu-west-1", identifier: name, created: platform.wallClock, engine: "postgresql",
        engineVersion: "15", network: name, port: 5432, backupLocation: "\(world.root)/backups/\(name)",
        masterUsername: "master")
      cluster.serverless = .init(minimum: pauses ? 0 : 1, maximum: 2, secondsUntilPause: 5)
      cluster.keyName = keyNames[name] ?? entrance.options.keys.keys.min()
      cluster.readerScaling = name == "clone1" ? "1-2 cpu 0.6" : nil
      cluster.origin = source.map {
        .init(cluster: $0, backupLocation: "\(world.root)/backups/\($0)", point: .latest, isCopied: false)
      }
      cluster.instances = zones.enumerated().map { index, zone in
        InstanceRecord(
          id: "\(name)-\(index)", identifier: "\(name)-\(index)", created: 0, host: 10 + index,
          instanceClass: InstanceRecord.serverlessClass, zone: zone)
      }
      return cluster
    }
    func delete(_ name: String) -> Bool {
      needed[name] = nil
      return request { $0.update(cluster: name) { $0.deletion = .init(backupExpires: 0) } }
    }

    /// Lets each client try one commit, and checks the volumes.
    func step() {
      catalog = leader?.supervisor?.store.current ?? catalog
      for name in lastCommits.keys.sorted() where entrance.process?.gateway?.commit(in: name) == true {
        lastCommits[name] = world.now
      }
      for cluster in catalog.clusters where cluster.deletion == nil {
        if let failure = cluster.failure, world.imports[cluster.id]?.hasSuperuser != true {
          world.fail("failed request: \(cluster.id): \(failure)")
        }
        guard let volume = needed[cluster.id] ?? cluster.placement?.volume, cluster.phase == .created else { continue }
        let copies = world.machines.count { Files.exists("\($0.directory)/volumes/\(volume)/node.json") }
        if copies == 3, countsCopies { needed[cluster.id] = volume }
        if needed[cluster.id] != nil, copies < 3 { world.fail("lost volume: \(cluster.id) is on \(copies) machines") }
      }
    }
  }
#endif
