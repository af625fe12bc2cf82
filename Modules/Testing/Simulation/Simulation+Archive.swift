import BorealisArchive
import BorealisCore
import BorealisVolume
import BorealisWire

// All writers archive into one sink, which has latency and occasional outages. The archiver, the log file format, the
// restore planning and the garbage collector are production code. This file drives them in place of `LogArchiverHost`.
extension Simulation {
  private static let archiveTickInterval: UInt64 = 10_000_000
  /// The backup's retention period, in nanoseconds.
  static let window: UInt64 = 300_000_000

  private var archiveLimits: ArchiveLimits { options.world?.archiveLimits ?? ArchiveLimits() }
  private var compressesBackup: Bool { options.world?.compressesBackup ?? false }

  /// Starts an archiver run at the end of the backup, or at the VDL if the sink is empty or after a backup gap.
  func beginRun(on writer: SimulatedWriter, isAfterGap: Bool = false) {
    guard let process = writer.writer else { return }
    sink.collectingEpoch = max(sink.collectingEpoch, writer.epoch)
    _ = process.machine.takeDurableBatches()
    process.machine.holdLog(after: writer.vdl)
    let map = sink.map
    var (start, time) = (ArchivePosition(writer.vdl, run: 0), UInt64(0))
    if let head = map.head {
      verdicts.require(!ledger.isVoid(head.lsn), .i23, "the backup ends at \(head.lsn), which is void")
      // The backup is ahead only if a successor has archived. This writer is then fenced, and cannot begin a run.
      guard head.lsn <= writer.vdl else { return writer.archiver = nil }
      if !isAfterGap { (start, time) = (head, map.steps(backFrom: head).first { _ in true }?.layer.lastTime ?? 0) }
    }
    let isIsolated = writer.archiverPeer != nil
    let (run, peer) = (nextInstance, writer.archiverPeer.take() ?? .instance(nextInstance))
    nextInstance += 1
    var machine = LogArchiver(
      after: start, time: time, run: run, truncation: ledger.void,
      envelope: MessageHeader(volume: volume, sender: peer, volumeEpoch: writer.epoch), limits: archiveLimits)
    machine.plantedBug = options.plantedBug
    writer.archiver = SimulatedArchiver(
      peer: peer, run: run, machine: machine, archived: start, isRestorable: map.plan(to: start) != nil)
    if isIsolated || !options.faults.isEmpty && archiveChance.chance(1, in: 4) { writer.archiver?.batchesPerLoss = 1 }
    story.note(now, "\(peer) archives for \(writer.peer) after \(start.lsn)")
  }

  /// Occasionally makes a node miss a writer's recovery and be the only node that the writer's archiver can reach.
  ///
  /// Such a node does not know which of its records are void. This tests that the archiver never archives those
  /// records.
  func isolateArchiver(of writer: SimulatedWriter) {
    let groups = latestConfigurations
    guard phase == .safety, options.faults.contains(.partition), !groups.isEmpty, archiveChance.chance(1, in: 4) else {
      return
    }
    let (node, peer) = (groups[archiveChance.index(groups.count)].members[0].node, PeerID.instance(nextInstance))
    nextInstance += 1
    writer.archiverPeer = peer
    // Older writers stay connected to the node, so that the node receives records that the recovery voids.
    let side = [.node(node), peer] + writers.filter { $0 !== writer }.map(\.peer)
    let cut = network.cut(side, oneWay: false)
    queue.push(.heal(.endPartition(cut: cut)), at: now.advanced(byMilliseconds: archiveChance.within(100...300)))
    story.note(now, "partition \(cut) isolates \(side.map(\.description).joined(separator: " "))")
  }

  /// Completes the uploads that are due, steps each archiver, and occasionally restores a commit.
  func tickArchive() {
    for put in sink.pendingPuts where put.due <= now { store(put.name, put.bytes) }
    sink.pendingPuts.removeAll { $0.due <= now }
    for writer in writers {
      tickInheritance(of: writer)
      if let archiver = writer.archiver { note(archiver, on: writer) }
      guard let archiver = writer.archiver, let process = writer.writer else { continue }
      follow(archiver, of: writer, process)
      continueBase(archiver, of: writer)
      if writer.epoch == sink.collectingEpoch {
        collect(archiver)
        verify(archiver)
      }
      guard archiver.machine.isLost else { continue }
      counts.backupGaps += 1
      verdicts.require(
        !options.faults.isEmpty || counts.recoveries > 0, .i23,
        "there is a gap after \(archiver.machine.reached) although no fault was injected")
      beginRun(on: writer, isAfterGap: true)
    }
    loseObjects()
    if archiveChance.chance(1, in: 10) { restoreAny() }
    if archiveChance.chance(1, in: 6) { beginHold() }
    continueHolds()
    runClones(until: now)
    queue.push(.archive, at: now.advanced(byNanoseconds: Self.archiveTickInterval))
  }

  /// Returns whether the backup covers everything durable, and if so verifies it with a restore.
  func isArchived() -> Bool {
    guard let writer = newestWriter, let archiver = writer.archiver else { return false }
    liveness.waitingFor =
      "the backup is at \(archiver.archived.lsn) of \(writer.vdl)\(archiver.isRestorable ? "" : ", without a base backup")"
    guard archiver.archived.lsn == writer.vdl, archiver.isRestorable else { return false }
    if losesObjects, archiver.verified?.head != archiver.archived || archiver.verified?.report.plan == nil {
      return false
    }
    restore(archiver.archived, isHeld: true)
    for snapshot in travel.snapshots { restore(snapshot.position, isHeld: true) }
    return true
  }
  /// Returns whether `time` is within the retention period by a margin of five ticks.
  ///
  /// The margin is needed because each clone, which reads this volume's backup, runs as a separate simulation whose
  /// clock can differ slightly from this simulation's clock.
  func isInWindow(_ time: UInt64) -> Bool { time >= wallClock - Self.window + 5 * Self.archiveTickInterval }

  /// Makes the first commit of an archiver run, which records the run's number in the volume.
  private func note(_ archiver: SimulatedArchiver, on writer: SimulatedWriter) {
    guard !archiver.hasInitialCommit, writer.isOpen, !isQuiet, let page = oracle.index(of: VolumeLineage.page) else {
      return
    }
    var lineage = VolumeLineage(history: sink.history)
    lineage.runs = [archiver.run]
    archiver.hasInitialCommit = commitRaw([Oracle.Write(page: page, offset: 0, bytes: lineage.encoded)], on: writer)
  }

  private func follow(_ archiver: SimulatedArchiver, of writer: SimulatedWriter, _ process: WriterProcess) {
    // In production, an archiver can miss batches, because the writer retains only a limited number for it. Some are
    // dropped here to simulate that.
    for batch in process.machine.takeDurableBatches() where !archiveChance.chance(1, in: archiver.batchesPerLoss) {
      archiver.machine.add(batch)
    }
    if archiver.archived.run == archiver.run { archiver.batchesPerLoss = 30 }
    if let layer = archiver.storing {
      guard sink.has(layer.name) else { return }
      (archiver.archived, archiver.storing) = (layer.through, nil)
      // With the smallest limits, the archiver fetches one record for each log file, so only a stall is a failure.
      if options.world != nil, phase == .liveness {
        liveness.deadline = max(liveness.deadline, now.advanced(byNanoseconds: options.livenessTime / 2))
      }
      archiver.verifier.wrote(layer.name, size: sink.all.sizes[layer.name] ?? 0)
      process.machine.holdLog(after: layer.through.lsn)
    }
    guard let cut = archiver.machine.take(isDue: now >= archiver.nextLayer) else {
      archiver.machine.pull(upTo: writer.vdl, from: process.machine.configurations, now: now, into: &outgoing)
      return route(&outgoing, from: archiver.peer)
    }
    let bytes = cut.encoded(pageSize: options.pageSize, compresses: compressesBackup)
    // A decoding error is ignored here, because `store` reports it when the upload completes.
    if let layer = try? WholeLayer(bytes) {
      archives.cut(cut.layer, layer, durable: durability.highest, ledger: ledger, &verdicts)
    }
    let isAway = phase == .safety && !options.faults.isEmpty && archiveChance.chance(1, in: 40)
    let delay = archiveChance.within(1_000_000...(isAway ? 1_500_000_000 : 30_000_000))
    sink.pendingPuts.append(.init(due: now.advanced(byNanoseconds: delay), name: cut.layer.name, bytes: bytes))
    archiver.storing = cut.layer
    archiver.nextLayer = now.advanced(byNanoseconds: archiveChance.within(0...40_000_000))
    digest.event(now.nanoseconds, 120, archiver.peer.value, cut.layer.through.lsn.value)
  }

  /// Copies a few current pages into a base backup.
  ///
  /// The pages come from the oracle instead of the storage nodes. That suffices, because the simulator checks page
  /// reads separately.
  private func continueBase(_ archiver: SimulatedArchiver, of writer: SimulatedWriter) {
    // Wait until this run has a log file, because a restore finds a base backup only through the log files of its run.
    guard archiver.archived.run == archiver.run else { return }
    if archiver.base == nil, !archiver.isRestorable || phase == .safety && archiveChance.chance(1, in: 20) {
      let base = ArchiveBase(begin: writer.vdl, end: .zero, run: archiver.run, time: 0)
      // The parts of a second base that begins at the same LSN would have the names of the first one's.
      guard !sink.has(base.partName(0)), !losesObjects || archiver.lastBaseBegin != base.begin else { return }
      archiver.lastBaseBegin = base.begin
      var images: LayerWriter = LayerWriter(pageSize: options.pageSize, compresses: compressesBackup)
      images.frameBytes = archiveLimits.frameBytes
      archiver.base = .init(base: base, images: images)
    }
    guard var copy = archiver.base else { return }
    for index in copy.nextPage..<min(oracle.indices.count, copy.nextPage + 4) {
      let (bytes, changed) = oracle.version(index, .at(writer.vdl))
      // Without copy deltas, the base backup is that of an earlier release, whose images have no LSNs.
      let hasLSN = options.logsCopyDeltas && changed > copy.base.begin && options.plantedBug != .baseOmitsPageLSN
      let lsn = hasLSN ? changed : .zero
      if bytes.contains(where: { $0 != 0 }) || options.logsCopyDeltas && changed > .zero {
        bytes.withUnsafeBytes { copy.images.add(oracle.page(index), lsn: lsn, kind: .image, payload: $0) }
      }
      copy.nextPage += 1
      (copy.base.end, copy.base.time) = (writer.vdl, wallClock)
    }
    archiver.base = copy
    guard copy.nextPage == oracle.indices.count, archiver.archived.lsn >= copy.base.end else { return }
    let part = copy.images.finish(commits: [])
    sink.lists[copy.base.name, default: BaseList()].parts = [BaseList.Part(last: VolumeLineage.page, size: part.count)]
    store(copy.base.partName(0), part)
    store(copy.base.name, [])
    (archiver.base, archiver.isRestorable) = (nil, true)
  }

  /// Occasionally starts or advances a garbage collection, so that holds can be created between its steps.
  private func collect(_ archiver: SimulatedArchiver) {
    guard archiver.archived.run != 0, archiveChance.chance(1, in: archiver.collection == nil ? 8 : 3) else { return }
    guard let (begun, start, listed) = archiver.collection else {
      let start = wallClock - Self.window
      var machine = ArchiveCollection(
        of: sink.all, upTo: archiver.archived, keeping: .window(since: start, budget: .max),
        runs: Array(1..<nextInstance), inProgress: [], number: archiveChance.next(),
        unusable: sink.incompleteBases(in: sink.all))
      machine.namesMax = archiveLimits.announcedNames
      archiver.changesAtCollection = sink.changes
      archiver.verifier.beginCollection(of: sink.all, by: archiver.run)
      return archiver.collection = (machine, start, sink.all)
    }
    var machine = begun
    // The check below requires that the commits in `before` stay restorable. An earlier archiver may finish a base
    // backup after the collection has listed the sink, and so make more commits restorable. The collection need not
    // keep those without a hold, so a commit of an earlier run counts only if the listed objects can restore it.
    let before = archives.offers(in: sink, sink.map, upTo: archiver.archived).filter {
      $0.position.run == archiver.run || listed.plan(to: $0.position) != nil
    }
    let continues = step(&machine, of: archiver)
    let after = archives.offers(in: sink, sink.map, upTo: archiver.archived)
    // The check is skipped if injected faults have made objects vanish or reappear since the collection listed the
    // sink, because the collection cannot know of those changes.
    if archiver.changesAtCollection == sink.changes {
      archives.collected(before: before, after: after, since: start, &verdicts)
    }
    archiver.collection = continues ? (machine, start, listed) : nil
    guard !continues else { return }
    archiver.verifier.endCollection()
    join(in: archiver.run)
  }
  /// Performs one step or several deletions, and returns false once the collection has finished.
  private func step(_ collection: inout ArchiveCollection, of archiver: SimulatedArchiver) -> Bool {
    while let step = collection.next() {
      switch step {
      case .readPins:
        collection.spare(sink.pins, now: wallClock)
        if collection.freedBytes > 0, sink.announced.isEmpty { beginHold(missingIn: collection.left) }
      case .announce(let name, let list):
        sink.store(name, list)
        // Injected faults make objects vanish and sometimes reappear. The collection may have listed the sink while
        // some were missing, and then deletes other objects that are useless without them. That counts as a new loss,
        // even if the missing objects have reappeared.
        if archiver.changesAtCollection != sink.changes { sink.lostAt = now }
      case .delete(let name):
        story.detail(now, "the sink deletes \(name)")
        if collection.obsolete.contains(name) { archiver.verifier.willDelete(collection.obsolete) }
        sink.delete(name)
        if archiveChance.chance(9, in: 10) { continue }
      }
      return true
    }
    return false
  }
  private func join(in run: UInt32) {
    let small = sink.map.joinable(in: run)
    guard let first = small.first, let last = small.last else { return }
    let joined = LogLayer(
      after: first.after, through: last.through, firstTime: first.firstTime, lastTime: last.lastTime)
    store(joined.name, WholeLayer.join(small.compactMap { sink.layer($0.name) }, compresses: compressesBackup))
  }

  private func restoreAny() {
    let offers = archives.offers(in: sink, sink.map, upTo: sink.map.head)
    guard !offers.isEmpty else { return }
    let offer = offers[archiveChance.index(offers.count)]
    restore(offer.position, isHeld: isInWindow(offer.time))
  }
  /// Restores a position, and compares every page with its expected contents.
  ///
  /// - Parameter isHeld: Whether the retention period or a snapshot protects the position. Only then must its inherited
  ///   pages still exist, so only then are they compared too.
  func restore(_ position: ArchivePosition, isHeld: Bool) {
    counts.restores += 1
    let view = Oracle.View.at(position.lsn)
    reading("a restore") { () throws(VolumeError) in
      let past = try SimulatedPast(sink, at: position, travel.sinks)
      for index in oracle.indices {
        let page = oracle.page(index)
        archives.shows(index, try past.own(page), as: "a restore", view, shown: oracle, .i13, &verdicts)
        guard isHeld, index < shown.pageCount, !isBeingDeleted(page.object, view) else { continue }
        archives.shows(index, try past.page(page), as: "a restore", view, shown: shown, .i13, &verdicts)
      }
    }
  }
  private func store(_ name: String, _ bytes: [UInt8]) {
    story.detail(now, "the sink stores \(name)")
    do throws(DecodeError) { try sink.store(name, bytes) } catch {
      verdicts.report(.machine, "\(name) cannot be read: \(error)")
    }
  }
}
