import BorealisCore
import BorealisLeadership

/// A failure domain of storage nodes, a host and a failover controller, which lose power together.
final class SimulatedMachine {
  let name: String
  /// The addresses of the host and the failover controller.
  let hostPeer: PeerID
  let controlPeer: PeerID
  /// Indexes into `Simulation.nodes`.
  var nodes: [Int] = []
  /// The promotion tier of its host.
  let tier: Int
  /// The host process, or nil while it is down.
  var host: SimulatedHost?
  var control: SimulatedController?
  /// Whether the machine is without power, so that connections to it time out instead of being refused.
  var isLost = false

  init(number: UInt32, tier: Int) {
    name = "m\(number)"
    hostPeer = .instance(1_000_000 + number)
    controlPeer = .instance(2_000_000 + number)
    self.tier = tier
  }
}

/// One lifetime of a host or failover controller process.
class SimulatedProcess {
  let peer: PeerID
  var isAlive = true
  /// The time until which the process is suspended, and handles no timers, messages or new clients.
  var stoppedUntil = Instant.zero
  /// Whether a periodic read or a compare-and-swap is waiting for the cluster store's response.
  var isAsking = false
  /// The time at which the process next reads the writer assignment from the cluster store.
  var readsAt = Instant.zero

  init(peer: PeerID) { self.peer = peer }
}

/// A host process, which runs readers, and the writer while it has the writer assignment.
final class SimulatedHost: SimulatedProcess {
  var roll: FailureDetector
  var lease: WriterLease
  var rules: HostRules
  var role: RoleController
  /// The state that the host last broadcast.
  var state: HostState
  /// Whether the process uses version 1 of the message format, which identifies a writer only by its volume epoch.
  let speaksFirstVersion: Bool
  /// The time of each storage node's last response.
  var answers: [Instant?]
  /// The host's writer, which is already set while it is still recovering the volume.
  var writer: SimulatedWriter?
  var readers: [SimulatedReader] = []
  /// The start of the last attempt to open the volume.
  var attemptedAt = Instant.zero
  var hasOpened = false
  /// The time at which the remaining transactions finish during a planned failover.
  var drainedAt: Instant?

  init(on machine: SimulatedMachine, nodes: Int, speaksFirstVersion: Bool, now: Instant) {
    roll = FailureDetector(now: now)
    lease = WriterLease(host: machine.name, now: now)
    rules = HostRules(host: machine.name, mode: .cluster)
    role = RoleController(host: machine.name)
    state = HostState(name: machine.name)
    state.tier = machine.tier
    answers = Array(repeating: nil, count: nodes)
    self.speaksFirstVersion = speaksFirstVersion
    super.init(peer: machine.hostPeer)
  }
}

/// A failover controller process.
final class SimulatedController: SimulatedProcess {
  var policy: FailoverPolicy

  init(on machine: SimulatedMachine, now: Instant) {
    policy = FailoverPolicy(now: now)
    super.init(peer: machine.controlPeer)
  }
}
