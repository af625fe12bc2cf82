import BorealisCore
import BorealisLeadership

/// A failure domain: storage nodes, a host and a control that lose their power together.
final class SimulatedMachine {
  let name: String
  /// The addresses of its host and its control.
  let hostPeer: PeerID
  let controlPeer: PeerID
  /// Its storage nodes, by place.
  var nodes: [Int] = []
  /// The promotion tier of its host.
  let tier: Int
  /// Nil while the process is down.
  var host: SimulatedHost?
  var control: SimulatedControl?
  /// Whether it is without power, and so does not even refuse connections.
  var isLost = false

  init(number: UInt32, tier: Int) {
    name = "m\(number)"
    hostPeer = .instance(1_000_000 + number)
    controlPeer = .instance(2_000_000 + number)
    self.tier = tier
  }
}

/// A host or a control from its start to its end.
class SimulatedProcess {
  let peer: PeerID
  var isAlive = true
  /// Until when it is paused: its timers and its messages wait for it.
  var stoppedUntil = Instant.zero
  /// Whether it waits for the store's answer to its periodic read, or to a swap.
  var isAsking = false
  /// When it reads the store next.
  var readsAt = Instant.zero

  init(peer: PeerID) { self.peer = peer }
}

/// A process that runs instances, and the writer while it is appointed.
final class SimulatedHost: SimulatedProcess {
  var roll: FailureDetector
  var lease: WriterLease
  var role: RoleController
  /// What it has told the others last.
  var state: HostState
  /// Whether it is of a release whose envelopes name no opening.
  let speaksFirstVersion: Bool
  /// When each storage node has answered it last.
  var answers: [Instant?]
  /// Its writer, from the beginning of the opening.
  var writer: SimulatedWriter?
  var readers: [SimulatedReader] = []
  /// When it began its last opening, and whether that has succeeded.
  var attemptedAt = Instant.zero
  var hasOpened = false
  /// When the last transactions of a handover are over.
  var drainedAt: Instant?

  init(on machine: SimulatedMachine, nodes: Int, speaksFirstVersion: Bool, now: Instant) {
    roll = FailureDetector(now: now)
    lease = WriterLease(host: machine.name, now: now)
    role = RoleController(host: machine.name)
    state = HostState(name: machine.name)
    state.tier = machine.tier
    answers = Array(repeating: nil, count: nodes)
    self.speaksFirstVersion = speaksFirstVersion
    super.init(peer: machine.hostPeer)
  }
}

/// A process that appoints hosts.
final class SimulatedControl: SimulatedProcess {
  var arbiter: FailoverPolicy

  init(on machine: SimulatedMachine, now: Instant) {
    arbiter = FailoverPolicy(now: now)
    super.init(peer: machine.controlPeer)
  }
}
