#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisLeadership
  import BorealisSystem
  import Foundation

  @testable import BorealisLifecycle

  /// Three machines with their network, etcd, volumes and backup destination.
  final class ServiceWorld: @unchecked Sendable {
    enum Health { case working, failing, silent }
    /// What the hosts of one cluster share through etcd and the storage nodes.
    final class Volume {
      var assignment: WriterAssignment?
      var epoch = 0
      var openedAt: UInt64 = 0
      /// Whether the shared backup destination has a backup of the volume.
      var hasBackup = false
    }

    let scheduler = Scheduler()
    let origin = ContinuousClock.now
    /// The machines' directories are real ones, so that the code that reads and writes them runs unchanged.
    let root = (Files.exists("/dev/shm") ? "/dev/shm" : "/tmp") + "/service-" + UUID().uuidString.prefix(8)
    let bug: ServiceBug?
    let share = SimulatedDestination()
    let keys = SimulatedKeys()
    var chance: DeterministicGenerator
    var machines: [SimulatedMachine] = []
    var links: [SimulatedLink] = []
    var hosts: [SimulatedHost] = []
    var volumes: [String: Volume] = [:]
    var etcd: [String: String] = [:]
    /// The sources of the imported clusters, by the names of those clusters.
    var imports: [String: SimulatedImport] = [:]
    /// The branches whose writers have removed what their parents had.
    var cleaned: Set<String> = []
    /// The true time before which no branch may expire.
    var earliestExpiry: UInt64 = .max

    var destination = Health.working
    var isEtcdSilent = false
    /// Whether a machine has been isolated for longer than a host holds its clients.
    var hasLongIsolation: Bool = false
    /// How many times less an overload delays etcd and the leader than the agents, which run the storage nodes.
    var priority: UInt64 = 1
    /// The pairs of machines without a route; TCP fails in both directions even if packets are lost in only one.
    var cuts: [Set<String>] = []

    private(set) var trace: [String] = []
    private(set) var violation: String?
    private(set) var isOver = false
    var cleanups: [() -> Void] = []
    private var lastNumber: UInt16 = 0

    init(seed: UInt64, bug: ServiceBug?) throws {
      (chance, self.bug) = (DeterministicGenerator(seed: seed), bug)
      let members = ["a", "b", "c"].map { MachineIdentity.Member(name: $0, address: $0, zone: $0, isFounder: true) }
      machines = try members.map {
        try SimulatedMachine(MachineIdentity(service: "rds", own: $0, members: members), self)
      }
    }

    var now: UInt64 { scheduler.now }
    func note(_ text: String) { if !isOver { trace.append("\(now) \(text.replacingOccurrences(of: root, with: ""))") } }
    func fail(_ text: String) { if !isOver, violation == nil { violation = text } }
    func newNumber() -> UInt16 {
      lastNumber += 1
      return lastNumber
    }

    func connects(_ one: SimulatedMachine, _ other: SimulatedMachine) -> Bool {
      cuts.isEmpty || !cuts.contains([one.name, other.name])
    }
    /// Returns how long a request to etcd takes, or nil if it times out.
    func etcdLatency(from client: SimulatedMachine) -> UInt64? {
      let members = isEtcdSilent ? [] : machines.filter(\.storesData)
      // The client uses the member that answers first, and that member needs only the faster one of the others.
      let sorted = members.sorted { $0.load < $1.load }
      for member in sorted where connects(client, member) {
        guard let other = sorted.first(where: { $0 !== member && connects(member, $0) }) else { continue }
        let latency = 3 + (member.delay() + other.delay() + member.delay()) / priority
        return latency < 4000 ? latency : nil
      }
      return nil
    }

    /// Ends all threads, and removes the directories.
    func end() {
      isOver = true
      for machine in machines { machine.losePower() }
      let deadline = now + 1_000_000
      scheduler.run {
        if !cleanups.isEmpty { for cleanup in exchange(&cleanups, with: []) { cleanup() } }
        return scheduler.threads == 0 || now > deadline
      }
      if scheduler.threads > 0 { violation = violation ?? "hang: \(scheduler.threads) threads do not end" }
      scheduler.discardEvents()
      for link in links { link.close() }
      machines = []
      keys.revocations = [:]
      Files.removeAll(root)
    }
  }

  final class SimulatedMachine: @unchecked Sendable {
    let name: String
    let world: ServiceWorld
    let directory: String
    var options = LifecycleService.Options()
    var equipment = Equipment()
    /// The directory on the machine's own disk on which the shared backup destination is mounted.
    let mountPoint = SimulatedDestination()
    var disk = ServiceWorld.Health.working
    /// The longest time for which load from outside delays a thread of the agent.
    var load: UInt64 = 0
    private(set) var process: SimulatedProcess?
    var leader: SimulatedProcess?
    /// The directories whose hosts were killed.
    var killed: Set<String> = []
    private(set) var nodesReportedAt: UInt64 = 0

    init(_ identity: MachineIdentity, _ world: ServiceWorld) throws {
      (name, self.world, directory) = (identity.own.name, world, "\(world.root)/\(identity.own.name)")
      let folder = directory + ".config"
      try Files.makeDirectory(folder, mode: 0o700)
      try Files.write(StoredJSON.encode(identity), to: MachineIdentity.path(in: folder), mode: 0o600)
      (options.machine, options.program, options.backupDestination) = (folder, "/bin/true", world.root + "/backups")
    }

    /// Whether the storage nodes and the etcd member work.
    var storesData: Bool { process != nil && disk == .working }

    /// Returns the time until a thread gets a processor; each server that is starting adds to an overload.
    func delay() -> UInt64 {
      guard load > 0 else { return world.chance.below(2) }
      let starts = UInt64(world.hosts.count { $0.machine === self && $0.isStarting })
      return world.chance.below(load + load * starts / 4)
    }

    func startAgent() {
      guard process == nil else { return }
      let process = SimulatedProcess(on: self, world)
      self.process = process
      reportNodes(of: process)
      process.run { [self] in
        let agent = try MachineAgent(directory: directory, options: options, etcdVariables: [], leaderArguments: []) {
          _ in
        }
        process.agent = agent
        process.stopRequested.wait()
        agent.stop()
      }
    }
    private func reportNodes(of process: SimulatedProcess) {
      guard process.isAlive else { return }
      nodesReportedAt = world.now
      world.scheduler.after(400 + delay() + delay()) { self.reportNodes(of: process) }
    }
    func killAgent() {
      process.take()?.end()
      leader.take()?.end()
    }
    func losePower() {
      killAgent()
      for host in world.hosts where host.machine === self { host.exit(isKilled: true) }
      if world.isOver { (load, disk) = (0, .failing) }
    }
  }
#endif
