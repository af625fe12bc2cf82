import BorealisCore
import BorealisGlobal

/// A Region: its volume, and the process that hosts its machine and, on the primary, an engine.
final class SimulatedRegion {
  /// What one Region sends another.
  enum Packet {
    case record(GlobalRecord)
    /// An encoded message, with the global database that its sender belongs to.
    case message(identity: UInt64, bytes: [UInt8])
    /// The primary has opened its volume anew.
    case reopened
  }
  /// What an operator asks of it.
  enum Order {
    case switchover(to: String)
    case failover, detach, reopen
  }
  let name: String
  var volume: SimulatedRegionVolume
  /// Nil while the volume is not open.
  var machine: RegionMachine<SimulatedRegionVolume>?
  var downUntil = Instant.zero
  var inbox: [(from: String, packet: Packet)] = []
  var order: Order?
  /// The switchover for which its engine has ended.
  var switchover: (target: String, lsn: LSN, deadline: Instant)?
  /// The gate of the process, and the term for which it was made; nil until the process has opened the volume.
  var gate: (gate: RecoveryGate, term: Term?)?
  /// Commits of the engine that are not acknowledged yet, in order.
  var waiters: [LSN] = []
  /// Its state and its pages after the last mini-transaction of its machine.
  var stored: RegionState?
  var pages: [[UInt8]]
  /// Changes of pages that it was sent in sessions with a comparison.
  var pagesSent = 0

  init(_ name: String, on volume: SimulatedRegionVolume) {
    (self.name, self.volume, pages) = (name, volume, volume.head.pages)
  }

  var isPrimary: Bool { stored?.isPrimary == true }
}
