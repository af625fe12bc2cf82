import BorealisCore
import BorealisGlobal
import BorealisVolume
import BorealisWire

/// Simulates a secondary Region that crashes repeatedly while it mirrors a primary's log.
///
/// `RegionWorld` tests the Regions' state machines on a model of a volume. An ordinary recovery voids the LSNs above
/// the VDL. The model assumes that the recovery of a mirroring secondary need not do so, because the primary sends the
/// same records with the same LSNs again. This type tests that assumption with the production code of the volume and
/// its storage nodes.
final class MirrorWorld {
  /// A record without its epoch.
  private struct Sent: Equatable {
    let links: [LSN]
    let group: ProtectionGroupID
    let record: SimulatedRegionVolume.Record
  }
  private static let pageSize = 512

  private(set) var violation: String?
  /// The number of crashes of the secondary, and of records that were sent again after a recovery.
  private(set) var (crashes, repeats) = (0, 0)
  private var chance: DeterministicGenerator
  private var limits = ReplicationLimits()
  private let source: SimulatedRegionVolume
  private let volume: SteppedRegionVolume
  private var primary: RegionMachine<SimulatedRegionVolume>?
  private var secondary: RegionMachine<SteppedRegionVolume>?
  private var toPrimary: [RegionMessage] = []
  private var sent: [LSN: (epoch: VolumeEpoch, sent: Sent)] = [:]
  /// The LSN up to which the secondary has last reported that it has the primary's log.
  private var reached: UInt64 = 0

  init(seed: UInt64, bug: GlobalBug?) {
    chance = DeterministicGenerator(seed: seed)
    (limits.gap, limits.gapRecords, limits.transactionBytes, limits.plantedBug) = (96, 8, 64 << 10, bug)
    (limits.batchBytes, limits.heartbeat) = (8 << 10, 25_000_000)
    source = SimulatedRegionVolume(pageSize: Self.pageSize, limits, transactionBytesMax: .max, seed: chance.next())
    volume = SteppedRegionVolume(pageSize: Self.pageSize, limits, seed: chance.next())
    volume.fleet.onViolation = { [unowned self] in fail($0) }
    volume.onRecord = { [unowned self] in check($0, $1) }
  }
  private func fail(_ text: String) { violation = violation ?? text }

  func run() {
    do throws(VolumeError) {
      try volume.open()
      for _ in 0..<120 where violation == nil {
        for _ in 0..<chance.index(12) { _ = source.issueAtRandom() }
        if chance.chance(1, in: 40) {
          primary = nil
          source.recover()
        }
        // Setting `lifetime` schedules a crash of the secondary. Crashes are made rare until mirroring begins, because
        // until then the secondary is in its page comparison, and `RegionWorld` already tests interrupted page
        // comparisons.
        if volume.lifetime == nil, chance.chance(1, in: secondary != nil && volume.isMirroring ? 2 : 20) {
          (volume.lifetime, volume.unreached) = (chance.below(4 << chance.below(5)), chance.next() | chance.next())
        }
        try turn()
      }
      (volume.lifetime, volume.fleet.hasFaults) = (nil, false)
      for _ in 0..<2000 where violation == nil && (secondary == nil || volume.vdl != source.head.lsn) { try turn() }
      guard violation == nil, volume.vdl == source.head.lsn else {
        return fail("no progress: the logs end at different LSNs")
      }
      try checkPages()
      // Once the secondary is promoted, opening its volume runs an ordinary recovery, which voids everything above the
      // VDL. The mirrored data must survive that recovery.
      try secondary?.promote()
      try volume.open()
      if try volume.pages(SimulatedRegionVolume.sharedPages) != source.head.pages {
        fail("wrong initial state: the secondary's pages differ from the primary's")
      }
    } catch { fail("error: \(error)") }
  }
  private func turn() throws(VolumeError) {
    source.now = volume.fleet.now
    try source.flush()
    if primary == nil {
      primary = try RegionMachine("a", on: source, limits: limits, seed: chance.next())
      if primary?.state == nil { try primary?.found(at: "a") }
      try primary?.change { $0.members = ["a", "b"].map { GlobalRecord.Member(name: $0, address: $0) } }
    }
    var out: [RegionMachine<SimulatedRegionVolume>.Outgoing] = []
    for message in toPrimary { primary?.receive(message, from: "b", now: source.now, into: &out) }
    toPrimary = []
    for _ in 0..<4 { _ = try primary?.step(now: source.now, into: &out) }
    do throws(VolumeError) { try follow(out.map(\.message)) } catch {
      guard volume.lifetime == 0 else { throw error }
      (secondary, crashes) = (nil, crashes + 1)
      // Some recoveries are interrupted, and leave their truncation lists on a few nodes.
      volume.lifetime = chance.chance(1, in: 3) ? chance.below(80) : nil
    }
    for _ in 0..<5 { volume.fleet.step() }
  }
  private func follow(_ messages: [RegionMessage]) throws(VolumeError) {
    if secondary == nil {
      try volume.open()
      secondary = try RegionMachine("b", on: volume, limits: limits, seed: chance.next())
      try checkPages()
      if volume.isMirroring {
        // This simulates a write of the secondary's own archiver, which has to wait for an LSN gap.
        volume.waitingWrite = PageWrite(SimulatedRegionVolume.lineage, [UInt8(chance.below(256))])
      }
    }
    if let record = primary?.state?.record { try secondary?.adopt(record, wallClock: 0) }
    var out: [RegionMachine<SteppedRegionVolume>.Outgoing] = []
    for message in messages { secondary?.receive(message, from: "a", now: volume.fleet.now, into: &out) }
    _ = try secondary?.step(now: volume.fleet.now, into: &out)
    toPrimary = out.map(\.message)
    reached = secondary?.state?.position?.lsn ?? 0
  }

  // MARK: Checkers

  private func checkPages() throws(VolumeError) {
    guard let state = secondary?.state, state.isWhole, let lsn = state.position?.lsn else { return }
    if lsn < reached { fail("lost: the secondary is at LSN \(lsn), but reported \(reached)") }
    guard try volume.pages(SimulatedRegionVolume.sharedPages) != source.point(at: LSN(lsn))?.pages else { return }
    fail("not a prefix: the secondary's pages differ from the primary's at LSN \(lsn)")
  }
  /// Checks that an LSN identifies the same record in every epoch (I3), and that mirrored records are the primary's.
  private func check(_ header: RecordHeader, _ payload: UnsafeRawBufferPointer) {
    let change = SimulatedRegionVolume.Change(page: header.page, kind: header.kind, payload: Array(payload))
    let time = header.isConsistencyPoint ? header.timestamp : nil
    let record = SimulatedRegionVolume.Record(lsn: header.lsn, previous: .zero, change: change, time: time)
    let new = Sent(links: [header.previousInVolume, header.previousInGroup], group: header.group, record: record)
    if let known = sent.updateValue((header.epoch, new), forKey: header.lsn) {
      if known.epoch != header.epoch { repeats += 1 }
      if known.sent != new { fail("conflicting logs: LSN \(header.lsn) names two records") }
    }
    guard volume.isMirroring, header.page.object.isShared else { return }
    let original = source.sharedRecords(after: LSN(header.lsn.value - 1), through: header.lsn).first
    if original?.change != change || original?.time != time {
      fail("diverged log: LSN \(header.lsn) is not the primary's")
    }
  }
}
