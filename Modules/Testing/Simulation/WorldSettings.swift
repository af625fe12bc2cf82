import BorealisArchive
import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageNode
import BorealisVolume
import BorealisWire

/// The settings that only the runs of `borealis-lab sim world` have.
package struct WorldSettings: Sendable {
  /// Whether the features and limits are those of a PostgreSQL cluster; only the volume's size and the times differ.
  package var hasProductionSettings: Bool = false
  /// The cluster's format level, which decides the features that the seed can enable.
  package var formatLevel: Int = 4
  /// The names of the members of `WorldFault.all` that are injected.
  package var faults: [String] = []
  /// The limits of writers and readers.
  package var limits: VolumeLimits = VolumeLimits()
  /// The limits of the backup.
  package var archiveLimits: ArchiveLimits = ArchiveLimits()
  /// The cipher for the seeds that encrypt their disks; without it, those runs are the same but store plain text.
  package var encryption: DiskEncryption?
  var isEncrypted: Bool = false
  /// The prefetch distance of writers and readers in pages, or 0 for none.
  var readAheadPages: Int = 128
  /// Whether clients read and overwrite objects sequentially.
  var scans: Bool = true
  /// Whether clients of readers request several consecutive pages at once.
  var readsRuns: Bool = true
  var compressesBackup: Bool = true
  var packsPages: Bool = true
  /// Whether half of the node processes do not know the format level yet, and so copy pages without comparing them.
  var hasMixedLevels: Bool = false
  var resizesCaches: Bool = false
  /// Whether a writer is suspended while a second one starts.
  var suspendsWriters: Bool = false
  var losesBackupObjects: Bool = false
  /// The settings of the production repair planner, whose times are scaled to a run of a few seconds.
  var repair: RepairPlanner.Settings = RepairPlanner.Settings()
  /// Whether each zone counts as one machine, so that the planner never gives one up.
  var keepsLostZones: Bool = false
  /// Whether a node keeps its segments until the end of the run after its zone was given up.
  var retainsLostZones: Bool = true
  /// The number of times that disks may be lost beyond what the policy tolerates.
  var losses: Int = 0
  /// Whether such losses may leave too few disks to open the volume.
  var losesProof: Bool = false
  /// The time before which no disk is damaged, because damage rules out losses beyond the policy from then on.
  var damageBegins: Instant = .zero
  /// The writer's limits on a batch, on the bytes above the VDL and on the unacknowledged bytes of a group.
  var (batchBytes, bytesInFlight, sendWindowBytes): (Int, Int, Int) = (256 << 10, 16 << 20, 2 << 20)

  /// Returns whether a node process sends and requests lists of page checksums; `start` distinguishes the processes.
  func comparesPages(start: Int) -> Bool {
    Format.messageKind.allows(PageList.replyKind, at: formatLevel) && (!hasMixedLevels || start.isMultiple(of: 2))
  }

  /// Applies these settings to a writer, whose limits depend on those of the nodes as they do in production.
  func adjust(_ writer: inout VolumeWriterConfiguration, nodes: StorageNodeConfiguration) {
    (writer.limits, writer.readAheadPages, writer.repair) = (limits, readAheadPages, repair)
    writer.batchBytesMax = min(batchBytes, nodes.stagedLimit / 16)
    writer.bytesInFlightMax = min(bytesInFlight, Int(nodes.logLimit / 16))
    writer.sendWindowBytes = min(sendWindowBytes, nodes.stagedLimit / 2)
  }

  var summary: String {
    "format level \(formatLevel), read-ahead \(readAheadPages), further faults "
      + (faults.isEmpty ? "none" : faults.joined(separator: ","))
      + (isEncrypted && encryption != nil ? ", encrypted disks" : "")
      + (hasProductionSettings ? ", production settings" : ", \(limits), \(archiveLimits)")
  }
}

extension SimulationOptions {
  /// Derives the options of `borealis-lab sim world`, in which no feature, limit or fault depends on another.
  ///
  /// Every fourth seed, beginning with 1, has the settings of a PostgreSQL cluster.
  package init(worldSeed seed: UInt64) {
    // The network, the classes of faults and the number of clients are drawn independently there too.
    self.init(seed: seed)
    var world: WorldSettings = WorldSettings()
    world.hasProductionSettings = seed % 4 == 1
    drawFaults(&world)
    world.isEncrypted = has("encryption", 1, in: 4)
    world.resizesCaches = has("resizing", 1, in: 2)
    world.suspendsWriters = has("suspension", 1, in: 4)
    world.losesBackupObjects = has("lost objects", 1, in: 4)
    workload = has("workload", 1, in: 3) ? .sql : .pages
    hasSustainedLoads = has("sustained load", 1, in: 4)
    rotatesZones = has("zone rotation", 1, in: 2)
    if has("long objects", 1, in: 3) { pagesPerObject = pick("pages", [16, 24, 40]) }
    if has("large cache", 1, in: 2) { cachePages = pick("cache", [16, 24, 32, 64]) }
    // A transaction of the SQL workload can discard every page.
    allocationLimit = max(allocationLimit, UInt64(2 * objects * pagesPerObject))
    // The number of groups stays small, because the cost of a run grows with it.
    groupPages = max(groupPages, extentPages * (UInt64(objects * pagesPerObject) / (6 * extentPages)))
    if world.hasProductionSettings {
      useProductionSettings()
    } else {
      drawFeatures(&world)
      drawLimits(&world)
    }
    self.world = world
  }

  /// Returns a generator that depends only on the seed and on `name`, so that a new draw changes no other one.
  package func draws(_ name: String) -> DeterministicGenerator {
    // The name is hashed with FNV-1a.
    var base: DeterministicGenerator = DeterministicGenerator(seed: seed)
    return DeterministicGenerator(seed: name.utf8.reduce(base.next()) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 })
  }
  /// Returns whether the run injects the member of `WorldFault.all` with this name.
  package func injects(_ fault: String) -> Bool { world?.faults.contains(fault) ?? false }

  private func has(_ name: String, _ numerator: UInt64, in denominator: UInt64) -> Bool {
    var generator: DeterministicGenerator = draws(name)
    return generator.chance(numerator, in: denominator)
  }
  private func pick<T>(_ name: String, _ choices: [T]) -> T {
    var generator: DeterministicGenerator = draws(name)
    return choices[generator.index(choices.count)]
  }

  private func drawFaults(_ world: inout WorldSettings) {
    // Runs with few kinds of fault reach states that other faults would prevent, so the share of kinds varies too.
    let rarity: UInt64 = pick("rarity", [2, 2, 4, 8])
    for fault in WorldFault.all where !faults.isEmpty {
      if has(fault.name, 1, in: WorldFault.losses.contains(fault.name) ? 2 : rarity) { world.faults.append(fault.name) }
    }
    world.losses = pick("losses", [1, 1, 2, 3, 5])
    world.losesProof = has("loses proof", 1, in: 4)
    if world.faults.contains(where: ["disk-loss", "operator"].contains) {
      world.damageBegins = Instant(nanoseconds: pick("damage begins", [0, 1, 2, 4]) * safetyTime / 4)
    }
    let millisecond: UInt64 = 1_000_000
    world.repair.downAfter = pick("down after", [80, 120, 250]) * millisecond
    world.repair.zoneLostAfter = world.repair.downAfter * pick("zone lost after", [1, 2, 3])
    (world.repair.backAfter, world.repair.checkEvery) = (100 * millisecond, 20 * millisecond)
    world.repair.ailingAfter = 600 * millisecond
    world.repair.lagMax = pick("lag", [20, world.repair.lagMax])
    world.repair.concurrentRepairsMax = pick("repairs", [1, world.repair.concurrentRepairsMax])
    world.keepsLostZones = has("keeps zones", 1, in: 6)
    world.retainsLostZones = has("retains zones", 2, in: 3)
  }

  private mutating func useProductionSettings() {
    policy = FullAndTailPolicy()
    nodesPerZone = pick("nodes", [2, 2, 3])
    (pageSize, chunkBytes) = (8192, pick("chunk", [128, 512]) << 10)
    (compressesImages, logsCopyDeltas, deltasPerImage) = (true, true, 200)
    (sharesCache, holdsForWoken, commitsLater, isBackedUp) = (true, true, true, true)
    baselinePages = StorageNodeConfiguration().baselinePages
  }

  private mutating func drawFeatures(_ world: inout WorldSettings) {
    // Level 5 adds no format of a volume.
    let level: Int = pick("level", [1, 2, 3, 4, 4, 4, 4, 4])
    world.formatLevel = level
    compressesImages =
      Format.recordHeader.allows(RecordHeader.versionCompressed, at: level) && has("compression", 2, in: 3)
    logsCopyDeltas = Format.recordHeader.allows(RecordHeader.versionCopyDelta, at: level) && has("copies", 3, in: 4)
    deltasPerImage = logsCopyDeltas ? pick("deltas", [0, 1, 2, 3, 7, 200]) : 0
    sharesCache = has("shared cache", 1, in: 2)
    isBackedUp = has("backup", 1, in: 3)
    world.compressesBackup = Format.layerFoot.allows(2, at: level) && has("backup compression", 2, in: 3)
    world.readAheadPages = pick("read-ahead", [0, 1, 2, 4, 128, 128])
    world.scans = has("scans", 2, in: 3)
    world.readsRuns = has("runs", 1, in: 2)
    world.packsPages = has("packs", 7, in: 8)
    world.hasMixedLevels = has("mixed levels", 1, in: 4)
  }

  private mutating func drawLimits(_ world: inout WorldSettings) {
    /// Keeps the limit of production in a third of the runs.
    func draw(_ limit: inout Int, _ name: String, _ small: [Int]) {
      if has(name, 2, in: 3) { limit = pick(name + " value", small) }
    }
    draw(&world.limits.cacheScanFrames, "scan", [1, 2, 5, 16])
    draw(&world.limits.cacheSlabBytes, "slab", [1, 2, 8].map { $0 * pageSize })
    draw(&world.limits.compactionSpareBytes, "spare", [0, 1, 2].map { $0 * pageSize })
    draw(&world.limits.recordsPerGroup, "records", [12, 16, 24])
    draw(&world.limits.runPages, "run", [1, 2, 3, 5])
    draw(&world.limits.runsInFlight, "runs in flight", [1, 2])
    draw(&world.limits.scans, "streams", [1, 2])
    draw(&world.limits.catalogReads, "catalog reads", [1, 2])
    draw(&world.limits.retainedBatchBytes, "retained", [1, 4 << 10, 32 << 10])
    draw(&world.limits.withheldBatchBytes, "withheld", [256, 1 << 10])
    draw(&world.limits.resentBatches, "resent", [1, 2, 4])
    draw(&world.limits.damagedSegmentsAsked, "damaged", [1, 2])
    draw(&world.archiveLimits.layerBytes, "layer", [4 << 10, 16 << 10])
    draw(&world.archiveLimits.frameBytes, "frame", [1, 600, 4 << 10])
    draw(&world.archiveLimits.waitingBytes, "waiting", [1, 4 << 10, 32 << 10])
    draw(&world.archiveLimits.announcedNames, "names", [1, 2, 5])
    draw(&world.batchBytes, "batch", [256, 1 << 10, 4 << 10])
    draw(&world.bytesInFlight, "in flight", [4 << 10, 16 << 10])
    draw(&world.sendWindowBytes, "window", [512, 2 << 10, 8 << 10])
  }
}
