/// The sizes and counts that bound the work and the memory of a writer or a reader.
///
/// Production uses the defaults. The simulator lowers them, so that its small volumes reach every limit.
package struct VolumeLimits: Sendable, Hashable {
  /// The maximum number of frames examined per eviction, which bounds commit latency when nearly all pages are dirty.
  package var cacheScanFrames: Int = 256
  /// The maximum size of one allocation of the page cache.
  ///
  /// The C library gives each block of the default size its own mapping, so freeing it returns memory to the system.
  package var cacheSlabBytes: Int = 32 << 20
  /// The free memory that the compaction of a shared cache leaves, so that new pages need not evict others meanwhile.
  package var compactionSpareBytes: Int = 32 << 20
  /// The number of pages in a chunk of the local cache.
  package var localChunkPages: Int = 128
  /// The memory of the evicted pages that wait to be written to the local cache; further ones are not cached.
  package var localFillBytes: Int = 8 << 20
  /// The maximum number of records that one mini-transaction may have in one group.
  ///
  /// During recovery, a node lists its records above the VDL in one `prepared` message, which can describe 2,000,000
  /// records. If the message had to omit any record, the volume could not be opened.
  package var recordsPerGroup: Int = 1_500_000
  /// The maximum number of consecutive pages in one request.
  package var runPages: Int = 32
  /// The maximum number of requests for consecutive pages, which bounds the pending pages during a network outage.
  package var runsInFlight: Int = 16
  /// The number of sequential scans that read-ahead follows at once.
  package var scans: Int = 8
  /// The maximum number of concurrent reads of catalog pages.
  package var catalogReads: Int = 16
  /// The memory of the durable batches that are retained for the backup, and likewise for other Regions.
  ///
  /// Further batches are dropped, and the consumer fetches their records from the storage nodes.
  package var retainedBatchBytes: Int = 64 << 20
  /// The size of the largest batch that zone rotation withholds; the cost of a larger one depends mostly on its size.
  package var withheldBatchBytes: Int = 32 << 10
  /// The maximum number of batches that are resent to a member at once.
  package var resentBatches: Int = 16
  /// The maximum number of damaged segments whose status is requested in one health check.
  package var damagedSegmentsAsked: Int = 64

  /// Creates the limits of production.
  package init() {}
}
