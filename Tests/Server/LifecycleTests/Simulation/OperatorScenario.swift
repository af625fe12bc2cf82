#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisSystem

  @testable import BorealisLifecycle

  /// Adds, removes, readdresses and rebuilds machines in random order, by the procedures of ChangingMachines.md.
  ///
  /// The machines' files come from the same `InvitedMachines` as those of `borealis certs` and `borealis join`.
  final class OperatorScenario: @unchecked Sendable {
    enum Procedure: UInt64, CaseIterable {
      case add, remove, removeWithEarlierRelease, revoke, readdress, replaceDisk
      case rebuild, rebuildWithoutShare, rebuildWithLateDisk, rebuildAndFindDisk, rebuildTwice
      case rebuildWithEarlyDisk, rebuildWithoutMachine, rebuildBesideIsolatedMachine
    }
    private struct Ended: Error {}

    private let base: ServiceScenario
    private let world: ServiceWorld
    private let users: SimulatedUsers
    private var keys: InvitedMachines = InvitedMachines(
      ["a", "b", "c"].map { .init(name: $0, address: $0) }, zones: nil)
    private var issued: [String] = ["a", "b", "c"]
    /// The zone with which each machine has joined.
    private var zones: [String: String] = ["a": "a", "b": "b", "c": "c"]
    private var clusters: [String] = []
    private var clusterCount: Int = 0
    /// The volumes on disks from before a rebuild, which may have commits that exist nowhere else.
    private var precious: [String] = []
    private let replaceAfter: Duration

    private init(_ base: ServiceScenario) {
      (self.base, world, users) = (base, base.world, base.users)
      replaceAfter = .seconds(base.world.chance.chance(1, in: 2) ? 20 : 600)
      users.countsCopies = false
    }

    /// Runs one seed, whose remainder selects the first procedure; blocks.
    static func run(seed: UInt64, procedures: Int, bug: ServiceBug? = nil) throws -> (
      violation: String?, trace: [String]
    ) {
      try ServiceScenario.run(seed: seed, bug: bug) { base in
        let all: [Procedure] = Procedure.allCases
        let scenario: OperatorScenario = OperatorScenario(base)
        try scenario.run([all[Int(seed % UInt64(all.count))]] + (1..<procedures).map { _ in base.any(all) })
      }
    }

    private func run(_ procedures: [Procedure]) throws {
      _ = keys.fixZones(issued: issued)
      for machine in world.machines { start(machine) }
      for pauses in [false, true] { try createCluster(pauses: pauses) }
      try awaitHealth()
      for procedure in procedures {
        world.note("PROCEDURE \(procedure)")
        try perform(procedure)
        try awaitHealth()
      }
    }
    private func perform(_ procedure: Procedure) throws {
      switch procedure {
      case .add: try add(to: any(["a", "b", "c"]))
      case .remove, .removeWithEarlierRelease: try remove(withEarlierRelease: procedure != .remove)
      case .revoke: try installFiles(keys)
      case .readdress: try readdress(any(world.machines))
      case .replaceDisk:
        let machine: SimulatedMachine = any(world.machines)
        Files.removeAll(try takeDisk(of: machine))
        try pass(world.chance.below(40_000))
        start(machine)
      case .rebuild, .rebuildWithoutShare, .rebuildWithLateDisk, .rebuildAndFindDisk, .rebuildTwice:
        try rebuild(procedure)
      case .rebuildWithEarlyDisk:
        let old: SimulatedMachine = any(world.machines)
        try insert(loseAllMachines(keepingDiskOf: old), into: old)
        try startInRandomOrder(world.machines.filter { $0 !== old })
        try awaitLeader()
      case .rebuildWithoutMachine: try rebuild(without: any(world.machines))
      case .rebuildBesideIsolatedMachine: try rebuildBesideIsolatedMachine()
      }
    }

    // MARK: Commands

    private func start(_ machine: SimulatedMachine) {
      machine.options.replaceAfter = replaceAfter
      machine.startAgent()
    }
    private func stop(_ machine: SimulatedMachine) throws {
      let process: SimulatedProcess? = machine.process
      process?.stopRequested.raise()
      try expect("\(machine.name) does not stop", within: 200_000) { process?.isAlive != true }
      machine.losePower()
    }
    private func identity(of name: String, in files: InvitedMachines) throws -> MachineIdentity {
      guard let identity = files.identity(of: name, in: "rds") else { throw ControlError("\(name) has no file") }
      return identity
    }
    /// Does what `borealis join` does on a machine that has joined before.
    private func join(_ machine: SimulatedMachine, with files: InvitedMachines, isForced: Bool = false) throws {
      let folder: String = machine.options.machine ?? ""
      if !isForced { try files.checkKeeps(MachineIdentity(in: folder), as: machine.name, file: "the file") }
      try identity(of: machine.name, in: files).save(in: folder)
    }
    private func installFiles(_ files: InvitedMachines, isForced: Bool = false) throws {
      for machine in shuffled(world.machines) {
        try join(machine, with: files, isForced: isForced)
        try stop(machine)
        start(machine)
        try awaitHealth()
      }
    }
    private func invite(to zone: String) -> String {
      let name: String = "m\(issued.count)"
      keys.add(.init(name: name, address: name, zone: zone))
      issued.append(name)
      zones[name] = zone
      return name
    }
    private func boot(_ name: String) throws {
      let machine: SimulatedMachine = try SimulatedMachine(identity(of: name, in: keys), world)
      world.machines.append(machine)
      start(machine)
      try expect("\(name) does not join", within: 30_000) { users.catalog.machine(name) != nil }
    }
    /// Does what `borealis machine remove` does, and then switches the machine off.
    private func retire(_ machine: SimulatedMachine) throws {
      try expect("no answer", within: 30_000) { users.request { try? $0.set(.removing, of: machine.name) } }
      try expect("\(machine.name) is not removed", within: 200_000) {
        users.catalog.machine(machine.name)?.state == .removed
      }
      machine.losePower()
      world.machines.removeAll { $0 === machine }
    }

    // MARK: Procedures

    private func add(to zone: String) throws { try boot(invite(to: zone)) }

    private func remove(withEarlierRelease isEarlier: Bool) throws {
      let machine: SimulatedMachine = any(world.machines)
      let zone: String = zones[machine.name] ?? ""
      if world.machines.count(where: { zones[$0.name] == zone }) == 1 { try add(to: zone) }
      try retire(machine)
      try awaitHealth()
      try keys.remove(machine.name)
      guard isEarlier else { return try installFiles(keys) }
      // Release 0.5.0 lists the machines in the order of their addition, and its `join` refuses nothing.
      keys = InvitedMachines(issued.compactMap { name in keys.machines.first { $0.name == name } }, zones: nil)
      try installFiles(keys, isForced: true)
      _ = keys.fixZones(issued: issued)
      for machine in world.machines { try join(machine, with: keys) }
    }

    private func readdress(_ machine: SimulatedMachine) throws {
      var mistaken: InvitedMachines = keys
      mistaken.add(.init(name: machine.name, address: "elsewhere"))
      if (try? join(machine, with: mistaken)) != nil { world.fail("changed identity: `join` accepts a new address") }
      try stop(machine)
      try join(machine, with: mistaken, isForced: true)
      start(machine)
      try expect("wrong report: the new address of \(machine.name) is not reported", within: 30_000) {
        let own: MachineStatus? = status?.machines.first { $0.record.name == machine.name }
        return own?.responds == false && own?.problems.first?.contains("has the address elsewhere") == true
      }
      Files.removeAll(try takeDisk(of: machine))
      let name: String = invite(to: zones[machine.name] ?? "")
      try keys.remove(machine.name)
      try boot(name)
      try retire(machine)
      for other in world.machines { try join(other, with: keys) }
    }

    /// Cuts the power of a machine, and returns the path to which its disk was moved.
    private func takeDisk(of machine: SimulatedMachine) throws -> String {
      machine.losePower()
      let path: String = "\(machine.directory).disk\(world.newNumber())"
      if Files.exists(machine.directory) { try Files.move(machine.directory, to: path) }
      precious.removeAll { $0.hasPrefix(machine.directory + "/") }
      return path
    }
    private func insert(_ disk: String, into machine: SimulatedMachine) throws {
      _ = try takeDisk(of: machine)
      try Files.move(disk, to: machine.directory)
      keepVolumes(of: machine)
      world.note("\(machine.name) returns with its old disk")
      start(machine)
    }
    private func keepVolumes(of machine: SimulatedMachine) {
      precious += Files.names(in: machine.directory + "/volumes").map { "\(machine.directory)/volumes/\($0)" }
    }
    private func loseEtcd() {
      world.etcd = [:]
      for volume in world.volumes.values { volume.assignment = nil }
    }
    /// Takes the disks of all machines, and returns that of `survivor`.
    private func loseAllMachines(keepingDiskOf survivor: SimulatedMachine) throws -> String {
      let disks: [(SimulatedMachine, String)] = try world.machines.map { ($0, try takeDisk(of: $0)) }
      loseEtcd()
      return disks.first { $0.0 === survivor }?.1 ?? ""
    }
    private func startInRandomOrder(_ machines: [SimulatedMachine]) throws {
      for machine in shuffled(machines) {
        try join(machine, with: keys)
        start(machine)
        try pass(any([0, 1000, 30_000]))
      }
    }
    private func awaitLeader() throws {
      try expect("no leader after the rebuild", within: 90_000) { supervisor != nil }
      if supervisor?.store.current.clusters.isEmpty == true {
        world.fail("empty service: the rebuilt service has no clusters")
      }
    }

    private func rebuild(_ procedure: Procedure) throws {
      let old: SimulatedMachine = any(world.machines)
      let others: [SimulatedMachine] = world.machines.filter { $0 !== old }
      let disk: String = try loseAllMachines(keepingDiskOf: old)
      if procedure == .rebuildWithoutShare {
        for machine in world.machines { machine.equipment.hasShare = false }
        try startInRandomOrder(world.machines)
        for machine in shuffled(world.machines) {
          try pass(15_000)
          if supervisor != nil { try awaitLeader() }
          machine.equipment.hasShare = true
        }
      } else {
        let isLate: Bool = [.rebuildWithLateDisk, .rebuildTwice].contains(procedure)
        try startInRandomOrder(isLate ? others : world.machines)
      }
      try awaitLeader()
      switch procedure {
      case .rebuildWithLateDisk:
        try pass(any([0, 5000, 40_000]))
        // The etcd of the new machines may be reset before or after the old one has returned.
        if world.chance.chance(1, in: 2) { restartLeaderWithEmptyEtcd() }
        try insert(disk, into: old)
      case .rebuildAndFindDisk:
        try awaitHealth()
        try insert(disk, into: old)
        if world.chance.chance(1, in: 2) { restartLeaderWithEmptyEtcd() }
        for path in precious {
          try expect("wrong report: \(path) is not reported", within: 60_000) {
            base.machineFindings?.contains { $0.message.contains(path) } == true
          }
        }
      case .rebuildTwice:
        try pass(5000)
        _ = try loseAllMachines(keepingDiskOf: old)
        try insert(disk, into: old)
        try startInRandomOrder(others)
        try awaitLeader()
      default: break
      }
    }
    /// Rebuilds the service, and replaces a machine that never returns by a new one.
    private func rebuild(without gone: SimulatedMachine) throws {
      _ = try loseAllMachines(keepingDiskOf: gone)
      try startInRandomOrder(world.machines.filter { $0 !== gone })
      try awaitLeader()
      try add(to: zones[gone.name] ?? "")
      try pass(any([0, 40_000]))
      try retire(gone)
      try keys.remove(gone.name)
    }
    /// Rebuilds the service while an old machine keeps running without a network, and then connects that machine.
    private func rebuildBesideIsolatedMachine() throws {
      // The old machine then knows a higher term than that of the first new leader.
      users.leader?.end()
      try awaitHealth()
      // The simulated machines see each other's files, so the last leader's would pass for a service that still exists.
      let old: SimulatedMachine = any(world.machines.filter { $0 !== users.leader?.machine })
      let others: [SimulatedMachine] = world.machines.filter { $0 !== old }
      world.hasLongIsolation = true
      world.cuts = others.map { [$0.name, old.name] }
      for machine in others { Files.removeAll(try takeDisk(of: machine)) }
      loseEtcd()
      try startInRandomOrder(others)
      try awaitLeader()
      keepVolumes(of: old)
      world.cuts = []
    }
    private func restartLeaderWithEmptyEtcd() {
      for machine in world.machines { machine.leader?.end() }
      world.etcd = world.etcd.filter { !$0.key.hasSuffix("/leader") }
    }

    // MARK: Clusters and checks

    private var supervisor: Supervisor? { users.leader?.supervisor }
    private var status: ServiceStatus? { supervisor.flatMap { $0.driver?.status(of: $0.store.current) } }
    private func any<Value>(_ values: [Value]) -> Value { base.any(values) }
    private func shuffled<Value>(_ values: [Value]) -> [Value] {
      var left: [Value] = values
      return values.map { _ in left.remove(at: world.chance.index(left.count)) }
    }

    private func step() throws {
      platform.sleep(milliseconds: 250)
      users.entrance = world.machines.first { $0.leader?.supervisor != nil } ?? world.machines[0]
      users.step()
      if let path = precious.first(where: { !Files.exists($0 + "/node.json") }) {
        world.fail("lost disk: \(path) was deleted")
      }
      if world.violation != nil { throw Ended() }
    }
    private func pass(_ time: UInt64) throws { for _ in 0..<time / 250 { try step() } }
    private func expect(_ failure: @autoclosure () -> String, within time: UInt64, _ isMet: () throws -> Bool) throws {
      let deadline: UInt64 = world.now + time
      repeat {
        if world.now > deadline { world.fail(failure()) }
        try step()
      } while try !isMet()
    }

    private func createCluster(pauses: Bool, from source: String? = nil) throws {
      clusterCount += 1
      let name: String = "cluster\(clusterCount)"
      try expect("no answer", within: 30_000) {
        users.create(name, zones: [any(["a", "b", "c"])], pauses: pauses, from: source)
      }
      clusters.append(name)
    }
    /// Replaces a cluster that has only one copy left, as its event advises.
    private func replaceFailedCluster() throws {
      guard supervisor != nil,
        let failed = users.catalog.clusters.first(where: {
          $0.placement?.lacksQuorum == true && clusters.contains($0.id)
        })
      else { return }
      world.note("\(failed.id) has failed, and is replaced")
      try createCluster(pauses: failed.serverless?.minimum == 0, from: failed.id)
      precious.removeAll { $0.hasSuffix("/\(failed.placement?.volume ?? "")") }
      try expect("no answer", within: 30_000) { users.delete(failed.id) }
      clusters.removeAll { $0 == failed.id }
    }

    /// Returns what `borealis machine list` or the API shows that is not yet as it should be.
    private var shortfall: String? {
      guard let supervisor, let status else { return "there is no leader" }
      let catalog: Catalog = supervisor.store.current
      if let problem = status.machines.flatMap(\.problems).first ?? status.degraded.first ?? status.changes?.first {
        return "reported: \(problem)"
      }
      guard status.machines.map(\.record.name).sorted() == world.machines.map(\.name).sorted() else {
        return "the machines are \(status.machines.map(\.record.name))"
      }
      if let moved = status.machines.first(where: { $0.record.zone != zones[$0.record.name] }) {
        return "\(moved.record.name) has changed its zone"
      }
      guard status.machines.filter(\.record.hasEtcd).map(\.record.zone).sorted() == ["a", "b", "c"] else {
        return "not every zone has one etcd member"
      }
      guard catalog.clusters.map(\.id) == clusters else { return "the clusters are \(catalog.clusters.map(\.id))" }
      for cluster in catalog.clusters {
        let state: ClusterState = supervisor.state(of: cluster, in: catalog)
        guard state.status == .available, let placement = cluster.placement else {
          return "\(cluster.id) is \(state.status)"
        }
        let copies: [String?] = world.machines.filter {
          placement.machines.contains($0.name) && Files.exists("\($0.directory)/volumes/\(placement.volume)/node.json")
        }.map { zones[$0.name] }
        if Set(copies).count < 3 { return "\(cluster.id) lacks a copy" }
        if catalog.isPaused(cluster) { continue }
        if !world.hosts.contains(where: { $0.network.prefix == cluster.id && $0.commits }) {
          return "\(cluster.id) has no writer"
        }
      }
      return nil
    }
    /// Waits until the service has been healthy for longer than the leader needs to notice a lost machine.
    private func awaitHealth() throws {
      var since: UInt64 = world.now
      try expect("not healthy: \(shortfall ?? "the service keeps changing")", within: 240_000) {
        try replaceFailedCluster()
        if shortfall != nil { since = world.now }
        return world.now >= since + 6000
      }
      base.checkPromises()
    }
  }
#endif
