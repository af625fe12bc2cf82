/// The counters of a storage node since it started, and its current space usage.
package struct StorageNodeStatistics: Sendable, Hashable {
  /// Well-formed messages received.
  package var messagesReceived: UInt64 = 0
  /// Messages dropped because they were malformed or for another volume.
  package var messagesMalformed: UInt64 = 0
  /// Requests rejected for any reason.
  package var rejects: UInt64 = 0
  /// Requests rejected because their volume epoch was stale.
  package var staleEpochs: UInt64 = 0
  /// Records accepted into the log, from writers.
  package var recordsAppended: UInt64 = 0
  /// Records accepted into the log, from peers.
  package var recordsPulled: UInt64 = 0
  /// Records dropped as duplicates.
  package var recordsRepeated: UInt64 = 0
  /// Records dropped because a truncation had made them void.
  package var recordsVoid: UInt64 = 0
  /// Records dropped because their writer was fenced while they were being flushed.
  package var recordsFenced: UInt64 = 0
  /// Flushes of the log that succeeded.
  package var flushes: UInt64 = 0
  /// The total time of these flushes.
  package var flushNanoseconds: UInt64 = 0
  /// Bytes of records that these flushes made durable.
  package var bytesFlushed: UInt64 = 0
  /// Acknowledgements sent.
  package var acks: UInt64 = 0
  /// Pages served.
  package var pagesServed: UInt64 = 0
  /// Records applied to pages, for reads and for coalescing.
  package var recordsApplied: UInt64 = 0
  /// Gossip messages sent.
  package var gossipSent: UInt64 = 0
  /// Bytes of records sent to peers.
  package var bytesToPeers: UInt64 = 0
  /// Pages sent to peers in page copies.
  package var baselinePagesSent: UInt64 = 0
  /// Pages installed from peers in page copies.
  package var baselinePagesInstalled: UInt64 = 0
  /// Page copies from peers that have finished.
  package var baselinesFinished: UInt64 = 0
  /// Page versions that coalescing has produced.
  package var pagesCoalesced: UInt64 = 0
  /// Pages in `pagesCoalesced` that were not copied, because a full-page image in a kept chunk serves as their version.
  package var pagesKept: UInt64 = 0
  /// Indexes of log chunks that were read from the disk because they were not cached.
  package var indexesRead: UInt64 = 0
  /// Log chunks that were retired because their records were no longer needed.
  package var chunksRetired: UInt64 = 0
  /// Page slots and log records that scrubbing has read.
  package var scrubbed: UInt64 = 0
  /// Corrupt pages and records found.
  package var damageFound: UInt64 = 0
  /// Corrupt pages and records repaired.
  package var damageRepaired: UInt64 = 0
  /// Writes and flushes that failed.
  package var storageFailures: UInt64 = 0
  /// Whether the node refuses appends because its disk is full.
  package var isFull = false
  /// Whether the node refuses appends because its disk failed.
  package var isFailed = false
  /// Bytes of the log in use.
  package var logBytes: UInt64 = 0
  /// Bytes of page slots in use.
  package var pageBytes: UInt64 = 0
  /// The bytes of log records that the node has not coalesced yet, or that a tail segment still needs.
  package var uncoalescedBytes: UInt64?
  /// The memory that the node's page index takes; nil if unknown.
  package var indexBytes: UInt64?
  /// The memory limit of the node's process; nil if unknown.
  package var memoryLimitBytes: UInt64?
  /// The disk space that the node's files take; nil if its backend does not report that.
  package var diskBytes: UInt64?
  /// The progress of the scrubber; nil if scrubbing is disabled.
  package var scrub: ScrubReport?
  /// The node's progress in catching up with its peers; nil if the node is not far behind.
  package var copy: CopyProgress?

  /// Creates statistics in which all counters are zero.
  package init() {}
}

/// The progress of a node's scrubber.
package struct ScrubReport: Sendable, Hashable, Codable {
  /// The part of the current pass that is done, from 0 to 100.
  package var percent: Int
  /// The seconds since the last complete pass ended; nil before the first one has.
  package var ageSeconds: UInt64?
  /// The part of the pages that a fast scrub has read, from 0 to 99; nil if none is in progress.
  package var fastPercent: Int?
  /// Whether the node has found damage, and has not read all its data without a fault since.
  ///
  /// It is nil from a release without fast scrubs, as are the following properties.
  package var isUnverified: Bool?
  /// The number of corrupt items that are listed for repair.
  package var pending: Int?
  /// The number of corrupt items that were repaired since the node started.
  package var repaired: UInt64?
  /// The time for which the repair has made no progress; nil below one minute.
  package var unrepairedSeconds: UInt64?
  /// A damaged page whose later changes keep the node from freeing its log.
  package var blockingPage: String?
  /// A page that cannot be rebuilt, because one of its records does not apply although all checksums are correct.
  package var unappliedPage: String?
  /// The LSN of that record.
  package var unappliedLSN: UInt64?
  /// The number of such records that the node has found since it started, which do not count as damage of its disk.
  package var unappliedRecords: UInt64?
}
