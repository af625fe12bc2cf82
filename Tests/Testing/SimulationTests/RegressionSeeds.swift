import BorealisReplicationPolicy

/// Seeds that failed once; they run in every test run.
///
/// What a seed means changes when the drawing of options does: then these are as good as any others.
enum RegressionSeeds {
  static let all: [UInt64] = [
    277_702_834_421_873,  // Two full copies were lost while the third was copying their pages.
    163,  // Folding left out records of younger chunks that had come out of order.
    78, 29, 133,  // A repeated record tore the segment chain.
    39, 8,  // A read of the writer ended in the middle of a mini-transaction.
    28, 38, 80,  // Nodes that are full for one group and tail for another waited for each other to drop the log.
    21, 47, 259,  // A discarded page in the cache was served at a read point before the discard.
    58, 120,  // Damaged pages of an idle group were refused by every peer.
    237, 173, 166,  // gcPoint rose before the pages were installed, on a full disk.
    54, 123,  // A baseline copy of pages that were held already never ended.
    194,  // Two proposals for one membership epoch.
    107, 197, 770,  // Answers ran ahead of the journal; a segment came back into a chunk that was retired.
    1714, 8179,  // A baseline copy always began again at a source that was gone.
    1450, 4269, 6503, 9721,  // A fold's page landed behind a baseline copy that had dropped it.
    895, 7675,  // The checker held a lapsed reader's read point for protected.
    1760,  // The only other holder of a new group lost its disk.
    523, 1489, 1043, 1390, 1183, 1444, 1199, 4229, 9317, 9501,
    188, 5,  // No room for repair in full logs.
    4046, 7873,  // PGMRPL began anew with the epoch: a full log could not drain while the volume was being opened.
    10067,  // The checker: a segment that was dropped, and was being made anew at a crash, owes nothing.
    7804,  // Facts stated while a chunk was being retired took gcPoint back.
    18486,  // A catch-up from a node that is gone kept gossip from its turn.
    15614,  // The only node with the end of the log answered an opening and died.
    105267,  // A fold planned for a tail segment retired records that the full one it became had no pages for.
    10629,  // The last flush rotted, was taken for a torn tail, and SCL in the journal still counted its records.
    8795, 10224, 4343,  // Cause not proven: they failed on the way, and pass since other bugs were fixed.
    1330, 5406, 9183,  // A page changed all the time had too few versions after a restart, and in a copy just fetched.
    201,  // The checker did not look at a segment whose SCL had risen when an index was read.
    2108,  // The simulator: the survivors lacked the nodes of a group that the writer placed around lost ones.
    262_078_456_208_770,  // A source kept its log for the backup, and never reached the baseline that a copy needed.
    58_344_301_994_406,  // The checker expected commits from a paused writer that a crashed successor had fenced.
    1_087_224_013_035_996_754,  // The only copy of a new group was placed on a lost node, and nobody failed over.
  ]

  /// Seeds that failed with other policies or faults than they draw.
  struct Special: Sendable {
    var seed: UInt64
    var policy: any ReplicationPolicy
    /// nil: as drawn.
    var faults: String?
  }
  static let special: [Special] =
    [
      // Two members that were down when a group was made, and two of its holders: a write quorum, but no read quorum.
      Special(seed: 302132, policy: FullAndTailPolicy(), faults: nil)
    ]
    + [
      // As 106878: the checker counted a coming member that had dropped its segment when the writer proposed to take
      // the transition back, which the writer still counted by until that was decided.
      200494, 200725, 200946, 201336,
    ].map {
      Special(
        seed: $0, policy: AuroraPolicy(),
        faults: "membership,zone-outage,partition,loss,delay,writer-crash,two-writers,node-crash,duplication")
    }
}
