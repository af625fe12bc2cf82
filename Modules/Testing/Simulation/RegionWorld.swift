import BorealisCore
import BorealisGlobal
import BorealisLeadership

/// Simulates two or three Regions of a global database, using the production state machines on in-memory volumes.
///
/// This file contains the configuration, the virtual clock and the network.
final class RegionWorld {
  /// The interval between two steps of each host, in nanoseconds.
  static let tick: UInt64 = 5_000_000

  private(set) var now = Instant.zero
  var chance: DeterministicGenerator
  var digest: TraceDigest
  var story: EventTrace
  var counts = RegionCampaign.Counts()
  /// The first invariant violation.
  private(set) var violation: String?

  let limits: ReplicationLimits
  let hostBug: LeadershipBug?
  let pageSize: Int
  /// Whether mini-transactions have no size limit, and an LSN gap has enough LSNs for a secondary to restart twice.
  ///
  /// Only with such limits does the simulation check that a secondary catches up without a page comparison.
  let hasAmpleLimits: Bool
  let recoveryPoint: UInt64?
  /// Whether a primary that was down as a whole writes only after it has reached the other Regions.
  let waitsForSecondary: Bool
  /// The number of log records that a volume always retains, and the most that it retains for a lagging secondary.
  let (logKept, logHeld): (Int, Int)
  private(set) var regions: [SimulatedRegion] = []
  /// The identity of the global database, which a Region loses when it is detached from that database.
  var identity: UInt64 = 0
  /// What the checkers know of each term that has had a writer.
  var terms: [TermHistory] = []
  /// Whether the simulated engines generate commits.
  var isLoaded = true
  /// Whether to interrupt a Region that applies its replication spool, and to request a role change as it restarts.
  var breaksSpools = false
  /// Whether a primary sometimes reopens its volume right after it has answered a secondary's request to start
  /// replication.
  ///
  /// Each such request, a `hello` message, is also sent twice, so that the primary may answer it again after reopening.
  var breaksSessions = false

  private let latency: UInt64
  private var network = EventQueue<(from: String, to: String, packet: SimulatedRegion.Packet)>()
  /// The rates of packet loss, delay and duplication, per thousand packets.
  var faultRate: (loss: UInt64, delay: UInt64, duplication: UInt64) = (0, 0, 0)
  /// The one-way network partitions.
  var cuts: [(from: String, to: String)] = []

  init(seed: UInt64, bug: GlobalBug?, hostBug: LeadershipBug?, isVerbose: Bool) {
    (self.hostBug, waitsForSecondary) = (hostBug, seed % 2 == 0)
    var chance = DeterministicGenerator(seed: seed)
    var limits = ReplicationLimits()
    (limits.batchBytes, limits.windowBytes) = (256 << chance.index(4), 4096 << chance.index(3))
    limits.transactionBytes = 2048 << chance.index(6)
    (limits.listPages, limits.lists) = (4 << chance.index(4), 1 + UInt32(chance.below(3)))
    (limits.heartbeat, limits.sessionTimeout, limits.plantedBug) = (25_000_000, 300_000_000, bug)
    hasAmpleLimits = chance.chance(3, in: 4)
    (limits.gap, limits.gapRecords) = (hasAmpleLimits ? 96 : 24, 8)
    self.limits = limits
    pageSize = 64 << chance.index(3)
    recoveryPoint = [nil, 0, 30_000_000, 100_000_000, 200_000_000][chance.index(5)]
    (logKept, logHeld) = (10 << chance.index(5), 300 << chance.index(3))
    latency = chance.within(1_000_000...40_000_000)
    (self.chance, digest, story) = (chance, TraceDigest(seed: seed), EventTrace(capacity: 40, isVerbose: isVerbose))
    for name in ["a", "b", "c"].prefix(2 + self.chance.index(2)) {
      let region = SimulatedRegion(name, on: makeVolume(), hosts: self.chance.chance(1, in: 2) ? 3 : 1)
      region.volume.logsCopyDeltas = bug == .omitCopyDelta || SimulationOptions.logsCopyDeltas(seed: seed)
      for host in region.hosts { restart(host) }
      watch(region)
      regions.append(region)
    }
  }
  func makeVolume() -> SimulatedRegionVolume {
    SimulatedRegionVolume(
      pageSize: pageSize, limits, transactionBytesMax: hasAmpleLimits ? .max : 1024, seed: chance.next())
  }
  /// A one-line summary of the settings derived from the seed.
  var summary: String {
    "Regions of \(regions.map(\.hosts.count)) hosts, pages of \(pageSize) bytes, replication batches of \(limits.batchBytes), mini-transactions of"
      + " \(limits.transactionBytes), latency \(latency / 1_000_000) ms, recovery point "
      + (recoveryPoint.map { "\($0 / 1_000_000) ms" } ?? "none")
  }
  func note(_ text: String) { story.note(now, text) }
  func fail(_ text: String) {
    guard violation == nil else { return }
    violation = text
    note("violated: \(text)")
  }

  // MARK: Time

  /// Advances time until `isDone` holds or the duration has elapsed, and returns whether it holds.
  @discardableResult
  func pass(milliseconds: UInt64, until isDone: () -> Bool = { false }) -> Bool {
    let end = now.advanced(byMilliseconds: milliseconds)
    while now < end, violation == nil {
      now = now.advanced(byNanoseconds: Self.tick)
      deliver()
      for region in regions { turn(region) }
      if isDone() { return true }
    }
    return false
  }

  // MARK: The network

  func send(_ packet: SimulatedRegion.Packet, from: String, to: String, after pause: UInt64 = 0) {
    guard !cuts.contains(where: { $0 == (from, to) }), !chance.chance(faultRate.loss, in: 1000) else { return }
    for copy in 0..<(chance.chance(faultRate.duplication, in: 1000) ? 2 : 1) {
      let delay = copy > 0 || chance.chance(faultRate.delay, in: 1000) ? chance.below(20_000_000 << chance.below(6)) : 0
      network.push((from, to, packet), at: now.advanced(byNanoseconds: pause + latency + delay))
    }
  }
  private func deliver() {
    while network.nextTime.map({ $0 <= now }) == true, let (from, to, packet) = network.pop()?.payload {
      guard let region = regions.first(where: { $0.name == to }), now >= region.downUntil else { continue }
      region.inbox.append((from, packet))
    }
  }
}
