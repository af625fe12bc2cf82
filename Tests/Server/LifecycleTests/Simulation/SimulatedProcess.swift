#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisEncryption
  import BorealisMachines
  import BorealisService
  import BorealisSystem
  import Foundation

  @testable import BorealisLifecycle

  /// The platform of one agent or leader, or of the users if it has no machine.
  final class SimulatedProcess: Platform, LeaderProcess, @unchecked Sendable {
    let world: ServiceWorld
    let machine: SimulatedMachine?
    let stopRequested: any Signal
    private(set) var isAlive = true
    var agent: MachineAgent?
    var gateway: SimulatedGateway?
    /// The leader's supervisor, once it takes requests.
    var supervisor: Supervisor?
    var requiredMarks: @Sendable () -> [DestinationMark] = { [] }
    private(set) var openVolumes: Set<String> = []
    private var tunnels: [String: @Sendable (String) throws -> [String]] = [:]

    init(on machine: SimulatedMachine?, _ world: ServiceWorld) {
      (self.machine, self.world, stopRequested) = (machine, world, SimulatedSignal(world.scheduler))
    }
    var own: SimulatedMachine {
      guard let machine else { preconditionFailure("the users have no machine") }
      return machine
    }

    func delay() -> UInt64 { (machine?.delay() ?? 0) / (machine?.leader === self ? world.priority : 1) }
    func run(_ main: @escaping @Sendable () throws -> Void) {
      startThread("main") { [self] in
        do { try main() } catch { world.note("a process on \(own.name) exits: \(error)") }
        end()
      }
    }
    func end() {
      (isAlive, agent, gateway, supervisor, tunnels) = (false, nil, nil, nil, [:])
      world.cleanups.append(stopRequested.raise)
    }
    func signal(_ number: Int32) -> Bool {
      if number == SIGKILL { end() } else { stopRequested.raise() }
      return true
    }
    func waitForExit(milliseconds: UInt64) { _ = waitUntil(seconds: Int(milliseconds / 1000)) { !isAlive } }

    // MARK: Time, threads and the disk

    var plantedBug: ServiceBug? { world.bug }
    var now: ContinuousClock.Instant { world.origin + .milliseconds(Int(world.now)) }
    var wallClock: UInt64 {
      UInt64(1_800_000_000_000 + Int64(world.now) + (machine?.equipment.clockOffset ?? 0)) * 1_000_000
    }
    var processors: Int { 2 }
    func random(in range: ClosedRange<UInt64>) -> UInt64 { world.chance.within(range) }
    func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) {
      world.scheduler.startThread(in: self, body)
    }
    func makeSignal() -> any Signal { SimulatedSignal(world.scheduler) }

    func writing(_ body: () throws -> Void) throws {
      while own.disk == .silent { sleep(milliseconds: 500) }
      guard own.disk == .working else { throw ControlError("Read-only file system") }
      try body()
    }
    func lock(_ directory: String, file: String, seconds: Int) throws -> Int32 {
      try writing {}
      return -1
    }

    // MARK: Other parts of a machine

    func openLink(service: String, bundle: String, listening: String?) -> any MachineLink {
      SimulatedLink(of: self, on: own)
    }
    func openEtcd(_ endpoints: [String], bundle: String) -> any ClusterStore { SimulatedEtcd(machine: own) }
    func startEtcdMember(
      in: String, variables: [String], generation: UInt32?, _: MachineReports, log: @escaping MachineAgent.Log
    )
      -> any RunningEtcdMember
    {
      SimulatedEtcd(machine: own)
    }
    func removeUnstartedEtcdMembers(of reports: MachineReports, except addresses: [String]) {}
    func startGateway(_ reports: MachineReports, changed: any Signal) -> any RunningGateway {
      let gateway = SimulatedGateway(reports, on: own, changed: changed)
      self.gateway = gateway
      return gateway
    }
    func startNodes(_ options: NodeServer.Options) throws -> any RunningNodes {
      if own.disk == .failing, Files.exists(options.directory) { return Handle(hasStoppedNode: true) {} }
      try writing {
        try Files.makeDirectory(options.directory, mode: 0o700)
        try Files.write("", to: options.directory + "/node.json", mode: 0o600)
      }
      try world.keys.open(options.directory)
      let name = URL(fileURLWithPath: options.directory).lastPathComponent
      openVolumes.insert(name)
      world.keys.revocations[options.directory] = { [self] error in
        if openVolumes.remove(name) != nil { options.onRevoked(error) }
      }
      return Handle { [self] in openVolumes.remove(name) }
    }
    func openRoster(of volume: String, at others: [String], for: String, zone: String, bundle: String) throws
      -> any VolumeRoster
    {
      sleep(milliseconds: random(in: 100...2000))
      let sources: [SimulatedMachine] = world.machines.filter { serves(volume, $0, at: others) }
      guard sources.count >= 2 else { throw ControlError("too few storage nodes respond") }
      return Roster()
    }
    /// Returns whether this process reaches a volume's storage nodes on a machine that has one of the addresses.
    private func serves(_ volume: String, _ other: SimulatedMachine, at addresses: [String]) -> Bool {
      addresses.contains { $0.hasPrefix(other.name + ":") } && other.storesData && world.connects(other, own)
        && other.process?.openVolumes.contains(volume) == true
    }
    private struct Roster: VolumeRoster {
      func join(in path: String) {}
      func hasRemovedNodes(in path: String) -> Bool { false }
      func takeOver(etcd: [String]) -> Bool { true }
    }
    private struct Handle: RunningNodes, Tunnel {
      var hasStoppedNode = false
      let onStop: @Sendable () -> Void
      var hasClients: Bool { false }
      var wrappedKeys: [WrappedKey] { [] }
      func raiseFormatLevel(to level: Int) {}
      func stop() { onStop() }
    }

    /// Does what `borealis serve --lead` does.
    func startLeader(program: String, arguments: [String], expiredLease: String) -> any LeaderProcess {
      let leader = SimulatedProcess(on: own, world)
      own.leader = leader
      if world.isOver { leader.end() }
      leader.run { [own, world] in
        platform.sleep(milliseconds: 100)
        guard own.equipment.hasRightKey else { throw ControlError("the key does not decrypt the catalog") }
        // A real leader does not inherit the data key that a killed one has kept in memory.
        SecretFolder(own.directory).release()
        let supervisor = try Supervisor(directory: own.directory, own.options, expiredLease: expiredLease)
        supervisor.start()
        supervisor.store.fleet?.onLoss.current = { leader.stopRequested.raise() }
        world.note("\(own.name) leads")
        leader.supervisor = supervisor
        if supervisor.store.fleet?.hasEnded == false { leader.stopRequested.wait() }
        world.note("\(own.name) no longer leads")
        supervisor.stop(withClusters: false)
        // These functions refer to the supervisor, which matters only in a process that runs many of them.
        supervisor.log.onLine.current = nil
        supervisor.store.fleet?.reports.onChange.current = nil
      }
      return leader
    }

    // MARK: Hosts

    private func host(in directory: String) -> SimulatedHost? { world.hosts.first { $0.directory == directory } }
    func processState(in directory: String) -> ClusterLease.State {
      if let host = host(in: directory) { return .held(process: Int32(host.number)) }
      return own.killed.contains(directory) ? .left(process: 1) : .none
    }
    func startProcess(in directory: String, program: String, options: [String], while isWanted: () -> Bool) throws {
      guard own.equipment.hasRightKey else { throw ControlError("the key does not decrypt the volume") }
      try openKeys(ofHostIn: directory)
      try writing { try SimulatedHost(in: directory, on: own).start() }
      while isWanted(), host(in: directory)?.takesRequests == false { sleep(milliseconds: 50) }
    }
    func kill(process: Int32) { world.hosts.first { $0.number == process }?.exit(isKilled: true) }

    func send(_ request: ManagementRequest, to directory: String, within seconds: Int) throws -> ClusterStatus? {
      if request == .stop {
        host(in: directory)?.stop()
        return nil
      }
      let lines = try forward(request == .status ? "status" : "archive", to: directory)
      if request == .archive { try useDestination() }
      return try lines.first.map { try JSONDecoder().decode(ClusterStatus.self, from: Data($0.utf8)) }
    }
    func perform(_ operation: ManagementOperation, in directory: String) throws -> [String: String] {
      let keys: [String] = ["key", "keys"].compactMap { operation.arguments[$0] }
      let lines: [String] = try forward(([operation.name] + keys).joined(separator: "\n"), to: directory)
      return try lines.first.map { try JSONDecoder().decode([String: String].self, from: Data($0.utf8)) } ?? [:]
    }
    private func forward(_ line: String, to directory: String) throws -> [String] {
      guard let tunnel = tunnels[directory] else {
        sleep(milliseconds: 1)
        throw ControlError("the cluster is not running")
      }
      return try tunnel(line)
    }
    func openTunnel(in directory: String, forward: @escaping @Sendable (String) throws -> [String]) throws -> any Tunnel
    {
      try writing { tunnels[directory] = forward }
      return Handle { [self] in tunnels[directory] = nil }
    }
    func deliver(_ line: String, to directory: String) throws -> [String] {
      guard let host = host(in: directory), host.takesRequests else { throw ControlError("the host is not running") }
      try changeKeys(line, of: host)
      if let results = try world.imports[host.network.prefix]?.perform(line, on: host, at: world.now) {
        return [StoredJSON.encode(results)]
      }
      if line == BranchCleaning.operation.name {
        sleep(milliseconds: random(in: 100...3000))
        guard self.host(in: directory) === host, host.commits else { throw ControlError("the cluster has no writer") }
        world.cleaned.insert(host.network.prefix)
      }
      return line == "status" ? [host.status] : []
    }

    // MARK: The backup destination

    func useDestination(for time: ClosedRange<UInt64> = 5...60) throws {
      let health = world.isOver ? .failing : world.destination
      sleep(milliseconds: health == .silent ? 20_000 : random(in: time))
      guard health == .working else { throw ControlError("the backup destination does not answer") }
      guard own.sees(requiredMarks()) else { throw ControlError("the backup destination lacks its mark") }
    }
    func access<Value: Sendable>(
      _ place: BackupDestination, _ body: @escaping @Sendable (any BackupSink) async throws -> Value
    ) throws -> Value {
      try useDestination()
      return try blocking { [sink = own.destination.sink] in try await body(sink) }
    }
    func commit(of origin: ClusterRecord.Origin, for runner: StepRunner) throws -> any RestorableCommit {
      try useDestination(for: 50...600)
      return Commit(leader: self, source: world.imports[runner.record.id])
    }
    func lastCommit(for runner: StepRunner) throws -> (commit: any RestorableCommit, time: UInt64)? {
      try useDestination(for: 50...600)
      return (Commit(leader: self), wallClock)
    }
    func lastCommitTime(in backup: ClusterBackup) throws -> UInt64? {
      try useDestination()
      return wallClock
    }
    func awaitArchive(of directory: String) throws { try useDestination() }

    func archiveLatestCommit(for runner: StepRunner) throws -> (commit: CommitMark, time: UInt64) {
      try useDestination()
      return (.position(history: "1", lsn: 1), wallClock)
    }

    func isSelfContained(_ backup: ClusterBackup) throws -> Bool {
      try useDestination()
      return world.imports[backup.cluster]?.isInBackup(at: world.now) == true
    }

    func release(_ hold: ImportHold) throws {
      try useDestination()
      world.imports[hold.cluster]?.isHeld = false
    }

    /// Takes the steps of `BackupSource.makeCluster` that can fail.
    private struct Commit: RestorableCommit {
      let leader: SimulatedProcess
      var source: SimulatedImport?

      func createVolume(_ file: ClusterFile, in directory: String, isCopied: Bool, isRecovery: Bool, formatLevel: Int)
        throws
      {
        try leader.useDestination(for: 200...3000)
        try leader.writing { try RestoreTarget.checkIsEmpty(directory) }
        if leader.isAlive { source?.isHeld = true }
        let isOpen = waitUntil(seconds: 10) {
          leader.world.machines.count { leader.serves(file.identifier, $0, at: file.nodes ?? []) } == 3
        }
        guard isOpen else { throw ControlError("a storage node does not respond") }
        try leader.createKeys(of: file)
        try leader.writing { try file.save(in: directory) }
      }
    }
  }
#endif
