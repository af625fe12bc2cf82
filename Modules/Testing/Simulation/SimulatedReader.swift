import BorealisCore
import BorealisVolume

/// A reference to a reader's state machine.
final class ReaderProcess {
  var machine: VolumeReader
  init(_ machine: consuming VolumeReader) { self.machine = machine }
}

/// A reader instance that follows one writer until it crashes or another writer takes over.
final class SimulatedReader {
  /// A page read in progress.
  struct PendingRead {
    var id: ReadID
    var page: Int
    /// The read point, or nil to read at the applied VDL.
    var point: LSN?
    /// Applied VDL when the read began.
    var from: LSN
    var begun: Instant
    /// The ID of the `DatabaseTask` that requested the page, if any.
    ///
    /// Such a task is a transaction of the simulated database, or a read of that whole database at one read point.
    var task: Int?
  }
  let peer: PeerID
  let writer: PeerID
  let zone: ZoneID
  let process: ReaderProcess
  var localDisk: SimulatedLocalDisk?
  var effects = VolumeEffects()
  var reads: [PendingRead] = []
  /// The read points that clients hold.
  ///
  /// `isLive` is true while the writer includes the read point in PGMRPL, which keeps its page versions available.
  var points: [(lsn: LSN, isLive: Bool)] = []
  var applied = LSN.zero
  /// The number of the simulated database's latest transaction that a client has seen on this reader.
  var seen = 0
  var isDead = false

  init(peer: PeerID, writer: PeerID, zone: ZoneID, process: ReaderProcess) {
    self.peer = peer
    self.writer = writer
    self.zone = zone
    self.process = process
  }
}
