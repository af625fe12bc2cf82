#if Router && Etcd
  import Borealis
  import BorealisSystem

  @testable import BorealisLifecycle

  // Creates branches during a fault and with wrong clocks, and checks that only the one whose time has come expires.
  extension ServiceScenario {
    private enum Clocks: CaseIterable { case leaderAhead, leaderBehind, allAhead, allDiffer }
    private static let twoDays: Int64 = 2 * 86_400_000
    /// The lifetime of the only branch that may expire.
    private static let shortMilliseconds: UInt64 = 40_000

    /// Runs one seed, whose remainders select the fault and the wrong clocks; blocks.
    static func runBranches(seed: UInt64, bug: ServiceBug? = nil) throws -> (violation: String?, trace: [String]) {
      try run(seed: seed, bug: bug) { scenario in
        try scenario.begin()
        scenario.superviseBranches()
        try scenario.expireBranch(during: Fault.allCases[Int(seed % UInt64(Fault.allCases.count))])
        try scenario.keepBranches(with: Clocks.allCases[Int(seed % UInt64(Clocks.allCases.count))])
      }
    }

    private func expireBranch(during fault: Fault) throws {
      try change("single") { $0.annotations.tags[BranchRecord.tag] = "1s" }
      try createBranch("kept", lifetime: .seconds(30))
      if world.chance.chance(1, in: 2) {
        for name in ["renamed", "kept"] { try change("kept") { $0.identifier = name } }
      } else {
        for isOn in [true, false] { try change("kept") { $0.hasDeletionProtection = isOn } }
      }
      try createBranch("short", lifetime: .milliseconds(Int(Self.shortMilliseconds)))
      users.isChanging = true
      for _ in 0..<world.chance.below(24) { try step() }
      try endure(fault)
      // A new leader counts the time in which it has not led only a day later.
      try expect("an expired branch stays", within: 2 * world.now) { users.catalog.cluster(id: "short") == nil }
      let day: UInt64 = Duration.days(1).nanoseconds
      let backup: RetainedBackup? = users.catalog.retainedBackups.first { $0.cluster == "short" }
      guard let backup, let end = backup.source?.branch?.expires, backup.expires >= end + day else {
        return world.fail("lost backup: that of the expired branch is not kept for a day")
      }
    }

    private func keepBranches(with clocks: Clocks) throws {
      try awaitQuiet()
      if clocks != .leaderBehind { try createBranch("long", lifetime: .seconds(3600)) }
      let leading: SimulatedMachine = users.leader?.machine ?? world.machines[0]
      world.note("CLOCKS \(clocks) while \(leading.name) leads")
      leading.equipment.clockOffset = clocks == .leaderBehind ? -Self.twoDays : Self.twoDays
      for (index, machine) in world.machines.filter({ $0 !== leading }).enumerated() {
        if clocks == .allAhead { machine.equipment.clockOffset = Self.twoDays }
        if clocks == .allDiffer { machine.equipment.clockOffset = Int64(index) * 2 * Self.twoDays }
      }
      if clocks == .leaderBehind { try createBranch("long", lifetime: .seconds(3600)) }
      for _ in 0..<120 { try step() }
      for machine in world.machines { machine.equipment.clockOffset = 0 }
      for _ in 0..<80 { try step() }
      try awaitQuiet()
      if users.catalog.retainedBackups.isEmpty { world.fail("lost backup: it has expired during \(clocks)") }
    }

    private func change(_ name: String, _ body: @escaping @Sendable (inout ClusterRecord) -> Void) throws {
      try expect("no answer", within: 30_000) {
        users.request { catalog in
          catalog.update(cluster: name) { cluster in
            body(&cluster)
            cluster.endLifetimeIfKept()
          }
        }
      }
    }

    private func createBranch(_ name: String, lifetime: Duration) throws {
      let record: ClusterRecord = users.record(name, zones: [any(["a", "b", "c"])], from: "single")
      if name == "short" { world.earliestExpiry = world.now + Self.shortMilliseconds }
      try expect("no answer", within: 30_000) {
        guard let supervisor = users.leader?.supervisor else { return false }
        return users.request { catalog in
          var cluster: ClusterRecord = record
          cluster.becomeBranch(of: "single", expires: supervisor.end(ofLifetime: lifetime))
          if catalog.cluster(id: name) == nil { catalog.clusters.append(cluster) }
        }
      }
    }

    /// Runs the maintenance in each leader, and checks the catalog of each.
    private func superviseBranches() {
      platform.startThread("branches") { [self] in
        while !world.isOver {
          for leader in world.machines.compactMap(\.leader) {
            guard let supervisor = leader.supervisor else { continue }
            checkBranches(in: supervisor.store.current)
            leader.startThread("backups") { _ = BackupMaintenance(supervisor: supervisor).run() }
          }
          platform.sleep(milliseconds: 700)
        }
      }
    }

    private func checkBranches(in catalog: Catalog) {
      let deleted: [String] = catalog.clusters.filter(\.isDeleting).map(\.id) + catalog.retainedBackups.map(\.cluster)
      for name in deleted where name != "short" || world.now < world.earliestExpiry {
        world.fail("lost cluster: \(name) has expired")
      }
      let routed: [String] = catalog.orders()["a"]?.routes.map(\.network) ?? []
      for cluster in catalog.clusters where cluster.isBranch && !world.cleaned.contains(cluster.id) {
        if routed.contains(cluster.network) { world.fail("uncleaned branch: \(cluster.id) takes clients") }
      }
    }
  }
#endif
