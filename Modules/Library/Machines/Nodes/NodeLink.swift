import Borealis
import BorealisSystem
import BorealisTCP

/// A process's connections to the machines of a volume's storage nodes, and what those have told last.
final class NodeLink: Sendable {
  struct Heard: Sendable {
    let peer: PeerID
    let state: MachineState
    let at: Instant
  }
  private struct State: Sendable {
    var heard: [TCPAddress: Heard] = [:]
    /// Nil until the volume is found.
    var roster: Roster?
    var topology: [NodePlacement] = []
  }
  /// After so many milliseconds without a report the nodes of a machine are shown as down.
  private static let silence: UInt64 = 3000

  let desk: RPCEndpoint
  let addresses: [TCPAddress]
  private let state = Guarded(State())

  /// Begins to dial; blocks while its own name is looked up.
  init(
    cluster: String, _ written: [String], _ security: TCPOptions.Security, listening: String? = nil,
    allowsApplicationBundle: Bool = false
  )
    throws(MachinesError)
  {
    do throws(TCPError) { addresses = try written.map(TCPAddress.init) } catch { throw MachinesError(error) }
    guard !addresses.isEmpty, Set(addresses).count == addresses.count else {
      throw MachinesError(.invalidArgument, "list the address of every machine with storage nodes exactly once")
    }
    desk = try RPCEndpoint(
      cluster: cluster, security, listening: listening, allowsApplicationBundle: allowsApplicationBundle)
    desk.listen(to: .machineState) { [self] sender, state in hear(state, from: sender) }
    for address in addresses { desk.transport.dial(address) }
  }

  private func hear(_ told: MachineState, from sender: PeerID) {
    guard told.membership?.isSound != false else { return }
    let known = state.withLock { $0.heard.first { $0.value.peer == sender }?.key }
    guard let address = known ?? addresses.first(where: { desk.others(at: $0).contains(sender) }) else { return }
    if let level = told.membership?.format { desk.transport.raiseFormatLevel(to: level) }
    state.withLock { state in
      // A report may be overtaken by an answer, and a machine is never empty again within one process.
      guard
        told.membership != nil || state.heard[address]?.peer != sender || state.heard[address]?.state.membership == nil
      else { return }
      state.heard[address] = Heard(peer: sender, state: told, at: SystemClock.now)
      guard let other = told.membership?.roster, other != state.roster else { return }
      state.roster?.merge(other)
      state.topology = state.roster?.topology ?? []
    }
  }
  /// The machines that have reported within so many milliseconds, and are still connected.
  func heard(within milliseconds: UInt64 = silence) -> [TCPAddress: Heard] {
    let now = SystemClock.now
    return state.withLock { $0.heard }.filter {
      now < $0.value.at.advanced(byMilliseconds: milliseconds) && desk.transport.isListening($0.value.peer)
    }
  }
  /// The reachable node processes, in the order of their addresses.
  var processes: [KnownProcess] {
    let heard = heard()
    return addresses.compactMap { address in
      heard[address].map { KnownProcess("node", "\(address)", peer: $0.peer, $0.state.process) }
    }
  }
  /// Why a machine is unreachable.
  func silence(of address: TCPAddress) -> String {
    desk.transport.trouble(with: address)?.description ?? "\(address): the machine does not respond"
  }
  /// Asks a machine for something, which is durable there on return; blocks.
  @discardableResult
  func ask(_ address: TCPAddress, _ request: MachineRequest) throws(MachinesError) -> MachineState {
    guard !desk.transport.isApplication else { throw MachinesError(.invalidArgument, ApplicationAccess.refusal) }
    guard let peer = desk.others(at: address).first,
      let reply: MachineReply = blocking(on: { [desk] in await desk.call(peer, .machine, request) })
    else { throw MachinesError(.network, silence(of: address), advice: "check that machine and try again") }
    hear(reply.state, from: peer)
    if let failure = reply.failure { throw failure }
    return reply.state
  }

  // MARK: The volume

  var roster: Roster? { state.withLock { $0.roster } }
  var topology: [NodePlacement] { state.withLock { $0.topology } }
  /// Goes by this roster from now on, with all that the machines have added to it.
  func adopt(_ found: Roster) {
    state.withLock { state in
      var roster = state.roster ?? found
      for other in [found] + state.heard.values.compactMap({ $0.state.membership?.roster }) { roster.merge(other) }
      (state.roster, state.topology) = (roster, roster.topology)
    }
  }
  /// The address at which a machine of the roster is dialled from here.
  func address(ofMachine machine: Int, in roster: Roster) -> TCPAddress? {
    let heard = state.withLock { $0.heard }
    let seen = addresses.first { address in
      heard[address]?.state.membership.map { $0.roster.volume == roster.volume && $0.machine == machine } ?? false
    }
    let written = try? TCPAddress(roster.machines[machine].address)
    return seen ?? addresses.first { $0 == written }
      ?? addresses.first {
        heard[$0].map { $0.state.membership == nil && $0.state.zone == roster.machines[machine].zone } ?? false
      }
  }
  /// What the volume's nodes have told within so many milliseconds.
  func nodes(within milliseconds: UInt64 = silence) -> [NodeID: MachineState.Node] {
    let volume = roster?.volume
    let nodes = heard(within: milliseconds).values.filter { $0.state.membership?.roster.volume == volume }
      .flatMap(\.state.nodes)
    return Dictionary(nodes.map { (NodeID($0.number), $0) }) { first, _ in first }
  }
  /// Where the hosts listen that the machines have heard lately.
  var hosts: [TCPAddress] { heard().values.flatMap(\.state.hosts).compactMap { try? TCPAddress($0) } }
  /// What the disks of most nodes have for one copy, and have free; the nodes of one machine share theirs.
  var room: (total: ByteCount, free: ByteCount)? {
    let shares = state.withLock { $0.heard }.values.flatMap { machine -> [(total: ByteCount, free: ByteCount)] in
      let count = UInt64(machine.state.nodes.count)
      guard let total = machine.state.totalBytes, let free = machine.state.freeBytes else { return [] }
      return machine.state.nodes.map { _ in (ByteCount(total / count), ByteCount(free / count)) }
    }.sorted { $0.free < $1.free }
    return shares.isEmpty ? nil : shares[(shares.count - 1) / 2]
  }
}
