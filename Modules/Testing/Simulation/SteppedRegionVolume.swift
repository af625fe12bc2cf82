import BorealisArchive
import BorealisCore
import BorealisGlobal
import BorealisReplicationPolicy
import BorealisVolume
import BorealisWire

/// A secondary Region's volume that runs the production writer, recovery and storage nodes in virtual time.
///
/// Each blocking call advances the nodes in `fleet` until the call completes or a simulated crash ends it.
final class SteppedRegionVolume: RegionVolume {
  let fleet: SteppedFleet
  let pageSize: Int
  let allocationLimit: UInt64 = 8000
  /// The simulated milliseconds that blocking calls may still take before the process crashes, or nil if it never
  /// crashes.
  var lifetime: UInt64?
  /// A bit mask of the nodes that miss the messages of the last 12 ms before the crash, so that the nodes' logs differ.
  var unreached: UInt64 = 0
  var waitingWrite: PageWrite?
  private(set) var voided: [LSNRange] = []
  /// Called with the header and payload of each record that is sent to the first node.
  var onRecord: (RecordHeader, UnsafeRawBufferPointer) -> Void = { _, _ in }
  private let limits: ReplicationLimits
  private var epoch = VolumeEpoch.zero
  private var isCreated = false
  private var process: WriterProcess?
  private var reads: [CompletedRead] = []

  init(pageSize: Int, _ limits: ReplicationLimits, seed: UInt64) {
    (self.pageSize, self.limits, fleet) = (pageSize, limits, SteppedFleet(pageSize: pageSize, seed: seed))
  }
  private var writer: WriterProcess {
    guard let process else { preconditionFailure("the volume is used while it is not open") }
    return process
  }

  // MARK: Waiting

  /// Steps the fleet until `isDone`, which receives the messages for the current epoch, returns true.
  private func wait(_ isDone: (_ messages: [[UInt8]]) throws(VolumeError) -> Bool) throws(VolumeError) {
    for _ in 0..<60_000 {
      let messages = fleet.inbox.filter { $0.to == .instance(epoch.value) }.map(\.bytes)
      fleet.inbox = []
      if try isDone(messages) { return }
      guard lifetime != 0 else { throw VolumeError(.unavailable, operation: "simulate", outcome: .unknown) }
      lifetime? -= 1
      fleet.step()
    }
    throw VolumeError(.damaged, operation: "simulate", detail: "no progress for a minute")
  }
  /// Runs the writer until `isDone` returns true.
  ///
  /// `isDone` may issue records, and is retried if it throws `wouldBlock`.
  private func run(_ isDone: (inout VolumeWriter, inout VolumeEffects) throws(VolumeError) -> Bool) throws(VolumeError)
  {
    try wait { messages throws(VolumeError) in
      var effects = VolumeEffects()
      defer { perform(effects) }
      for bytes in messages { writer.machine.receive(bytes, now: fleet.now, into: &effects) }
      if fleet.now.nanoseconds % 5_000_000 == 0 { writer.machine.tick(now: fleet.now, into: &effects) }
      do throws(VolumeError) { return try isDone(&writer.machine, &effects) } catch {
        guard error.code == .wouldBlock else { throw error }
        return false
      }
    }
  }
  private func perform(_ effects: VolumeEffects) {
    reads += effects.reads
    for message in effects.sends where message.to.node == fleet.topology[0].node {
      guard case .append(_, _, let batch)? = (try? Message.decode(message.bytes))?.message else { continue }
      try? batch.forEach { onRecord($0, .init(rebasing: $1[RecordHeader.encodedSize...])) }
    }
    send(effects.sends)
  }
  private func send(_ messages: [Outgoing]) {
    guard let lifetime, lifetime < 12 else { return fleet.send(messages) }
    fleet.send(messages.filter { unreached >> ($0.to.node?.value ?? 0) & 1 == 0 })
  }

  // MARK: Opening the volume

  /// Opens the volume as `Volume.open` does.
  ///
  /// A volume that mirrors voids only the LSNs that records of its own may have used in an LSN gap. The other LSNs must
  /// stay usable, because the primary resends identical records under them. The volume's `MirrorMark` tells how many to
  /// void, but can be read only after a recovery. The first recovery therefore voids none, and is repeated if
  /// necessary.
  func open() throws(VolumeError) {
    var voided: UInt64? = isCreated ? 0 : nil
    while let count = voided {
      try open(voiding: count)
      voided = try MirrorMark.load(page)?.lsnsToVoid(vdl: vdl, next: nextLSN, allocationLimit: allocationLimit)
      if limits.plantedBug == .voidNothingInGap, voided != nil { voided = 0 }
      if let voided, voided <= count { return }
    }
    try reopenVolume()
  }
  /// Creates the volume, or opens it with a recovery that voids the full LAL and ends any mirroring.
  func reopenVolume() throws(VolumeError) {
    try open(voiding: nil)
    if let ending = try MirrorMark.ending(at: vdl, pageSize: pageSize, page) {
      try commit(ending, afterGap: 0, isWhole: true)
    }
    try flush()
    isCreated = true
  }
  private func open(voiding count: UInt64?) throws(VolumeError) {
    (process, waitingWrite, reads, epoch) = (nil, nil, [], epoch.next)
    var c = VolumeWriterConfiguration()
    c.policy = AuroraPolicy()
    (c.pageSize, c.extentPages, c.groupPages) = (pageSize, UInt64(SimulatedRegionVolume.extentPages), 32)
    (c.cacheBytes, c.batchBytesMax, c.bytesInFlightMax, c.transactionBytesMax) = (
      8 * pageSize, 4 << 10, 32 << 10, 1 << 20
    )
    (c.resendAfter, c.readHedgeAfter, c.heartbeatInterval, c.readTimeout) = (
      30_000_000, 10_000_000, 20_000_000, 1 << 36
    )
    (c.allocationLimit, c.topology, c.gap, c.isMirroring) = (allocationLimit, fleet.topology, limits.gap, count != nil)
    guard let opened = isCreated ? try recover(voiding: count ?? allocationLimit) : try create() else {
      throw VolumeError(.damaged, operation: "simulate", detail: "recovery has failed")
    }
    voided = opened.truncation.ranges
    process = WriterProcess(
      VolumeWriter(opened: opened, configuration: c, instance: .instance(epoch.value), now: fleet.now))
    try run { writer, effects in
      writer.start(now: fleet.now, into: &effects)
      return writer.isOpen
    }
  }
  private func recover(voiding count: UInt64) throws(VolumeError) -> OpenedVolume? {
    let recovery = RecoveryProcess(
      VolumeRecovery(
        volume: SteppedFleet.volume, epoch: epoch, instance: .instance(epoch.value), nodes: fleet.topology.map(\.node),
        allocationLimit: count, now: fleet.now))
    var out: [Outgoing] = []
    recovery.machine.start(now: fleet.now, into: &out)
    try wait { messages in
      for bytes in messages { recovery.machine.receive(bytes, now: fleet.now, into: &out) }
      if fleet.now.nanoseconds % 5_000_000 == 0 { recovery.machine.tick(now: fleet.now, into: &out) }
      send(limits.plantedBug == .rejoinWithoutOwnRanges && count == 0 ? out.map(Self.withoutRanges) : out)
      out = []
      return recovery.machine.outcome != nil || recovery.machine.failure != nil
    }
    return recovery.machine.outcome
  }
  private static func withoutRanges(_ outgoing: Outgoing) -> Outgoing {
    guard case (let header, .truncate(let list, let vdl, let tail))? = try? Message.decode(outgoing.bytes) else {
      return outgoing
    }
    let message = Message.truncate(TruncationList(epoch: list.epoch), vdl: vdl, tail: tail)
    return Outgoing(to: outgoing.to, bytes: message.encoded(header))
  }
  private func create() throws(VolumeError) -> OpenedVolume? {
    let group = ProtectionGroupID(0)
    guard
      let first = try? AuroraPolicy().firstConfiguration(
        group: group, over: fleet.topology, geometry: 1, proposedBy: epoch)
    else { return nil }
    let creation = CreationProcess(
      VolumeCreation(
        volume: SteppedFleet.volume, epoch: epoch, instance: .instance(epoch.value), groups: [first], now: fleet.now))
    var out: [Outgoing] = []
    creation.machine.start(now: fleet.now, into: &out)
    try wait { messages in
      for bytes in messages { creation.machine.receive(bytes, now: fleet.now, into: &out) }
      creation.machine.tick(now: fleet.now, into: &out)
      fleet.send(out)
      out = []
      return creation.machine.outcome != nil || creation.machine.failure != nil
    }
    return creation.machine.outcome
  }

  // MARK: RegionVolume

  var vdl: LSN { writer.machine.vdl }
  var lastRecord: LSN { writer.machine.lastRecord }
  var nextLSN: LSN { writer.machine.nextLSN }
  var isMirroring: Bool { writer.machine.isMirroring }
  var transactionBytesMax: Int { writer.machine.transactionBytesMax }
  func isMapped(_ page: PageID) -> Bool { writer.machine.isMapped(page) }
  func extent(of page: PageID) -> Range<UInt64> { writer.machine.extent(of: page) }
  func resetGaps() { writer.machine.resetGaps() }
  func noteWritten(_ write: PageWrite) { if waitingWrite == write { waitingWrite = nil } }
  // This volume has neither readers nor secondaries of its own, so the next three methods do nothing.
  func stopReaders() {}
  func log(after lsn: LSN) -> (any RegionLog)? { nil }
  func holdLog(after lsns: [LSN]) {}

  func span(from page: PageID) -> PageSpan? {
    for object in writer.machine.objects where object.isShared && object >= page.object {
      guard let range = writer.machine.pagesInUse(of: object, from: object == page.object ? page.index : 0) else {
        continue
      }
      return PageSpan(first: PageID(object: object, index: range.lowerBound), count: range.count)
    }
    return nil
  }
  func read(_ span: PageSpan, notBefore lsn: LSN, _ body: (PageID, UnsafeRawBufferPointer) -> Void) throws(VolumeError)
  {
    for (page, bytes) in zip(span.pages, try pages(Array(span.pages))) { bytes.withUnsafeBytes { body(page, $0) } }
  }
  private func page(_ page: PageID) throws(VolumeError) -> [UInt8] { try pages([page])[0] }
  /// Reads the writer's latest version of all `pages` concurrently.
  func pages(_ pages: [PageID]) throws(VolumeError) -> [[UInt8]] {
    var effects = VolumeEffects()
    reads = []
    for (id, page) in pages.enumerated() {
      writer.machine.read(page, at: nil, id: ReadID(id), now: fleet.now, into: &effects)
    }
    perform(effects)
    try run { _, _ in reads.count == pages.count }
    return try reads.sorted { $0.id < $1.id }.map { read throws(VolumeError) in try read.result.get().bytes }
  }

  func commit(_ transaction: borrowing MiniTransaction, afterGap gap: UInt64, isWhole: Bool) throws(VolumeError) {
    try run { writer, effects throws(VolumeError) in
      try writer.commit(transaction, afterGap: gap, isAwaited: true, timestamp: 0, now: fleet.now, into: &effects)
        > .zero
    }
    try flush()
  }
  func commitInGap(_ transaction: borrowing MiniTransaction, recordsMax: Int, mapsOnly: Bool) throws(VolumeError) {
    try run { writer, effects throws(VolumeError) in
      try writer.commitInGap(transaction, recordsMax: recordsMax, mapsOnly: mapsOnly, now: fleet.now, into: &effects)
        > .zero
    }
    try flush()
  }
  func mirror(_ transaction: borrowing MirroredTransaction) throws(VolumeError) -> Bool {
    var isIssued = false
    try run { writer, effects throws(VolumeError) in
      isIssued = try writer.mirror(transaction, now: fleet.now, into: &effects)
      return true
    }
    return isIssued
  }
  func release(_ object: ObjectID, within pages: Range<UInt64>) throws(VolumeError) {
    try run { writer, effects throws(VolumeError) in
      try writer.discardExtent(of: object, within: pages, timestamp: 0, now: fleet.now, into: &effects) == nil
    }
    try flush()
  }
  func flush() throws(VolumeError) {
    try run { writer, _ in writer.vdl == writer.lastRecord }
    if let problem = writer.machine.checkInvariants().first { fleet.onViolation("error: the writer: \(problem)") }
  }
}
