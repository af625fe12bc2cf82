import BorealisCore
import BorealisGlobal
import BorealisLeadership

/// One host of a Region.
final class SimulatedRegionHost {
  let name: String
  var role: RoleController
  var detector = FailureDetector(now: .zero)
  var lease: WriterLease
  var rules: HostRules
  /// The end of the host's outage, and the end of its partition from the cluster store and the storage nodes.
  var (downUntil, cutOffUntil) = (Instant.zero, Instant.zero)

  init(_ name: String) {
    (self.name, role) = (name, RoleController(host: name))
    (lease, rules) = (WriterLease(host: name, now: .zero), HostRules(host: name, mode: .cluster))
  }

  /// The last writer assignment that the host has received.
  var assignment: WriterAssignment? { detector.appointment }
}

/// A Region with its volume and hosts, and the state machine and engine of the host that holds the volume.
final class SimulatedRegion {
  /// What one Region sends another.
  enum Packet {
    case record(GlobalRecord, GlobalPosition?)
    /// An encoded message, with the global database that its sender belongs to and the sender's reported position.
    case message(identity: UInt64, GlobalPosition?, bytes: [UInt8])
    /// The primary has reopened its volume.
    case reopened
  }
  /// An operator command.
  enum Order {
    case switchover(to: String)
    case failover, detach, reopen
  }
  let name: String
  var volume: SimulatedRegionVolume
  let hosts: [SimulatedRegionHost]
  /// The host that opened the volume most recently, or nil if that host has given the volume up or has crashed.
  var holder: SimulatedRegionHost?
  /// The writer assignment in the Region's cluster store; `policy` acts as the failover controller that changes it.
  var assignment: WriterAssignment
  var policy = FailoverPolicy(now: .zero)
  /// Whether the volume has been opened and not yet closed by `RegionWorld.close`.
  var isOpen = false
  /// Another Region's description of the global database that has a later term than this primary's.
  ///
  /// The Region adopts it once its own writer has stopped.
  var later: GlobalRecord?
  /// The Region's replication state machine, or nil while the volume is not open.
  var machine: RegionMachine<SimulatedRegionVolume>?
  var downUntil = Instant.zero
  var inbox: [(from: String, packet: Packet)] = []
  var order: Order?
  /// The switchover in progress, with the last LSN once the engine has stopped.
  var switchover: (target: String, lsn: LSN?, deadline: Instant)?
  /// The gate that delays commits to enforce the RPO, paired with the Region's term; nil until the process has opened
  /// the volume.
  var gate: (gate: RecoveryGate, term: Term?)?
  /// Commits of the engine that are not acknowledged yet, in order.
  var waiters: [LSN] = []
  /// The Region's durable state after the last mini-transaction of its state machine.
  var stored: RegionState?
  var pages: [[UInt8]]
  /// The number of page changes sent to this Region in replication sessions that began with a page comparison.
  var pagesSent = 0
  /// The index in `RegionWorld.terms` of the history whose last commits this Region has, and its primary has lost.
  var survives: Int?

  init(_ name: String, on volume: SimulatedRegionVolume, hosts count: Int) {
    hosts = (1...count).map { SimulatedRegionHost("\(name)\($0)") }
    assignment = WriterAssignment(term: 1, host: hosts[0].name)
    hosts[0].detector.learn(assignment, now: .zero)
    (self.name, self.volume, pages) = (name, volume, volume.head.pages)
  }

  var isPrimary: Bool { stored?.isPrimary == true }
}
