import BorealisCore
import BorealisVolume

/// The machine that an instance runs at the moment.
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

/// A database instance that opens the volume for writing: asks for an epoch, recovers, writes, until it crashes or is
/// fenced.
final class SimulatedWriter {
  /// A client that waits for its commit.
  struct Waiter {
    var id: WaiterID
    var transaction: Int
    var lsn: LSN
  }
  /// A page read under way.
  struct PendingRead {
    var id: ReadID
    var page: Int
    /// Nil: the head.
    var point: LSN?
    /// Number of mini-transactions that the writer had taken when the read began.
    var taken: Int
    /// The database task that wants it.
    var task: Int?
  }
  /// An extent of an object that was given back in the records from `first` to `last`.
  struct Discard {
    /// Its number among the oracle's.
    var transaction: Int
    var object: ObjectID
    var first: LSN
    var last: LSN
  }
  let peer: PeerID
  let zone: ZoneID
  var epoch = VolumeEpoch.zero
  var opening = OpeningID.none
  /// The lowest epoch that is any use: storage nodes have refused those below.
  var lowestEpoch = VolumeEpoch.zero
  var creation: CreationProcess?
  var recovery: RecoveryProcess?
  /// When the last recovery began, and how many storage nodes existed then, which are the only ones that it asks.
  var recoveryStart = (time: Instant.zero, nodeCount: 0)
  var writer: WriterProcess?
  var archiver: SimulatedArchiver?
  /// The name that its first archiver is to have, where a cut has been made around that.
  var archiverPeer: PeerID?
  /// What the volume inherits, or has inherited during this writer's time.
  var heir: SimulatedHeir?
  /// The state that it has to make the volume show before clients may commit.
  var destination: Destination?
  /// Read points from here on are those that an engine could have.
  var servesFrom = LSN.zero
  var effects = VolumeEffects()
  /// VDL and first LSN at the opening.
  var base = LSN.zero
  var firstLSN = LSN.zero
  var waiters: [Waiter] = []
  var reads: [PendingRead] = []
  /// Those whose records may not all have been sent.
  var discards: [Discard] = []
  /// Read points that clients hold, ascending by age.
  var points: [LSN] = []
  /// Mini-transactions taken.
  var taken = 0
  /// The database's last transaction here, and the last one that is known to be durable.
  var head = 0
  var floor = 0
  var nextLSN = LSN.zero
  var vdl = LSN.zero
  var isFenced = false
  var isDead = false
  /// Whether its envelopes are of version 1, which name no opening.
  var speaksFirstVersion = false
  /// Whether its host hands the role over, and lets no new client in.
  var isDraining = false
  /// Until when its process is stopped: it has no ticks and no new clients, and its messages wait for it.
  var stoppedUntil = Instant.zero

  init(peer: PeerID, zone: ZoneID) {
    self.peer = peer
    self.zone = zone
  }
  /// Its head.
  var view: Oracle.View { .head(base: base, epoch: epoch) }
  /// Whether clients can use it.
  var isOpen: Bool {
    guard let writer, !isFenced, !isDead else { return false }
    return writer.machine.isOpen
  }
}
