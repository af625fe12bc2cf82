/// The limits of a storage node.
///
/// Production uses the defaults. The simulator lowers them, so that its small volumes cross every limit. None of them
/// affects a stored format or a message, so they may differ between nodes and between the starts of one node.
package struct StorageNodeLimits: Sendable, Hashable {
  /// The maximum bytes of records in one reply to a peer that fetches missing records (`Message.pull`).
  ///
  /// The limit is high enough for the peer to catch up at tens of MiB/s, and low enough that one reply delays the
  /// appends on the same connection only briefly.
  package var pullBytes: Int = 512 << 10
  /// The maximum number of records in one reply to a pull.
  package var pullRecords: Int = 8192
  /// The number of records that coalescing looks up at once when it scans a group's log in LSN order.
  package var strayRecords: Int = 4096
  /// The maximum bytes of pages in one reply of a page copy, chosen for the same reasons as `pullBytes`.
  package var baselineBytes: Int = 1 << 20
  /// The maximum number of pages that one job normally coalesces.
  ///
  /// It bounds how long preparing the job delays commits, and how long performing it delays journal writes.
  package var coalescePages: Int = 48
  /// The factor applied to `coalescePages` when the log is filling up.
  ///
  /// Each job syncs the pages and then the journal, so a larger job needs fewer syncs per page.
  package var urgentCoalesceFactor: Int = 4
  /// The maximum number of pages in one job that need only a journal entry.
  ///
  /// These are discarded pages, and pages whose image record in the log file becomes their stored version.
  package var journalOnlyPages: Int = 512
  /// The number of applied records that count as one page toward `coalescePages`, as a record is cheaper to read.
  package var recordsPerPage: Int = 16
  /// The bytes appended between two ticks above which the node counts as under load.
  ///
  /// Under load, the node defers coalescing or limits its pace, in favor of commits. The threshold is as low as a few
  /// hundred small commits per second, so that a workload exceeds it even if a slow disk limits its rate.
  package var idleBytes: Int = 1 << 10
  /// The pages served per second from which clients count as active; see `BackgroundShare`.
  package var activeReadsPerSecond: Int = 100
  /// The size of a node's pages from which its volume counts as large, as a multiple of `logLimit`.
  package var largeVolumeLogs: UInt64 = 3
  /// The log usage, in percent, at which coalescing is no longer deferred.
  package var urgentLogFullness: Int = 50
  /// The bound on the number of records by which coalescing may be ahead of or behind its pace under load.
  ///
  /// Appended records earn credit, and coalesced records spend it (`CoalescingPace`). The bound limits both the burst
  /// after coalescing was blocked and the pause after a large step.
  package var coalescingCreditMax: Int = 1024
  /// The number of already coalesced pages that one step may skip, which bounds how long it delays commits.
  package var skippedPagesMax: Int = 2048
  /// The maximum number of replies that wait for the journal; further requests are dropped, and their senders retry.
  package var repliesMax: Int = 1024
  /// The maximum number of waiting `catchUp` requests per segment; a further one replaces the oldest.
  ///
  /// Such a request asks the segment to fetch the records that it lacks. A low limit suffices, because only writers and
  /// recoveries send these requests, and each sender has at most one waiting.
  package var catchUpsMax: Int = 4
  /// The maximum number of corrupt items that a node tracks; the scrubber finds any others again later.
  package var damagesMax: Int = 256
  /// The maximum number of segments on a node, which is enough for all 10 GiB groups of a 256 TiB volume.
  package var segmentsMax: Int = 65536
  /// The maximum number of records that a reply to a recovery lists; at 25 bytes each, they must fit in one message.
  ///
  /// Recovery needs the back-links of every record above the VDL, so the limit exceeds the number of records that a
  /// group can have above the VDL: at most `VolumeWriter.recordsMax` (1,500,000) from one mini-transaction, and about
  /// 200,000 from the 16 MiB of other records that may await a write quorum at the same time.
  package var linksMax: Int = 2_000_000
  /// The capacity that the buffer for lookups in the log's index may retain after use; 65,536 entries take 4 MiB.
  package var entriesKept: Int = 65536
  /// The fewest page slots and log records that one step of the scrubber reads; see `ScrubPace`.
  package var scrubsPerTick: Int = 4
  /// The maximum number of corrupt items for which a node requests intact data from its peers in one tick.
  package var repairsPerTick: Int = 8
  /// The fewest page slots that one step of the scrubber checks for versions that are no longer needed.
  package var prunesPerTick: Int = 64
  /// The maximum number of pages in one reply to a multi-page read, which bounds how long it delays commits.
  package var readRunPages: Int = 64
  /// The maximum bytes of pages in such a reply, which matters for large pages.
  package var readRunBytes: Int = 1 << 20
  /// The maximum bytes that read jobs fetch for one operation, such as a reply or a step of coalescing.
  ///
  /// The node reads the rest synchronously and in parts, because a page can have more records than fit in memory.
  package var fetchedBytes: Int = 16 << 20
  /// The size in bytes up to which the thread that delivers a request may perform its read job itself.
  ///
  /// Larger jobs go to a thread pool. The size covers a multi-page read with its records.
  package var smallJobBytes: Int = 2 << 20
  /// The maximum number of requests that wait for read jobs; further ones are dropped, and their senders retry.
  package var waitingReadsMax: Int = 256
  /// Up to this number of byte ranges in one file are read individually, without an attempt to merge them.
  package var recordsTogether: Int = 3
  /// The maximum size of a merged read, in bytes.
  package var bytesTogether: Int = 256 << 10
  /// The largest gap that a merged read includes, in bytes; reading it costs about as much as another system call.
  package var gapTogether: UInt64 = 8 << 10
  /// The log usage, in percent, below which a tail segment keeps each record until all full segments have it.
  ///
  /// At a higher usage, it keeps a record only until two full segments have it.
  package var tailLogFullness: Int = 50
  /// How often a page copy repeats a request to one peer before it tries another peer.
  package var baselineAttempts: Int = 2
  /// The value that replaces `baselineAttempts` if peers cannot skip the pages that the receiver already has.
  ///
  /// It is higher, because another peer would have to send all pages again.
  package var baselineAttemptsWithoutComparison: Int = 8
  /// The nanoseconds without progress from a tail member's log after which a segment accepts placeholders instead.
  package var tailLogWait: UInt64 = 10_000_000_000
  /// The maximum number of segments for which a node fetches pages at once, and likewise for serving pages.
  package var copiesMax: Int = 4
  /// The maximum number of pages that one reply of a page copy covers, as a multiple of the number that it may send.
  ///
  /// Skipping a page that the receiver already has takes only a comparison of LSNs in memory.
  package var comparedPagesFactor: Int = 16
  /// How full the log may be, in percent, for a node to keep a segment after the group has removed all members in the
  /// node's zone.
  ///
  /// If the zone is added again, a kept segment need not copy all its data again. However, it must not fill the log
  /// that other segments need.
  package var lostZoneLogFullness: Int = 90
  /// The maximum number of peers that copy pages from one segment at once.
  package var holdsMax: Int = 4
  /// The journal is compacted when it exceeds both this number of bytes and twice the size of its live contents.
  package var journalLimit: Int = 1 << 20
  /// The number of page versions that one step of journal compaction copies, which is about 512 KiB of entries.
  package var pagesPerStep: Int = 16384
  /// The most slots of the page table that one step of compaction or of releasing space visits, in a few milliseconds.
  package var slotsPerStep: Int = 1 << 18
  /// The bytes that `ChunkScan` reads at once, unless a flush block is larger.
  package var scanWindowBytes: Int = 256 << 10
  /// The maximum bytes of page images in one job.
  package var stagedBytesMax: Int = 2 << 20
  /// The most bytes of pages or of records in one step of the scrubber, which limits how long the node is locked.
  package var scrubStepBytes: Int = 1 << 20
  /// The approximate number of records whose changes one step counts again; see `Recount`.
  package var recountRecords: Int = 16_384
  /// The maximum number of pages whose changes are counted.
  ///
  /// When it is reached, all counts restart. A page may then get its next version only after a read has needed one.
  package var countedPagesMax: Int = 4096
  /// The maximum number of pages that wait for another version; any other is queued again after further changes.
  package var busyPagesMax: Int = 256
  /// The maximum number of log slots whose disk space one job releases; each release delays commits.
  package var releasesMax: Int = 2
  /// The bytes of freed page slots from which the node searches for disk space to release.
  package var freedBytesMin: Int = 256 << 10
  /// The shortest run of free page slots whose disk space is released, in bytes, unless the disk is nearly full.
  package var releasedRunBytes: Int = 64 << 10
  /// The maximum number of such runs that one job releases.
  package var releasedRunsMax: Int = 64
  /// The maximum bytes of one write that fills a log slot with zeros.
  package var zeroingBytes: Int = 1 << 20

  package init() {}
}
