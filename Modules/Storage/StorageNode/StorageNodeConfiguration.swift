import BorealisCore

/// Sizes, intervals and switches of a storage node.
///
/// Times are nanoseconds.
public struct StorageNodeConfiguration: Sendable, Hashable {
  /// Bytes of a page: the same for the whole volume, fixed when the node is formatted.
  public var pageSize: Int
  /// Bytes of a chunk of the log: what is sealed, folded into pages and retired at once.
  ///
  /// Fixed when formatted.
  public var chunkSize: Int
  /// Bytes that the log may take; appends are refused as `busy` above it.
  ///
  /// Under load, coalescing waits until the log has an eighth of this size or `indexMemory` is used up, so that a
  /// frequently changed page is written once for many changes. After that it keeps pace with the appends.
  public var logLimit: UInt64
  /// Bytes of indexes of sealed chunks kept in memory.
  public var indexMemory: Int
  /// Bytes of records that wait for the log's disk; appends are refused as `busy` above it.
  public var stagedLimit: Int
  /// Whether records are folded into pages and the log is retired.
  public var isCoalescing: Bool
  /// Bytes appended between two ticks above which the node does not end a chunk early to free discarded pages.
  public var busyBytes: Int
  /// How long folding waits after the volume was opened, as long as the log is less than half full: whoever has opened
  /// it may have a database to recover, and all of its clients wait for that.
  public var openingPause: UInt64
  /// Pages in one answer to a peer that copies a baseline: bounds the work of one step where pages are nearly empty.
  public var baselinePages: Int
  /// The time between two gossip messages of a segment that is changing; idle segments are silent.
  public var gossipInterval: UInt64
  /// How long SCL must have stood still before gossip asks for records: what a peer is ahead by is normally under way
  /// from the writer.
  public var pullDelay: UInt64
  /// The shortest timeout of a request for records or pages; it grows with the measured response time.
  public var requestTimeout: UInt64
  /// How long the log above a baseline is kept for the peer that copies it, after its last request.
  public var baselineHold: UInt64
  /// The longest time between two steps of the scrubber; 0 switches it off.
  ///
  /// The size of a step grows with the node's data, so that a pass takes at most seven days.
  public var scrubInterval: UInt64
  /// The time within which the scrubber verifies all data of the node.
  package var scrubPeriod: UInt64 = 7 * 86_400_000_000_000
  /// After which writes are tried again on a disk that was full or failed.
  public var diskRetryInterval: UInt64
  /// Changes of a page after which a version of it is kept ahead of the oldest read point; at least 16.
  ///
  /// It bounds the work for a read, however many changes somebody's old read point holds back from folding. Fewer cost
  /// more writes and more space: a page for so many records.
  public var changesPerVersion: Int
  /// How long a segment is kept after the node has learned that its group continues without the node's zone.
  package var lostZoneRetention: UInt64 = 3_600_000_000_000
  /// Whether new page versions are compressed and written sequentially, unless the disk is nearly full.
  package var packsPages = true
  /// A deliberate bug.
  package var plantedBug: PlantedBug?

  /// Makes a configuration with intervals for a local network.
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

  var store: NodeStoreConfiguration {
    var store = NodeStoreConfiguration(
      pageSize: pageSize, chunkSize: chunkSize, logLimit: logLimit, indexMemory: indexMemory,
      changesPerVersion: max(16, changesPerVersion), plantedBug: plantedBug)
    store.packsPages = packsPages
    return store
  }
}
