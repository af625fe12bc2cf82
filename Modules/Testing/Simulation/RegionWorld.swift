import BorealisCore
import BorealisGlobal
import BorealisLeadership

/// One run of two or three Regions of a global database: real machines on volumes in memory, in virtual time.
///
/// This part has the configuration, the clock and the network.
final class RegionWorld {
  /// Nanoseconds between two turns of each host.
  static let tick: UInt64 = 5_000_000

  private(set) var now = Instant.zero
  var chance: DeterministicGenerator
  var digest: TraceDigest
  var story: Story
  var counts = RegionCampaign.Counts()
  /// The first promise that was broken.
  private(set) var violation: String?

  let limits: ReplicationLimits
  let hostBug: LeadershipBug?
  let pageSize: Int
  /// Whether gaps are wide enough for two starts of a secondary, and it takes mini-transactions of any size.
  let isRoomy: Bool
  let recoveryPoint: UInt64?
  /// Records that a volume keeps of its log in any case, and at most where it is asked to.
  let (logKept, logHeld): (Int, Int)
  private(set) var regions: [SimulatedRegion] = []
  /// That of the global database; a Region that has detached has another.
  var identity: UInt64 = 0
  /// What the checkers know of each term that has had a writer.
  var terms: [TermTruth] = []
  /// Whether the engines commit.
  var isLoaded = true
  /// Whether calls fail while spools are applied, and the operator asks for a new role just as the Region starts again.
  var breaksSpools = false
  /// Whether a primary opens its volume anew just after it has answered a hello, which comes once more.
  var breaksSessions = false

  private let latency: UInt64
  private var network = EventQueue<(from: String, to: String, packet: SimulatedRegion.Packet)>()
  /// Of a thousand packets, how many are lost, how many are delayed, and how many come twice.
  var trouble: (loss: UInt64, delay: UInt64, duplication: UInt64) = (0, 0, 0)
  /// Directions in which nothing arrives.
  var cuts: [(from: String, to: String)] = []

  init(seed: UInt64, bug: GlobalBug?, hostBug: LeadershipBug?, isVerbose: Bool) {
    self.hostBug = hostBug
    var chance = DeterministicGenerator(seed: seed)
    var limits = ReplicationLimits()
    (limits.parcelBytes, limits.windowBytes) = (256 << chance.index(4), 4096 << chance.index(3))
    limits.transactionBytes = 2048 << chance.index(6)
    (limits.listPages, limits.lists) = (4 << chance.index(4), 1 + UInt32(chance.below(3)))
    (limits.heartbeat, limits.silence, limits.plantedBug) = (25_000_000, 300_000_000, bug)
    isRoomy = chance.chance(3, in: 4)
    (limits.gap, limits.gapRecords) = (isRoomy ? 96 : 24, 8)
    self.limits = limits
    pageSize = 64 << chance.index(3)
    recoveryPoint = [nil, 0, 30_000_000, 100_000_000, 200_000_000][chance.index(5)]
    (logKept, logHeld) = (10 << chance.index(5), 300 << chance.index(3))
    latency = chance.within(1_000_000...40_000_000)
    (self.chance, digest, story) = (chance, TraceDigest(seed: seed), Story(capacity: 40, isVerbose: isVerbose))
    for name in ["a", "b", "c"].prefix(2 + self.chance.index(2)) {
      let region = SimulatedRegion(name, on: makeVolume(), hosts: self.chance.chance(1, in: 2) ? 3 : 1)
      for host in region.hosts { restart(host) }
      watch(region)
      regions.append(region)
    }
  }
  func makeVolume() -> SimulatedRegionVolume {
    SimulatedRegionVolume(pageSize: pageSize, limits, transactionBytesMax: isRoomy ? .max : 1024, seed: chance.next())
  }
  /// One line on what the seed has drawn.
  var summary: String {
    "Regions of \(regions.map(\.hosts.count)) hosts, pages of \(pageSize) bytes, replication batches of \(limits.parcelBytes), mini-transactions of"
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

  /// Lets time pass, until a condition holds at most; whether it does.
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
    guard !cuts.contains(where: { $0 == (from, to) }), !chance.chance(trouble.loss, in: 1000) else { return }
    for copy in 0..<(chance.chance(trouble.duplication, in: 1000) ? 2 : 1) {
      let delay = copy > 0 || chance.chance(trouble.delay, in: 1000) ? chance.below(20_000_000 << chance.below(6)) : 0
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
