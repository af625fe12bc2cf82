/// The counters of a writer since it opened the volume, and its current resource usage.
public struct VolumeWriterStatistics: Sendable, Hashable {
  /// Mini-transactions committed.
  public var commits: UInt64 = 0
  /// Commit attempts that failed with `.wouldBlock`.
  public var commitsBlocked: UInt64 = 0
  /// Log records issued.
  public var records: UInt64 = 0
  /// The encoded size of the records issued, counted for one copy.
  public var recordBytes: UInt64 = 0
  /// Writes that changed nothing and made no record.
  public var identicalWrites: UInt64 = 0
  /// Records that changed a page that was not in the cache.
  public var blindWrites: UInt64 = 0
  /// Batches sent, counted once regardless of the number of members.
  public var batches: UInt64 = 0
  /// The write I/Os for the cost estimate: the size of each batch in units of 4 KiB, rounded up.
  public var writeIOs: UInt64 = 0
  /// The number of samples of write latency in `quorumNanoseconds`.
  ///
  /// A batch is sampled if it reaches its write quorum before the next batch of its group is sent.
  public var quorums: UInt64 = 0
  /// The total time from sending to the write quorum for the batches counted in `quorums`.
  public var quorumNanoseconds: UInt64 = 0
  /// Batches sent again to one member.
  public var batchesResent: UInt64 = 0
  /// Messages sent to nodes.
  public var messagesSent: UInt64 = 0
  /// Bytes of messages sent to nodes.
  public var bytesSent: UInt64 = 0
  /// Acknowledgements accepted.
  public var acks: UInt64 = 0
  /// Requests that a node refused.
  public var rejects: UInt64 = 0
  /// Messages dropped because they were malformed or unexpected.
  public var messagesDropped: UInt64 = 0
  /// Page reads served from the cache.
  public var cacheHits: UInt64 = 0
  /// Page reads that went to storage.
  public var cacheMisses: UInt64 = 0
  /// Pages prefetched for sequential scans.
  public var pagesAhead: UInt64 = 0
  /// Pages evicted from the cache.
  public var evictions: UInt64 = 0
  /// Reads that were sent to another segment because a response was late.
  public var readsHedged: UInt64 = 0
  /// Membership changes that repair has started or reverted.
  public var repairs: UInt64 = 0
  /// Callers that are waiting for a commit to become durable.
  public var waiters = 0
  /// Records above VDL at the moment.
  public var recordsInFlight = 0
  /// Bytes of records above VDL at the moment.
  public var bytesInFlight = 0
  /// Readers registered at the moment.
  public var readers = 0
  /// Pages in the cache at the moment.
  public var cachedPages = 0
  /// Protection groups at the moment.
  public var groups = 0
  /// Extents that are currently assigned to protection groups.
  public var extents = 0

  /// Creates statistics in which all values are zero.
  public init() {}
}
