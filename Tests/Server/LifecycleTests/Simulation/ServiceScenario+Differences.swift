#if Router && Etcd
  import Borealis
  import BorealisEncryption
  import BorealisService
  import BorealisSystem

  @testable import BorealisLifecycle

  // Lets machines differ in two ways in turn, loses a machine during each, and checks the reports and the placement.
  extension ServiceScenario {
    enum Difference: UInt64, CaseIterable {
      case missingShare, clockAhead, missingEngine, brokenServer, otherKey, otherOption, expiringCertificate
      case clockBehind, allClocks, noShareAnywhere, commonJump

      /// A part of the finding's message, or nil if a comparison of the machines cannot find the difference.
      var words: String? {
        switch self {
        case .missingShare, .noShareAnywhere: "does not see the service's backup destination"
        case .clockAhead, .clockBehind, .allClocks: "has a clock that is"
        case .missingEngine: "lacks PostgreSQL 15"
        case .otherKey: "has another key"
        case .otherOption: "another value of the option --replace-after"
        case .expiringCertificate: "has a certificate bundle that expires"
        case .brokenServer, .commonJump: nil
        }
      }
      var affectsAll: Bool { self == .allClocks || self == .noShareAnywhere }
      var movesLeader: Bool { [.missingShare, .clockAhead, .clockBehind].contains(self) }
    }
    private static let day: Int64 = 86_400_000

    /// Runs one seed, whose remainder selects the first difference; blocks.
    static func runDifferences(seed: UInt64, bug: ServiceBug? = nil) throws -> (violation: String?, trace: [String]) {
      try run(seed: seed, bug: bug) { scenario in
        let key: String = try FileKey.create(at: scenario.world.root + "/key").name
        for machine in scenario.world.machines { machine.options.keys = [LifecycleService.Options.defaultKey: key] }
        try scenario.begin()
        try scenario.retainBackups()
        let all: [Difference] = Difference.allCases
        for difference in [all[Int(seed % UInt64(all.count))], scenario.any(all)] { try scenario.endure(difference) }
      }
    }

    /// Adds the backups of two deleted clusters, and has each leader remove those that have expired.
    private func retainBackups() throws {
      let backups: [RetainedBackup] = [("kept", Self.day), ("expired", 1000)].map { name, time in
        RetainedBackup(
          cluster: name, location: "\(world.root)/backups/\(name)",
          expires: platform.wallClock + UInt64(time) * 1_000_000)
      }
      try expect("no answer", within: 1000) { users.request { $0.retainedBackups = backups } }
      platform.startThread("backup maintenance") { [world] in
        while !world.isOver {
          for leader in world.machines.compactMap(\.leader) {
            guard let supervisor = leader.supervisor else { continue }
            leader.startThread("backups") { _ = BackupMaintenance(supervisor: supervisor).run() }
          }
          platform.sleep(milliseconds: 700)
        }
      }
      try expect("an expired backup stays", within: 10_000) { users.catalog.retainedBackups.count == 1 }
    }

    private func endure(_ difference: Difference) throws {
      let leading: SimulatedMachine = users.leader?.machine ?? world.machines[0]
      let victim: SimulatedMachine = any(world.machines + [leading, writer(of: "single")?.machine ?? leading])
      let others: [SimulatedMachine] = world.machines.filter { $0 !== victim }
      world.note("DIFFERENCE \(difference) of \(victim.name)")
      let (began, leaders, epochs) = (world.now, leaderCount, world.volumes.mapValues(\.epoch))
      users.entrance = any(others)
      users.lastCommits = ["single": world.now, "pair": world.now]
      apply(difference, to: victim, others: others)

      // A key is examined every 20 seconds, and a leader with a wrong clock is replaced meanwhile.
      try pass(until: began + 25_000)
      checkPromises()
      checkFindings(of: difference, on: difference.affectsAll ? world.machines : [victim])
      // A failover to a reader must work whatever its machine lacks for backups.
      if world.chance.chance(1, in: 3) {
        try lose(writer(of: "pair")?.machine, during: difference, of: victim)
      } else {
        try checkSettled(difference, of: victim, leaders: leaders, epochs: epochs)
      }
      try lose(writer(of: "single")?.machine, during: difference, of: victim)

      world.note("END of the difference")
      for machine in world.machines { machine.equipment = Equipment() }
      if difference == .otherOption { restart(victim, replaceAfter: others[0].options.replaceAfter) }
      users.lastCommits = [:]
      try expect("stale finding: \(machineFindings ?? [])", within: 60_000) { machineFindings == [] }
      try awaitQuiet()
      if users.catalog.retainedBackups.isEmpty { world.fail("lost backup: it has expired during \(difference)") }
    }

    private func apply(_ difference: Difference, to victim: SimulatedMachine, others: [SimulatedMachine]) {
      switch difference {
      case .missingShare:
        // The machine is restarted without the share, or loses it while it runs.
        if world.chance.chance(1, in: 3) { victim.losePower() }
        victim.equipment.hasShare = false
        victim.startAgent()
      case .noShareAnywhere: for machine in world.machines { machine.equipment.hasShare = false }
      case .clockAhead: victim.equipment.clockOffset = any([2 * Self.day, 2 * Self.day, 20_000])
      case .clockBehind: victim.equipment.clockOffset = any([-2 * Self.day, -20_000])
      case .allClocks: (victim.equipment.clockOffset, others[0].equipment.clockOffset) = (2 * Self.day, -2 * Self.day)
      case .commonJump: for machine in world.machines { machine.equipment.clockOffset = 2 * Self.day }
      case .missingEngine: victim.equipment.hasEngine = false
      case .brokenServer: victim.equipment.hasBrokenServer = true
      case .otherKey: victim.equipment.hasRightKey = false
      case .otherOption: restart(victim, replaceAfter: .seconds(900))
      case .expiringCertificate: victim.equipment.hasExpiringCertificate = true
      }
    }
    private func restart(_ machine: SimulatedMachine, replaceAfter: Duration) {
      machine.killAgent()
      machine.options.replaceAfter = replaceAfter
      machine.startAgent()
    }
    private var leaderCount: Int { world.trace.count { $0.hasSuffix(" leads") } }
    private func pass(until end: UInt64) throws { while world.now < end { try step() } }

    private func checkFindings(of difference: Difference, on machines: [SimulatedMachine]) {
      guard let words = difference.words else { return }
      let found: [HealthCheck.Finding] = machineFindings ?? []
      let events: [String] = users.leader?.supervisor?.log.events(since: 0).map(\.message) ?? []
      if found.map(\.subject) != machines.map(\.name) || !found.allSatisfy({ $0.message.contains(words) }) {
        world.fail("wrong report: \(found.map(\.message)) during \(difference)")
      } else if !events.contains(where: { $0.contains(words) }) {
        world.fail("wrong report: no event during \(difference)")
      }
    }

    /// Checks that the leader and the writers have moved if and only if that helps, and that maintenance is possible.
    private func checkSettled(
      _ difference: Difference, of victim: SimulatedMachine, leaders: Int, epochs: [String: Int]
    )
      throws
    {
      try pass(until: world.now + 60_000)
      checkPromises()
      if difference.movesLeader, users.leader?.machine === victim { world.fail("unfit leader during \(difference)") }
      if leaderCount - leaders > (difference.movesLeader || difference == .otherOption ? 2 : 0) {
        world.fail("needless restart: \(leaderCount - leaders) leaders during \(difference)")
      }
      if difference == .missingShare {
        if ["single", "pair"].contains(where: { writer(of: $0)?.machine.equipment.hasShare != true }) {
          world.fail("stalled backup: a writer stays on \(victim.name)")
        }
      } else if difference != .otherOption, world.volumes.mapValues(\.epoch) != epochs {
        world.fail("needless restart: a writer has moved during \(difference)")
      }
      for machine in world.machines {
        guard case let obstacles = try? status?.condition(of: machine.name).obstacles, obstacles != [] else { continue }
        world.fail("blocked maintenance: \(obstacles ?? []) during \(difference)")
      }
    }

    /// Cuts the power of a machine until all clusters have committed without it.
    private func lose(_ machine: SimulatedMachine?, during difference: Difference, of victim: SimulatedMachine) throws {
      guard let machine else { return world.fail("no commit: there is no writer during \(difference)") }
      let (lost, known, leaders) = (world.now, world.hosts.map(\.number), leaderCount)
      let isAvoided: Bool = [.missingShare, .missingEngine].contains(difference)
      world.note("LOSS of \(machine.name)")
      users.entrance = any(world.machines.filter { $0 !== machine })
      machine.losePower()
      // Without an announcement, or with only two keys to compare, the first attempt may be on the wrong machine.
      let mayFail: Bool = [.brokenServer, .otherKey, .missingEngine].contains(difference)
      try expect("no commit after the loss of \(machine.name) during \(difference)", within: mayFail ? 60_000 : 25_000)
      {
        if isAvoided, world.hosts.contains(where: { $0.machine === victim && !known.contains($0.number) }) {
          world.fail("misplaced instance: it has started on \(victim.name) during \(difference)")
        }
        return users.lastCommits.values.allSatisfy { $0 > lost }
      }
      try pass(until: world.now + 20_000)
      if leaderCount - leaders > 2 { world.fail("needless restart: the two remaining machines take turns in leading") }
      machine.startAgent()
      try expect("not quiet: \(unfinishedWork ?? "")", within: 150_000) { unfinishedWork == nil }
    }
  }
#endif
