/// The fixed limits of a storage node.
enum StorageNodeLimits {
  /// The maximum bytes of records in one reply to a peer that fetches missing records (`Message.pull`).
  ///
  /// The limit is high enough for the peer to catch up at tens of MiB/s, and low enough that one reply delays the
  /// appends on the same connection only briefly.
  static let pullBytes = 512 << 10
  /// The maximum number of records in one reply to a pull.
  static let pullRecords = 8192
  /// The number of records that coalescing looks up at once when it scans a group's log in LSN order.
  static let strayRecords = 4096
  /// The maximum bytes of pages in one reply of a page copy, chosen for the same reasons as `pullBytes`.
  static let baselineBytes = 1 << 20
  /// The maximum number of pages that one job normally coalesces.
  ///
  /// It bounds how long preparing the job delays commits, and how long performing it delays journal writes.
  static let coalescePages = 48
  /// The factor applied to `coalescePages` when the log is filling up.
  ///
  /// Each job syncs the pages and then the journal, so a larger job needs fewer syncs per page.
  static let urgentCoalesceFactor = 4
  /// The maximum number of pages in one job that need only a journal entry.
  ///
  /// These are discarded pages, and pages whose image record in the log file becomes their stored version.
  static let journalOnlyPages = 512
  /// The number of applied records that count as one page toward `coalescePages`, as a record is cheaper to read.
  static let recordsPerPage = 16
  /// The bytes appended between two ticks above which the node counts as under load.
  ///
  /// Under load, the node defers coalescing or limits its pace, in favor of commits. The threshold is as low as a few
  /// hundred small commits per second, so that a workload exceeds it even if a slow disk limits its rate.
  static let idleBytes = 1 << 10
  /// The log usage, in percent, at which coalescing is no longer deferred.
  static let urgentLogFullness = 50
  /// The bound on the number of records by which coalescing may be ahead of or behind its pace under load.
  ///
  /// Appended records earn credit, and coalesced records spend it (`CoalescingPace`). The bound limits both the burst
  /// after coalescing was blocked and the pause after a large step.
  static let coalescingCreditMax = 1024
  /// The number of already coalesced pages that one step may skip, which bounds how long it delays commits.
  static let skippedPagesMax = 2048
  /// The maximum number of replies that wait for the journal; further requests are dropped, and their senders retry.
  static let repliesMax = 1024
  /// The maximum number of waiting `catchUp` requests per segment; a further one replaces the oldest.
  ///
  /// Such a request asks the segment to fetch the records that it lacks. A low limit suffices, because only writers and
  /// recoveries send these requests, and each sender has at most one waiting.
  static let catchUpsMax = 4
  /// The maximum number of corrupt items that a node tracks; the scrubber finds any others again later.
  static let damagesMax = 256
  /// The maximum number of segments on a node, which is enough for all 10 GiB groups of a 256 TiB volume.
  static let segmentsMax = 65536
  /// The maximum number of records that a reply to a recovery lists; at 25 bytes each, they must fit in one message.
  ///
  /// Recovery needs the back-links of every record above the VDL, so the limit exceeds the number of records that a
  /// group can have above the VDL: at most `VolumeWriter.recordsMax` (1,500,000) from one mini-transaction, and about
  /// 200,000 from the 16 MiB of other records that may await a write quorum at the same time.
  static let linksMax = 2_000_000
  /// The capacity that the buffer for lookups in the log's index may retain after use; 65,536 entries take 4 MiB.
  static let entriesKept = 65536
  /// The fewest page slots and log records that one step of the scrubber reads; see `ScrubPace`.
  static let scrubsPerTick = 4
  /// The maximum number of corrupt items for which a node requests intact data from its peers in one tick.
  static let repairsPerTick = 8
  /// The fewest page slots that one step of the scrubber checks for versions that are no longer needed.
  static let prunesPerTick = 64
  /// The maximum number of pages in one reply to a multi-page read, which bounds how long it delays commits.
  static let readRunPages = 64
  /// The maximum bytes of pages in such a reply, which matters for large pages.
  static let readRunBytes = 1 << 20
  /// The maximum bytes that read jobs fetch for one operation, such as a reply or a step of coalescing.
  ///
  /// The node reads the rest synchronously and in parts, because a page can have more records than fit in memory.
  static let fetchedBytes = 16 << 20
  /// The size in bytes up to which the thread that delivers a request may perform its read job itself.
  ///
  /// Larger jobs go to a thread pool. The size covers a multi-page read with its records.
  static let smallJobBytes = 2 << 20
  /// The maximum number of operations that wait for read jobs; further requests are dropped, and their senders retry.
  static let waitingReadsMax = 256
  /// Up to this number of byte ranges in one file are read individually, without an attempt to merge them.
  static let recordsTogether = 3
  /// The maximum size of a merged read, in bytes.
  static let bytesTogether = 256 << 10
  /// The largest gap that a merged read includes, in bytes; reading it costs about as much as another system call.
  static let gapTogether: UInt64 = 8 << 10
  /// The log usage, in percent, below which a tail segment keeps each record until all full segments have it.
  ///
  /// At a higher usage, it keeps a record only until two full segments have it.
  static let tailLogFullness = 50
  /// How often a page copy repeats a request to one peer before it tries another peer.
  static let baselineAttempts = 2
  /// The value that replaces `baselineAttempts` if peers cannot skip the pages that the receiver already has.
  ///
  /// It is higher, because another peer would have to send all pages again.
  static let baselineAttemptsWithoutComparison = 8
  /// The nanoseconds without progress from a tail member's log after which a segment accepts placeholders instead.
  static let tailLogWait: UInt64 = 10_000_000_000
  /// The maximum number of segments for which a node fetches pages at once, and likewise for serving pages.
  static let copiesMax = 4
  /// The maximum number of pages that one reply of a page copy covers, as a multiple of the number that it may send.
  ///
  /// Skipping a page that the receiver already has takes only a comparison of LSNs in memory.
  static let comparedPagesFactor = 16
  /// How full the log may be, in percent, for a node to keep a segment after the group has removed all members in the
  /// node's zone.
  ///
  /// If the zone is added again, a kept segment need not copy all its data again. However, it must not fill the log
  /// that other segments need.
  static let lostZoneLogFullness = 90
  /// The maximum number of peers that copy pages from one segment at once.
  static let holdsMax = 4
}
