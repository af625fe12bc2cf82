import BorealisCore

/// The sizes, intervals and options of a storage node.
///
/// All times are in nanoseconds.
public struct StorageNodeConfiguration: Sendable, Hashable {
  /// The size of a page in bytes, which is the same for the whole volume and is fixed when the node is formatted.
  public var pageSize: Int
  /// The size in bytes of a log chunk, the unit in which the log is indexed, coalesced and freed.
  ///
  /// It is fixed when the node is formatted.
  public var chunkSize: Int
  /// The maximum size of the log in bytes, above which appends are rejected as `busy`.
  ///
  /// Under load, coalescing waits until the log has reached an eighth of this size or its indexes fill `indexMemory`,
  /// so that a frequently changed page is written once for many changes. From then on, coalescing keeps pace with the
  /// appends. During a sustained load on a disk with ample free space, it waits for a quarter of this size. If the
  /// node's pages take three times this size, it then starts gradually, and keeps pace from three eighths on.
  public var logLimit: UInt64
  /// The size of the cache for the indexes of log chunks, in bytes.
  ///
  /// The cache is half larger on a node whose pages take at least three times `logLimit`.
  public var indexMemory: Int
  /// The maximum bytes of records that wait for a flush, above which appends are rejected as `busy`.
  public var stagedLimit: Int
  /// Whether the node coalesces records into pages and frees their log space.
  public var isCoalescing: Bool
  /// The bytes appended between two ticks above which the node counts as heavily loaded.
  ///
  /// At a lower load, the node closes a chunk with many discard records before it is full, so that the discarded pages
  /// are freed soon. This threshold is unrelated to the rejection of appends as `busy`.
  public var busyBytes: Int
  /// The time for which coalescing pauses after a writer opens the volume, provided that the log is under half full.
  ///
  /// The pause leaves the disk to the database engine, which may be running crash recovery while all of its clients
  /// wait.
  public var openingPause: UInt64
  /// The maximum number of pages in one reply to a peer's page copy.
  ///
  /// A reply also has a size limit, but that alone would allow a very large number of nearly empty pages.
  public var baselinePages: Int
  /// The time between two gossip messages of a segment that is changing; idle segments are silent.
  public var gossipInterval: UInt64
  /// The time for which the SCL must be unchanged before a segment requests records from a peer.
  ///
  /// The delay avoids needless requests, because the missing records are normally already in transit from the writer.
  public var pullDelay: UInt64
  /// The shortest timeout of a request for records or pages; it grows with the measured response time.
  public var requestTimeout: UInt64
  /// How long the node keeps the log above the baseline of a peer's page copy, counted from the last request for pages.
  ///
  /// The peer fetches that log when it has copied all pages.
  public var baselineHold: UInt64
  /// The longest time between two steps of the scrubber; 0 switches the scrubber off.
  ///
  /// Each step verifies a part of the node's data. With more data, the steps become larger and then more frequent, so
  /// that all data is verified within seven days.
  public var scrubInterval: UInt64
  /// The time within which the scrubber verifies all data of the node.
  package var scrubPeriod: UInt64 = 7 * 86_400_000_000_000
  /// Whether the scrubber performs a `FilePass`, and verifies the records above the SCL.
  ///
  /// Only simulations whose stored seeds must keep their course turn it off.
  package var scrubsFiles: Bool = true
  /// The delay before writes are retried on a disk that was full or has failed.
  public var diskRetryInterval: UInt64
  /// The number of changes to a page after which a version above the oldest read point is stored; at least 16.
  ///
  /// This bounds the cost of a read, however many records an old read point keeps from being coalesced. A lower value
  /// costs more writes and more space, because one page is stored for this many records.
  public var changesPerVersion: Int
  /// How long a segment is kept after the node learns that the segment's group has removed all members in this zone.
  ///
  /// If the zone is added again within this time, the segment needs no full copy.
  package var lostZoneRetention: UInt64 = 3_600_000_000_000
  /// Whether new page versions are compressed and written sequentially, unless the disk is nearly full.
  package var packsPages = true
  /// The bytes that must be appended without a long pause for a load to count as sustained; see `SustainedLoad`.
  package var sustainedBytes = 64 << 20
  /// The longest pause that does not end a load.
  package var loadPause: UInt64 = 3_000_000_000
  /// The limits that only the simulator and tests change.
  package var limits: StorageNodeLimits = StorageNodeLimits()
  /// A deliberate bug, which tests use to verify the simulator's checks.
  package var plantedBug: PlantedBug?

  /// Creates a configuration whose default intervals suit a local network.
  public init(
    pageSize: Int = 8192, chunkSize: Int = 16 << 20, logLimit: UInt64 = 1 << 30, indexMemory: Int = 6 << 20,
    stagedLimit: Int = 4 << 20, isCoalescing: Bool = true, busyBytes: Int = 64 << 10,
    openingPause: UInt64 = 10_000_000_000,
    baselinePages: Int = 256, gossipInterval: UInt64 = 50_000_000, pullDelay: UInt64 = 20_000_000,
    requestTimeout: UInt64 = 250_000_000, baselineHold: UInt64 = 10_000_000_000,
    scrubInterval: UInt64 = 1_000_000_000, diskRetryInterval: UInt64 = 200_000_000,
    changesPerVersion: Int = 2048
  ) {
    self.pageSize = pageSize
    self.chunkSize = chunkSize
    self.logLimit = logLimit
    self.indexMemory = indexMemory
    self.stagedLimit = stagedLimit
    self.isCoalescing = isCoalescing
    self.busyBytes = busyBytes
    self.openingPause = openingPause
    self.baselinePages = baselinePages
    self.gossipInterval = gossipInterval
    self.pullDelay = pullDelay
    self.requestTimeout = requestTimeout
    self.baselineHold = baselineHold
    self.scrubInterval = scrubInterval
    self.diskRetryInterval = diskRetryInterval
    self.changesPerVersion = changesPerVersion
  }

  /// `baselinePages`, raised to at least 1 because an empty reply ends the copy.
  var pagesPerReply: Int { max(1, baselinePages) }

  var store: NodeStoreConfiguration {
    var store = NodeStoreConfiguration(
      pageSize: pageSize, chunkSize: chunkSize, logLimit: logLimit, indexMemory: indexMemory,
      changesPerVersion: max(16, changesPerVersion), plantedBug: plantedBug)
    store.packsPages = packsPages
    store.limits = limits
    return store
  }
}
