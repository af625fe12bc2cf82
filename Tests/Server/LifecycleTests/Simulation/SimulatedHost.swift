#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisLeadership
  import BorealisSystem

  @testable import BorealisLifecycle

  /// A host process with the production state machines for roles, whose database server only takes time.
  final class SimulatedHost {
    let directory: String
    let machine: SimulatedMachine
    /// The process ID, and also the port of all endpoints.
    let number: UInt16
    let network: ManagedNetwork
    private(set) var takesRequests = false
    private let world: ServiceWorld
    private let file: ClusterFile
    /// The last byte of the instance's address.
    private let own: Int
    private let volume: ServiceWorld.Volume

    private var state: HostState
    private var policy: FailoverPolicy
    private var lease: WriterLease
    private var rules: HostRules
    private var role: RoleController
    /// The volume epoch of the running writer.
    private(set) var epoch: Int?
    private var (hasReader, isStartingReader, isAsking, isStopping, isAlive) = (false, false, false, false, true)
    /// Whether the last promotion was canceled, so that its writer ends before it has had a client.
    private var wasCanceled = false
    private var (nextRead, nextArchive): (UInt64, UInt64) = (0, 0)
    private var nodeReports: [String: UInt64] = [:]
    private var published: HostPorts?

    init(in directory: String, on machine: SimulatedMachine) throws {
      guard let file = try ClusterFile.load(from: directory), let network = try ManagedNetwork.load(from: directory),
        let name = file.host?.name
      else { throw ControlError("the host's files are missing") }
      (self.directory, self.machine, world, self.file, self.network) = (
        directory, machine, machine.world, file, network
      )
      (number, own) = (world.newNumber(), network.host(of: file.instances[0].identifier) ?? 0)
      volume = world.volumes[file.identifier] ?? ServiceWorld.Volume()
      world.volumes[file.identifier] = volume
      let now = Instant(nanoseconds: world.now * 1_000_000)
      (state, policy) = (HostState(name: name), FailoverPolicy(now: now))
      (lease, role) = (WriterLease(host: name, now: now), RoleController(host: name))
      rules = HostRules(host: name, mode: .service)
      if world.bug == .stopWriterWithoutLease { rules.plantedBug = .stopWriterWithoutLease }
      if world.bug == .disconnectWithoutLease { rules.plantedBug = .disconnectWithoutLease }
      policy.yieldsToUnreachedHosts = world.bug != .takeWriterBack
      if world.bug == .serveWithoutLease { policy.roll.plantedBug = .neverFence }
    }

    private var now: Instant { Instant(nanoseconds: world.now * 1_000_000) }
    var isStarting: Bool { !takesRequests || isStartingReader || role.state == .promoting }
    /// The hosts of the cluster that this one reaches, including itself.
    var reachableHosts: [SimulatedHost] {
      world.hosts.filter { $0.volume === volume && $0.takesRequests && world.connects(machine, $0.machine) }
    }
    private var answers: Bool { epoch != nil && now < lease.servesUntil }
    var commits: Bool { answers && epoch == volume.epoch && hasQuorum }
    private var hasQuorum: Bool { world.machines.count(where: reachesNodes) >= 2 }
    private func reachesNodes(on other: SimulatedMachine) -> Bool {
      other.storesData && other.process?.openVolumes.contains(file.identifier) == true && world.connects(machine, other)
    }

    private func note(_ text: String) { world.note("\(file.instances[0].identifier) on \(machine.name) \(text)") }
    /// A host has few threads, so an overload delays it less than an agent.
    private func after(_ time: UInt64, _ step: @escaping () -> Void) {
      world.scheduler.after(time + machine.delay() / 4) { if self.isAlive { step() } }
    }
    /// Uses CPU time, which the machine's two cores share among all starting servers.
    private func compute(_ time: UInt64, then step: @escaping () -> Void) {
      let starts = UInt64(world.hosts.count { $0.machine === machine && $0.isStarting })
      after(50 * max(2, starts)) { if time <= 100 { step() } else { self.compute(time - 100, then: step) } }
    }

    func start() {
      note("starts")
      world.hosts.append(self)
      machine.killed.remove(directory)
      compute(300) { [self] in
        takesRequests = true
        tick()
      }
    }
    func stop() {
      guard !exchange(&isStopping, with: true) else { return }
      if epoch != nil, let current = policy.roll.appointment, let next = reachableHosts.first(where: { !$0.isStopping })
      {
        swap(current, for: WriterAssignment(term: current.term + 1, host: next.state.name, predecessor: state.name))
      }
      compute(500) { self.exit(isKilled: false) }
    }
    func exit(isKilled: Bool) {
      note(isKilled ? "is killed" : "stops")
      if isKilled { machine.killed.insert(directory) }
      if commits, !isKilled, machine.disk == .working { BackupState.record(history: "1", end: LSN(1), in: directory) }
      if machine.process != nil { for other in reachableHosts { other.policy.roll.noteEnd(of: state.name) } }
      isAlive = false
      world.hosts.removeAll { $0 === self }
    }

    // MARK: Roles

    private func tick() {
      after(epoch != nil && reachableHosts.count == 1 ? 400 : 100, tick)
      let now = now
      for other in world.machines where reachesNodes(on: other) {
        nodeReports[other.name] = other.nodesReportedAt + 1200
      }
      state.reachesQuorum = nodeReports.values.count { world.now < $0 } >= 2
      let isFenced = epoch != nil && epoch != volume.epoch
      let proposal = policy.decide(now: now)
      lease.tick(policy.roll, nodesAgree: state.reachesQuorum && !isFenced, now: now)
      if isFenced, answers, world.now > volume.openedAt + 5000 { world.fail("stale read: a replaced writer answers") }
      stepRole(hasFailed: isFenced && hasQuorum)
      (state.appointment, state.duty, state.hearsWriter) = (
        policy.roll.appointment, role.duty, policy.roll.hearsWriter(now: now)
      )
      let others = reachableHosts
      for other in others { other.policy.roll.hear(state, now: now) }
      if role.state == .following, !hasReader, !isStartingReader, others.contains(where: \.commits) {
        isStartingReader = true
        compute(1000) { [self] in (hasReader, isStartingReader) = (epoch == nil && startServer(), false) }
      }
      if commits, world.now >= nextArchive { archive() }
      publishPorts()
      guard !isAsking, proposal != nil || lease.awaitsEvidence || world.now >= nextRead else { return }
      (isAsking, nextRead) = (true, world.now + (state.reachesQuorum && state.hearsWriter ? 5000 : 1000))
      readAssignment { [self] isRead in
        isAsking = false
        if isRead, let proposal = policy.decide(now: self.now) { swap(proposal.expected, for: proposal.appointment) }
      }
    }
    /// Returns whether the database server starts, and logs a failure as a real host does.
    private func startServer() -> Bool {
      guard !machine.startsServers else { return true }
      Files.append(
        "instance: cannotStart: the server is missing or broken", to: directory + "/up.log", bytesMax: 1 << 20)
      hasReader = false
      return false
    }
    /// Continues the backup in whatever the path of the destination leads to, unless a mark is missing there.
    private func archive() {
      nextArchive = world.now + 2000
      guard machine.sees(SharedDestinations(ofHostIn: directory).marks) else { return }
      if machine.equipment.hasShare {
        volume.hasBackup = true
        if world.destination == .working { world.imports[network.prefix]?.archive(at: world.now) }
      } else if volume.hasBackup {
        world.fail("misplaced backup: \(network.prefix) continues it on the disk of \(machine.name)")
      }
    }
    private func stepRole(hasFailed: Bool) {
      // A process that is stopping takes no new role.
      guard !isStopping || role.state != .following else { return }
      var inputs = rules.inputs(policy.roll, lease, now: now)
      (inputs.hasWriter, inputs.hasFailed) = (epoch != nil && !hasFailed, hasFailed)
      let served = role.served
      // No other fault lasts as long as clients are held.
      if rules.clients == .cutOff, !world.hasLongIsolation, inputs.hasWriter, role.state == .writing,
        served == volume.assignment
      {
        world.fail("needless disconnection: \(network.prefix) closes the clients of a writer that is still assigned")
      }
      switch role.step(inputs, now: now) {
      case .promote:
        wasCanceled = false
        promote()
      case .cancel: wasCanceled = true
      case .demote:
        note("is demoted")
        if inputs.hasWriter, !isStopping, !wasCanceled, served == volume.assignment {
          world.fail("needless restart: \(network.prefix) stops a healthy writer that has not been replaced")
        }
        epoch = nil
        role.finish(now: now)
      case .open, nil: break
      }
    }
    private func promote() {
      readAssignment { [self] isRead in
        guard isRead else { return role.finish(failing: .store, now: now) }
        guard role.mayHold(under: policy.roll.appointment), hasQuorum else {
          return role.finish(failing: .other, now: now)
        }
        let opened = volume.epoch + 1
        (volume.epoch, volume.openedAt) = (opened, world.now)
        compute(hasReader ? 400 : 1200) { [self] in
          guard machine.disk == .working, startServer() else { return role.finish(failing: .engine, now: now) }
          note("writes in epoch \(opened)")
          (epoch, hasReader) = (opened, false)
          role.finish(now: now)
        }
      }
    }
    private func readAssignment(then step: @escaping (Bool) -> Void) {
      let (latency, start, stored) = (world.etcdLatency(from: machine), now, volume.assignment)
      after(latency ?? 4000) { [self] in
        if latency == nil { policy.loseStore() } else { policy.read(stored, now: now) }
        if latency != nil { lease.read(stored, startedAt: start, policy.roll) }
        step(latency != nil)
      }
    }
    private func swap(_ expected: WriterAssignment?, for new: WriterAssignment) {
      guard world.etcdLatency(from: machine) != nil, volume.assignment == expected else { return }
      volume.assignment = new
      world.etcd["/borealis/\(file.identifier)/writer"] = new.host
      policy.read(new, now: now)
    }

    // MARK: What the agent and the leader see

    private func publishPorts() {
      var ports = HostPorts()
      ports.writer = epoch != nil && !lease.isExpired ? own : nil
      ports.ports = hasReader || ports.writer != nil ? [1: number, own: number] : [1: number]
      guard machine.disk == .working, exchange(&published, with: ports) != ports else { return }
      do { try Files.write(StoredJSON.encode(ports), to: HostPorts.path(in: directory), mode: 0o600) } catch {
        world.fail("the directory of a running host is gone: \(error)")
      }
    }
    /// The `ClusterStatus` as JSON.
    var status: String {
      let hosts = reachableHosts
      let instances = (hosts.filter { $0.epoch != nil } + hosts.filter { $0.epoch == nil }).map { host in
        let instance = host.file.instances[0]
        return """
          {"identifier": "\(instance.identifier)", "role": "\(host.epoch == nil ? "reader" : "writer")", "zone": "a",
          "state": "\(host.epoch != nil || host.hasReader ? "available" : "changing")", "size": "\(instance.size)",
          "tier": \(instance.tier), "memoryBytes": 0, "connections": 0, "connectionsMax": 0, "commits": 0,
          "commitNanoseconds": 0, "queries": 0}
          """
      }
      return """
        {"identifier": "", "engine": "", "replication": "", "epoch": 1, "vdl": 1, "groups": 1, "nodes": [],
        "endpoints": [], "failovers": [], \(world.imports[network.prefix]?.status(at: world.now) ?? "")
        "release": "\(ProcessStatus.currentRelease)", "instances": [\(instances.joined(separator: ","))],
        "redundancy": {"requiredCopies": 6, "availableCopies": \(2 * world.machines.count(where: reachesNodes)),
        "hasWriteQuorum": \(hasQuorum)}}
        """
    }
  }
#endif
