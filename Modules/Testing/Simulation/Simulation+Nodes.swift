import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode
import BorealisWire

// Simulates the processes and disks of storage nodes, and performs their I/O jobs.
extension Simulation {
  var nodeTickInterval: UInt64 { 10_000_000 * pace }

  /// Creates the nodes of each zone, at least as many as the replication policy needs, and then the spares.
  func makeFleet() {
    zones = (0..<options.policy.zones).map { ZoneID(UInt8($0)) }
    for zone in zones {
      let needed = options.policy.slots.count { $0.zone == Int(zone.value) }
      for _ in 0..<max(needed, options.nodesPerZone) {
        topology.append(NodePlacement(node: addNode(in: zone), zone: zone))
      }
    }
    for i in 0..<options.spares { _ = addNode(in: zones[i % zones.count]) }
    // The repair planner can use only the nodes of the topology.
    if options.world != nil { topology = nodes.map { NodePlacement(node: $0.id, zone: $0.zone) } }
  }

  /// Adds a node with an empty disk.
  func addNode(in zone: ZoneID) -> NodeID {
    let id = NodeID(UInt32(nodes.count + 1))
    nodes.append(SimulatedNode(id: id, zone: zone, disk: SimulatedDisk(seed: diskChance.next(), medium: makeMedium())))
    fleet.add()
    prepareForDiskFaults(nodes[nodes.count - 1])
    return id
  }

  func nodeConfiguration() -> StorageNodeConfiguration {
    var configuration = StorageNodeConfiguration()
    configuration.pageSize = options.pageSize
    configuration.chunkSize = options.chunkBytes
    // A node reserves an eighth of its log for repair. The limit is chosen so that this eighth can hold all records
    // that a writer has in flight, which a recovery may have to copy to the node.
    configuration.logLimit = max(UInt64(options.chunkBytes) * 24, 512 << 10)
    if options.hotChanges > 0 {
      // These runs change one page many times while a read point stays open, to test versions ahead of read points. The
      // open read point keeps nodes from discarding records, so they need a larger log.
      configuration.logLimit *= 8
      configuration.changesPerVersion = 16
    }
    // Memory for the indexes of only about three chunks forces nodes to coalesce even while they are busy.
    configuration.indexMemory = options.chunkBytes * 2
    configuration.stagedLimit = 256 << 10
    configuration.gossipInterval = 25_000_000 * pace
    configuration.pullDelay = 8_000_000
    configuration.requestTimeout = 40_000_000
    configuration.openingPause = 20_000_000
    configuration.baselinePages = options.baselinePages
    configuration.baselineHold = 500_000_000
    if options.world?.retainsLostZones != true { configuration.lostZoneRetention = 300_000_000 }
    configuration.scrubInterval = 50_000_000 * pace
    // The scrubber saves its progress every thousandth of this period, which is often enough to occur in a short run.
    configuration.scrubPeriod = 600_000_000_000 * pace
    configuration.diskRetryInterval = 40_000_000
    configuration.plantedBug = options.plantedBug
    // One run in eight writes page versions without packs, as a node with a nearly full disk does.
    configuration.packsPages = options.world?.packsPages ?? (options.seed % 8 != 7)
    // In the other runs, pacing would change the course of the stored seeds.
    let isPaced: Bool = options.hasSustainedLoads && options.seed > 1_000_000
    configuration.limits.activeReadsPerSecond = isPaced ? 1 : .max
    if options.hasSustainedLoads {
      (configuration.sustainedBytes, configuration.loadPause) = (options.chunkBytes, 50_000_000)
      configuration.indexMemory *= 2
      if isPaced, options.seed % 2 == 1 { configuration.limits.largeVolumeLogs = 0 }
    }
    // The additional reads would change the course of the stored seeds.
    configuration.scrubsFiles = options.world != nil
    if options.world?.hasProductionSettings == false {
      var chance: DeterministicGenerator = options.draws("node limits")
      configuration.drawLimits(using: &chance)
    }
    return configuration
  }

  /// Starts a node's process: it recovers from its disk.
  func startNode(_ i: Int) {
    let node = nodes[i]
    guard !node.isUp, !node.isLost, !node.isHeldDown, !node.isKeptDown else { return }
    node.incarnation += 1
    let failures: Int = node.disk.device.transientFailures
    let hadJournalDamage: Bool = node.disk.device.damage.contains { $0.key.file.isJournal && $0.value != .stored }
    do throws(StorageBackendError) {
      try node.disk.open()
      var machine = try withStartErrors(of: node) { () throws(StorageBackendError) in
        try StorageNode(
          id: node.id, volume: volume, backend: node.disk.device, configuration: nodeConfiguration(), now: now)
      }
      machine.handOutReads()
      // With `keepsLostCommits`, a node reports acknowledged commits that a recovery has voided, which fails the run. A
      // planted bug must be detected by its intended checker instead, so the report is disabled unless the bug is in
      // the report itself.
      machine.keepsLostCommits = [nil, .reportUnacknowledgedTail, .exportStopsAtDamagedLog].contains(options.plantedBug)
      // In a quarter of the runs, half of the node processes behave as if they ran at an older format level, at which a
      // page copy transfers all pages instead of only those that differ.
      machine.comparesPages = options.seed % 4 != 3 || (i + Int(node.incarnation / 2)) % 2 == 0
      if let world = options.world { machine.comparesPages = world.comparesPages(start: i + Int(node.incarnation / 2)) }
      node.process = NodeProcess(machine)
    } catch {
      node.disk.close()
      node.startFailures += 1
      story.note(now, "\(node.id) does not start: \(error)")
      if node.disk.device.transientFailures == failures { damagePreventsStart(i, error) }
      queue.push(.nodeStart(i), at: now.advanced(byMilliseconds: 100))
      return
    }
    if node.incarnation == 1, i < options.fullDisksAtStart {
      node.disk.setFull(true)
      queue.push(.heal(.disk(i)), at: now.advanced(byMilliseconds: 200))
    }
    digest.event(now.nanoseconds, 100, UInt64(i), UInt64(node.incarnation))
    story.note(now, "\(node.id) in zone \(node.zone) is up, start \(node.incarnation)")
    checkDamagedStart(of: node, hadJournalDamage: hadJournalDamage)
    for group in fleet[node.id].segments.indices {
      let id = ProtectionGroupID(UInt32(group))
      guard let status = node.process?.machine.status(of: id), !awaitsIndex(node, id, status) else { continue }
      monotony.restarted(node.id, id, status, fleet: fleet, &verdicts)
    }
    checkSegments(node)
    queue.push(
      .nodeTick(i, incarnation: node.incarnation),
      at: now.advanced(byNanoseconds: diskChance.within(1_000_000...nodeTickInterval)))
    pump(i)
  }

  /// Ends a node's process.
  ///
  /// A power loss drops or tears unsynced sectors at random, including those written by an earlier process.
  func crashNode(_ i: Int, powerLoss: Bool, restartAfter delay: UInt64?) {
    let node = nodes[i]
    guard node.isUp else {
      guard powerLoss else { return }
      let lost = node.disk.crash(powerLoss: true)
      return digest.event(now.nanoseconds, 103, UInt64(i), UInt64(lost))
    }
    node.process = nil
    node.incarnation += 1
    node.lanes = [SimulatedNode.Lane(), SimulatedNode.Lane()]
    let lost = node.disk.crash(powerLoss: powerLoss)
    counts.nodeCrashes += 1
    digest.event(now.nanoseconds, 101, UInt64(i), UInt64(lost))
    story.note(now, "\(node.id) crashes\(powerLoss ? ", \(lost) unsynced sectors are lost" : "")")
    if let delay { queue.push(.nodeStart(i), at: now.advanced(byNanoseconds: delay)) }
  }

  func tickNode(_ i: Int, _ incarnation: UInt32) {
    let node = nodes[i]
    guard let process = node.process, node.incarnation == incarnation else { return }
    process.machine.wallClockSeconds = UInt32(1 + now.nanoseconds / 1_000_000_000)
    // Like the production driver, skip the ticks of an idle state machine.
    if now >= process.machine.restsUntil ?? now { process.machine.tick(now: now, into: &outgoing) }
    // After a rollback, a node other than the witness can have received the lost commits by gossip.
    if let lost = process.machine.unsavedLostCommits, diskFaults.rollback?.step ?? .committing == .committing {
      verdicts.report(.machine, "\(node.id) reports lost commits after LSN \(lost.after), but no disk was rolled back")
    }
    checkSegments(node)
    route(&outgoing, from: node.peer)
    checkNode(node)
    queue.push(.nodeTick(i, incarnation: incarnation), at: now.advanced(byNanoseconds: nodeTickInterval))
    pump(i)
  }

  func deliver(_ bytes: [UInt8], _ envelope: Envelope, toNode i: Int) {
    guard i < nodes.count, let process = nodes[i].process else { return }
    let node = nodes[i]
    let promised = fleet[node.id].reportedEpoch
    let isStale = envelope.kind == MessageKind.append && envelope.volumeEpoch < promised
    let hadLogWork = isStale && process.machine.hasLogWork
    watchingWork(of: node, for: envelope) { process.machine.receive(bytes, now: now, into: &outgoing) }
    if isStale, !hadLogWork, process.machine.hasLogWork {
      fencing.took(envelope.volumeEpoch, promised: promised, by: node.id, &verdicts)
    }
    route(&outgoing, from: node.peer)
    checkNode(node)
    pump(i)
  }

  /// Calls `body`, in which a node handles a message, and checks how many records the node applies for a page read.
  ///
  /// The check runs only in the stage of the liveness phase that reads pages directly from the nodes.
  private func watchingWork(of node: SimulatedNode, for envelope: Envelope, _ body: () -> Void) {
    guard envelope.kind == MessageKind.readPage, liveness.stage == .probing, let process = node.process else {
      return body()
    }
    let (applied, damaged) = (process.machine.statistics.recordsApplied, process.machine.damagedVersionsRead)
    body()
    // The read that discovers an injected bit flip in a version has to start from an older version and apply more
    // records, so its cost is not checked.
    if fleet[node.id].hasRot, process.machine.damagedVersionsRead > damaged { return }
    segmentReads.worked(
      node.id, records: process.machine.statistics.recordsApplied - applied,
      changesPerVersion: nodeConfiguration().changesPerVersion, &verdicts)
  }

  /// Starts the next job of each idle lane, and all read jobs.
  func pump(_ i: Int) {
    let node = nodes[i]
    for lane in StorageLane.allCases {
      guard let process = node.process, node.lanes[Int(lane.rawValue)].job == nil else { continue }
      let hasWork = lane == .log ? process.machine.hasLogWork : process.machine.hasBackgroundWork
      guard hasWork, let job = process.machine.nextJob(lane, now: now) else { continue }
      node.lanes[Int(lane.rawValue)] = SimulatedNode.Lane(job: job, next: 0, isDue: false)
      proceed(i, lane)
    }
    while let job = node.process?.machine.nextRead() { begin(job, i) }
  }

  /// Starts a read job, which sees the disk as of either its start or its end.
  ///
  /// With `slowDisk`, some jobs fail, and some take so long that the node frees and reuses the space that they read.
  private func begin(_ started: ReadJob, _ i: Int) {
    let node = nodes[i]
    var job = started
    var time = diskChance.within(5_000...100_000) * node.slowness
    if phase == .safety, options.faults.contains(.slowDisk) {
      if diskChance.chance(1, in: 8) { time += diskChance.within(1_000_000...80_000_000) }
      if diskChance.chance(1, in: 64) { job.fail(with: StorageBackendError(.injected, operation: "read", file: nil)) }
    }
    if diskChance.chance(1, in: 2) { job.read(from: node.disk.device) }
    queue.push(.read(i, incarnation: node.incarnation, job), at: now.advanced(byNanoseconds: time))
  }

  func readDue(_ i: Int, _ incarnation: UInt32, _ due: ReadJob) {
    let node = nodes[i]
    guard let process = node.process, node.incarnation == incarnation else { return }
    digest.event(now.nanoseconds, 104, UInt64(i), due.id)
    var job = due
    job.read(from: node.disk.device)
    let complete = { [self] in process.machine.complete(job, now: now, into: &outgoing) }
    if case .answer(let question) = job.purpose {
      watchingWork(of: node, for: Envelope(question), complete)
    } else {
      complete()
    }
    // A slow read may return old bytes from a disk location that has been reused. The node must not call that damage.
    verdicts.require(
      process.machine.damageCounts.found == 0 || fleet[node.id].hasRot || node.hadTornHeader
        || node.mayHavePlaceholders, .machine,
      "\(node.id) finds damage on a disk that has none")
    // The job may have loaded a chunk's index that the node needed to process received records, so an SCL may have
    // advanced.
    checkSegments(node)
    route(&outgoing, from: node.peer)
    checkNode(node)
    pump(i)
  }

  func storageDue(_ i: Int, _ incarnation: UInt32, _ lane: StorageLane) {
    let node = nodes[i]
    guard node.isUp, node.incarnation == incarnation else { return }
    digest.event(now.nanoseconds, 102, UInt64(i) << 1 | UInt64(lane.rawValue), UInt64(incarnation))
    if options.crashesDuringSyncs, phase == .safety, lane == .log, i < 2, faultChance.chance(1, in: 2) {
      return crashNode(i, powerLoss: faultChance.chance(1, in: 2), restartAfter: 1_000)
    }
    node.lanes[Int(lane.rawValue)].isDue = true
    proceed(i, lane)
  }

  /// Performs the operations of the lane's job until it reaches a sync.
  ///
  /// Writes reach the disk's cache immediately. A sync normally takes effect after its latency, so that a crash in
  /// between leaves the writes unsynced. Some syncs of the log take effect at their start instead, so that they do not
  /// cover the writes made while they run (`SimulatedDisk.beginSync`).
  private func proceed(_ i: Int, _ lane: StorageLane) {
    let node = nodes[i]
    let l = Int(lane.rawValue)
    guard let job = node.lanes[l].job else { return }
    var failure: StorageBackendError?
    while failure == nil, node.lanes[l].next < job.operations.count {
      let operation = job.operations[node.lanes[l].next]
      if case .sync(let file) = operation, !node.lanes[l].isDue {
        node.lanes[l].isSynced = node.disk.beginSync(file)
        let time = diskChance.within(60_000...400_000) * node.slowness
        queue.push(.storage(i, incarnation: node.incarnation, lane), at: now.advanced(byNanoseconds: time))
        return
      }
      let isDone = node.lanes[l].isSynced
      node.lanes[l] = SimulatedNode.Lane(job: job, next: node.lanes[l].next + 1)
      if isDone { continue }
      do throws(StorageBackendError) { try node.disk.device.perform(operation) } catch { failure = error }
    }
    node.lanes[l].job = nil
    guard let process = node.process else { return }
    let tails = lane == .background ? TailChecker(process.machine) : nil
    process.machine.complete(job, error: failure, now: now, into: &outgoing)
    tails?.check(process.machine, fleet: fleet, &verdicts)
    if let failure { story.detail(now, "\(node.id) \(lane): \(failure)") }
    checkSegments(node)
    route(&outgoing, from: node.peer)
    checkNode(node)
    if failure?.code == .inputOutput { restartAfterDiskFailure(i) }
    if failure == nil { damageAfterCompaction(i, job) }
    if lane == .background { damageWhileCoalescing(i) }
    pump(i)
  }

  /// Checks the status of the node's segments against the status that they had earlier in the run.
  private func checkSegments(_ node: SimulatedNode) {
    guard let process = node.process else { return }
    for group in 0..<UInt32(max(1, quorums.groups)) {
      let id = ProtectionGroupID(group)
      let wasReleased = { [self] in quorums.hasReleased(node.id, from: id) }
      if let status = process.machine.status(of: id) {
        if awaitsIndex(node, id, status) { continue }
        monotony.segment(node.id, id, status, fleet: fleet, wasReleased: wasReleased, &verdicts)
        let needsPageSource = process.machine.needsPageSource(id)
        fleet.update(node.id, id) { $0.needsPageSource = needsPageSource }
      } else {
        monotony.absent(node.id, id, wasReleased: wasReleased, fleet: fleet, &verdicts)
      }
    }
  }

  /// Checks the node's internal invariants after one step in 24 on average, because the check costs more than a step.
  private func checkNode(_ node: SimulatedNode) {
    guard let process = node.process, diskChance.chance(1, in: 24) else { return }
    verdicts.report(machine: node.id.description, process.machine.checkInvariants())
  }
}
