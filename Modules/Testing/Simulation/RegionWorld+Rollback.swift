import BorealisCore
import BorealisGlobal
import BorealisLeadership
import BorealisWire

// The return of a whole primary Region from an older copy, as after the rollback of a virtual machine, and its checks.
extension RegionWorld {
  /// A time after which no delayed packet is in flight, in milliseconds.
  private static let packetLifetime: UInt64 = 750

  /// Rolls the primary back, and lets an operator keep either its history or that of a secondary with later commits.
  func rollBack(_ primary: SimulatedRegion) {
    guard let term = primary.stored?.record.term, let lost = truth(of: term) else { return }
    // The copy is either of a stopped Region, which then reopens its volume just as the copy will, or of a running one.
    let isStopped: Bool = chance.chance(1, in: 2)
    if isStopped { crash(primary, milliseconds: 0) }
    let (copy, stored): (SimulatedRegionVolume, RegionState?) = (makeVolume(), primary.volume.stored)
    copy.restore(primary.volume)
    let end: UInt64 = (isStopped ? copy.voided.last?.after ?? copy.vdl : copy.vdl).value
    pass(milliseconds: chance.below(400))
    crash(primary, milliseconds: 10_000)
    let isAlone: Bool = chance.chance(2, in: 3)
    if isAlone { isolate(primary) }
    pass(milliseconds: Self.packetLifetime)
    guard primary.volume.stored?.record == stored?.record else { return }
    let survivors: [SimulatedRegion] = regions.filter { $0 !== primary && $0.stored?.position?.lsn ?? 0 > end }
    note("\(primary.name) returns from a copy that ends at LSN \(end); ahead: \(survivors.map(\.name))")
    for region in survivors { region.survives = lost }
    counts.add(primary.volume.counts)
    if !isStopped { copy.recover() }
    (primary.volume, primary.stored, primary.pages, primary.downUntil) = (copy, stored, copy.durable.pages, now)
    terms.append(TermHistory(term: term, volume: copy, replicated: .max, isRolledBack: true))
    watch(primary)
    if isAlone { writeAlone(primary) }
    cuts = []
    guard let survivor = survivors.first else { return }
    guard pass(milliseconds: 5000, until: { primary.stored?.isBehind == true }) else {
      return fail("rollback: \(primary.name) does not notice that \(survivor.name) has later commits")
    }
    if survivors.contains(where: { $0.stored?.position?.lsn ?? 0 <= copy.vdl.value }) { counts.rollbacksPassed += 1 }
    pass(milliseconds: chance.below(300))
    if chance.chance(1, in: 3) { crash(primary, milliseconds: 0) }
    pass(milliseconds: 300)
    let winner: SimulatedRegion = chance.chance(1, in: 2) ? primary : survivor
    order(.failover, winner)
    guard pass(milliseconds: 5000, until: { winner.stored?.record.term != term }) else {
      return fail("no progress: the failover to \(winner.name) does not end the rollback")
    }
    counts.rollbacks += 1
  }
  /// Lets a primary that has restarted write without its secondaries, so that its LSNs can pass theirs.
  private func writeAlone(_ primary: SimulatedRegion) {
    for _ in 0...chance.index(2) {
      pass(milliseconds: 150)
      if waitsForSecondary, primary.holder?.role.state == .writing {
        fail("rollback: \(primary.name) writes although it has reached no secondary")
      }
      for host in primary.hosts { host.role.confirm() }
      pass(milliseconds: chance.below(800))
      if chance.chance(1, in: 2) { break }
      crash(primary, milliseconds: 0)
    }
  }

  /// Checks that a Region with commits which its primary has lost keeps them until a failover has started a new term.
  func checkSurvivor(_ region: SimulatedRegion, _ state: RegionState) {
    guard let lost = region.survives, state.position?.term == terms[lost].term else { return region.survives = nil }
    guard state.position?.lsn != region.stored?.position?.lsn || region.volume.durable.pages != region.pages else {
      return
    }
    fail("rollback: the later commits of \(region.name) are overwritten without a failover")
  }
  /// Checks that a primary counts as behind only after a rollback, and that it then stops its writer.
  func checkBehind(_ region: SimulatedRegion) {
    guard let state = region.machine?.state, state.isBehind, let i = truth(of: state.record.term) else { return }
    if !terms[i].isRolledBack { fail("false alarm: \(region.name) counts as behind, but has lost nothing") }
    if region.holder?.role.state == .writing { fail("rollback: \(region.name) writes although it is behind") }
  }
}
