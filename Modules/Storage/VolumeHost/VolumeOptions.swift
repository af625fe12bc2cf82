import BorealisCore
import BorealisReplicationPolicy
import BorealisVolume
import BorealisWire

/// The options of a volume.
///
/// All but the cache options, `repair` and `gate` are fixed when the volume is created. The page size is set by
/// `StorageNodeConfiguration.pageSize`.
public struct VolumeOptions: Sendable {
  /// The number of pages in an extent, which is the unit in which pages are assigned to protection groups.
  public var extentPages = 1024
  /// The number of pages in an object's first extent, which limits the space that a small file takes in a group.
  ///
  /// With 0, or with `extentPages` or more, all extents have the same size. Otherwise they grow as `ExtentLayout`
  /// describes. With the default, an object's extents end at pages 8, 128 and 1024, and then every 1024 pages.
  public var firstExtentPages = 8
  /// The capacity of one protection group, which must hold at least one extent.
  ///
  /// The default follows the 10 GB of P18 §2.1.
  public var groupBytes = ByteCount.gibibytes(10)
  /// The replication policy, which determines the number of copies, their placement and the quorums.
  public var policy: any ReplicationPolicy
  /// The LSN allocation limit (LAL): how many records the writer may issue beyond the volume durable LSN.
  ///
  /// The default follows P17 §4.2.1.
  public var allocationLimit: UInt64 = 10_000_000
  /// The size of the writer's page cache.
  public var cacheBytes = ByteCount.mebibytes(64)
  /// Whether a closed volume keeps its page cache, so that the next writer can take the cache over.
  ///
  /// The cache is kept until the closed volume is passed to `Volume.open` as `succeeding`, or is deallocated.
  public var cacheSurvives = false
  /// The settings for automatic repair, or nil to disable it.
  ///
  /// The writer replaces failed members, removes a lost zone from the protection groups, and restores the zone when it
  /// returns. It reports each decision through `Volume.onEvent`.
  public var repair: RepairPlanner.Settings? = RepairPlanner.Settings()
  /// Applies the rules of a global database, such as the RPO; if it is nil, opening a secondary Region's volume fails.
  package var gate: CommitGate?
  /// The number of deltas of a cached page after which the writer logs an image of it, or 0 for no limit.
  package var deltasPerImage: UInt8 = 200
  /// The format level of a new volume, unless its storage machines support only a lower one.
  package var formatLevel: Int = FormatLevel.supported

  /// Creates the default options, with protection groups of 10 GiB.
  ///
  /// The default policy gives a new volume three full and three tail copies, and also opens one with six full copies.
  public init(policy: any ReplicationPolicy = .standard) { self.policy = policy }
}
