import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode
import BorealisWire

/// Six production storage nodes on simulated disks and an unreliable network, whose time advances with each `step`.
final class SteppedFleet {
  static let volume = VolumeID(1)

  private(set) var now = Instant.zero
  let topology = (0..<6).map { NodePlacement(node: NodeID($0 + 1), zone: ZoneID(UInt8($0 / 2))) }
  /// Whether nodes crash or are partitioned, and packets are lost or delayed.
  var hasFaults = true
  /// The messages that have arrived for instances.
  var inbox: [Outgoing] = []
  var onViolation: (String) -> Void = { _ in }
  private var chance: DeterministicGenerator
  private var configuration = StorageNodeConfiguration()
  private var nodes: [SimulatedNode] = []
  private var network = EventQueue<Outgoing>()
  /// For each node, the time until which it is down, and the time until which it receives no messages.
  private var (downUntil, dropsIncomingUntil) = (
    [Instant](repeating: .zero, count: 6), [Instant](repeating: .zero, count: 6)
  )
  /// The rate of both packet loss and packet delay, per thousand packets.
  private let faultRate: UInt64

  init(pageSize: Int, seed: UInt64) {
    chance = DeterministicGenerator(seed: seed)
    faultRate = [0, 10, 100][chance.index(3)]
    (configuration.pageSize, configuration.chunkSize, configuration.logLimit) = (pageSize, 64 << 10, 4 << 20)
    (configuration.indexMemory, configuration.stagedLimit) = (32 << 10, 256 << 10)
    (configuration.gossipInterval, configuration.pullDelay) = (25_000_000, 8_000_000)
    (configuration.requestTimeout, configuration.openingPause) = (40_000_000, 20_000_000)
    nodes = topology.map { SimulatedNode(id: $0.node, zone: $0.zone, disk: SimulatedDisk(seed: chance.next())) }
  }

  func send(_ messages: [Outgoing]) {
    for message in messages where !(hasFaults && chance.chance(faultRate, in: 1000)) {
      let delay = hasFaults && chance.chance(faultRate, in: 1000) ? chance.below(200_000_000) : chance.below(2_000_000)
      network.push(message, at: now.advanced(byNanoseconds: delay))
    }
  }
  /// Advances virtual time by one millisecond.
  func step() {
    now = now.advanced(byMilliseconds: 1)
    if hasFaults, chance.chance(1, in: 150) { injectFault(chance.index(nodes.count)) }
    var out: [Outgoing] = []
    while network.nextTime.map({ $0 <= now }) == true, let message = network.pop()?.payload {
      guard let i = message.to.node.map({ Int($0.value) - 1 }) else {
        inbox.append(message)
        continue
      }
      if now >= dropsIncomingUntil[i] || !hasFaults {
        nodes[i].process?.machine.receive(message.bytes, now: now, into: &out)
      }
    }
    for i in nodes.indices {
      if !nodes[i].isUp, now >= downUntil[i] || !hasFaults { start(nodes[i]) }
      work(nodes[i], into: &out)
    }
    send(out)
  }

  private func injectFault(_ i: Int) {
    let end = now.advanced(byMilliseconds: chance.below(10 << chance.below(7)))
    guard chance.chance(1, in: 2) else { return dropsIncomingUntil[i] = end }
    (nodes[i].process, nodes[i].lanes, downUntil[i]) = (nil, [SimulatedNode.Lane(), SimulatedNode.Lane()], end)
    _ = nodes[i].disk.crash(powerLoss: chance.chance(1, in: 2))
  }
  private func start(_ node: SimulatedNode) {
    do throws(StorageBackendError) {
      try node.disk.open()
      node.process = NodeProcess(
        try StorageNode(
          id: node.id, volume: Self.volume, backend: node.disk.backend, configuration: configuration, now: now))
    } catch { onViolation("error: \(node.id) does not start: \(error)") }
  }
  /// Runs each lane's job, sometimes pausing before a sync so that a crash can find unsynced writes.
  private func work(_ node: SimulatedNode, into out: inout [Outgoing]) {
    guard let process = node.process else { return }
    if now.nanoseconds % 5_000_000 == 0 { process.machine.tick(now: now, into: &out) }
    for lane in StorageLane.allCases {
      var state = node.lanes[Int(lane.rawValue)]
      defer { node.lanes[Int(lane.rawValue)] = state }
      let hasWork = lane == .log ? process.machine.hasLogWork : process.machine.hasBackgroundWork
      if state.job == nil, hasWork { state = SimulatedNode.Lane(job: process.machine.nextJob(lane, now: now)) }
      guard let job = state.job else { continue }
      var failure: StorageBackendError?
      while failure == nil, state.next < job.operations.count {
        if case .sync = job.operations[state.next], chance.chance(1, in: 2) { break }
        do throws(StorageBackendError) { try node.disk.backend.perform(job.operations[state.next]) } catch {
          failure = error
        }
        state.next += 1
      }
      guard failure != nil || state.next == job.operations.count else { continue }
      state.job = nil
      process.machine.complete(job, error: failure, now: now, into: &out)
    }
    guard chance.chance(1, in: 200), let problem = process.machine.checkInvariants().first else { return }
    onViolation("error: \(node.id): \(problem)")
  }
}
