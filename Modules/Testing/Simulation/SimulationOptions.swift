import BorealisArchive
import BorealisCore
import BorealisReplicationPolicy
import BorealisVolume

/// The volume layout, workload and faults of a simulation run.
///
/// The options are derived from a seed, and can then be overridden.
///
///     var options = SimulationOptions(seed: 7)
///     options.policy = MyPolicy()
///     let report = Simulation.run(options)
///
/// Times are virtual and in nanoseconds.
public struct SimulationOptions: Sendable {
  /// The seed for all random choices in the run.
  public var seed: UInt64
  /// The replication policy.
  ///
  /// It is not validated, so that a run can demonstrate how an incorrect policy fails.
  public var policy: any ReplicationPolicy
  /// Storage nodes in each zone that the policy uses, at the beginning.
  public var nodesPerZone: Int
  /// The number of spare nodes.
  public var spares: Int
  /// The page size, in bytes.
  package var pageSize: Int
  /// The extent size, in pages.
  package var extentPages: UInt64
  /// The number of pages in each object's first extent if that is smaller than `extentPages`, and otherwise 0.
  package var firstExtentPages: UInt64
  /// The size of a protection group in pages, which is small so that the volume grows during the run.
  package var groupPages: UInt64
  /// Objects that clients write to.
  package var objects: Int
  /// Pages of each object.
  package var pagesPerObject: Int
  /// The chunk size of a node's log, in bytes.
  package var chunkBytes: Int
  /// Pages in the caches of writer and readers.
  package var cachePages: Int
  /// LAL, in records.
  package var allocationLimit: UInt64
  /// Reader instances.
  public var readers: Int
  /// Clients that commit and read.
  public var clients: Int
  /// Mini-transactions to be committed in the safety phase.
  public var transactions: Int
  /// The time after which the safety phase ends, even if fewer mini-transactions than `transactions` have committed.
  package var safetyTime: UInt64
  /// Mean pause of a client between operations.
  package var thinkTime: UInt64
  /// Whether the zones take turns in receiving a batch together with the next one.
  ///
  /// Half of the large seeds, which the campaigns use, enable this option.
  package var rotatesZones: Bool
  /// Whether group commit briefly delays a batch, to include the next commits of clients that were just acknowledged.
  package var holdsForWoken: Bool
  /// Whether writers compress page images, and clients write pages that compress.
  package var compressesImages: Bool
  /// Whether writers log copy deltas, and clients move bytes within pages.
  package var logsCopyDeltas: Bool
  /// The number of deltas after which such writers log an image of a page, or 0 for no limit.
  package var deltasPerImage: UInt8
  /// Whether a database server reads the writer's cache through shared memory.
  ///
  /// About a third of the large seeds, which the campaigns use, enable this option.
  package var sharesCache: Bool
  /// The number of pages in a chunk of the instances' local caches, or 0 if they have none.
  ///
  /// About half of the large seeds, which the campaigns use, have local caches.
  package var localChunkPages: Int
  /// Whether records are sent only when a client waits for durability.
  ///
  /// Some commits then skip that wait, like file writes that are not followed by a sync.
  package var commitsLater: Bool
  /// What clients do.
  package var workload = Workload.pages
  /// Whether the volume is backed up, restored, cloned and backtracked.
  ///
  /// The seed never enables this option.
  package var isBackedUp = false
  /// The kinds of fault to inject.
  public var faults: FaultClass
  /// The number of nodes whose disks are temporarily full immediately after formatting.
  package var fullDisksAtStart: Int
  /// Whether a disk loss deletes the node's files while the node keeps running for a while.
  package var disksVanish: Bool
  /// The mean interval between the starts of two faults.
  package var faultInterval: UInt64
  /// The network's behavior in the safety phase.
  ///
  /// Loss, delay, duplication and corruption apply only if `faults` includes them.
  package var network: NetworkQuality
  /// The number of pages per message when a segment is copied to another node.
  package var baselinePages: Int
  /// The number of additional changes that each mini-transaction makes to one hot page.
  ///
  /// If it is not 0, every writer also holds a read point from its first commit onward. That delays coalescing, so that
  /// the page's records accumulate and the nodes have to store versions ahead of read points.
  package var hotChanges: Int
  /// Invariants that are not checked.
  package var ignoredInvariants: Set<Invariant>
  /// The timeout of the liveness phase.
  package var livenessTime: UInt64
  /// Whether the trace keeps all events, including every message.
  public var isVerbose: Bool
  /// What clients do with the volume.
  package enum Workload: String, Sendable, Hashable, CaseIterable {
    /// Mini-transactions over random pages, and reads of single pages.
    case pages
    /// An SQLite-like database.
    ///
    /// Transactions change page 0 and several other pages, and grow or shrink the database. Queries read all of it.
    case sql
  }
  /// Whether two nodes often crash while they sync their logs.
  ///
  /// The seed never enables this option.
  var crashesDuringSyncs = false
  /// Whether nodes treat the small workload of a run as a sustained load, which postpones coalescing.
  ///
  /// This is true for a quarter of the seeds above one million, among which is no seed that a test names.
  package var hasSustainedLoads: Bool
  /// A deliberate bug to enable in a state machine.
  package var plantedBug: PlantedBug?
  /// A deliberate bug to enable in the code that verifies the backup.
  package var verifierBug: VerifierBug?
  /// Whether the backup's sink loses objects.
  ///
  /// This is true for a quarter of the seeds, provided that the run has a backup and faults, and `plantedBug` is nil.
  package var losesBackupObjects: Bool {
    isBackedUp && plantedBug == nil && !faults.isEmpty && world?.losesBackupObjects ?? (seed % 4 == 2)
  }
  /// The additional settings and faults that `init(worldSeed:)` draws, or nil for options from `init(seed:)`.
  package var world: WorldSettings?

  /// Derives all options from `seed`.
  public init(seed: UInt64) {
    self.seed = seed
    var g = DeterministicGenerator(seed: seed ^ 0x5EED_0F0D_DEED_5EED)
    // Some options use this second generator, because an additional draw from `g` would change the values that an
    // existing seed gives to all following options.
    var apart = DeterministicGenerator(seed: seed ^ 0x0DD5_EED5_0F0D_5EED)
    func pick<T>(_ choices: [T]) -> T { choices[g.index(choices.count)] }
    policy = pick([
      AuroraPolicy(), AuroraPolicy(), AuroraPolicy(), AuroraPolicy(), FullAndTailPolicy(), FullAndTailPolicy(),
      MajorityPolicy(), MirroredPagesPolicy(), ZoneLostPolicy(), SingleCopyPolicy(),
    ])
    let perZone = policy.slots.count { $0.zone == 0 }
    nodesPerZone = perZone + (g.chance(1, in: 4) ? 1 : 0)
    spares = Int(g.below(3))
    pageSize = pick([512, 512, 1024])
    extentPages = g.within(2...4)
    firstExtentPages = apart.chance(1, in: 2) ? apart.within(1...(extentPages - 1)) : 0
    groupPages = extentPages * g.within(2...6)
    objects = Int(g.within(1...3))
    pagesPerObject = Int(g.within(6...12))
    chunkBytes = pick([8, 16, 32]) << 10
    cachePages = Int(g.within(4...24))
    allocationLimit = pick([64, 128, 256, 512])
    readers = Int(g.below(4))
    clients = Int(g.within(2...4))
    transactions = Int(g.within(120...240))
    safetyTime = 4_000_000_000
    thinkTime = g.within(4_000_000...12_000_000)
    livenessTime = 30_000_000_000
    ignoredInvariants = []
    isVerbose = false
    rotatesZones = seed > UInt32.max && [0, 3].contains(seed % 4)
    // This option also has its own generator, so that it does not affect the random values of the others.
    var hot = DeterministicGenerator(seed: seed ^ 0x0407_5EED_0F0D_5EED)
    hotChanges = hot.chance(1, in: 6) ? Int(hot.within(4...10)) : 0
    // Swarm testing: each run enables a random subset of the kinds of fault, because one kind can prevent the
    // situations in which another would expose a bug.
    var faults: FaultClass = []
    for (_, value) in FaultClass.named where value != .metadataAmnesia && g.chance(1, in: 2) { faults.insert(value) }
    if g.chance(1, in: 20) { faults = [] }
    self.faults = faults
    faultInterval = pick([60_000_000, 120_000_000, 250_000_000])
    // Every kind of network fault gets a rate, because the caller may enable kinds that the seed did not select.
    func rate(_ kind: FaultClass, _ range: ClosedRange<UInt64>) -> UInt64 {
      faults.contains(kind) ? g.within(range) : apart.within(range)
    }
    network = NetworkQuality(
      delayMax: pick([300_000, 1_000_000, 3_000_000]),
      delayTail: pick([5_000_000, 30_000_000, 100_000_000]),
      slowPerMille: rate(.delay, 5...60), lossPerMille: rate(.loss, 2...80),
      duplicatePerMille: rate(.duplication, 5...100), corruptPer100000: rate(.corruption, 10...200))
    holdsForWoken = g.chance(1, in: 2)
    compressesImages = seed % 3 == 2
    hasSustainedLoads = seed > 1_000_000 && [4, 7, 9, 11].contains(seed % 16)
    commitsLater = g.chance(1, in: 4)
    baselinePages = apart.chance(1, in: 2) ? Int(apart.within(2...8)) : 256
    if !faults.isEmpty, apart.chance(1, in: 4) { self.faults.insert(.metadataAmnesia) }
    logsCopyDeltas = Self.logsCopyDeltas(seed: seed)
    deltasPerImage = Self.logsCopyDeltas(seed: seed) && seed % 13 < 8 ? UInt8(seed % 13) : 0
    sharesCache = seed > UInt32.max && (9...13).contains(seed % 17)
    localChunkPages = seed > UInt32.max && seed % 19 < 10 ? Int(seed % 19) / 3 + 1 : 0
    disksVanish = apart.chance(1, in: 2)
    fullDisksAtStart = apart.chance(1, in: 4) && faults.contains(.fullDisk) ? Int(apart.within(1...6)) : 0
  }

  /// Returns whether a seed has copy deltas, which about a third of the large seeds of the campaigns do.
  static func logsCopyDeltas(seed: UInt64) -> Bool { seed > UInt32.max && [1, 4, 7, 9].contains(seed % 11) }

  /// Lowers the limits of the local cache, so that a small volume reaches them.
  func adjustLocalCache(_ limits: inout VolumeLimits) {
    if localChunkPages > 0 { (limits.localChunkPages, limits.localFillBytes) = (localChunkPages, 12 * pageSize) }
  }

  /// A one-line summary.
  public var summary: String {
    (hotChanges == 0 ? "" : "\(hotChanges) extra changes to one page per commit, ")
      + "policy \(policy.name), \(nodesPerZone) nodes per zone, \(spares) spares, pages \(pageSize) B x \(objects)x\(pagesPerObject),"
      + " extent \(extentPages) (first \(firstExtentPages)), group \(groupPages), chunk \(chunkBytes >> 10) KiB,"
      + " cache \(cachePages), LAL \(allocationLimit), readers \(readers), clients \(clients), faults \(faults.names)"
      + (holdsForWoken ? ", group commit waits for woken clients" : "") + (commitsLater ? ", deferred sending" : "")
      + (compressesImages ? ", compressed images" : "") + (logsCopyDeltas ? ", copy deltas" : "")
      + (fullDisksAtStart > 0 ? ", \(fullDisksAtStart) disks full at the start" : "")
      + (disksVanish ? ", node files are deleted" : "") + (isBackedUp ? ", backup enabled" : "")
      + (losesBackupObjects ? ", backup objects are lost" : "") + (sharesCache ? ", shared cache" : "")
      + (workload == .pages ? "" : ", workload \(workload.rawValue)") + (rotatesZones ? ", zone rotation" : "")
      + (localChunkPages > 0 ? ", local caches" : "") + (world.map { ", \($0.summary)" } ?? "")
  }
}
