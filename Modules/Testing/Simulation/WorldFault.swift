import BorealisCore

/// A kind of fault that only the runs of `borealis-lab sim world` inject.
struct WorldFault: Sendable {
  /// The kinds that take disks away without damaging any.
  static let losses: [String] = ["outage", "disk-loss", "operator"]
  /// Every kind; a seed enables each independently of the others.
  static let all: [WorldFault] = [
    WorldFault("outage") { $0.beginLongOutage() },
    WorldFault("disk-loss") { $0.loseDisks() },
    WorldFault("operator") { $0.actAsOperator() },
    WorldFault("scrub") { $0.requestScrub() },
    WorldFault("cache-bit-flip") { $0.flipCachedBits() },
    WorldFault("wrong-base") { $0.logWrongBase() },
    WorldFault("failed-write", end: { $0.endDiskErrors() }, inject: { $0.failWrites() }),
    WorldFault("failed-sync", end: { $0.endDiskErrors() }, inject: { $0.failSyncs() }),
    WorldFault("start-read-error", end: { $0.endDiskErrors() }, inject: { $0.failStart() }),
    WorldFault("bad-sector") { $0.makeSectorsUnreadable() },
    WorldFault("block-damage") { $0.damageBlocks() },
    WorldFault("journal-damage") { $0.damageJournal() },
    WorldFault("lost-write") { $0.loseWrite() },
    WorldFault("misdirected-write") { $0.misdirectWrite() },
    WorldFault("two-logs") { $0.damageTwoLogs() },
    WorldFault("recurring-damage") { $0.beginRecurringDamage() },
    // `advanceRollback` injects this fault at the end of the run.
    WorldFault("rollback") { _ in false },
  ]

  let name: String
  /// Runs when all faults end.
  let end: @Sendable (Simulation) -> Void
  /// Injects the fault once, and returns whether that was possible.
  let inject: @Sendable (Simulation) -> Bool

  init(
    _ name: String, end: @escaping @Sendable (Simulation) -> Void = { _ in },
    inject: @escaping @Sendable (Simulation) -> Bool
  ) {
    (self.name, self.end, self.inject) = (name, end, inject)
  }
}

extension Simulation {
  /// Schedules the next injection of each enabled kind, so that no kind becomes rarer when others are enabled.
  func scheduleWorldFaults() {
    for fault in WorldFault.all where options.injects(fault.name) { schedule(fault) }
  }

  /// Whether the time has come from which faults may damage data.
  var mayDamage: Bool { now >= options.world?.damageBegins ?? .zero }

  func endWorldFaults() {
    for fault in WorldFault.all where options.injects(fault.name) { fault.end(self) }
  }

  private func schedule(_ fault: WorldFault) {
    after(worldChance.within(options.faultInterval / 4...options.faultInterval * 4)) { simulation in
      guard simulation.phase == .safety else { return }
      simulation.schedule(fault)
      guard WorldFault.losses.contains(fault.name) || simulation.mayDamage, fault.inject(simulation) else { return }
      simulation.counts.faults += 1
      simulation.digest.event(simulation.now.nanoseconds, 141, UInt64(fault.name.utf8.count))
    }
  }
}
