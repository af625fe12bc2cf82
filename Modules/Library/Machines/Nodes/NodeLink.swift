import Borealis
import BorealisSystem
import BorealisTCP

/// A cluster store whose members can move to other machines.
package protocol RelocatableStore: ClusterStore {
  /// Sends later calls to these members.
  func use(endpoints: [String])
}

/// A process's connections to the storage machines of a volume, and the latest report of each machine.
final class NodeLink: Sendable {
  struct Received: Sendable {
    let peer: PeerID
    let state: MachineState
    let at: Instant
  }
  private struct State: Sendable {
    var reports: [TCPAddress: Received] = [:]
    /// Nil until the volume is found.
    var roster: Roster?
    var topology: [NodePlacement] = []
    /// The machines to which connections are maintained.
    var addresses: [TCPAddress] = []
    /// The roster merged from the machines' reports, which is set even if the process does not open the volume.
    var reported: Roster?
    /// The machines between which segments are balanced; empty until a machine or an etcd member is added, drained or
    /// removed.
    var machines: [StorageMachine] = []
    var stores: [any RelocatableStore] = []
  }
  /// The time without a report after which a machine's nodes are shown as down, in milliseconds.
  private static let reportTimeout: UInt64 = 3000

  let rpc: RPCEndpoint
  /// The addresses that the user has listed, through which the other machines are found.
  private let seeds: [TCPAddress]
  /// Whether the cluster belongs to a service, whose machines many clusters share.
  let isOneOfMany: Bool
  private let state = Guarded(State())

  /// The machines with storage nodes, which can be added and removed while the process runs.
  var addresses: [TCPAddress] { state.withLock { $0.addresses } }
  var machinePeers: [PeerID] { state.withLock { $0.reports.values.map(\.peer) } }

  /// Starts connecting to the machines; blocks while the listening address is resolved.
  init(
    cluster: String, _ written: [String], _ security: TCPOptions.Security, listening: String? = nil,
    allowsApplicationBundle: Bool = false, isOneOfMany: Bool = false
  )
    throws(MachinesError)
  {
    do throws(TCPError) { seeds = try written.map(TCPAddress.init) } catch { throw MachinesError(error) }
    guard !seeds.isEmpty, Set(seeds).count == seeds.count else {
      throw MachinesError(.invalidArgument, "list the address of every machine with storage nodes exactly once")
    }
    self.isOneOfMany = isOneOfMany
    rpc = try RPCEndpoint(
      cluster: cluster, security, listening: listening, allowsApplicationBundle: allowsApplicationBundle,
      isOneOfMany: isOneOfMany)
    state.withLock { [seeds] in $0.addresses = seeds }
    rpc.listen(to: .machineState) { [self] sender, state in receive(state, from: sender) }
    for address in seeds { rpc.transport.dial(address) }
  }

  private func receive(_ report: MachineState, from sender: PeerID) {
    guard report.membership?.isValid != false else { return }
    let known = state.withLock { $0.reports.first { $0.value.peer == sender }?.key }
    guard let address = known ?? addresses.first(where: { rpc.others(at: $0).contains(sender) }) else { return }
    if let level = report.membership?.format { rpc.transport.raiseFormatLevel(to: level) }
    state.withLock { state in
      // A machine sends its state both in periodic reports and in replies to requests, so an older state can arrive
      // after a newer one. A node process never leaves the volume that it has joined, so a report without `membership`
      // is stale if the same process has already reported a membership.
      guard
        report.membership != nil || state.reports[address]?.peer != sender
          || state.reports[address]?.state.membership == nil
      else { return }
      state.reports[address] = Received(peer: sender, state: report, at: SystemClock.now)
      guard let other = report.membership?.roster else { return }
      if other != state.reported { learn(other, &state) }
      if let roster = state.roster, roster.hasChanged { state.machines = Self.machines(of: roster, state.reports) }
    }
  }
  /// Merges a machine's roster, and dials the machines and the etcd members that it names.
  private func learn(_ other: Roster, _ state: inout State) {
    let before = state.reported
    state.roster?.merge(other)
    state.topology = state.roster?.topology ?? []
    var roster = state.roster ?? (before?.volume == other.volume ? before ?? other : other)
    roster.merge(other)
    state.reported = roster
    if let etcd = roster.etcd, etcd != before?.etcd {
      for store in state.stores { store.use(endpoints: etcd.endpoints) }
    }
    let members = roster.members.compactMap { try? TCPAddress(roster.machines[$0].address) }
    // Until `roster.hasChanged`, dial the user's addresses, which may be proxies for those in the roster. If the volume
    // has been created (`metadata` is set) and the user's list contains all of the roster's addresses, no proxies are
    // in use. Any other address in that list then belongs to a machine that is not in the roster yet, and is skipped.
    let isListed = roster.metadata != nil && members.allSatisfy(seeds.contains)
    let wanted = roster.hasChanged ? members : isListed ? seeds.filter(members.contains) : seeds
    for address in state.addresses where !wanted.contains(address) {
      rpc.transport.hangUp(address)
      state.reports[address] = nil
    }
    for address in wanted where !state.addresses.contains(address) { rpc.transport.dial(address) }
    state.addresses = wanted
  }
  /// Makes a cluster store connect to the etcd members that the roster lists, now and after each change.
  ///
  /// The roster lists the members only once one of them has moved to another machine.
  func relocate(_ store: (any ClusterStore)?) {
    guard let store = store as? any RelocatableStore else { return }
    state.withLock { state in
      state.stores.append(store)
      if let etcd = state.reported?.etcd { store.use(endpoints: etcd.endpoints) }
    }
  }
  /// Returns the machines that have reported within `milliseconds` and are still connected.
  func recentReports(within milliseconds: UInt64 = reportTimeout) -> [TCPAddress: Received] {
    let now = SystemClock.now
    return state.withLock { $0.reports }.filter {
      now < $0.value.at.advanced(byMilliseconds: milliseconds) && rpc.transport.isListening($0.value.peer)
    }
  }
  /// The reachable node processes, in the order of their addresses.
  var processes: [KnownProcess] {
    let reports = recentReports()
    return addresses.compactMap { address in
      reports[address].map { KnownProcess("node", "\(address)", peer: $0.peer, $0.state.process) }
    }
  }
  /// Why a machine is unreachable.
  func unreachableReason(of address: TCPAddress) -> String {
    rpc.transport.connectionError(with: address)?.description ?? "\(address): the machine does not respond"
  }
  /// Sends a request to a machine, and returns the machine's state after the change has become durable; blocks.
  @discardableResult
  func ask(_ address: TCPAddress, _ request: MachineRequest) throws(MachinesError) -> MachineState {
    try reply(of: address, to: request).state
  }
  /// Returns the whole reply to a request; blocks.
  func reply(of address: TCPAddress, to request: MachineRequest) throws(MachinesError) -> MachineReply {
    guard !rpc.transport.isApplication else { throw MachinesError(.invalidArgument, ApplicationAccess.refusal) }
    guard let peer = rpc.others(at: address).first,
      let reply: MachineReply = blocking(on: { [rpc] in await rpc.call(peer, .machine, request) })
    else { throw MachinesError(.network, unreachableReason(of: address), advice: "check that machine and try again") }
    receive(reply.state, from: peer)
    if let failure = reply.failure { throw failure }
    return reply
  }

  // MARK: The volume

  var roster: Roster? { state.withLock { $0.roster } }
  /// The roster merged from the machines' reports; unlike `roster`, it is available before the volume is opened.
  var reportedRoster: Roster? { state.withLock { $0.reported } }
  var topology: [NodePlacement] { state.withLock { $0.topology } }
  var machines: [StorageMachine] { state.withLock { $0.machines } }
  /// Sets the volume's roster, and merges the rosters that the machines have reported into it.
  func adopt(_ found: Roster) {
    state.withLock { state in
      var roster = state.roster ?? found
      if let reported = state.reported { roster.merge(reported) }
      for other in [found] + state.reports.values.compactMap({ $0.state.membership?.roster }) { roster.merge(other) }
      (state.roster, state.topology) = (roster, roster.topology)
    }
  }
  /// Returns the address at which this process reaches a machine of the roster.
  ///
  /// The first choice is the address from which that machine has reported, and the second is its address in the roster.
  /// The last is the address of a machine in the same zone that has not joined a volume, because that may be the same
  /// machine after it has lost its data.
  func address(ofMachine machine: Int, in roster: Roster) -> TCPAddress? {
    let reports = state.withLock { $0.reports }
    let seen = addresses.first { address in
      reports[address]?.state.membership.map { $0.roster.volume == roster.volume && $0.machine == machine } ?? false
    }
    let written = try? TCPAddress(roster.machines[machine].address)
    return seen ?? addresses.first { $0 == written }
      ?? addresses.first {
        reports[$0].map { $0.state.membership == nil && $0.state.zone == roster.machines[machine].zone } ?? false
      }
  }
  /// Returns the state of each node of the volume whose machine has reported within `milliseconds`.
  func nodes(within milliseconds: UInt64 = reportTimeout) -> [NodeID: MachineState.Node] {
    let volume = roster?.volume
    let nodes = recentReports(within: milliseconds).values.filter { $0.state.membership?.roster.volume == volume }
      .flatMap(\.state.nodes)
    return Dictionary(nodes.map { (NodeID($0.number), $0) }) { first, _ in first }
  }
  /// The listening addresses of the hosts that have recently reported to the storage machines.
  var hosts: [TCPAddress] { recentReports().values.flatMap(\.state.hosts).compactMap { try? TCPAddress($0) } }
  /// The total and the free disk space for one copy of the volume.
  ///
  /// The values are those of the node with the median free space, assuming that a machine's nodes share its disk
  /// equally. Once the set of machines has changed, the median is taken over zones instead of nodes.
  var diskSpace: (total: ByteCount, free: ByteCount)? {
    let (reports, roster) = state.withLock { ($0.reports, $0.roster) }
    if let roster, roster.hasChanged { return Self.diskSpace(of: roster, reports) }
    let shares = reports.values.flatMap { machine -> [(total: ByteCount, free: ByteCount)] in
      let count = UInt64(machine.state.nodes.count)
      guard let total = machine.state.totalBytes, let free = machine.state.freeBytes else { return [] }
      return machine.state.nodes.map { _ in (ByteCount(total / count), ByteCount(free / count)) }
    }.sorted { $0.free < $1.free }
    return shares.isEmpty ? nil : shares[(shares.count - 1) / 2]
  }
}
