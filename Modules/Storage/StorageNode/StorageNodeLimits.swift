/// The fixed limits of a storage node.
enum StorageNodeLimits {
  /// The maximum bytes of records in one reply to a pull.
  ///
  /// This allows tens of MiB/s, while one reply does not delay appends on the same connection for long.
  static let pullBytes = 512 << 10
  /// The maximum number of records in one reply to a pull.
  static let pullRecords = 8192
  /// The number of records examined in one step of the search for records that arrived out of order.
  static let strayRecords = 4096
  /// The maximum bytes of pages in one reply of a page copy, chosen for the same reasons as `pullBytes`.
  static let baselineBytes = 1 << 20
  /// The number of pages that one job coalesces.
  ///
  /// It bounds how long preparing the job delays commits, and how long performing it delays journal writes.
  static let coalescePages = 48
  /// The factor applied to `coalescePages` when the log is filling up, which amortizes the two syncs of each job.
  static let urgentCoalesceFactor = 4
  /// The maximum number of pages in one job that need no I/O, because they stay in place or are removed.
  static let journalOnlyPages = 512
  /// The number of applied records that count as one page toward `coalescePages`, as a record is cheaper to read.
  static let recordsPerPage = 16
  /// The bytes appended between two ticks above which the node counts as under load.
  ///
  /// A few hundred small commits per second exceed it, whether from one client or from many that wait for a disk.
  static let idleBytes = 1 << 10
  /// The log usage, in percent, at which coalescing is no longer deferred.
  static let urgentLogFullness = 50
  /// The bound on the coalescing credit under load, in records.
  ///
  /// It limits both the burst after coalescing was blocked and the deficit after a large step.
  static let coalescingCreditMax = 1024
  /// The number of already coalesced pages that one step may skip, which bounds how long it delays commits.
  static let skippedPagesMax = 2048
  /// The maximum number of replies that wait for the journal; further requests are dropped, and their senders retry.
  static let repliesMax = 1024
  /// The maximum number of catch-up requests per segment; the recoveries of at most two epochs send them at once.
  static let catchUpsMax = 4
  /// The maximum number of corrupt items that a node tracks; the scrubber finds any others again later.
  static let damagesMax = 256
  /// The maximum number of segments on a node, which is enough for all 10 GiB groups of a 256 TiB volume.
  static let segmentsMax = 65536
  /// The maximum number of links in a `prepared` reply, which must fit in one message at 25 bytes each.
  ///
  /// Recovery needs every link, so the limit exceeds the number of records that a group can have above the VDL: at most
  /// `VolumeWriter.recordsMax` (1,500,000) from one mini-transaction, and about 200,000 from the additional 16 MiB that
  /// may be in flight.
  static let linksMax = 2_000_000
  /// The capacity, in entries, that the lookup buffer may retain after use, which is 4 MiB.
  static let entriesKept = 65536
  /// The fewest slots and log records that one step of the scrubber reads; see `ScrubPace`.
  static let scrubsPerTick = 4
  /// The maximum number of repair requests sent in one tick.
  static let repairsPerTick = 8
  /// The fewest slots that one step of the scrubber checks for versions that are no longer needed.
  static let prunesPerTick = 64
  /// The maximum number of pages in one reply to a multi-page read, which bounds how long it delays commits.
  static let readRunPages = 64
  /// The maximum bytes of pages in such a reply, which matters for large pages.
  static let readRunBytes = 1 << 20
  /// The maximum bytes that read jobs fetch for one operation.
  ///
  /// The node reads the rest synchronously and in parts, because a page can have more records than fit in memory.
  static let fetchedBytes = 16 << 20
  /// The maximum bytes of a read job that any thread may perform.
  ///
  /// It covers a multi-page read with its records, and is far below `fetchedBytes`.
  static let smallJobBytes = 2 << 20
  /// The maximum number of operations that wait for read jobs; further requests are dropped, and their senders retry.
  static let waitingReadsMax = 256
  /// Up to this number of ranges in one file are read individually, without an attempt to merge them.
  static let recordsTogether = 3
  /// The maximum size of a merged read, in bytes.
  static let bytesTogether = 256 << 10
  /// The largest gap that a merged read includes, in bytes; reading it costs about as much as another system call.
  static let gapTogether: UInt64 = 8 << 10
  /// How full the log may be, in percent, for a tail segment to keep records that only some full members lack.
  static let tailLogFullness = 50
  /// The number of retries to one source of pages before another source is tried.
  static let baselineAttempts = 2
  /// The same for a copy that would lose its progress, because it cannot compare pages.
  static let baselineAttemptsWithoutComparison = 8
  /// The maximum number of segments for which a node fetches pages at once, and likewise for serving pages.
  static let copiesMax = 4
  /// The longest page list, as a multiple of `baselinePages`; comparing a page needs no disk access.
  static let comparedPagesFactor = 16
  /// How full the log may be, in percent, for a node to keep a segment whose group has removed its zone.
  static let lostZoneLogFullness = 90
  /// The maximum number of peers that copy pages from one segment at once.
  static let holdsMax = 4
}
