import BorealisCore
import BorealisReplicationPolicy

/// Limits and intervals of a volume's writer.
///
/// Times are in nanoseconds.
package struct VolumeWriterConfiguration: Sendable {
  /// The page size in bytes, which is a power of two from 512 to 65,536.
  ///
  /// It must match the catalog of an existing volume.
  package var pageSize = 4096
  /// The number of pages in an extent, the unit in which pages are assigned to protection groups.
  package var extentPages: UInt64 = 1024
  /// The number of pages in an object's first extent, or 0 if all extents have `extentPages` pages.
  ///
  /// Each further extent ends at sixteen times the page index at which the previous one ends, until that index reaches
  /// `extentPages`. An existing volume uses the value in its catalog.
  package var firstExtentPages: UInt64 = 0
  /// The capacity of a protection group in pages; the default is 10 GiB with pages of 4 KiB.
  package var groupPages: UInt64 = 2_621_440
  /// The size of the page cache, in bytes.
  package var cacheBytes = 64 << 20
  /// The LSN allocation limit (LAL); the writer issues no LSN above VDL + LAL.
  ///
  /// After a recovery, the limit is counted from the end of the truncation range until the VDL has passed that range.
  /// The default follows P17 §4.2.1.
  package var allocationLimit: UInt64 = 10_000_000
  /// The size at which a batch is sent even if another batch of its group is in flight.
  package var batchBytesMax = 256 << 10
  /// Whether a batch waits briefly for the next commits of the clients whose last commits were just acknowledged.
  ///
  /// The wait lets more commits share one flush on the storage nodes.
  package var holdsForWoken = true
  /// Whether the zones take turns in receiving a small batch together with the next one; see `ZoneRotation`.
  package var rotatesZones = false
  /// The maximum size of the records above the VDL, beyond which a commit fails with `.wouldBlock`.
  ///
  /// A single mini-transaction may be larger, up to `transactionBytesMax`. Further commits are then refused until that
  /// mini-transaction is durable.
  package var bytesInFlightMax = 16 << 20
  /// The maximum size of the records of one mini-transaction, beyond which a commit fails with `.tooLarge`.
  ///
  /// No part of a mini-transaction can be coalesced until all of it is durable, so it must fit in each node's log
  /// together with the other uncoalesced records. Use half of a node's `logLimit`; the default `logLimit` is 1 GiB.
  package var transactionBytesMax = 512 << 20
  /// The amount of log, in bytes, after which an open read point of the writer or of a reader expires.
  ///
  /// Nodes cannot coalesce records above the lowest read point, so an abandoned transaction would otherwise fill their
  /// logs and block all commits. Use half of a node's `logLimit`; the default `logLimit` is 1 GiB.
  package var readPointBytesMax: UInt64 = 512 << 20
  /// The maximum size of a group's sent batches that have no write quorum yet; further batches queue in the writer.
  ///
  /// A node rejects a batch if its staged records would then exceed its `stagedLimit`, which is 4 MiB by default. Half
  /// of that leaves a margin for a node that lags.
  package var sendWindowBytes = 2 << 20
  /// The time without an acknowledgement after which a member's missing batches are resent.
  package var resendAfter: UInt64 = 100_000_000
  /// The time after which a page read fails with `.unavailable`; a `busy` response restarts it.
  package var readTimeout: UInt64 = 5_000_000_000
  /// A page read that has not been answered for this long is also sent to the next segment.
  package var readHedgeAfter: UInt64 = 20_000_000
  /// The interval between heartbeats to a group that has commits in progress or needs a new VDL or PGMRPL.
  ///
  /// Idle groups get no heartbeats of their own. Independently of its groups, each node gets one heartbeat every eight
  /// intervals.
  package var heartbeatInterval: UInt64 = 50_000_000
  /// How long a reader's read point holds back PGMRPL without being renewed.
  package var readerDeadline: UInt64 = 10_000_000_000
  /// The replication policy, which determines the copies, quorums and placement of new groups.
  package var policy: any ReplicationPolicy = .standard
  /// The nodes that are available for new groups and replacement copies; if it is empty, the volume cannot grow.
  package var topology: [NodePlacement] = []
  /// The settings for automatically replacing members and for removing and restoring zones, or nil to disable this.
  package var repair: RepairPlanner.Settings?
  /// Whether a change to a cached page is logged as the changed bytes or as an image of the whole page.
  package var payload: ReplicationPayload { policy.payload }
  /// The number of pages to prefetch for a sequential scan, or 0 to disable read-ahead.
  ///
  /// It is capped at an eighth of the cache.
  package var readAheadPages = 0
  /// Whether page images are compressed, which needs format level 2.
  package var compressesImages = false
  /// Whether bytes that move within a cached page are logged as a `CopyDelta`, which needs format level 4.
  package var logsCopyDeltas = false
  /// The number of deltas of a cached page after which its next change is logged as an image, or 0 for no limit.
  ///
  /// To build a page, a node reads all records since its last image, often with one disk read for each. The limit
  /// applies only where copy deltas are allowed, because both need the cached page to equal every receiver's version.
  package var deltasPerImage: UInt8 = 0
  /// The base length of the LSN gap before a mini-transaction that writes to an extent for the first time.
  ///
  /// Each such extent of the mini-transaction adds two LSNs to the base length. A secondary Region uses the gap to log
  /// its own catalog entries for those extents. With 0, the writer leaves no gaps.
  package var gap: UInt64 = 0
  /// Whether the volume belongs to a secondary Region and stores the primary's records with their original LSNs.
  ///
  /// An ordinary recovery voids the LSNs up to VDL + LAL. The recovery of a mirroring volume leaves them usable,
  /// because the primary's next records need them. Ordinary commits are refused, because a later recovery would not
  /// void their LSNs, which could then be issued twice.
  package var isMirroring = false
  /// The internal limits, which only the simulator changes.
  package var limits: VolumeLimits = VolumeLimits()
  /// A deliberate bug, with which tests verify the simulator's checkers.
  package var plantedBug: PlantedBug?

  /// Creates the default configuration.
  package init() {}
}

/// Limits and intervals of a reader instance.
///
/// Times are in nanoseconds.
package struct VolumeReaderConfiguration: Sendable {
  /// The page size in bytes, which must match that of the volume.
  package var pageSize = 4096
  /// The size of the page cache, in bytes.
  package var cacheBytes = 64 << 20
  /// The maximum size of the records that are received but not yet applied, beyond which the reader attaches again.
  package var streamBytesMax = 64 << 20
  /// The time for which a record at or below the VDL may be missing from the stream before the reader attaches again.
  package var holeTimeout: UInt64 = 500_000_000
  /// How often the lowest read point is reported.
  package var reportInterval: UInt64 = 100_000_000
  /// How often an unchanged read point is reported once the reader is idle; 0 means at every `reportInterval`.
  package var idleReportInterval: UInt64 = 0
  /// Whether the reader also reports expired read points that are still open.
  ///
  /// Such a read point can still read the pages that have not changed since, unless they are freed. The report lets the
  /// writer delay freeing them.
  package var reportsExpiredReadPoints = false
  /// The time after which an unanswered `attach` request is resent.
  package var attachRetryAfter: UInt64 = 200_000_000
  /// The time after which a page read fails with `.unavailable`; a `busy` response restarts it.
  package var readTimeout: UInt64 = 5_000_000_000
  /// A page read that has not been answered for this long is also sent to the next segment.
  package var readHedgeAfter: UInt64 = 20_000_000
  /// The number of pages to prefetch for a sequential scan, or 0 to disable read-ahead.
  ///
  /// It is capped at an eighth of the cache.
  package var readAheadPages = 0
  /// The internal limits, which only the simulator changes.
  package var limits: VolumeLimits = VolumeLimits()
  /// A deliberate bug, with which tests verify the simulator's checkers.
  package var plantedBug: PlantedBug?

  /// Creates the default configuration.
  package init() {}
}
