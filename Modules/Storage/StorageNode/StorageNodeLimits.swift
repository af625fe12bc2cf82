/// The bounds of a storage node, each with its reason.
enum StorageNodeLimits {
  /// Bytes of records in one answer to a pull: several round trips a second still move tens of MiB/s, and an answer
  /// does not hold up appends on the same connection for long.
  static let pullBytes = 512 << 10
  /// Records in one answer to a pull.
  static let pullRecords = 8192
  /// Records looked at in one step of the search for records that came out of order.
  static let strayRecords = 4096
  /// Bytes of pages in one answer to a baseline request, for the same reason.
  static let baselineBytes = 1 << 20
  /// Pages folded by one job: bounds what the step that prepares it may delay a commit by, and the job the journal.
  static let coalescePages = 48
  /// Times as many where the log is filling up: each job costs two flushes.
  static let coalesceHaste = 4
  /// Pages in one job that are neither read nor written, but kept where they are or removed.
  static let notedPages = 512
  /// Records applied to pages that count as one page folded: reading a record costs a part of what a page does.
  static let recordsPerPage = 16
  /// Bytes appended between two ticks above which there is a load at all: some hundred small commits a second, of one
  /// client or of many that wait for a disk, are one.
  static let idleBytes = 1 << 10
  /// How full the log may be, in percent, before folding waits for nobody any more.
  static let foldingLogFullness = 50
  /// Records that may be folded at once beside a load, where folding had to wait for something else, and the most that
  /// are owed for a large step.
  static let foldCreditMax = 1024
  /// Pages of a chunk passed over in one step because they were folded before: for the same reason.
  static let foldedPages = 2048
  /// Replies that wait for the journal: senders repeat, so that what is dropped comes again.
  static let repliesMax = 1024
  /// Requests to catch up that a segment remembers; the openers of at most two epochs ask at once.
  static let catchUpsMax = 4
  /// Damaged things remembered per segment before the rest waits for the next scrub.
  static let damagesMax = 256
  /// Groups that one node may hold segments of: 256 TiB in groups of 10 GiB, all on one node.
  static let segmentsMax = 65536
  /// Links in one `prepared`: 25 bytes each must fit one message.
  ///
  /// None may be missing, or the volume could not be opened. So it is above what one group can have above VDL: a
  /// mini-transaction has at most `VolumeWriter.recordsMax` = 1,500,000 records there, and of the 16 MiB that may be in
  /// flight besides come some 200,000.
  static let linksMax = 2_000_000
  /// Entries that the buffer for look-ups may have room for when they are done: 4 MiB.
  static let entriesKept = 65536
  /// The fewest slots and log records that one step of the scrubber reads; see `ScrubPace`.
  static let scrubsPerTick = 4
  /// Damaged things asked for in one tick.
  static let repairsPerTick = 8
  /// The fewest slots that one step of the scrubber checks for versions that are no longer needed.
  static let prunesPerTick = 64
  /// Pages in one answer to a read of several: bounds how long the step that makes it may delay a commit.
  static let readRunPages = 64
  /// Bytes of pages in it, for pages that are large.
  static let readRunBytes = 1 << 20
  /// Bytes that read jobs bring for one operation.
  ///
  /// The node reads the rest itself, piece by piece: a page can have more records than memory holds.
  static let fetchedBytes = 16 << 20
  /// Bytes of a job that any thread may perform: a run of pages with their records, and far below `fetchedBytes`.
  static let smallJobBytes = 2 << 20
  /// Operations that wait for read jobs.
  ///
  /// Further questions are dropped, and their senders repeat them.
  static let waitingReadsMax = 256
  /// Places in one file up to which each is read by itself.
  static let recordsTogether = 3
  /// Bytes of neighbouring places that are read at once.
  static let bytesTogether = 256 << 10
  /// Bytes between two of them that are rather read than passed over: a system call costs as much.
  static let gapTogether: UInt64 = 8 << 10
  /// How full the log may be, in percent, for a tail segment to keep records that only some full members lack.
  static let tailRoom = 50
  /// Repeated requests to one source of pages before another source is tried.
  static let baselineAttempts = 2
  /// The same for a copy that would lose its progress, because it cannot compare pages.
  static let baselineAttemptsWithoutComparison = 8
  /// Segments of which a node fetches pages at a time, and segments of which it serves pages at a time.
  static let copiesMax = 4
  /// The longest page list, as a multiple of `baselinePages`; comparing a page needs no disk access.
  static let comparedPagesFactor = 16
  /// How full the log may be, in percent, for a node to keep a segment whose group has given up its zone.
  static let lostZoneLogFullness = 90
  /// Peers that may copy a baseline from one segment at once.
  static let holdsMax = 4
}
