#if Router && Etcd
  import Borealis
  import BorealisMachines
  import BorealisSystem

  @testable import BorealisLifecycle

  final class SimulatedLink: MachineLink, @unchecked Sendable {
    let process: SimulatedProcess
    let peer: PeerID
    private let machine: SimulatedMachine
    private let world: ServiceWorld
    private var listener: (@Sendable (PeerID, MachineReport) -> Void)?
    private var server: (@Sendable (PeerID, MachineRequest) -> MachineReply)?
    /// When the last report of each peer arrives, because a connection delivers in order.
    private var arrivals: [PeerID: UInt64] = [:]
    private var isOpen = true

    init(of process: SimulatedProcess, on machine: SimulatedMachine) {
      (self.process, self.machine, world) = (process, machine, process.world)
      peer = PeerID(rawValue: .init(world.newNumber()))
      world.links.append(self)
    }

    private func reaches(_ other: SimulatedLink) -> Bool {
      isOpen && other.isOpen && process.isAlive && other.process.isAlive && world.connects(machine, other.machine)
    }
    func close() {
      (isOpen, listener, server) = (false, nil, nil)
      world.links.removeAll { $0 === self }
    }
    func dial(_ address: String) {}
    func isConnected(_ peer: PeerID) -> Bool { world.links.contains { $0.peer == peer && reaches($0) } }

    func listen(_ listener: @escaping @Sendable (PeerID, MachineReport) -> Void) { self.listener = listener }
    func broadcast(_ report: MachineReport) {
      for other in world.links where other !== self && reaches(other) {
        let arrival = max(other.arrivals[peer] ?? 0, world.now + 1 + other.process.delay())
        other.arrivals[peer] = arrival
        world.scheduler.after(arrival - world.now) { [peer] in
          guard other.process.isAlive else { return }
          ThreadPlatform.current.withValue(other.process) { other.listener?(peer, report) }
        }
      }
    }

    func serve(
      _ answer: @escaping @Sendable (PeerID, MachineRequest) -> MachineReply,
      forUsers: @escaping @Sendable (MachineRequest) async -> MachineReply
    ) { server = answer }
    /// Waits for as long as the other process is reachable, and then for the timeout of a real call.
    func ask(_ peer: PeerID, _ request: MachineRequest) -> MachineReply? {
      let (reply, done) = (Guarded<MachineReply?>(nil), platform.makeSignal())
      platform.sleep(milliseconds: 1)
      if let other = world.links.first(where: { $0.peer == peer }), reaches(other), let server = other.server {
        other.process.startThread("request") { [self] in
          let answer = server(self.peer, request)
          reply.withLock { $0 = answer }
          done.raise()
        }
        while !done.wait(milliseconds: 500), reaches(other) {}
        if reaches(other) { return reply.withLock { $0 } }
      }
      if isOpen { platform.sleep(milliseconds: 5000) }
      return nil
    }
    func forward(_ request: MachineRequest, to peer: PeerID, while isWanted: @escaping @Sendable () -> Bool)
      -> MachineReply
    {
      preconditionFailure("the simulated users call the leader themselves")
    }
  }

  /// A machine's client and member of etcd.
  struct SimulatedEtcd: DeletingStore, RunningEtcdMember {
    let machine: SimulatedMachine

    var isRunning: Bool { machine.disk != .failing }
    var problem: String? { nil }
    func apply(_ orders: MachineOrders) {}
    func reset(founders: [MachineIdentity.Member]) {}
    func stop() {}

    func delete(folder: String) throws(MetadataStoreError) { try request { $0[folder + "/writer"] = nil } }
    func value(of key: String) throws(MetadataStoreError) -> String? { try request { $0[key] } }
    func replace(_ key: String, expecting old: String?, with new: String) throws(MetadataStoreError) -> Bool {
      try request { values in
        guard values[key] == old else { return false }
        values[key] = new
        return true
      }
    }
    /// The request or only its reply can be lost.
    private func request<Value>(_ body: (inout [String: String]) -> Value) throws(MetadataStoreError) -> Value {
      let world = machine.world
      if let latency = world.etcdLatency(from: machine) {
        let value = body(&world.etcd)
        platform.sleep(milliseconds: latency)
        if world.etcdLatency(from: machine) != nil { return value }
      }
      platform.sleep(milliseconds: 4000)
      throw MetadataStoreError(.unavailable, "etcd does not answer")
    }
  }

  /// Chooses hosts as `MachineGateway` does, without sockets.
  final class SimulatedGateway: RunningGateway, @unchecked Sendable {
    private let reports: MachineReports
    private let machine: SimulatedMachine
    private let changed: any Signal
    private var routes: [MachineOrders.Route] = []
    private var balancer = GatewayBalancer()
    private var lastUse: [String: UInt64] = [:]

    init(_ reports: MachineReports, on machine: SimulatedMachine, changed: any Signal) {
      (self.reports, self.machine, self.changed) = (reports, machine, changed)
    }

    var usedNetworks: [String] { lastUse.filter { machine.world.now < $0.value + 1200 }.keys.sorted() }
    func apply(_ orders: MachineOrders?) -> [String] {
      routes = orders?.routes.filter { $0.targets == [1] } ?? routes
      return []
    }
    func disconnectFromLostMachines() {}
    func stop() {}

    /// Returns whether a client of a cluster's writer endpoint can commit now.
    func commit(in network: String) -> Bool {
      guard let route = routes.first(where: { $0.network == network }) else { return false }
      let world = machine.world
      if world.now >= (lastUse.updateValue(world.now, forKey: network) ?? 0) + 1200 { changed.raise() }
      let machines = reports.recent(.milliseconds(1500)).map(\.report)
      guard !route.isPaused, let port = balancer.choose(for: route, among: machines, from: machine.name)?.port,
        let host = world.hosts.first(where: { $0.number == port }), world.connects(machine, host.machine)
      else { return false }
      return host.reachableHosts.contains(where: \.commits)
    }
  }
#endif
