#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisSystem

  @testable import BorealisLifecycle

  /// Creates clusters, applies two faults in turn, and checks the service's promises during and after each.
  final class ServiceScenario: @unchecked Sendable {
    enum Fault: UInt64, CaseIterable {
      case powerLoss, agentKilled, leaderKilled, hostsKilled, isolation, brokenLink, readOnlyDisk, silentDisk
      case silentEtcd, overload, slowMachine

      /// The longest time without a commit or without an answer, or nil if fewer than two machines are healthy.
      var pauseMax: UInt64? {
        switch self {
        case .powerLoss, .agentKilled, .leaderKilled, .hostsKilled, .isolation, .readOnlyDisk: 25_000
        case .brokenLink, .silentDisk, .slowMachine: 35_000
        case .silentEtcd, .overload: nil
        }
      }
    }
    private struct Ended: Error {}

    let world: ServiceWorld
    let users: SimulatedUsers

    private init(_ world: ServiceWorld) { (self.world, users) = (world, SimulatedUsers(world)) }

    /// Runs one seed, whose remainder selects the first fault; blocks.
    static func run(seed: UInt64, bug: ServiceBug? = nil) throws -> (violation: String?, trace: [String]) {
      try run(seed: seed, bug: bug) { try $0.run(first: Fault.allCases[Int(seed % UInt64(Fault.allCases.count))]) }
    }
    static func run(seed: UInt64, bug: ServiceBug?, _ body: @escaping @Sendable (ServiceScenario) throws -> Void) throws
      -> (violation: String?, trace: [String])
    {
      let world = try ServiceWorld(seed: seed, bug: bug)
      let (scenario, process) = (ServiceScenario(world), SimulatedProcess(on: nil, world))
      process.startThread("scenario") {
        do { try body(scenario) } catch { world.fail("\(error)") }
        for event in world.violation == nil ? [] : scenario.users.leader?.supervisor?.log.events(since: 0) ?? [] {
          world.note("event at \(event.time / 1_000_000 % 1_000_000_000): \(event.source): \(event.message)")
        }
        process.end()
      }
      world.scheduler.run { !process.isAlive }
      world.end()
      return (world.violation, world.trace)
    }

    func any<Value>(_ values: [Value]) -> Value { values[world.chance.index(values.count)] }
    func step() throws {
      platform.sleep(milliseconds: 250)
      users.step()
      if world.violation != nil { throw Ended() }
    }
    func expect(_ failure: @autoclosure () -> String, within time: UInt64, _ isMet: () -> Bool) throws {
      let deadline = world.now + time
      while !isMet() {
        if world.now > deadline { world.fail(failure()) }
        try step()
      }
    }

    /// Starts the machines, and creates the clusters `single`, `pair` and `paused`.
    func begin() throws {
      for machine in world.machines { machine.startAgent() }
      let zones = ["a", "b", "c"]
      let unused = any(zones)
      let clusters = [("single", [any(zones)]), ("pair", zones.filter { $0 != unused }), ("paused", [any(zones)])]
      for (name, zones) in clusters {
        try expect("no answer at the start", within: 20_000) {
          users.create(name, zones: zones, pauses: name == "paused")
        }
      }
      users.start()
      try awaitQuiet()
    }
    private func run(first: Fault) throws {
      try begin()
      for (number, fault) in [first, any(Fault.allCases)].enumerated() {
        let clone = "clone\(number)"
        try expect("no answer", within: 1000) { users.create(clone, zones: [any(["a", "b", "c"])], from: "single") }
        if number == 1 { try expect("no answer", within: 1000) { users.delete("clone0") } }
        users.isChanging = true
        for _ in 0..<world.chance.below(16) { try step() }
        try endure(fault)
        try awaitQuiet()
      }
    }

    func writer(of cluster: String) -> SimulatedHost? {
      world.hosts.first { $0.network.prefix == cluster && $0.commits }
    }

    func endure(_ fault: Fault) throws {
      let leading = users.leader?.machine ?? world.machines[0]
      let drawn = any(world.machines + [leading])
      let victim = fault == .overload ? writer(of: "single")?.machine ?? drawn : drawn
      users.entrance = any(world.machines.filter { $0 !== victim })
      let third = any(world.machines.filter { $0 !== victim && $0 !== users.entrance })
      let before = ["single", "pair"].map { (name: $0, host: writer(of: $0), epoch: writer(of: $0)?.epoch ?? 0) }
      users.lastAnswer = world.now
      users.lastCommits = ["single": world.now, "pair": world.now]
      world.destination = any([.working, .working, .failing, .silent])
      world.note("FAULT \(fault) of \(victim.name), users on \(users.entrance.name), destination \(world.destination)")
      inject(fault, into: victim, and: third)

      let (began, resumeStep) = (world.now, world.chance.below(40))
      var checkStep: UInt64 = 120
      for number in 0..<UInt64(180) {
        if number == resumeStep { users.lastCommits["paused"] = world.now }
        try step()
        checkPauses(during: fault)
        // A slow leader can step down at any time, and its successor needs a few seconds to examine the machines.
        if number == 120, status == nil { checkStep = 160 }
        if number == checkStep { checkReports(of: fault, on: victim, and: third) }
      }

      world.note("END of the fault after \(world.now - began) ms")
      (world.cuts, world.destination, world.isEtcdSilent) = ([], .working, false)
      for machine in world.machines {
        (machine.disk, machine.load) = (.working, 0)
        machine.startAgent()
      }
      let ended = world.now
      try expect("no commit after \(fault)", within: 30_000) { users.lastCommits.values.allSatisfy { $0 > ended } }
      try expect("no answer after \(fault)", within: 30_000) { users.lastAnswer > ended }
      (users.isChanging, users.lastCommits) = (false, [:])
      for (name, host, epoch) in before {
        let starts =
          (users.catalog.cluster(id: name)?.placement.flatMap { world.volumes[$0.volume] }?.epoch ?? 0) - epoch
        // A host cannot tell an overloaded or unreachable writer from a dead one, so a reader may replace it.
        let allowed =
          switch fault {
          case .leaderKilled, .silentEtcd: 0
          case .overload: name == "pair" ? Int.max : 0
          case .brokenLink: name == "pair" ? 1 : 0
          default: host?.machine === victim ? 2 : 0
          }
        if starts > allowed {
          world.fail("needless restart: \(name) has started \(starts) writers because of \(fault)")
        }
      }
    }

    private func inject(_ fault: Fault, into victim: SimulatedMachine, and third: SimulatedMachine) {
      switch fault {
      case .powerLoss: victim.losePower()
      case .agentKilled: victim.killAgent()
      case .leaderKilled: users.leader?.end()
      case .hostsKilled: for host in world.hosts where host.machine === victim { host.exit(isKilled: true) }
      case .isolation: world.cuts = [[victim.name, third.name], [victim.name, users.entrance.name]]
      case .brokenLink: world.cuts = [[victim.name, third.name]]
      case .readOnlyDisk:
        victim.disk = .failing
        if world.chance.chance(1, in: 2) { users.leader?.end() }
      case .silentDisk: victim.disk = .silent
      case .slowMachine: (victim.load, world.priority) = (world.chance.within(3000...20_000), 1)
      case .silentEtcd: world.isEtcdSilent = true
      case .overload:
        for machine in world.machines {
          machine.load = world.chance.within(machine === victim ? 6000...10_000 : 2000...3000)
        }
        world.priority = any([1, 8])
      }
    }

    private func checkPauses(during fault: Fault) {
      for name in ["single", "pair"] where fault == .silentEtcd && users.lastCommits[name] != world.now {
        world.fail("no commit: \(name) needs etcd")
      }
      guard let limit = fault.pauseMax else { return }
      if world.now > users.lastAnswer + limit { world.fail("no answer for \(limit) ms during \(fault)") }
      if let name = users.lastCommits.filter({ world.now > $0.value + limit }).keys.min() {
        world.fail("no commit: \(name) has had none for \(limit) ms during \(fault)")
      }
    }

    /// What `borealis machine list` shows.
    var status: ServiceStatus? { users.leader?.supervisor?.driver?.status(of: users.catalog) }

    private func checkReports(of fault: Fault, on victim: SimulatedMachine, and third: SimulatedMachine) {
      guard fault.pauseMax != nil else { return }
      // No fault may appear as a difference, as a delayed report could for a clock.
      if let wrong = machineFindings?.first(where: { $0.reason == HealthCheck.machineDiffers.reason }) {
        world.fail("wrong report: \(wrong.message) during \(fault)")
      }
      let expected =
        fault == .leaderKilled || fault == .hostsKilled
        ? [] : [victim.name] + (fault == .brokenLink ? [third.name] : [])
      let reported = status?.machines.filter { !$0.problems.isEmpty }
      guard reported?.map(\.record.name).sorted() != expected.sorted() else { return }
      world.fail("wrong report: \(reported?.flatMap(\.problems) ?? ["none"]) during \(fault) of \(victim.name)")
    }

    /// Returns what keeps the service from being in the requested state.
    var unfinishedWork: String? {
      guard let supervisor = users.leader?.supervisor, let status else { return "there is no leader" }
      let catalog = supervisor.store.current
      guard catalog.cluster(id: "paused")?.placement?.activity == .stopped else { return "a cluster does not pause" }
      if let problem = status.machines.flatMap(\.problems).first ?? status.degraded.first {
        return "reported: \(problem)"
      }
      for cluster in catalog.clusters {
        let state = supervisor.state(of: cluster, in: catalog)
        let statuses = [state.status] + state.instances.map(\.status)
        if statuses.contains(where: { $0 != .available }) { return "\(cluster.id) is \(statuses.map(\.rawValue))" }
        if cluster.id != "paused", writer(of: cluster.id) == nil { return "\(cluster.id) has no writer" }
      }
      let scaled = catalog.clusters.count { $0.readerScaling != nil }
      guard world.hosts.count == catalog.clusters.flatMap(\.instances).count + scaled - 1 else {
        return "a host is missing or left over"
      }
      guard world.etcd.count == catalog.clusters.count + 1 else { return "a key is left over in etcd" }
      let volumes = catalog.clusters.compactMap(\.placement?.volume).sorted()
      return world.machines.allSatisfy { Files.names(in: $0.directory + "/volumes") == volumes }
        ? nil : "a volume is left over"
    }
    /// Waits until all requests are complete, and nothing has happened for five seconds.
    func awaitQuiet() throws {
      var last = (changes: 0, since: world.now)
      try expect("not quiet: \(unfinishedWork ?? "the service keeps changing")", within: 150_000) {
        let changes = world.trace.count + Int(users.catalog.revision ?? 0)
        if changes != last.changes { last = (changes, world.now) }
        return world.now >= last.since + 5000 && unfinishedWork == nil
      }
      checkPromises()
    }
  }
#endif
