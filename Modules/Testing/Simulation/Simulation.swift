import BorealisArchive
import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode
import BorealisVolume
import BorealisWire

/// A deterministic simulation of a whole cluster on one thread, in virtual time.
///
/// It runs the production state machines, and simulates only clocks, disks, the network and processes. In the safety
/// phase, clients run while faults are injected and checkers verify the invariants. In the liveness phase, all faults
/// end and every operation must complete within a bounded virtual time.
///
/// Equal options give equal runs, with the same `SimulationReport.digest`, in any process on any machine.
public final class Simulation {
  let options: SimulationOptions
  let volume = VolumeID(0xB0)
  var now = Instant.zero
  var queue = EventQueue<SimulationEvent>()
  var digest: TraceDigest
  var story: EventTrace
  var verdicts: ViolationLog
  var counts = SimulationReport.Counts()

  // The random generators are independent, so that an additional draw in one part does not affect the others.
  var networkChance: DeterministicGenerator
  var diskChance: DeterministicGenerator
  var clientChance: DeterministicGenerator
  var faultChance: DeterministicGenerator
  /// Generates the faults in which the metadata store forgets its latest epochs, and each writer's random ID.
  ///
  /// After such a fault, two writers can get the same epoch, and the IDs distinguish them.
  var metadataChance: DeterministicGenerator
  var archiveChance: DeterministicGenerator
  /// Generates the faults of `WorldFault.all`.
  var worldChance: DeterministicGenerator
  /// Generates the steps and the faults of the local caches.
  var localChance: DeterministicGenerator

  var diskFaults: DiskFaultState = DiskFaultState()
  var network: SimulatedNetwork
  var metadata = MetadataService()
  let sink: SimulatedSink
  var nodes: [SimulatedNode] = []
  var writers: [SimulatedWriter] = []
  /// A stopped writer whose process is still alive, so that a successor can reuse its cache.
  var formerWriter: WriterProcess?
  var readers: [SimulatedReader] = []
  /// The hosts and failover controllers of a multi-host run, which start and stop the writers and inject the faults.
  var machines: MachineWorld?
  /// The factor by which periodic work is slowed.
  ///
  /// A multi-host run simulates about a minute, and does periodic work less often to save CPU time.
  var pace: UInt64 { machines == nil ? 1 : 5 }
  /// The zones, in the order in which the replication policy numbers them.
  var zones: [ZoneID] = []
  /// The nodes on which a newly started writer places new protection groups.
  var topology: [NodePlacement] = []

  // The reference models and the checkers.
  let ledger = RecordLedger()
  let oracle: Oracle
  /// The pages that clients must see, including inherited ones, whereas `oracle` has the pages that the nodes store.
  let shown: Oracle
  let fleet = FleetHistory()
  var durability = DurabilityChecker()
  var monotony = MonotonyChecker()
  var records = RecordIdentityChecker()
  let void = VoidRecordChecker()
  let allocation: AllocationLimitChecker
  var fresh = FreshLSNChecker()
  var single = SingleWriterChecker()
  let fencing = FencingChecker()
  var proofs: ProofChecker = ProofChecker()
  var quorums = QuorumChecker()
  var segmentReads = SegmentReadChecker()
  let readPoints = ReadPointChecker()
  let headReads = HeadReadChecker()
  let views = ReaderViewChecker()
  let controlPlane = ControlPlaneChecker()
  var maintenance = MaintenanceSchedule()
  let prefix = PrefixChecker()
  let archives = ArchiveChecker()

  // The workload.
  /// The database model, if the workload is `SimulationOptions.Workload.sql`.
  var database: DatabaseWorkload?
  var travel = TimeTravel()
  var memory: MemoryFaults = MemoryFaults()
  var mtr: MiniTransaction
  var nextRead: ReadID = 1
  var nextInstance: UInt32 = 1
  var buffer: [UInt8]
  var phase = Phase.safety
  var liveness = LivenessProgress()
  var losses: LossState = LossState()
  var outgoing: [Outgoing] = []
  var isSupervising = false
  var isSupervisingReaders = false
  /// The indexes of the entries of `liveness.probes` that were answered while an earlier entry is still unanswered.
  ///
  /// A probe is a page read that the simulator itself sends to a storage node in the liveness phase.
  var answered: Set<Int> = []

  enum Phase { case safety, liveness, ended }

  /// Creates a simulation, and adds its backup sink to `sinks`.
  ///
  /// `sinks` also holds the backup sinks of the simulated volumes from which the new volume may inherit pages.
  init(_ options: SimulationOptions, sinks: SimulatedSinks = SimulatedSinks()) {
    self.options = options
    travel.sinks = sinks
    sink = sinks.add(pageSize: options.pageSize, plantedBug: options.plantedBug)
    digest = TraceDigest(seed: options.seed)
    story = EventTrace(capacity: 200, isVerbose: options.isVerbose)
    verdicts = ViolationLog(ignored: options.ignoredInvariants)
    var root = DeterministicGenerator(seed: options.seed)
    networkChance = root.fork()
    diskChance = root.fork()
    clientChance = root.fork()
    faultChance = root.fork()
    archiveChance = root.fork()
    travel.lossChance = root.fork()
    metadataChance = DeterministicGenerator(seed: options.seed ^ 0x0F0D_5EED_0DD5_EED5)
    worldChance = options.draws("faults")
    localChance = options.draws("local caches")
    network = SimulatedNetwork(quality: options.network.limited(to: options.faults))
    let maps = (0..<options.objects).map { Inheritance.map(of: ObjectID(UInt64($0 + 1)), 0) }
    oracle = Oracle(
      objects: options.objects, pagesPerObject: options.pagesPerObject, pageSize: options.pageSize,
      reserved: [Inheritance.headerPage, Inheritance.cursorPage] + maps + [VolumeLineage.page])
    // In `oracle`, the pages in `maps` record which pages of each object are no longer inherited. Clients never see the
    // pages in `maps`, so `shown` reuses each of them as a flag that is nonzero while its object is being deleted.
    shown = Oracle(
      objects: options.objects, pagesPerObject: options.pagesPerObject, pageSize: options.pageSize, reserved: maps)
    allocation = AllocationLimitChecker(allocationLimit: options.allocationLimit)
    mtr = MiniTransaction(pageSize: options.pageSize)
    buffer = [UInt8](repeating: 0, count: options.pageSize)
    if options.workload == .sql { database = DatabaseWorkload(options) }
  }

  /// Runs one simulation to its end, or to the first violation.
  public static func run(_ options: SimulationOptions) -> SimulationReport {
    let simulation = Simulation(options)
    simulation.begin()
    simulation.loop()
    simulation.finishClones()
    return simulation.report()
  }

  func begin() {
    makeFleet()
    for i in nodes.indices { queue.push(.nodeStart(i), at: now) }
    queue.push(.supervise, at: now.advanced(byMilliseconds: 1))
    isSupervising = true
    for client in 0..<options.clients {
      queue.push(.client(client), at: now.advanced(byMilliseconds: 5 + UInt64(client)))
    }
    if let machines {
      machines.begin()
    } else if !options.faults.isEmpty {
      queue.push(.fault, at: now.advanced(byNanoseconds: clientPause(options.faultInterval)))
    }
    scheduleWorldFaults()
    if options.isBackedUp { queue.push(.archive, at: now) }
    queue.push(.liveness, at: now.advanced(byMilliseconds: 20))
  }

  /// Runs to the end, or to the first event at or after `limit`.
  func loop(until limit: Instant? = nil) {
    while phase != .ended, verdicts.isEmpty, limit.map({ now < $0 }) ?? true {
      guard let (time, event) = queue.pop() else {
        return verdicts.report(.liveness, "the event queue is empty before the end of the run")
      }
      precondition(time >= now, "time went back")
      now = time
      verdicts.now = now
      counts.events += 1
      handle(event)
    }
  }

  private func handle(_ event: SimulationEvent) {
    switch event {
    case .deliver(let from, let to, let bytes): deliver(bytes, from: from, to: to)
    case .nodeTick(let i, let incarnation): tickNode(i, incarnation)
    case .storage(let i, let incarnation, let lane): storageDue(i, incarnation, lane)
    case .read(let i, let incarnation, let job): readDue(i, incarnation, job)
    case .nodeStart(let i): startNode(i)
    case .instanceTick(let peer): tickInstance(peer)
    case .metadata(let peer, let read): metadataAnswers(peer, read: read)
    case .supervise: supervise()
    case .superviseReaders: superviseReaders()
    case .client(let client): clientStep(client)
    case .closePoint(let peer, let point): closePoint(peer, point)
    case .databaseTask(let id): finish(id)
    case .databaseRead(let id, let page): readAgain(page, for: id)
    case .databaseSnapshot(let id): rereadSnapshot(id)
    case .archive: tickArchive()
    case .fault: beginFault()
    case .heal(let healing): heal(healing)
    case .liveness: checkProgress()
    case .machines(let step), .step(let step): step()
    }
  }

  func report() -> SimulationReport {
    if !verdicts.isEmpty { traceFinalState() }
    counts.messages = network.sent
    counts.messagesLost = network.lost
    counts.groups = Set(quorums.configurations.map(\.group)).count
    var report = SimulationReport(seed: options.seed, options: options)
    report.digest = digest.value
    report.counts = counts
    report.virtualNanoseconds = now.nanoseconds
    report.violations = verdicts.violations
    report.story = story.lines + travel.traceOfClone
    return report
  }

  /// Schedules `step` to run after `nanoseconds`.
  func after(_ nanoseconds: UInt64, _ step: @escaping (Simulation) -> Void) {
    // The queue must not keep the simulation alive.
    queue.push(.step { [unowned self] in step(self) }, at: now.advanced(byNanoseconds: nanoseconds))
  }

  /// Returns a random duration with an average of `mean`.
  func clientPause(_ mean: UInt64) -> UInt64 { clientChance.within(mean / 4...mean * 7 / 4) }
}
