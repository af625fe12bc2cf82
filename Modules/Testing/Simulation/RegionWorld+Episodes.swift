import BorealisCore
import BorealisGlobal

// Fault scenarios, and the operator commands that recover from them.
extension RegionWorld {
  private static let episodes = 6
  /// The time within which the Regions must converge after all faults have ended, in milliseconds.
  private static let convergenceTimeout: UInt64 = 15_000

  /// Runs several random fault scenarios, before and after each of which all Regions must have the same pages.
  func run() {
    pass(milliseconds: chance.below(1000))
    settle()
    for _ in 0..<Self.episodes {
      guard violation == nil, let primary else { return }
      let secondary = regions.filter { $0 !== primary }[chance.index(regions.count - 1)]
      switch chance.below(16) {
      case 0: wipeAndRecopy(secondary, from: primary)
      case 1: rejoin(primary, with: secondary)
      case 2: switchOver(from: primary, to: secondary)
      case 3: lose(primary)
      case 4, 5: restart(secondary, following: primary)
      case 6: loseHolder(of: secondary)
      case 7:
        // The host that runs the primary Region's writer fails. If the Region is also partitioned from the secondaries,
        // this tests that the host that takes over still enforces the RPO.
        if chance.chance(1, in: 2) { isolate(primary) }
        pass(milliseconds: chance.below(300))
        loseHolder(of: primary)
      case 8, 9: rollBack(primary)
      default: storm()
      }
      settle()
    }
  }
  private var attached: [SimulatedRegion] { regions.filter { !isDetached($0) } }
  func isDetached(_ region: SimulatedRegion) -> Bool { region.stored.map { $0.record.identity != identity } == true }
  /// Returns whether another Region has a copy of the database, so that a fault may destroy the volume of `region`.
  func canSpare(_ region: SimulatedRegion) -> Bool { attached.contains { $0 !== region && $0.stored?.position != nil } }
  private var latestRecord: GlobalRecord? { attached.compactMap(\.stored?.record).max { $1.supersedes($0) } }
  /// The Region that writes in the latest term.
  private var primary: SimulatedRegion? {
    attached.first { $0.isPrimary && $0.stored?.record.term == latestRecord?.term }
  }
  private var mostAdvanced: SimulatedRegion? {
    let positions = attached.filter { !$0.isPrimary }.compactMap { region in
      region.stored?.position.map { (region, $0) }
    }
    return positions.max { ($0.1.term, $0.1.lsn) < ($1.1.term, $1.1.lsn) }?.0
  }
  func order(_ order: SimulatedRegion.Order, _ region: SimulatedRegion?) {
    guard let region else { return }
    note("\(region.name) receives the command \(order)")
    region.order = order
  }
  func isolate(_ region: SimulatedRegion) {
    note("\(region.name) is partitioned from the other Regions")
    for other in regions { cuts += [(region.name, other.name), (other.name, region.name)] }
  }
  /// Restarts a Region with an empty volume.
  private func wipe(_ region: SimulatedRegion, milliseconds: UInt64) {
    note("\(region.name) loses its volume")
    crash(region, milliseconds: milliseconds)
    counts.add(region.volume.counts)
    region.volume = makeVolume()
    (region.stored, region.pages, region.survives) = (nil, region.volume.head.pages, nil)
    watch(region)
  }

  // MARK: Convergence

  /// Ends all faults, and checks that replication recovers.
  ///
  /// Commits must reach every Region under load, and all Regions must have the same pages once the load stops.
  private func settle() {
    note("all faults end")
    (faultRate, cuts, isLoaded) = ((0, 0, 0), [], true)
    for region in regions {
      if isDetached(region) { wipe(region, milliseconds: 0) }
      (region.downUntil, region.volume.callsLeft, region.order) = (min(region.downUntil, now), nil, nil)
      for host in region.hosts { (host.downUntil, host.cutOffUntil) = (.zero, .zero) }
    }
    // All packets that the faults have delayed arrive before `start`, so the check uses a commit after that time.
    let start = now.advanced(byMilliseconds: 700)
    let isFollowed = pass(milliseconds: Self.convergenceTimeout) {
      if needsFailover { order(.failover, mostAdvanced) }
      guard let primary, let term = primary.stored?.record.term, let i = truth(of: term) else { return false }
      guard let first = terms[i].acknowledged.reversed().prefix(while: { $0.at > start }).last else { return false }
      return areAll(at: LSN(first.lsn), of: primary)
    }
    guard isFollowed else { return fail("no progress: commits do not reach all Regions") }
    rest()
    isLoaded = true
  }
  /// Whether no Region writes, and the one that the latest `GlobalRecord` names as primary cannot start by itself.
  ///
  /// That Region starts by itself only after a switchover, and only if it still has the old primary's final state.
  private var needsFailover: Bool {
    guard primary == nil, let record = latestRecord else { return false }
    guard let position = attached.first(where: { $0.name == record.primary })?.stored?.position else { return true }
    return record.fork.map { $0.isOrderly && $0.holds(position) } != true
  }
  private func areAll(at lsn: LSN, of primary: SimulatedRegion) -> Bool {
    regions.allSatisfy { region in
      guard region !== primary else { return true }
      guard let state = region.stored, state.isWhole, let position = state.position else { return false }
      return position.term == primary.stored?.record.term && position.lsn >= lsn.value
    }
  }
  private func rest() {
    isLoaded = false
    let isAtRest = pass(milliseconds: Self.convergenceTimeout) {
      guard let primary, primary.waiters.isEmpty, areAll(at: primary.volume.head.lsn, of: primary) else { return false }
      // All volumes must end at the same LSN, and no secondary may have a write of its own that waits for an LSN gap.
      return regions.allSatisfy { $0.volume.vdl == primary.volume.vdl && $0.volume.waitingWrite == nil }
    }
    guard isAtRest, let primary else { return fail("no progress: the Regions do not converge") }
    for region in regions where region.volume.head.pages != primary.volume.head.pages {
      fail("unequal: \(region.name) and \(primary.name) differ after replication has caught up")
    }
  }

  // MARK: Single faults

  private func wipeAndRecopy(_ region: SimulatedRegion, from primary: SimulatedRegion) {
    rest()
    wipe(region, milliseconds: 100)
    expectOnlyDifferences(for: region, from: primary)
    counts.copies += 1
  }
  /// Makes a secondary's volume fail twice, and checks that it still has the whole log with the primary's LSNs.
  ///
  /// A page comparison transfers no log, so the check is skipped if a comparison may have been unavoidable. That is the
  /// case if this run has small limits for mini-transactions and LSN gaps, or if the primary has backtracked or has
  /// discarded log that the secondary needed.
  private func restart(_ region: SimulatedRegion, following primary: SimulatedRegion) {
    let (start, comparisons, breaks) = (primary.volume.vdl, counts.comparisons, primary.volume.counts.breaks)
    for _ in 0..<2 {
      region.volume.callsLeft = chance.index(40)
      pass(milliseconds: 1000) { region.volume.callsLeft == nil }
    }
    region.volume.callsLeft = nil
    rest()
    guard hasAmpleLimits, primary.volume.counts.breaks == breaks else { return }
    guard counts.comparisons == comparisons else {
      return fail("log lost: \(region.name) has had to compare its pages")
    }
    counts.restarts += 1
    checkLog(of: region, against: primary.volume, after: start)
  }
  /// Partitions the primary, which keeps writing while another Region takes over, and then reconnects it.
  private func rejoin(_ old: SimulatedRegion, with new: SimulatedRegion) {
    isolate(old)
    order(.failover, new)
    pass(milliseconds: chance.within(50...400))
    isLoaded = false
    pass(milliseconds: Self.convergenceTimeout) { [old, new].allSatisfy { $0.volume.vdl == $0.volume.head.lsn } }
    cuts = []
    // An earlier switchover request may have made another Region the primary, in which case `old` does not get its
    // pages from `new`, and the check below does not apply.
    guard new.isPrimary else { return rest() }
    expectOnlyDifferences(for: old, from: new)
    counts.rejoins += 1
  }
  private func expectOnlyDifferences(for region: SimulatedRegion, from primary: SimulatedRegion) {
    let differing = zip(region.volume.head.pages, primary.volume.head.pages).count { $0 != $1 }
    region.pagesSent = 0
    rest()
    guard region.pagesSent > differing else { return }
    fail("sent too much: \(region.name) was sent \(region.pagesSent) pages, and \(differing) differed")
  }
  /// Checks that a switchover under load completes even if a volume operation of the new primary fails.
  private func switchOver(from old: SimulatedRegion, to new: SimulatedRegion) {
    pass(milliseconds: chance.below(300))
    order(.switchover(to: new.name), old)
    pass(milliseconds: 2000) { !old.isPrimary }
    guard !old.isPrimary else { return }
    new.volume.callsLeft = chance.index(8)
    for region in [old, new] where chance.chance(1, in: 3) {
      injectFault(region.holder, in: region, milliseconds: 10_000)
    }
    if !pass(milliseconds: 5000, until: { new.isPrimary }) {
      fail("no progress: the new primary \(new.name) does not start")
    }
  }
  /// Partitions the primary while it commits, crashes it, and fails over to the most advanced secondary.
  private func lose(_ primary: SimulatedRegion) {
    pass(milliseconds: chance.below(300))
    isolate(primary)
    pass(milliseconds: chance.below(600))
    if chance.chance(1, in: 3) { wipe(primary, milliseconds: 10_000) } else { crash(primary, milliseconds: 10_000) }
    order(.failover, mostAdvanced)
    pass(milliseconds: chance.within(10...1000))
  }

  // MARK: Random faults

  private func storm() {
    func rate() -> UInt64 { [0, 0, 5, 30, 200][chance.index(5)] }
    faultRate = (rate(), rate(), rate())
    note("random faults begin, affecting \(faultRate) of every 1,000 packets")
    let pause: UInt64 = 20 << chance.below(6)
    (breaksSpools, breaksSessions) = (chance.chance(1, in: 2), chance.chance(1, in: 3))
    defer { (breaksSpools, breaksSessions) = (false, false) }
    for _ in 0..<chance.within(4...16) {
      injectFault(regions[chance.index(regions.count)])
      pass(milliseconds: chance.below(pause)) {
        for region in regions
        where breaksSpools && region.machine == nil && region.order == nil && region.stored?.unapplied ?? 0 > 0 {
          order(chance.chance(1, in: 4) ? .detach : .failover, region)
        }
        return false
      }
    }
  }
  func spoolBegins(in region: SimulatedRegion) {
    counts.spools += 1
    if breaksSpools, chance.chance(1, in: 2) { region.volume.callsLeft = chance.index(12) }
  }
  private func injectFault(_ region: SimulatedRegion) {
    let other = regions.filter { $0 !== region }[chance.index(regions.count - 1)]
    switch chance.below(28) {
    case 0..<2: isolate(region)
    case 2:
      note("\(region.name) cannot reach \(other.name)")
      cuts.append((region.name, other.name))
    case 3..<7:
      note("all partitions end")
      cuts = []
    case 7..<12: region.volume.callsLeft = chance.index(30)
    case 12..<14:
      note("\(region.name) crashes")
      crash(region, milliseconds: chance.below(chance.chance(1, in: 3) ? 2000 : 50))
    case 14..<16:
      note("\(region.name) reopens its volume")
      if region.isOpen { close(region) }
    case 16: if canSpare(region) { wipe(region, milliseconds: chance.below(300)) }
    case 17..<20: order(.switchover(to: region.name), primary === region ? nil : primary)
    case 20..<22: order(.failover, region)
    case 22: for each in [region, other] { order(.failover, each) }
    case 23..<27:
      let host = chance.chance(2, in: 3) ? region.holder : region.hosts[chance.index(region.hosts.count)]
      injectFault(host, in: region, milliseconds: chance.below(4000))
    default: order(.detach, region)
    }
  }
}
