import BorealisCore
import BorealisReplicationPolicy
import BorealisVolume
import BorealisWire

// Instances that open the volume for writing.
extension Simulation {
  var instanceTickInterval: UInt64 { 5_000_000 * pace }
  static let readerDeadline: UInt64 = 400_000_000
  static let readTimeout: UInt64 = 1_000_000_000

  /// Starts a writer if none is running or recovering, unless the run has simulated hosts, which start the writers.
  func supervise() {
    isSupervising = false
    let isAlive = writers.contains { !$0.isDead && !$0.isFenced }
    if !isAlive, machines == nil { startWriter() }
  }

  /// Schedules `supervise` after a delay that models failure detection.
  func superviseSoon() {
    guard !isSupervising else { return }
    isSupervising = true
    queue.push(.supervise, at: now.advanced(byNanoseconds: clientChance.within(2_000_000...40_000_000)))
  }

  /// Starts a writer, which requests an epoch from the metadata store.
  @discardableResult
  func startWriter(on host: SimulatedHost? = nil) -> SimulatedWriter {
    let writer = SimulatedWriter(peer: .instance(nextInstance), zone: zones[clientChance.index(zones.count)])
    nextInstance += 1
    writers.append(writer)
    if let host { machines?.adopt(writer, on: host) }
    digest.event(now.nanoseconds, 110, writer.peer.value)
    story.note(now, "\(writer.peer) in zone \(writer.zone) wants to open the volume")
    if options.isBackedUp { isolateArchiver(of: writer) }
    askMetadata(writer)
    queue.push(.instanceTick(writer.peer), at: now.advanced(byNanoseconds: instanceTickInterval))
    return writer
  }

  private func askMetadata(_ writer: SimulatedWriter) {
    if let machines { return machines.askForEpoch(writer) }
    let delay = clientChance.within(200_000...4_000_000)
    queue.push(.metadata(writer.peer, read: metadata.epoch), at: now.advanced(byNanoseconds: delay))
  }

  func metadataAnswers(_ peer: PeerID, read: VolumeEpoch) {
    guard let writer = writers.first(where: { $0.peer == peer }), !writer.isDead else { return }
    var read = read
    if metadata.isCreated, phase == .safety, options.faults.contains(.metadataAmnesia), metadataChance.chance(1, in: 3)
    {
      metadata.forget(UInt32(metadataChance.within(1...3)))
      read = metadata.epoch
      counts.faults += 1
      story.note(now, "the metadata store returns stale state from epoch \(read)")
    }
    if writer.epoch > .zero, metadata.epoch > writer.epoch {
      story.note(now, "\(peer) stops because another writer was given epoch \(metadata.epoch)")
      return end(writer)
    }
    guard let epoch = metadata.advance(from: read, atLeast: writer.lowestEpoch) else {
      story.detail(now, "\(peer) gets no epoch")
      if let machines { return machines.askForEpoch(writer) }
      queue.push(.metadata(peer, read: metadata.epoch), at: now.advanced(byMilliseconds: 20))
      return
    }
    writer.epoch = epoch
    writer.opening = OpeningID(UInt32(metadataChance.within(1...UInt64(UInt32.max))))
    if options.plantedBug == .epochWithoutOpening || writer.speaksFirstVersion { writer.opening = .none }
    digest.event(now.nanoseconds, 111, peer.value, UInt64(epoch.value))
    if metadata.isCreated {
      counts.recoveriesBegun += 1
      story.note(now, "\(peer) got epoch \(epoch) and recovers")
      var machine = VolumeRecovery(
        volume: volume, epoch: epoch, instance: peer, nodes: nodes.map(\.id),
        allocationLimit: options.allocationLimit, rebuild: rebuild(for: writer), opening: writer.opening, now: now)
      machine.plantedBug = options.plantedBug
      machine.voidsUnknownWriters = true
      machine.start(now: now, into: &outgoing)
      writer.recovery = RecoveryProcess(machine)
      writer.recoveryStart = (now, nodes.count)
    } else {
      story.note(now, "\(peer) got epoch \(epoch) and creates the volume")
      do throws(ReplicationPolicyError) {
        let first = try options.policy.firstConfiguration(
          group: ProtectionGroupID(0), over: topology, geometry: 1, proposedBy: epoch)
        var machine = VolumeCreation(
          volume: volume, epoch: epoch, instance: peer, groups: [first], opening: writer.opening, now: now)
        machine.start(now: now, into: &outgoing)
        writer.creation = CreationProcess(machine)
      } catch {
        verdicts.report(.machine, "the policy cannot place the first group: \(error)")
      }
    }
    route(&outgoing, from: peer)
    settleOpening(writer)
  }

  func deliver(_ bytes: [UInt8], toWriter writer: SimulatedWriter) {
    if writer.writer != nil {
      stepWriter(writer) { machine, effects, now in machine.receive(bytes, now: now, into: &effects) }
    } else if let recovery = writer.recovery {
      writer.declaration?.noteResponse(bytes)
      recovery.machine.receive(bytes, now: now, into: &outgoing)
      route(&outgoing, from: writer.peer)
      settleOpening(writer)
    } else if let creation = writer.creation {
      creation.machine.receive(bytes, now: now, into: &outgoing)
      route(&outgoing, from: writer.peer)
      settleOpening(writer)
    }
  }

  /// The current size of the instances' caches, or nil if this run does not resize them.
  ///
  /// To test resizing, it changes every 17 ms in the runs whose `cachePages` is even.
  private var changingCacheBytes: Int? {
    guard options.world?.resizesCaches ?? options.cachePages.isMultiple(of: 2) else { return nil }
    var sizes = DeterministicGenerator(seed: now.nanoseconds / 17_000_000)
    return Int(sizes.within(4...UInt64(max(32, options.cachePages)))) * options.pageSize
  }

  func tickInstance(_ peer: PeerID) {
    if let writer = writers.first(where: { $0.peer == peer }) {
      guard !writer.isDead else { return }
      guard now >= writer.stoppedUntil else { return queue.push(.instanceTick(peer), at: writer.stoppedUntil) }
      if writer.writer != nil {
        stepWriter(writer) { [bytes = changingCacheBytes] machine, effects, now in
          if let bytes { machine.resizeCache(bytes: bytes) }
          _ = machine.trimCache()
          if now >= machine.restsUntil ?? now { machine.tick(now: now, into: &effects) }
        }
        rewritePages(on: writer)
      } else if hasRecoveryTimedOut(writer) {
        story.note(now, "\(peer) abandons recovery, which has timed out")
        return end(writer)
      } else {
        writer.recovery?.machine.tick(now: now, into: &outgoing)
        writer.creation?.machine.tick(now: now, into: &outgoing)
        route(&outgoing, from: peer)
        settleOpening(writer)
      }
    } else if let reader = readers.first(where: { $0.peer == peer }) {
      stepReader(reader) { [bytes = changingCacheBytes] machine, effects, now in
        if let bytes { machine.resizeCache(bytes: bytes) }
        _ = machine.trimCache()
        if now >= machine.restsUntil ?? now { machine.tick(now: now, into: &effects) }
      }
    } else {
      return
    }
    queue.push(.instanceTick(peer), at: now.advanced(byNanoseconds: instanceTickInterval))
  }

  /// Returns whether to abandon a slow recovery because storage nodes were added after it began.
  ///
  /// A recovery asks only the nodes that existed at its start, but the previous writer can still place a group on a
  /// newer one. In production, `Volume.open` then times out, and the next attempt asks all nodes. No other current
  /// recovery times out here, because a second attempt could hide a protocol bug that stalls the first one.
  private func hasRecoveryTimedOut(_ writer: SimulatedWriter) -> Bool {
    guard writer.recovery != nil, phase == .liveness, machines == nil else { return false }
    let start = writer.recoveryStart
    // A superseded recovery cannot learn of its successor if all nodes from which it awaits a response are lost.
    if options.world != nil, oracle.isReplaced(writer.epoch), now.nanoseconds(since: liveness.stageSince) > 500_000_000
    {
      return true
    }
    return start.nodeCount < nodes.count && now.nanoseconds(since: start.time) > options.livenessTime / 2
  }

  /// Handles the success or failure of a recovery or volume creation, if it has finished.
  private func settleOpening(_ writer: SimulatedWriter) {
    if options.world != nil, let recovery = writer.recovery {
      verdicts.report(machine: writer.peer.description, recovery.machine.checkInvariants())
    }
    if writer.declaration != nil { continueDeclaration(by: writer) }
    let outcome = writer.recovery?.machine.outcome ?? writer.creation?.machine.outcome
    if let failure = writer.recovery?.machine.failure ?? writer.creation?.machine.failure {
      let named = writer.recovery?.machine.refusedFor ?? writer.creation?.machine.refusedFor
      guard let named, metadata.epoch <= writer.epoch else {
        story.note(now, "\(writer.peer) abandons recovery: \(failure)")
        return end(writer)
      }
      // The nodes have refused the epoch, although the metadata store has issued no higher one. The store must have
      // forgotten an epoch that it issued earlier, so retry with a higher one, as `Volume.open` does.
      story.note(now, "\(writer.peer) needs another epoch: \(failure)")
      writer.lowestEpoch = max(named, writer.epoch).next
      writer.recovery = nil
      writer.creation = nil
      return askMetadata(writer)
    }
    guard let opened = outcome else { return }
    if writer.recovery != nil { counts.recoveries += 1 }
    digest.event(now.nanoseconds, 112, writer.peer.value, opened.vdl.value)
    story.note(
      now,
      "\(writer.peer) opens the volume at epoch \(opened.epoch): VDL \(opened.vdl), first LSN \(opened.nextLSN), void "
        + "\(opened.truncation.ranges.suffix(3)), "
        + opened.groups.map { "\($0.configuration.group) tail \($0.tail)" }.joined(separator: ", "))
    metadata.isCreated = true
    verdicts.require(
      opened.epoch == writer.epoch, .machine, "\(writer.peer) won epoch \(writer.epoch) and opens at \(opened.epoch)")
    for group in opened.groups { seen(group.configuration) }
    ledger.decide(opened.truncation)
    fencing.opened(opened, fleet: fleet, &verdicts)
    durability.opened(opened, oracle: oracle, fleet: fleet, &verdicts)
    if options.world != nil {
      proofs.opened(opened, ignoring: writer.declaredBefore, among: quorums.configurations, fleet: fleet, &verdicts)
    }
    if writer.declaration != nil { return finishDeclaration(by: writer) }
    writer.recovery = nil
    writer.creation = nil
    writer.base = opened.vdl
    openDatabase(on: writer)
    writer.firstLSN = opened.nextLSN
    writer.nextLSN = opened.nextLSN
    writer.vdl = opened.vdl
    writer.writer = WriterProcess(
      VolumeWriter(
        opened: opened, configuration: writerConfiguration(), instance: writer.peer, now: now,
        surviving: survivingCache(at: opened.epoch)))
    stepWriter(writer) { machine, effects, now in machine.start(now: now, into: &effects) }
    if options.isBackedUp { beginBackupAndInheritance(on: writer) }
  }

  /// Sometimes takes the page cache of an earlier writer, so that the new writer at `epoch` starts with it.
  ///
  /// The earlier writer need not be the immediate predecessor, and may still be running.
  private func survivingCache(at epoch: VolumeEpoch) -> SurvivingCache? {
    guard clientChance.chance(1, in: 2) else { return nil }
    var cache: SurvivingCache?
    if let running = writers.first(where: { $0.isOpen && $0.epoch < epoch }) {
      stepWriter(running) { machine, effects, _ in cache = machine.surrenderCache(to: epoch, into: &effects) }
    } else if let former = formerWriter {
      var effects = VolumeEffects()
      cache = former.machine.surrenderCache(to: epoch, into: &effects)
      formerWriter = nil
    }
    return cache
  }

  private func writerConfiguration() -> VolumeWriterConfiguration {
    var c = VolumeWriterConfiguration()
    c.rotatesZones = options.rotatesZones
    c.holdsForWoken = options.holdsForWoken
    c.compressesImages = options.compressesImages
    c.logsCopyDeltas = options.logsCopyDeltas
    c.deltasPerImage = options.deltasPerImage
    c.pageSize = options.pageSize
    c.extentPages = options.extentPages
    c.firstExtentPages = options.firstExtentPages
    c.groupPages = options.groupPages
    c.cacheBytes = options.cachePages * options.pageSize
    c.allocationLimit = options.allocationLimit
    c.batchBytesMax = 4 << 10
    c.bytesInFlightMax = 32 << 10
    c.resendAfter = 30_000_000
    c.readTimeout = Self.readTimeout
    c.readHedgeAfter = 10_000_000
    c.heartbeatInterval = 20_000_000 * pace
    c.readerDeadline = Self.readerDeadline
    c.policy = options.policy
    c.topology = topology.filter { options.world != nil || !nodes[Int($0.node.value) - 1].isLost }
    c.plantedBug = options.plantedBug
    options.world?.adjust(&c, nodes: nodeConfiguration())
    options.adjustLocalCache(&c.limits)
    return c
  }

  /// Runs one step of a writer and performs its effects.
  func stepWriter(
    _ writer: SimulatedWriter, _ body: (inout VolumeWriter, inout VolumeEffects, Instant) -> Void
  ) {
    guard let process = writer.writer else { return }
    writer.effects.removeAll()
    body(&process.machine, &writer.effects, now)
    settleWriter(writer, process)
  }

  /// Checks a writer after a step, and performs its effects.
  func settleWriter(_ writer: SimulatedWriter, _ process: WriterProcess) {
    let next = process.machine.nextLSN
    if next > writer.nextLSN {
      let last = LSN(next.value - 1)
      allocation.issued(last, vdl: writer.vdl, firstLSN: writer.firstLSN, epoch: writer.epoch, &verdicts)
      fresh.issued(first: writer.nextLSN, last: last, epoch: writer.epoch, &verdicts)
      writer.nextLSN = next
    }
    for message in writer.effects.sends { send(message.bytes, from: writer.peer, to: message.to) }
    let vdl = process.machine.vdl
    monotony.writer(
      epoch: writer.epoch, vdl: vdl, vcl: process.machine.vcl, base: writer.base, ledger: ledger, &verdicts)
    if vdl > writer.vdl {
      writer.vdl = vdl
      digest.event(now.nanoseconds, 113, writer.peer.value, vdl.value)
      durability.advanced(
        epoch: writer.epoch, to: vdl, configurations: process.machine.configurations, ledger: ledger, fleet: fleet,
        &verdicts)
    }
    for id in writer.effects.durable { acknowledge(writer, id) }
    for id in writer.effects.failedWaiters { writer.waiters.removeAll { $0.id == id } }
    for waiter in writer.waiters where waiter.lsn <= vdl {
      verdicts.report(.liveness, "the waiter for \(waiter.lsn) at \(writer.peer) still waits at VDL \(vdl)")
    }
    for read in writer.effects.reads { completeRead(writer, read) }
    for event in writer.effects.events {
      if case .readerExpired(let reader) = event { releaseReadPoints(of: reader) }
      if case .repair = event { counts.membershipChanges += 1 }
      note(event, by: writer.peer)
    }
    if clientChance.chance(1, in: 8) {
      verdicts.report(machine: writer.peer.description, process.machine.checkInvariants())
    }
    if writer.effects.isFenced || process.machine.isFenced, !writer.isFenced {
      writer.isFenced = true
      story.note(now, "\(writer.peer) (epoch \(writer.epoch)) is fenced")
      end(writer)
    }
  }

  func note(_ event: VolumeEvent, by peer: PeerID) {
    switch event {
    case .readerAttached, .attached, .nodeTrouble, .nodeTroubleEnded: story.detail(now, "\(peer): \(event)")
    case .configured(let c):
      proofs.decided(c)
      loseDisksAfterChange()
      story.note(now, "\(peer): \(c.group) is at membership epoch \(c.epoch)")
    case .fenced, .grown, .growthStalled, .readerExpired, .readPointsExpired, .lostStream, .repair, .repairRefused:
      story.note(now, "\(peer): \(event)")
    }
  }

  private func acknowledge(_ writer: SimulatedWriter, _ id: WaiterID) {
    guard let i = writer.waiters.firstIndex(where: { $0.id == id }) else {
      return verdicts.report(.machine, "\(writer.peer) wakes waiter \(id), which is not waiting")
    }
    acknowledge(writer.waiters.remove(at: i).transaction, by: writer)
  }

  /// Records and checks the acknowledgement of a commit.
  func acknowledge(_ transaction: Int, by writer: SimulatedWriter) {
    counts.acknowledged += 1
    oracle.acknowledge(transaction)
    acknowledgeDatabase(transaction, by: writer)
    durability.acknowledged(oracle.transactions[transaction], vdl: writer.vdl, &verdicts)
  }

  /// Stops a writer, for example after a crash, after fencing or after a failed recovery.
  func end(_ writer: SimulatedWriter) {
    guard !writer.isDead else { return }
    writer.isDead = true
    // Sometimes keep a writer that still has cached pages, so that a successor can reuse its cache.
    if let process = writer.writer, process.machine.statistics.cachedPages > 0, clientChance.chance(3, in: 4) {
      formerWriter = process
    }
    writer.writer = nil
    writer.recovery = nil
    writer.creation = nil
    writers.removeAll { $0 === writer }
    superviseSoon()
  }
}
