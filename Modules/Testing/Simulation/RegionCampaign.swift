import BorealisCore
import BorealisGlobal
import BorealisLeadership

/// Runs simulations of a global database with two or three Regions, and accumulates their results.
package struct RegionCampaign {
  /// Event counters over all runs.
  package struct Counts: Equatable, Sendable {
    /// Acknowledged commits, and checks in which the simulator compared a Region's state with that of its primary.
    package var (acknowledged, statesCompared) = (0, 0)
    /// Replication sessions that resumed from the log, that compared pages, and that ended because the primary could
    /// not supply the log.
    package var (resumptions, comparisons, logsLost) = (0, 0, 0)
    /// Replication spools that secondaries applied, and extents that they freed.
    package var (spools, releases) = (0, 0)
    /// Steps in which a primary could send no more until a secondary acknowledged its batches, and steps in which the
    /// RPO delayed a commit.
    package var (fullWindows, gateWaits) = (0, 0)
    /// Volume operations that failed because of an injected fault.
    package var failedCalls = 0
    package var (switchovers, failovers, detachments) = (0, 0, 0)
    /// Moves of the volume to another host within a Region.
    package var hostFailovers = 0
    /// Failovers to the most advanced secondary that lost acknowledged commits while an RPO was set.
    package var boundedLosses = 0
    /// Test scenarios in which an empty Region was filled, and those in which a former primary rejoined as a secondary.
    ///
    /// Both scenarios check that the primary sends only the pages that differ.
    package var (copies, rejoins) = (0, 0)
    /// Returns of a primary from an older copy while a secondary had later commits, and those in which its LSNs had
    /// passed the secondary's before they met.
    package var (rollbacks, rollbacksPassed) = (0, 0)
    /// Records of secondaries that were compared with the primary's, and test scenarios in which a restarted secondary
    /// caught up without a page comparison.
    package var (recordsCompared, restarts) = (0, 0)
    /// Mini-transactions that a secondary wrote again after a recovery, and recoveries that ended inside an LSN gap.
    package var (repeats, openingsInGaps) = (0, 0)
    /// Crashes of the secondary in `runOnNodes`, and records that its storage nodes received again after a recovery.
    package var (crashesOnNodes, repeatsOnNodes) = (0, 0)

    mutating func add(_ volume: SimulatedRegionVolume.Counts) {
      releases += volume.releases
      repeats += volume.repeats
      openingsInGaps += volume.openingsInGaps
    }
  }
  /// The result of one run.
  package struct Report: Sendable {
    /// A hash of the run's events, which is the same in every process and on every machine.
    package let digest: UInt64
    /// A description of the violated invariant, or nil if the run passed.
    package let violation: String?
    /// The seed, settings and trace needed to investigate a failure.
    package let explanation: String
  }
  /// The number of calls of `run`, including those that found a violation.
  package private(set) var runs: UInt64 = 0
  package private(set) var failed = 0
  package private(set) var counts = Counts()
  /// Hash over the digests of all runs, in order.
  private var digest: UInt64 = 0
  private var nanoseconds: UInt64 = 0
  private let bug: GlobalBug?
  private let hostBug: LeadershipBug?

  /// Makes a campaign without runs; `bug` and `hostBug` are planted in each.
  package init(bug: GlobalBug? = nil, hostBug: LeadershipBug? = nil) { (self.bug, self.hostBug) = (bug, hostBug) }

  /// Runs one seed and adds its results to the totals.
  package mutating func run(seed: UInt64, isVerbose: Bool = false) -> Report {
    let world = RegionWorld(seed: seed, bug: bug, hostBug: hostBug, isVerbose: isVerbose)
    world.counts = counts
    world.run()
    counts = world.counts
    for region in world.regions { counts.add(region.volume.counts) }
    runs += 1
    if world.violation != nil { failed += 1 }
    digest = (digest ^ world.digest.value) &* 0x9E37_79B9_7F4A_7C15
    nanoseconds += world.now.nanoseconds
    let outcome = world.violation.map { "FAILED \($0)" } ?? "passed"
    let head = "seed \(seed): \(outcome); digest \(hexadecimal(world.digest.value, digits: 16))"
    let lines = [head, world.summary] + world.story.lines.map { "  \($0)" }
    return Report(digest: world.digest.value, violation: world.violation, explanation: lines.joined(separator: "\n"))
  }

  /// Runs one seed of `MirrorWorld`, which uses the production storage nodes, and returns the violation, if any.
  package mutating func runOnNodes(seed: UInt64) -> String? {
    let world = MirrorWorld(seed: seed, bug: bug)
    world.run()
    counts.crashesOnNodes += world.crashes
    counts.repeatsOnNodes += world.repeats
    if world.violation != nil { failed += 1 }
    return world.violation
  }

  /// A one-line summary.
  package var description: String {
    "\(runs) runs, \(failed) failed; \(counts.switchovers) switchovers, \(counts.failovers) failovers,"
      + " \(counts.rollbacks) rollbacks,"
      + " \(counts.hostFailovers) host failovers, \(counts.detachments) Regions detached, \(counts.comparisons) comparisons, \(counts.spools) spools,"
      + " \(counts.acknowledged) commits acknowledged, \(counts.statesCompared) states compared,"
      + " \(counts.recordsCompared) records compared, \(counts.repeats) mini-transactions issued again,"
      + " \(counts.crashesOnNodes) crashes on real nodes, \(counts.repeatsOnNodes) records sent to them again,"
      + " \(nanoseconds / 1_000_000_000) s of virtual time, digest \(hexadecimal(digest, digits: 16))"
  }
}
