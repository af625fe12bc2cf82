/// The counters of a writer since it opened the volume, and its current resource usage.
package struct VolumeWriterStatistics: Sendable, Hashable {
  /// Mini-transactions committed.
  package var commits: UInt64 = 0
  /// Commit attempts that failed with `.wouldBlock`.
  package var commitsBlocked: UInt64 = 0
  /// Log records issued.
  package var records: UInt64 = 0
  /// The encoded size of the records issued, counted for one copy.
  package var recordBytes: UInt64 = 0
  /// Writes that changed nothing and made no record.
  package var identicalWrites: UInt64 = 0
  /// Records that changed a page that was not in the cache.
  package var blindWrites: UInt64 = 0
  /// Batches sent, counted once regardless of the number of members.
  package var batches: UInt64 = 0
  /// The write I/Os for the cost estimate: the size of each batch in units of 4 KiB, rounded up.
  package var writeIOs: UInt64 = 0
  /// The number of samples of write latency in `quorumNanoseconds`.
  ///
  /// A batch is sampled if it reaches its write quorum before the next batch of its group is sent.
  package var quorums: UInt64 = 0
  /// The total time from sending to the write quorum for the batches counted in `quorums`.
  package var quorumNanoseconds: UInt64 = 0
  /// Batches sent again to one member.
  package var batchesResent: UInt64 = 0
  /// Messages sent to nodes.
  package var messagesSent: UInt64 = 0
  /// Bytes of messages sent to nodes.
  package var bytesSent: UInt64 = 0
  /// Acknowledgements accepted.
  package var acks: UInt64 = 0
  /// Requests that a node refused.
  package var rejects: UInt64 = 0
  /// Messages dropped because they were malformed or unexpected.
  package var messagesDropped: UInt64 = 0
  /// Page reads served from the cache.
  package var cacheHits: UInt64 = 0
  /// Page reads that went to storage.
  package var cacheMisses: UInt64 = 0
  /// Pages prefetched for sequential scans.
  package var pagesAhead: UInt64 = 0
  /// Pages evicted from the cache.
  package var evictions: UInt64 = 0
  /// Reads that were sent to another segment because a response was late.
  package var readsHedged: UInt64 = 0
  /// Membership changes that repair has started or reverted.
  package var repairs: UInt64 = 0
  /// Callers that are waiting for a commit to become durable.
  package var waiters = 0
  /// Records above VDL at the moment.
  package var recordsInFlight = 0
  /// Bytes of records above VDL at the moment.
  package var bytesInFlight = 0
  /// Readers registered at the moment.
  package var readers = 0
  /// Pages in the cache at the moment.
  package var cachedPages = 0
  /// Protection groups at the moment.
  package var groups = 0
  /// Extents that are currently assigned to protection groups.
  package var extents = 0

  /// Creates statistics in which all values are zero.
  package init() {}
}
