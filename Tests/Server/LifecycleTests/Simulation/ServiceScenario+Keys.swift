#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisEncryption
  import BorealisSystem

  @testable import BorealisLifecycle

  // Rotates and withdraws keys during faults, discards whatever the service allows, and checks that everything opens.
  extension ServiceScenario {
    enum KeyEvent: UInt64, CaseIterable { case denial, newNamedKey, newDefaultKey, newVersion }

    /// Runs one seed, whose remainder selects the first event; blocks.
    static func runKeys(seed: UInt64, bug: ServiceBug? = nil) throws -> (violation: String?, trace: [String]) {
      try run(seed: seed, bug: bug) { scenario in
        let all: [KeyEvent] = KeyEvent.allCases
        try scenario.beginWithKeys()
        for (number, event) in [all[Int(seed % UInt64(all.count))], scenario.any(all)].enumerated() {
          scenario.world.note("KEYS \(event)")
          if event == .denial { try scenario.deny(number) } else { try scenario.rotate(event, number) }
          try scenario.checkEverythingOpens()
        }
      }
    }

    private func newKey(hasVersions: Bool) throws -> String {
      let key: String = try FileKey.create(at: "\(world.root)/key\(world.newNumber())").name
      if hasVersions { world.keys.versions[key] = 1...1 }
      return key
    }
    private func create(_ name: String, key: String, from source: String? = nil) throws {
      users.keyNames[name] = key
      try expect("no answer", within: 40_000) { users.create(name, zones: [any(["a", "b", "c"])], from: source) }
    }
    private func delete(_ name: String) throws {
      try expect("no answer", within: 40_000) { users.delete(name) }
      try expect("not quiet: \(name) stays", within: 400_000) { users.catalog.cluster(id: name) == nil }
    }

    /// Adds a clone with another key than its source, the backup of a deleted cluster, and a copied snapshot.
    private func beginWithKeys() throws {
      let keys: [String: String] = try ["default": newKey(hasVersions: false), "orders": newKey(hasVersions: true)]
      for machine in world.machines { machine.options.keys = keys }
      users.keyNames = ["single": "orders", "paused": any(["orders", "orders", "default"])]
      try begin()
      try create("copy", key: "default", from: "single")
      try create("gone", key: "orders")
      try awaitQuiet()
      try delete("gone")
      guard let source = users.catalog.cluster(id: "single") else { return world.fail("a cluster is missing") }
      let backup = BackupReference(cluster: "far", location: "\(world.root)/backups/far")
      var snapshot = SnapshotRecord(id: "far", region: source.region, identifier: "far", created: 0, source: source)
      (snapshot.status, snapshot.history, snapshot.primaryBackup) = (.available, "1", backup)
      world.keys.stored[backup.location] = try world.keys.wrap(with: keys["orders"] ?? "")
      try expect("no answer", within: 1000) {
        users.request { [snapshot] catalog in
          catalog.snapshots = [snapshot]
          catalog.retainedBackups.append(RetainedBackup(cluster: "far", location: backup.location, expires: 0))
        }
      }
    }

    // MARK: Rotations

    private func rotate(_ event: KeyEvent, _ number: Int) throws {
      let name: String = event == .newDefaultKey ? "default" : "orders"
      var options: LifecycleService.Options = world.machines[0].options
      let former: String = options.keys[name] ?? ""
      let absent: SimulatedMachine? = world.chance.chance(1, in: 2) ? any(world.machines) : nil
      let (isResumed, epoch) = (world.chance.chance(1, in: 3), pausedEpoch)
      var ticket: UInt64? = world.chance.chance(2, in: 3) ? UInt64(world.newNumber()) : nil
      func pass(_ time: UInt64) throws {
        let end: UInt64 = world.now + time
        while world.now < end {
          try step()
          discardWhatIsAllowed(&ticket)
        }
      }
      func restart(_ machine: SimulatedMachine) {
        machine.killAgent()
        (machine.options.keys, machine.options.otherKeys) = (options.keys, options.otherKeys)
        machine.startAgent()
      }

      if world.chance.chance(1, in: 3) { try create("copy-\(number)", key: name, from: "single") }
      users.entrance = any(world.machines.filter { $0 !== absent })
      absent?.losePower()
      world.destination = any([.working, .working, .failing])
      world.note("without \(absent?.name ?? "none"), destination \(world.destination), resumed \(isResumed)")
      let newest: Int = (world.keys.versions[former]?.upperBound ?? 0) + 1
      if event == .newVersion {
        world.keys.versions[former] = (world.keys.versions[former]?.lowerBound ?? 1)...newest
      } else {
        options.keys[name] = try newKey(hasVersions: name == "orders")
        if name == "default" { options.otherKeys = [former] }
        for machine in any([world.machines, world.machines.reversed()]) where machine !== absent {
          restart(machine)
          try pass(world.chance.below(12_000))
        }
      }
      try pass(world.chance.below(15_000))
      if isResumed { users.lastCommits["paused"] = world.now }
      if world.chance.chance(1, in: 2) { users.leader?.end() }
      try pass(15_000)
      if absent != nil {
        try expect("wrong OK: check does not name the former key", within: 60_000) {
          discardWhatIsAllowed(&ticket)
          return keyFindings?.contains { $0.contains(former) } == true
        }
      }

      world.destination = .working
      if let absent {
        // The machine may return with the former options, which the operator corrects later.
        if world.chance.chance(1, in: 3) {
          absent.startAgent()
          try pass(15_000)
        }
        restart(absent)
      }
      let label: String = event == .newVersion ? "\(former) before version \(newest)" : former
      try expect("not rotated: \(keyFindings ?? [])", within: 300_000) {
        discardWhatIsAllowed(&ticket)
        return users.catalog.releasedKeys?.contains(label) == true && keyFindings == []
      }
      ticket = ticket ?? UInt64(world.newNumber())
      try expect("not rotated: the former key may not be discarded", within: 60_000) {
        discardWhatIsAllowed(&ticket)
        return event == .newVersion
          ? world.keys.versions[former]?.lowerBound == newest : !Files.exists(path(of: former))
      }
      if !isResumed, pausedEpoch != epoch { world.fail("needless restart: the rotation has started a paused cluster") }
    }
    private var pausedEpoch: Int? {
      users.catalog.cluster(id: "paused")?.placement.flatMap { world.volumes[$0.volume] }?.epoch
    }
    private var keyFindings: [String]? {
      users.leader?.supervisor.map { $0.keys.findings(in: $0.store.current).map(\.message) }
    }
    private func path(of key: String) -> String { String(key.dropFirst("file:".count)) }

    /// Asks as `borealis key status` does, and at once discards every key and version that the answer allows.
    private func discardWhatIsAllowed(_ ticket: inout UInt64?) {
      guard let id = ticket, let report = users.leader?.supervisor?.keys.report(for: id) else { return }
      ticket = UInt64(world.newNumber())
      for key in report.keys {
        if key.mayBeDiscarded, Files.exists(path(of: key.key)) {
          world.note("DISCARD \(key.key)")
          Files.removeAll(path(of: key.key))
        } else if let oldest = key.oldestNeededVersion, let known = world.keys.versions[key.key],
          oldest > known.lowerBound
        {
          world.note("DISCARD \(key.key) before version \(oldest)")
          world.keys.versions[key.key] = oldest...known.upperBound
        }
      }
      checkDataKeys()
    }

    // MARK: A withdrawal

    private func deny(_ number: Int) throws {
      let key: String = world.machines[0].options.keys["orders"] ?? ""
      let (doomed, fresh, waiting) = ("doomed\(number)", "fresh\(number)", "copy-\(number)")
      try create(doomed, key: "orders")
      try awaitQuiet()
      world.keys.denied = [key]
      for _ in 0..<40 { try step() }
      // The grace period ends.
      for host in world.hosts where try ClusterFile.load(from: host.directory)?.key == key {
        host.exit(isKilled: false)
      }
      for place in world.keys.revocations.keys.sorted() where world.keys.stored[place]?.keyName == key {
        world.keys.revocations.removeValue(forKey: place)?(KeyProviderError(.denied, key: key, "it is disabled"))
      }

      let victim: SimulatedMachine? = world.chance.chance(1, in: 2) ? users.leader?.machine : nil
      users.entrance = any(world.machines.filter { $0 !== victim })
      users.leader?.end()
      victim?.losePower()
      if world.chance.chance(1, in: 2) { users.lastCommits["paused"] = world.now }
      try awaitCommits(of: ["pair", "copy"], "while another key is denied")
      try create(fresh, key: "default")
      victim?.startAgent()
      try create(waiting, key: "orders", from: "single")
      try awaitCommits(of: [fresh], "while another key is denied")
      try delete(doomed)
      if writer(of: "single") != nil { world.fail("a cluster runs although its key is denied") }
      if machineFindings?.contains(where: { $0.message.contains(key) }) != true {
        world.fail("wrong report: \(machineFindings ?? []) while a key is denied")
      }
      world.note("the key returns")
      world.keys.denied = []
    }

    // MARK: Checks

    private func awaitCommits(of clusters: [String], _ moment: String) throws {
      let began: UInt64 = world.now
      for name in clusters { users.lastCommits[name] = began }
      for name in clusters {
        try expect("no commit: \(name) \(moment)", within: 120_000) { users.lastCommits[name] ?? 0 > began }
      }
    }
    /// Restarts everything with the keys that remain, after the clusters have returned by themselves.
    private func checkEverythingOpens() throws {
      try awaitCommits(of: users.catalog.clusters.map(\.id), "after the change of its key")
      users.lastCommits = [:]
      try awaitQuiet()
      checkDataKeys()
      for machine in world.machines {
        machine.losePower()
        machine.options.otherKeys = []
        machine.startAgent()
      }
      try awaitCommits(of: users.catalog.clusters.map(\.id), "after a restart")
      users.lastCommits = [:]
      try awaitQuiet()
    }
    /// Checks that every volume, host, backup, snapshot and catalog replica can be unwrapped, and every option works.
    private func checkDataKeys() {
      let catalog: Catalog = users.catalog
      var places: [String] = catalog.clusters.map(\.backupLocation) + catalog.retainedBackups.map(\.location)
      for placement in catalog.clusters.compactMap(\.placement) {
        places += placement.machines.map { "\(world.root)/\($0)/volumes/\(placement.volume)" }
        places += placement.hosts.map { "\(world.root)/\($0.machine)/hosts/\($0.name)" }
      }
      for place in places {
        do { try world.keys.open(place) } catch { world.fail("lost data: \(place): \(error)") }
      }
      for machine in world.machines {
        do {
          let files: MachineFiles = try MachineFiles(in: machine.directory, hostsFile: nil)
          var found = StoredKeys()
          try found.add(
            dataKeyFile: files.replica(files.newestReplica ?? "").files["secrets/data-key"], at: "a replica")
          for wrapped in found.wrapped { try world.keys.open(wrapped) }
          for key in machine.options.keys.sortedValues { _ = try world.keys.wrap(with: key) }
        } catch { world.fail("lost data: the catalog on \(machine.name): \(error)") }
      }
    }
  }
#endif
