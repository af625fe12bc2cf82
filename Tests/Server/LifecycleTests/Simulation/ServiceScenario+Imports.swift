#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisService

  @testable import BorealisLifecycle

  /// The source of an import, and how much of it the cluster's backup and volume have copied.
  final class SimulatedImport {
    let hasSuperuser: Bool
    var isHeld: Bool = false
    private(set) var isAdmitted: Bool = false
    /// How long each of the two copies takes.
    private let duration: UInt64
    private var (archivedSince, detachedSince): (UInt64?, UInt64?)

    init(hasSuperuser: Bool, duration: UInt64) { (self.hasSuperuser, self.duration) = (hasSuperuser, duration) }

    func archive(at now: UInt64) { archivedSince = archivedSince ?? now }
    func isInBackup(at now: UInt64) -> Bool { archivedSince.map { now >= $0 + duration } ?? false }
    func isInVolume(at now: UInt64) -> Bool { detachedSince.map { now >= $0 + duration } ?? false }
    /// Whether the volume has stopped inheriting too early for the backup to copy the source.
    private(set) var lacksCopy: Bool = false

    /// Returns the results of an operation of an import, or nil for any other request.
    func perform(_ name: String, on host: SimulatedHost, at now: UInt64) throws -> [String: String]? {
      let admission: String = Admission.operation(master: "", disables: false).name
      guard [admission, CloneDetachment.operation.name].contains(name) else { return nil }
      guard host.reachableHosts.contains(where: \.commits) else { throw ControlError("the cluster has no writer") }
      guard name == admission else {
        lacksCopy = lacksCopy || !isInBackup(at: now)
        detachedSince = detachedSince ?? now
        return ["inherits": "\(!isInVolume(at: now))"]
      }
      isAdmitted = !hasSuperuser
      return Admission(refusal: hasSuperuser ? "it has a superuser" : nil).results
    }

    /// The backup's part of the status; like a writer that has just started, it sometimes reports no dependency.
    func status(at now: UInt64) -> String {
      let dependency: String = isInBackup(at: now) || now % 5 == 0 ? "" : #", "dependsOn": "the source""#
      let copied: String = detachedSince == nil || isInVolume(at: now) ? "" : #", "copiedBytes": 0"#
      return """
        "backup": {"windowSeconds": 1, "backlogBytes": 0, "gaps": 0, "bytes": 0, "latest": 1\(dependency)\(copied)},
        """
    }
  }

  extension ServiceScenario {
    /// Imports three clusters during a fault: one is moved, one is refused, and one is deleted at a random time.
    static func runImports(seed: UInt64, bug: ServiceBug? = nil) throws -> (violation: String?, trace: [String]) {
      try run(seed: seed, bug: bug) { try $0.runImports(Fault.allCases[Int(seed % UInt64(Fault.allCases.count))]) }
    }

    private func runImports(_ fault: Fault) throws {
      try begin()
      platform.startThread("imports") { [self] in
        while !world.isOver {
          checkImports()
          platform.sleep(milliseconds: 100)
        }
      }
      platform.startThread("backup maintenance") { [self] in maintainBackups() }
      for name in ["moved", "refused", "deleted"] { try beginImport(name) }
      for _ in 0..<world.chance.below(40) { try step() }
      if world.chance.chance(1, in: 2) { try expect("no answer", within: 20_000) { users.delete("deleted") } }
      users.isChanging = true
      try endure(fault)
      try expect("no answer", within: 30_000) { users.delete("deleted") }
      try expect("no refusal", within: 150_000) { users.catalog.cluster(id: "refused")?.failure != nil }
      try expect("left hold: the refused import keeps it", within: 60_000) { world.imports["refused"]?.isHeld == false }
      try expect("no answer", within: 30_000) { users.request { $0.discardImport(of: "refused") } }
      try expect("the import does not end", within: 150_000) {
        users.leader?.supervisor?.progress(ofImport: "moved")?.stage == .complete
      }
      try awaitQuiet()
      try expect("left hold: an import keeps it", within: 60_000) {
        users.catalog.importHolds == nil && !world.imports.values.contains(where: \.isHeld)
      }
    }

    private func beginImport(_ name: String) throws {
      world.imports[name] = SimulatedImport(hasSuperuser: name == "refused", duration: world.chance.within(500...8000))
      let record: ClusterRecord = users.record(name, zones: [any(["a", "b", "c"])])
      let source = ForeignBackup(location: "/elsewhere", history: name, lsn: 1)
      try expect("no answer", within: 20_000) {
        users.request { catalog in
          var cluster: ClusterRecord = record
          if catalog.cluster(id: name) == nil { catalog.add(&cluster, importing: source, disablesSuperusers: false) }
        }
      }
    }

    /// Runs the part of the backup maintenance that concerns imports in each leader.
    private func maintainBackups() {
      var last: SimulatedProcess?
      while !world.isOver {
        platform.sleep(milliseconds: 500)
        guard let leader = users.leader, leader !== last, let supervisor = leader.supervisor else { continue }
        last = leader
        leader.startThread("backups") {
          while !supervisor.isStopped, leader.isAlive {
            _ = BackupMaintenance(supervisor: supervisor).releaseImportHolds()
            platform.sleep(milliseconds: 1000)
          }
        }
      }
    }

    private func checkImports() {
      for cluster in users.catalog.clusters where cluster.phase == .created && cluster.deletion == nil {
        guard let source = world.imports[cluster.id], cluster.id != "deleted" else { continue }
        if !source.isAdmitted { world.fail("unchecked roles: \(cluster.id) takes clients") }
        let isNeeded: Bool = source.lacksCopy || !source.isInVolume(at: world.now)
        if isNeeded, !source.isHeld || cluster.pendingImport == nil {
          world.fail("lost source: \(cluster.id) still needs it")
        }
      }
    }
  }
#endif
