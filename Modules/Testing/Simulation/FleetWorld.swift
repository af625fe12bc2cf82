import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode
import BorealisVolume
import BorealisWire

/// Simulates a writer and any number of storage nodes, with a message latency of 1 ms and no disk latency.
///
/// Like the production drivers, it skips the ticks of idle state machines. It checks only I18, because the cost of the
/// other checkers would limit the number of nodes and groups.
final class FleetWorld {
  /// Counters of messages and ticks.
  struct Counts: Sendable, Equatable {
    var (messages, bytes, gossip) = (0, 0, 0)
    /// The messages that were about another group than `FleetWorld.busyGroup`.
    var otherMessages = 0
    var (nodeTicks, writerTicks) = (0, 0)
  }
  static let (volume, pageSize) = (VolumeID(1), 8192)
  /// The address from which a simulation itself sends requests to the nodes.
  static let observer = PeerID.instance(0x7FFF_FFFF)
  /// The number of pages in a protection group of 10 GiB.
  ///
  /// An extent has the same size here, so writing one page allocates a whole group.
  static let groupPages: UInt64 = (10 << 30) / 8192

  let topology: [NodePlacement]
  private(set) var now = Instant.zero
  private(set) var writer: WriterProcess?
  /// The state in which the latest writer has opened the volume.
  private(set) var opened: OpenedVolume?
  private(set) var nodes: [NodeProcess?]
  private(set) var events: [VolumeEvent] = []
  private(set) var reads: [CompletedRead] = []
  /// The messages that have arrived for `observer`.
  var inbox: [[UInt8]] = []
  var counts = Counts()
  var busyGroup = ProtectionGroupID(0)
  /// The nodes that neither send nor receive.
  var isCutOff: [Bool]
  /// The number of messages in a thousand that are lost.
  var loss: UInt64 = 0
  /// Whether the writer replaces lost nodes; a change applies only to writers that are opened afterwards.
  var repairs = true
  var repairSettings = RepairPlanner.Settings()
  /// A node that responds but receives no records or pages, so that it falls behind.
  var laggingNode: NodeID?
  private(set) var replacements = ReplacementChecker()
  /// The machines over which the current writer and its successors balance the segments.
  var machines: [StorageMachine] = [] { didSet { writer?.machine.machines = machines } }
  var plantedBug: PlantedBug?
  /// The configuration of the nodes that are started from now on, apart from their log sizes and `plantedBug`.
  var nodeConfiguration = StorageNodeConfiguration()
  /// The nodes that fetch data from other nodes through one shared link, which carries `slowBytesPerSecond`.
  var slowNodes: [NodeID] = []
  var slowBytesPerSecond: UInt64 = 1
  private var slowLink: [(arrival: Instant, message: Outgoing)] = []
  private let policy: any ReplicationPolicy
  let disks: [InMemoryStorageBackend]
  private var chance: DeterministicGenerator
  private(set) var recovery: RecoveryProcess?
  private var epoch = VolumeEpoch(1)
  private var wire: [Outgoing] = []
  private var effects = VolumeEffects()

  init(nodes count: Int, policy: any ReplicationPolicy, seed: UInt64) throws {
    (self.policy, chance) = (policy, DeterministicGenerator(seed: seed))
    topology = (0..<count).map { NodePlacement(node: NodeID(UInt32($0)), zone: ZoneID(UInt8($0 % policy.zones))) }
    disks = topology.map { _ in InMemoryStorageBackend() }
    (nodes, isCutOff) = (topology.map { _ in nil }, topology.map { _ in false })
    for i in nodes.indices { try startNode(i) }
  }

  /// Starts a node from the data on its disk; a node that is running is restarted as after a crash.
  func startNode(_ i: Int) throws {
    var configuration = nodeConfiguration
    (configuration.chunkSize, configuration.logLimit, configuration.openingPause) = (64 << 10, 4 << 20, 0)
    configuration.plantedBug = plantedBug
    nodes[i] = NodeProcess(
      try StorageNode(
        id: topology[i].node, volume: Self.volume, backend: disks[i], configuration: configuration, now: now))
  }
  func stopNode(_ i: Int) { nodes[i] = nil }
  /// Overwrites the start of a page's stored version on a running node, if the node has one.
  func damage(_ page: PageID, of group: ProtectionGroupID, on i: Int) throws {
    guard let (file, offset) = nodes[i]?.machine.location(of: page, in: group) else { return }
    try disks[i].perform(.write(file, at: offset, [UInt8](repeating: 0xA5, count: 16)))
    try disks[i].perform(.sync(file))
  }
  func send(_ messages: [Outgoing]) { wire += messages }

  /// Creates the segments on the first `nodes` nodes, and opens the new volume.
  func create(groups: Int, nodes: Int = .max) throws {
    let topology = Array(topology.prefix(nodes))
    var opened: [OpenedGroup] = []
    for number in 0..<UInt32(groups) {
      let group = try policy.firstConfiguration(
        group: ProtectionGroupID(number), over: topology, geometry: number == 0 ? UInt32(groups) : 0, proposedBy: epoch)
      opened.append(OpenedGroup(configuration: group, tail: .zero, scls: []))
      let header = MessageHeader(
        volume: Self.volume, sender: .instance(epoch.value), volumeEpoch: epoch, group: group.group,
        membershipEpoch: group.epoch)
      let bytes = Message.configure(group).encoded(header)
      wire += group.members.map { Outgoing(to: .node($0.node), bytes: bytes) }
    }
    run(milliseconds: 2)
    open(
      OpenedVolume(
        volume: Self.volume, epoch: epoch, vdl: .zero, nextLSN: LSN(1), lastRecord: .zero, groups: opened,
        truncation: TruncationList(), retention: Retention(), isNew: true))
  }
  /// Stops the writer, and starts the recovery of its successor.
  func failOver(lost: [NodeID] = []) {
    (writer, epoch) = (nil, epoch.next)
    var rebuild = VolumeRecovery.Rebuild(declaring: lost, excluded: [], policy: policy, topology: topology)
    rebuild.needsRecording = false
    let process = RecoveryProcess(
      VolumeRecovery(
        volume: Self.volume, epoch: epoch, instance: .instance(epoch.value), nodes: topology.map(\.node),
        allocationLimit: VolumeWriterConfiguration().allocationLimit,
        rebuild: rebuild, opening: OpeningID(epoch.value), now: now))
    process.machine.start(now: now, into: &wire)
    recovery = process
  }
  private func open(_ opened: OpenedVolume) {
    self.opened = opened
    var configuration = VolumeWriterConfiguration()
    (configuration.pageSize, configuration.cacheBytes) = (Self.pageSize, 16 * Self.pageSize)
    (configuration.extentPages, configuration.groupPages) = (Self.groupPages, Self.groupPages)
    (configuration.policy, configuration.topology) = (policy, topology)
    (configuration.repair, configuration.plantedBug) = (repairs ? repairSettings : nil, plantedBug)
    (configuration.compressesImages, configuration.logsCopyDeltas, configuration.deltasPerImage) = (true, true, 200)
    writer = WriterProcess(
      VolumeWriter(opened: opened, configuration: configuration, instance: .instance(epoch.value), now: now))
    writer?.machine.machines = machines
    stepWriter { $0.start(now: now, into: &$1) }
  }
  /// Returns a mini-transaction that overwrites the start of a page with `data`.
  ///
  /// Random bytes neither compress nor move, so a whole page is written in three steps, which the writer logs as a
  /// compressed image, a delta and a copy delta. Together they take about as much log as one image.
  static func transaction(writing data: [UInt8], to page: PageID) -> MiniTransaction {
    var transaction: MiniTransaction = MiniTransaction(pageSize: pageSize)
    guard data.count == pageSize else {
      transaction.write(page, at: 0, data)
      return transaction
    }
    let start: Int = pageSize * 3 / 4
    transaction.write(page, at: 0, data[..<start] + [UInt8](repeating: 0xEE, count: pageSize - start))
    transaction.write(page, at: start, Array(data[(start + 16)...] + data[start..<(start + 16)]))
    transaction.write(page, at: start, Array(data[start...]))
    return transaction
  }
  /// Runs one step of the writer, and performs its effects.
  func stepWriter(_ body: (inout VolumeWriter, inout VolumeEffects) throws -> Void) rethrows {
    guard let writer else { return }
    try body(&writer.machine, &effects)
    wire += effects.sends
    for case .repair(let action) in effects.events {
      let group = writer.machine.configurations[Int(action.group.value)]
      // A node may have started since the last observation, and the writer may already have heard from it.
      observeNodes()
      replacements.check(action.plan, in: group, settings: repairSettings, now: now)
    }
    events += effects.events
    reads += effects.reads
    effects.removeAll()
  }
  private func observeNodes() {
    replacements.observe(nodes.indices.map { nodes[$0] != nil && !isCutOff[$0] }, now: now)
  }

  func run(milliseconds: Int) { for _ in 0..<milliseconds { step() } }
  /// Advances virtual time by one millisecond.
  private func step() {
    now = now.advanced(byMilliseconds: 1)
    let (arriving, millisecond) = (wire, now.nanoseconds / 1_000_000)
    wire = []
    if millisecond % 10 == 0 { observeNodes() }
    var hasWork = nodes.map { _ in false }
    for message in arriving where !delay(message) { deliver(message, &hasWork) }
    while let first = slowLink.first, first.arrival <= now { deliver(slowLink.removeFirst().message, &hasWork) }
    for i in nodes.indices where millisecond % 10 == 0 || hasWork[i] {
      guard let node = nodes[i] else { continue }
      let first = wire.count
      if millisecond % 10 == 0, now >= node.machine.restsUntil ?? now {
        counts.nodeTicks += 1
        node.machine.tick(now: now, into: &wire)
      }
      runJobs(of: node, on: disks[i])
      if isCutOff[i] { wire.removeLast(wire.count - first) }
    }
    if let opened = recovery?.machine.outcome {
      recovery = nil
      open(opened)
    }
    guard millisecond % 5 == 0 else { return }
    recovery?.machine.tick(now: now, into: &wire)
    guard let writer, now >= writer.machine.restsUntil ?? now else { return }
    counts.writerTicks += 1
    stepWriter { $0.tick(now: now, into: &$1) }
  }
  /// Queues a message on the slow link if it carries fetched data to a slow node, and returns whether it was queued.
  private func delay(_ message: Outgoing) -> Bool {
    guard message.bytes.count > 1024, let node = message.to.node, slowNodes.contains(node),
      (try? Message.decode(message.bytes))?.0.sender.node != nil
    else { return false }
    let start = max(now, slowLink.last?.arrival ?? now)
    slowLink.append(
      (start.advanced(byNanoseconds: UInt64(message.bytes.count) * 1_000_000_000 / slowBytesPerSecond), message))
    return true
  }
  private func deliver(_ message: Outgoing, _ hasWork: inout [Bool]) {
    let envelope = Envelope(message.bytes)
    (counts.messages, counts.bytes) = (counts.messages + 1, counts.bytes + message.bytes.count)
    if envelope.kind == MessageKind.gossip { counts.gossip += 1 }
    if envelope.group != busyGroup { counts.otherMessages += 1 }
    if loss > 0, chance.chance(loss, in: 1000) { return }
    if let i = message.to.node.map({ Int($0.value) }) {
      guard !isCutOff[i] else { return }
      if message.to.node == laggingNode,
        [MessageKind.append, MessageKind.records, MessageKind.baseline].contains(envelope.kind)
      {
        return
      }
      nodes[i]?.machine.receive(message.bytes, now: now, into: &wire)
      hasWork[i] = true
    } else if message.to == Self.observer {
      inbox.append(message.bytes)
    } else if message.to == .instance(epoch.value) {
      recovery?.machine.receive(message.bytes, now: now, into: &wire)
      stepWriter { $0.receive(message.bytes, now: now, into: &$1) }
    }
  }
  private func runJobs(of node: NodeProcess, on disk: InMemoryStorageBackend) {
    var hasRun = true
    while hasRun {
      hasRun = false
      for lane in StorageLane.allCases {
        let hasWork = lane == .log ? node.machine.hasLogWork : node.machine.hasBackgroundWork
        guard hasWork, let job = node.machine.nextJob(lane, now: now) else { continue }
        node.machine.complete(job, error: disk.perform(job), now: now, into: &wire)
        hasRun = true
      }
    }
  }
}
