import BorealisEncryption
public import Borealis
public import BorealisTCP
import BorealisDiskSpace
import BorealisSystem
import Foundation

/// Runs one machine's storage nodes for a cluster whose instances run in other processes, as `borealis node` does.
///
///     let server = try NodeServer(NodeServer.Options("/var/lib/borealis", listening: "10.0.0.1:7400", zone: "a"))
///
/// A new server is empty. The first cluster that lists its address assigns storage nodes to it, and the server refuses
/// other clusters from then on. A node acknowledges a log record only after the record is durable on its disk.
public final class NodeServer: Sendable {
  /// The directory, address and zone of a server.
  public struct Options: Sendable {
    /// The data directory.
    ///
    /// It is created if it does not exist, and only one process can use it at a time.
    public var directory: String
    /// The `host:port` address to listen on.
    ///
    /// Port 0 selects a free port.
    public var listening: String
    /// The machine's Availability Zone: a valid identifier, which cannot change after nodes have been assigned.
    public var zone: String
    /// How connections are authenticated and encrypted.
    public var security: TCPOptions.Security
    /// Whether an empty directory replaces a lost disk of this machine.
    ///
    /// A majority of the cluster's storage machines must approve the replacement. This machine's nodes then get new
    /// IDs, and rebuild their data from the nodes of the other machines.
    public var replacesLostDisk = false
    /// Receives log messages.
    ///
    /// It is called on any thread and must not block.
    public var onEvent: @Sendable (LogLevel, String) -> Void = { _, _ in }
    /// Returns the provider for a key name that an encrypted cluster has specified.
    ///
    /// The default supports key files and systemd credentials.
    public var keyProvider: @Sendable (_ name: String) -> (any KeyProvider)? = { FileKey.named($0) }
    /// Is called after the server has stopped because the key provider has denied the cluster's encryption key for ten
    /// minutes.
    package var onRevoked: @Sendable (KeyProviderError) -> Void = { _ in }
    /// Whether the process runs the servers of many volumes, which then report and gossip less often.
    package var isOneOfMany = false
    /// The time within which scrubbing verifies all data, in nanoseconds, or nil for the default.
    package var scrubPeriod: UInt64?
    /// Further files without which the nodes would not be started again, and which scrubs therefore verify.
    package var requiredFiles: [RequiredFile] = []

    /// Creates server options.
    public init(_ directory: String, listening: String, zone: String, security: TCPOptions.Security = .loopback) {
      (self.directory, self.listening, self.zone, self.security) = (directory, listening, zone, security)
    }
  }
  private struct State: Sendable {
    var membership: Membership?
    var fleet: StorageFleet?
    /// The `Membership` (roster, index and generation) that each other storage machine has reported last, and when.
    ///
    /// `hosts` has the time of the last report from each host's address.
    var machines: [PeerID: (membership: Membership, at: Instant)] = [:]
    var hosts: [String: Instant] = [:]
    var lastWarning = ""
    var sectorBytes: UInt64?
    /// The last periodic report, whose encoding is reused while nothing changes.
    var lastReport: (state: MachineState, json: [UInt8], at: Instant)?
    /// The time after which the other storage machines get the next report.
    var nextPeerReport = Instant.zero
  }
  /// The usual interval between reports, and the time without a report after which a peer is forgotten, both in
  /// milliseconds.
  private static let (interval, retention): (UInt64, UInt64) = (200, 5000)
  private static let hostsMax = 64

  /// The address that the server listens on, with the actual port.
  public let address: TCPAddress
  let options: Options
  let rpc: RPCEndpoint
  private let directory: NodeDirectory
  private let rollbacks: RollbackWatch
  private let state = Guarded(State())
  /// Serializes changes of the membership with the starting and stopping of nodes.
  private let membershipLock = Guarded(())

  /// Starts the nodes in the directory and listens.
  ///
  /// The call blocks during their recovery.
  ///
  /// - Throws: `.taken` if another process uses the directory; `.directory` if it is damaged or has an unsupported
  ///   format level; `.network` if the server cannot listen; `.invalidArgument` for an invalid address or zone.
  public init(_ options: Options) throws(MachinesError) {
    if let problem = IdentifierRules.problem(of: options.zone) {
      throw MachinesError(.invalidArgument, "'\(options.zone)' is not a valid zone name: it \(problem)")
    }
    self.options = options
    PageFilters.register(LeafFilter.self)
    directory = try NodeDirectory(options.directory, keyProvider: options.keyProvider)
    rollbacks = RollbackWatch(directory: options.directory)
    let membership = try directory.load()
    if let zone = membership.map({ $0.roster.machines[$0.machine].zone }), zone != options.zone {
      throw MachinesError(
        .invalidArgument, "the nodes in \(options.directory) belong to zone \(zone)", advice: "use --zone \(zone)")
    }
    rpc = try RPCEndpoint(
      cluster: membership?.roster.cluster ?? "", options.security, listening: options.listening,
      isOneOfMany: options.isOneOfMany)
    address = rpc.transport.address ?? TCPAddress(host: "", port: 0)
    rpc.acceptApplications(
      with: .storageNodes { [self] node in state.withLock { $0.fleet }?.host(node)?.promisedEpoch })
    do throws(MachinesError) { if let membership { try become(membership) } } catch {
      rpc.close()
      directory.release()
      throw error
    }
    rpc.listen(to: .machineState) { [self] (sender, other: MachineState) in
      guard let membership = other.membership, membership.isValid else { return }
      state.withLock { $0.machines[sender] = (membership, SystemClock.now) }
      guard membership.roster.volume == self.membership?.roster.volume else { return }
      for alert in rollbacks.observe(other) { options.onEvent(.error, alert.message) }
    }
    rpc.listen(to: .hostAddress) { [self] (_, address: String) in
      state.withLock {
        if $0.hosts.count < Self.hostsMax || $0.hosts[address] != nil { $0.hosts[address] = SystemClock.now }
      }
    }
    rpc.serve(.machine) { [self] (request: MachineRequest) in await onThread { [self] in answer(request) } }
    _ = WorkerThread("machine report") { [self] in sendReports() }
    every("machine roster") { [self] in
      mergePeerRosters()
      state.withLock { $0.fleet }?.checkFiles()
    }
  }
  /// Stops the nodes immediately and releases the directory.
  ///
  /// No acknowledged record is lost. The call blocks.
  public func stop() {
    rpc.close()
    directory.keys.stop()
    membershipLock.withLock { _ in state.withLock { $0.fleet.take() }?.stop() }
    directory.release()
  }
  /// The name of the server's cluster, or nil while the server is empty.
  public var cluster: String? { membership?.roster.cluster }

  /// The machine's zone, its free disk space and each node's counters, which are nil for a stopped node; blocks.
  package var measurements: (zone: String, freeBytes: UInt64?, nodes: [(name: String, StorageNodeStatistics?)]) {
    let fleet = state.withLock { $0.fleet }
    let hosts = (fleet?.topology ?? []).map { (name: "\($0.node)", host: fleet?.host($0.node)) }
    let free = fleet?.topology.compactMap { fleet?.availableBytes(on: $0) }.min()
    return (options.zone, free, hosts.map { ($0.name, $0.host?.statistics) })
  }

  /// The data keys of the running nodes, as they are stored.
  package var wrappedKeys: [WrappedKey] { directory.keys.wrappedKeys }
  /// Whether a host or a writer is connected.
  package var hasClients: Bool {
    !state.withLock { $0.hosts.isEmpty } || rpc.transport.peers(at: nil).contains(where: \.isWriter)
  }
  private var membership: Membership? { state.withLock { $0.membership } }
  private func every(_ name: String, _ body: @escaping @Sendable () -> Void) {
    _ = WorkerThread(name) { [self] in
      while !rpc.isClosed {
        body()
        ThreadSignal().wait(milliseconds: options.isOneOfMany ? 1000 : Self.interval)
      }
    }
  }
  /// Logs a warning unless it repeats the previous one.
  func warn(_ text: String) {
    let isNew = state.withLock { state in
      defer { state.lastWarning = text }
      return state.lastWarning != text
    }
    if isNew { options.onEvent(.warning, text) }
  }

  // MARK: Membership

  /// Adopts a membership and starts its nodes, unless the server already has one.
  ///
  /// The membership is durable before the nodes become reachable.
  func become(_ new: Membership) throws(MachinesError) {
    try membershipLock.withLock { _ throws(MachinesError) in
      guard membership == nil, !rpc.isClosed else { return }
      let new = try directory.format(new)
      rpc.transport.adopt(cluster: new.roster.cluster)
      rpc.transport.raiseFormatLevel(to: new.format)
      let fleet = try directory.start(new, on: rpc.transport, options)
      rpc.transport.flush(through: fleet.transport)
      let sector: UInt64? =
        new.roster.backend != nil ? nil : FileStorageBackend.directAlignment(of: options.directory + "/node.json")
      state.withLock { [new] in ($0.membership, $0.fleet, $0.sectorBytes) = (new, fleet, sector) }
      fleet.saveLostCommits(in: options.directory) { [options] in options.onEvent(.error, $0.message) }
      fleet.require([membershipFile] + options.requiredFiles)
      fleet.onEvent { [options] in options.onEvent(.warning, "\($0)") }
      dialMembers(of: new)
      if new.roster.keys != nil { watchKeys() }
      let names = fleet.topology.map(\.node.description).joined(separator: ", ")
      options.onEvent(.info, "running storage nodes \(names) of cluster '\(new.roster.cluster)'")
      for place in fleet.topology {
        if let problem = problem(of: place.node, in: fleet) { options.onEvent(.warning, "\(place.node): \(problem)") }
      }
    }
  }
  /// `node.json`, which a scrub rewrites from memory if it is invalid; blocks.
  private var membershipFile: RequiredFile {
    RequiredFile(options.directory + "/node.json") { [directory] in
      _ = try directory.load()
    } restore: { [weak self] in
      guard let self else { return }
      try membershipLock.withLock { _ in
        if let membership = self.membership, !self.rpc.isClosed { try self.directory.save(membership) }
      }
    }
  }
  private func watchKeys() {
    directory.keys.watch(onEvent: options.onEvent) { [self] error in
      options.onEvent(.error, "the storage nodes stop, because their key has been denied for ten minutes: \(error)")
      stop()
      options.onRevoked(error)
    }
    every("machine keys") { [self] in directory.keys.follow(membership?.roster) }
  }
  /// Changes this machine's copy of the roster; the change is durable on return.
  private func change(_ body: (inout Roster) throws(MachinesError) -> Void) throws(MachinesError) {
    try membershipLock.withLock { _ throws(MachinesError) in
      guard var new = membership, !rpc.isClosed else {
        throw MachinesError(.invalidArgument, "\(address) has no storage nodes")
      }
      try body(&new.roster)
      state.withLock { $0.fleet }?.exclude(new.roster.lostNodes)
      guard new != membership || directory.hasLostFile else { return }
      // Release 0.2.0 would misread a roster with added machines or keys, so such a roster is saved with a higher
      // format level, which that release refuses. Normally the level has been raised already, but this machine may have
      // been down at that time.
      if new.roster.needsChangeLevel { new.format = max(new.format, Roster.changeLevel) }
      try directory.save(new)
      state.withLock { [new] in $0.membership = new }
      rpc.transport.raiseFormatLevel(to: new.format)
      dialMembers(of: new)
    }
  }
  /// Connects to the volume's other storage machines, and disconnects from those that have been removed.
  private func dialMembers(of own: Membership) {
    let members = own.roster.members.map { own.roster.machines[$0].address }
    for (i, other) in own.roster.machines.enumerated() where i != own.machine {
      guard let address = try? TCPAddress(other.address) else { continue }
      if !members.contains(other.address) {
        rpc.transport.hangUp(address)
      } else if other.isMember {
        rpc.transport.dial(address)
      }
    }
  }
  /// Raises the volume to a format level that all its processes are known to support, if the server has a volume.
  package func raiseFormatLevel(to level: Int) throws(MachinesError) {
    if let own = membership, own.format < level { try raiseFormatLevel(to: level, of: own.roster.volume) }
  }
  /// Stores a higher format level, and then disconnects the processes that do not support it.
  private func raiseFormatLevel(to level: Int, of volume: String) throws(MachinesError) {
    try membershipLock.withLock { _ throws(MachinesError) in
      guard var new = membership, new.roster.volume == volume, level <= FormatLevel.supported, !rpc.isClosed else {
        throw MachinesError(.invalidArgument, "\(address) cannot raise volume \(volume) to format level \(level)")
      }
      guard level > new.format else { return }
      new.format = level
      try directory.save(new)
      state.withLock { [new] in $0.membership = new }
      rpc.transport.raiseFormatLevel(to: level)
      options.onEvent(.info, "the cluster runs at format level \(level)")
    }
  }
  /// Forgets the peers that have stopped reporting, and adopts roster changes and format levels from the other
  /// machines.
  private func mergePeerRosters() {
    let now = SystemClock.now
    let others = state.withLock { state in
      state.machines = state.machines.filter { now < $0.value.at.advanced(byMilliseconds: Self.retention) }
      state.hosts = state.hosts.filter { now < $0.value.advanced(byMilliseconds: Self.retention) }
      return state.machines.mapValues(\.membership)
    }
    do throws(MachinesError) {
      guard membership != nil else { return try replaceLostDisk(knownTo: others) }
      try change { roster in for other in others.values { roster.merge(other.roster) } }
      for other in others.values where other.roster.volume == membership?.roster.volume {
        try raiseFormatLevel(to: other.format, of: other.roster.volume)
      }
      membershipLock.withLock { _ in if !rpc.isClosed { rollbacks.saveIfDue() } }
      if membership?.isRemoved == true {
        warn("this machine has been removed from the cluster; disable its services, and delete \(options.directory)")
      } else if membership?.isReplaced == true {
        warn(
          "this disk has been replaced and its nodes are obsolete; to rejoin the cluster, empty the directory, and run "
            + "`borealis machine replace` or restart with --replace")
      }
    } catch { if !rpc.isClosed { warn("\(error)") } }
  }

  // MARK: Requests

  private func answer(_ request: MachineRequest) -> MachineReply {
    var failure: MachinesError?
    var groups: [MachineReply.Group]?
    var scrub: ScrubReport?
    do throws(MachinesError) {
      switch request {
      case .assign(let roster, let machine):
        let level =
          roster.backend != nil
          ? NamedBackend.formatLevel : roster.needsChangeLevel ? Roster.changeLevel : FormatLevel.first
        let new = Membership(format: level, roster: roster, machine: machine, generation: 0)
        guard new.isValid, roster.metadata == nil, roster.machines[machine].zone == options.zone else {
          throw MachinesError(
            .invalidArgument, "\(address) cannot accept the assigned nodes: the zone or the layout does not match")
        }
        try become(new)
      case .listGroups: groups = state.withLock { $0.fleet }.flatMap(Self.groups)
      case .learn(let other):
        try change { $0.merge(other) }
        directory.keys.follow(membership?.roster)
      case .checkKey(let key): try directory.keys.check(key)
      case .grant(let volume, let machine, let generation):
        try change { roster throws(MachinesError) in try roster.grant(generation, to: machine, of: volume) }
      case .run(let number, let isRunning): try run(NodeID(number), isRunning)
      case .scrub(let number, let starts):
        let fleet: StorageFleet? = state.withLock { $0.fleet }
        scrub = fleet?.host(NodeID(number))?.scrub(starts: starts)
        do throws(StorageBackendError) { if starts { try fleet?.scrubRequiredFiles() } } catch {
          throw MachinesError(.directory, error.detail, advice: error.hint)
        }
      case .raiseFormatLevel(let level, let volume): try raiseFormatLevel(to: level, of: volume)
      }
    } catch { failure = error }
    let state = report
    rpc.broadcast(.machineState, state)
    return MachineReply(state: state, failure: failure, groups: groups, scrub: scrub)
  }
  private static func groups(of fleet: StorageFleet) -> [MachineReply.Group]? {
    var groups: [MachineReply.Group] = []
    for place in fleet.topology {
      guard let held = fleet.host(place.node)?.configurations else { return nil }
      groups += held.map {
        MachineReply.Group(
          number: $0.group.value, holder: place.node.value, proposedBy: $0.proposedBy.value, epoch: $0.epoch.value,
          members: $0.members.map(\.node.value))
      }
    }
    return groups
  }
  private func run(_ node: NodeID, _ isRunning: Bool) throws(MachinesError) {
    try membershipLock.withLock { _ throws(MachinesError) in
      guard let fleet = state.withLock({ $0.fleet }) else { return }
      do throws(StorageBackendError) { if isRunning { try fleet.start(node) } else { fleet.stop(node) } } catch {
        throw MachinesError(.directory, error.detail, advice: error.hint)
      }
    }
  }

  private func sendReports() {
    let startupEnd: Instant = SystemClock.now.advanced(byMilliseconds: 2000)
    let claim: SpaceClaims.Claim = SpaceClaims.Claim(in: SpaceClaims(ofDiskWith: options.directory))
    while !rpc.isClosed {
      broadcastReport()
      // The local caches on this disk leave free what the compressed pages may need again.
      let fleet: StorageFleet? = state.withLock { $0.fleet }
      claim.set(fleet?.topology.reduce(UInt64(0)) { $0 + (fleet?.host($1.node)?.reservedBytes ?? 0) } ?? 0)
      // A service opens a volume together with its first host, which waits for the next report.
      let (hasHost, isNew) = (state.withLock { !$0.hosts.isEmpty }, SystemClock.now < startupEnd)
      let shared: UInt64 = hasHost ? 2 * Self.interval : isNew ? 25 : Self.interval
      ThreadSignal().wait(milliseconds: options.isOneOfMany ? shared : Self.interval)
    }
  }
  private func broadcastReport() {
    let (current, now) = (report, SystemClock.now)
    let last = state.withLock { $0.lastReport }.flatMap { last in
      let mayLag: Bool = options.isOneOfMany && now < last.at.advanced(byMilliseconds: Self.retention)
      return last.state == current || mayLag && current.differsOnlyInEstimates(from: last.state) ? last : nil
    }
    let sent = last ?? (current, current.json, now)
    let skipped: [PeerID] = state.withLock { state in
      defer { state.lastReport = sent }
      if options.isOneOfMany, now < state.nextPeerReport, state.lastReport?.state.membership == current.membership {
        return Array(state.machines.keys)
      }
      state.nextPeerReport = now.advanced(byMilliseconds: 2000)
      return []
    }
    rpc.broadcast(.machineState, json: sent.json, except: skipped)
  }
  private var report: MachineState {
    let (membership, fleet, hosts) = state.withLock { ($0.membership, $0.fleet, $0.hosts.keys.sorted()) }
    let hasWriter = rpc.transport.peers(at: nil).contains(where: \.isWriter)
    var report = MachineState(zone: options.zone, membership: membership, hasWriter: hasWriter, hosts: hosts)
    report.process = rpc.processReport
    guard let fleet else { return report }
    (report.keyProbe, report.keyProblem) = directory.keys.report
    let alerts = fleet.alerts + rollbacks.alerts
    report.alerts = alerts.isEmpty ? nil : alerts
    report.sectorBytes = state.withLock { $0.sectorBytes }
    report.totalBytes = DirectoryBackupSink.bytesOfDisk(at: options.directory)
    report.freeBytes = fleet.topology.compactMap { fleet.availableBytes(on: $0) }.min()
    report.nodes = fleet.topology.map { place in
      MachineState.Node(
        number: place.node.value, running: fleet.host(place.node).map(Self.describe),
        trouble: problem(of: place.node, in: fleet))
    }
    return report
  }
  private func problem(of node: NodeID, in fleet: StorageFleet) -> String? {
    fleet.startFailure(of: node).map {
      "\($0.detail); to rebuild this machine's nodes, empty their directory and run `borealis machine replace`, "
        + "but only while the other machines have all their copies"
    }
  }
  private static func describe(_ node: StorageNodeHost) -> MachineState.Running {
    let statistics = node.statistics
    let groups: [GroupConfiguration] = node.configurations ?? []
    let segments = groups.compactMap { group in
      node.status(of: group.group).map {
        MachineState.Segment(group: group.group.value, scl: $0.scl.value, usedBytes: $0.usedBytes)
      }
    }
    return MachineState.Running(
      promisedEpoch: node.promisedEpoch?.value ?? 0, isFull: statistics.isFull,
      pageBytes: statistics.pageBytes, damageFound: statistics.damageFound, damageRepaired: statistics.damageRepaired,
      messagesMalformed: statistics.messagesMalformed, segments: segments, scrub: statistics.scrub,
      copy: statistics.copy,
      log: node.logPosition.map { NodeLogPosition(run: node.start.run, opened: node.start.logPosition, position: $0) },
      flushes: statistics.flushes, flushNanoseconds: statistics.flushNanoseconds, diskBytes: statistics.diskBytes,
      uncoalescedBytes: statistics.uncoalescedBytes, indexBytes: statistics.indexBytes,
      memoryLimitBytes: statistics.memoryLimitBytes,
      firstGroup: groups.min { $0.group.value < $1.group.value }.map { Data($0.encoded()) })
  }
}
