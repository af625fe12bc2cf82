import BorealisCore
import BorealisVolume

/// A reference to a writer's state machine.
final class WriterProcess {
  var machine: VolumeWriter
  init(_ machine: consuming VolumeWriter) { self.machine = machine }
}
final class RecoveryProcess {
  var machine: VolumeRecovery
  init(_ machine: consuming VolumeRecovery) { self.machine = machine }
}
final class CreationProcess {
  var machine: VolumeCreation
  init(_ machine: consuming VolumeCreation) { self.machine = machine }
}

/// A writer instance, which obtains an epoch, recovers the volume, and writes until it crashes or is fenced.
final class SimulatedWriter {
  /// A client that waits for its commit.
  struct Waiter {
    var id: WaiterID
    var transaction: Int
    var lsn: LSN
  }
  /// A page read in progress.
  struct PendingRead {
    var id: ReadID
    var page: Int
    /// The read point, or nil to read the writer's latest state.
    var point: LSN?
    /// The number of mini-transactions in the oracle when the read began.
    var taken: Int
    /// The ID of the `DatabaseTask` that requested the page, if any.
    var task: Int?
  }
  /// An extent of an object that the records from `first` to `last` discard.
  struct Discard {
    /// The mini-transaction's index in the oracle.
    var transaction: Int
    var object: ObjectID
    var first: LSN
    var last: LSN
  }
  let peer: PeerID
  let zone: ZoneID
  var epoch = VolumeEpoch.zero
  var opening = OpeningID.none
  /// The lowest epoch to request, because storage nodes have rejected lower ones.
  var lowestEpoch = VolumeEpoch.zero
  var creation: CreationProcess?
  var recovery: RecoveryProcess?
  /// When the last recovery began, and how many storage nodes existed then.
  ///
  /// The recovery does not contact nodes that were added later.
  var recoveryStart = (time: Instant.zero, nodeCount: 0)
  /// The operator's command, if this process runs one instead of opening the volume for clients.
  var declaration: Declaration?
  /// The nodes whose loss was on record when the recovery began.
  var declaredBefore: [NodeID] = []
  var writer: WriterProcess?
  /// The frames of the cache that the database server can read, or nil if the cache is not shared.
  var sharedFrames: SimulatedFrameDirectory?
  var localDisk: SimulatedLocalDisk?
  var archiver: SimulatedArchiver?
  /// The address reserved for this writer's first archiver, or nil if none is reserved.
  ///
  /// The simulator reserves one in order to put the archiver into a network partition before the archiver exists.
  var archiverPeer: PeerID?
  /// The state of the volume's inherited pages, or nil if this writer has never had any.
  var inheritedState: InheritedState?
  /// The state to which the writer must clone or backtrack the volume before clients may commit.
  var destination: Destination?
  /// The LSN at which this writer completed a clone or a backtrack.
  ///
  /// A real engine would start only after that, so reads at earlier read points are not checked.
  var servesFrom = LSN.zero
  var effects = VolumeEffects()
  /// The VDL at the end of recovery.
  var base = LSN.zero
  var firstLSN = LSN.zero
  var waiters: [Waiter] = []
  var reads: [PendingRead] = []
  /// The discards whose records may not all have been sent yet.
  ///
  /// They are tracked because the oracle learns which pages a discard covers only when its records are sent.
  var discards: [Discard] = []
  /// The read points that clients hold, oldest first.
  var points: [LSN] = []
  /// The number of mini-transactions that the writer has accepted.
  var taken = 0
  /// The number of this writer's last transaction in `DatabaseModel`, the simulator's model of a database.
  var head = 0
  /// The number of the last transaction in `DatabaseModel` that is known to be durable.
  var floor = 0
  var nextLSN = LSN.zero
  var vdl = LSN.zero
  var isFenced = false
  var isDead = false
  /// Whether the process uses version 1 of the message format, which identifies a writer only by its volume epoch.
  var speaksFirstVersion = false
  /// Whether the writer rejects new clients because of a planned failover.
  var isDraining = false
  /// The time until which the process is suspended, and handles no timers, messages or new clients.
  var stoppedUntil = Instant.zero

  init(peer: PeerID, zone: ZoneID) {
    self.peer = peer
    self.zone = zone
  }
  /// The oracle's view of this writer's latest state.
  var view: Oracle.View { .head(base: base, epoch: epoch) }
  /// Whether clients can use it.
  var isOpen: Bool {
    guard let writer, !isFenced, !isDead else { return false }
    return writer.machine.isOpen
  }
}
