import BorealisComputeEngine
import BorealisCore

@testable import BorealisPostgreSQL

/// A record of a modeled WAL; all have the same length, so that two histories can be spliced at any position.
struct ModelRecord: Equatable {
  static let bytes: UInt64 = 128
  /// Increases with the time at which the record was written.
  let number: Int
  let previous: Int
  let timeline: UInt64
  var isShutdown: Bool = false
  var isReplayable: Bool = true

  static func position(_ count: Int) -> UInt64 { WALPosition.segmentBytes + UInt64(count) * bytes }
}

/// A server of the source.
struct ModelServer {
  enum State { case up, stopping, down }
  var wal: [ModelRecord]
  var timeline: UInt64 = 1
  var isPrimary: Bool
  var state: State = .up
  /// Increases whenever its connections end.
  var life: Int = 0
  /// The number of records that it has removed.
  var removed: Int = 0
  var snapshot: (wal: [ModelRecord], timeline: UInt64)?
  /// Whether its history was replaced after the standby's current step had begun.
  var isJustReplaced: Bool = false
  var refusesLogin: Bool = false
  var refusesReplication: Bool = false
  var isUnreachable: Bool = false
  var synchronousNames: String = ""

  /// Compares as the real standby does, which sees only the end of its WAL.
  func compare(_ other: [ModelRecord]) -> WALComparison {
    let last: UInt64 = other[other.count - 1].timeline
    if timeline == last, wal.count < other.count { return .behind(ModelRecord.position(wal.count)) }
    if timeline < last || wal.count(where: { $0.timeline <= last }) < other.count { return .forked(timeline) }
    return removed >= other.count ? .removed : wal[other.count - 1] == other.last ? .same : .different
  }
}

/// A source of two servers and a standby's server, which change at random during every call of a `StandbyWatch`.
///
/// The standby's server behaves like PostgreSQL: it appends whatever WAL its upstream has at the next position.
final class StandbyModel: StandbyWorld {
  /// A defect that the simulation must find.
  enum Defect: CaseIterable { case volatileMemory, noComparison, forcedPromotionNeedsServer }
  /// Which of the two servers the standby's URI names.
  enum Layout: CaseIterable { case primary, pair, replica }
  /// An answer of the source, with the truth at that time.
  struct Sighting {
    let server: ModelServer
    let lastRecord: Int
    /// The number of records that the standby had.
    let received: Int
  }
  struct Failure: Error {}

  let (layout, defect): (Layout, Defect?)
  var chance: DeterministicGenerator
  var servers: [ModelServer]
  var isCalm: Bool = false
  private(set) var lastRecord: Int = 1
  private var lastTimeline: UInt64 = 1

  // The standby's volume.
  var wal: [ModelRecord]
  var memory: StandbyMemory = StandbyMemory()
  private(set) var restartpoint: Int = 1
  private(set) var writeCount: Int = 0

  // The standby's processes.
  var isAlive: Bool = true
  /// Whether the server accepts connections, for which it may need a further record.
  var (isOpen, isLockedOut, isShortOfSpace): (Bool, Bool, Bool) = (true, false, false)
  private(set) var replayed: Int = 1
  private(set) var upstream: Int?
  private var mayConnect: Bool = false
  private var stream: (server: Int, life: Int)?
  private var session: (server: Int, life: Int, number: Int)?
  private var sessionCount: Int = 0
  private(set) var log: StandbyLog = StandbyLog()
  private(set) var now: Instant = .zero

  /// What the watch was told during its current call.
  var (sightings, lastReplay): ([Sighting], StandbyReplay?) = ([], nil)

  init(seed: UInt64, _ defect: Defect?) {
    (chance, self.defect, layout) = (DeterministicGenerator(seed: seed), defect, Layout.allCases[Int(seed % 3)])
    wal = [ModelRecord(number: 1, previous: 0, timeline: 1)]
    servers = [ModelServer(wal: wal, isPrimary: true), ModelServer(wal: wal, isPrimary: false)]
  }
  var hosts: [StandbySource.Host] {
    (layout == .pair ? [0, 1] : layout == .primary ? [0] : [1]).map { StandbySource.Host(name: "db", port: $0) }
  }
  /// The primary with the newest timeline.
  var primary: Int {
    servers[1].isPrimary && (!servers[0].isPrimary || servers[1].timeline > servers[0].timeline) ? 1 : 0
  }
  var isOneHistory: Bool { zip(wal, wal.dropFirst()).allSatisfy { $0.number == $1.previous } }

  // MARK: The source's events

  func write(on index: Int, isShutdown: Bool = false, isReplayable: Bool = true) {
    guard servers[index].isPrimary, servers[index].state == .up else { return }
    lastRecord += 1
    servers[index].wal.append(
      ModelRecord(
        number: lastRecord, previous: servers[index].wal.last?.number ?? 0, timeline: servers[index].timeline,
        isShutdown: isShutdown, isReplayable: isReplayable))
  }
  func shutDown(_ index: Int) {
    guard servers[index].state == .up else { return }
    write(on: index, isShutdown: true)
    servers[index].state = .stopping
  }
  private func crash(_ index: Int) { (servers[index].state, servers[index].life) = (.down, servers[index].life + 1) }
  func start(_ index: Int) { if servers[index].state == .down { servers[index].state = .up } }
  private func replaceHistory(of index: Int, with other: (wal: [ModelRecord], timeline: UInt64)) {
    crash(index)
    (servers[index].wal, servers[index].timeline) = other
    (servers[index].removed, servers[index].isJustReplaced) = (0, true)
  }
  /// Makes the other server a replica of the primary.
  func rejoin() {
    replaceHistory(of: 1 - primary, with: (servers[primary].wal, servers[primary].timeline))
    servers[1 - primary].isPrimary = false
  }

  private func disturb() {
    let (index, isOn): (Int, Bool) = (Int(chance.below(2)), chance.below(4) == 0)
    switch chance.below(400) {
    case 0..<60: write(on: index)
    case 60..<68: shutDown(primary)
    case 68..<71: crash(index)
    case 71..<91: start(index)
    case 91..<94: servers[index].snapshot = (servers[index].wal, servers[index].timeline)
    case 94:
      guard let snapshot = servers[index].snapshot else { break }
      replaceHistory(of: index, with: snapshot)
      // A restored virtual machine runs at once, and may have passed the standby before that notices it.
      if !isOn { start(index) }
      for _ in 0..<chance.below(20) { write(on: index) }
    case 95 where layout != .primary && !servers[index].isPrimary && servers[index].state == .up:
      if !isOn { crash(1 - index) }
      lastTimeline += 1
      (servers[index].isPrimary, servers[index].timeline) = (true, lastTimeline)
      write(on: index)
    case 96..<98 where layout == .pair || primary == 0: rejoin()
    case 98..<100: servers[index].removed = max(0, servers[index].wal.count - 1)
    case 100..<103: servers[index].refusesLogin = isOn
    case 103..<106: servers[index].refusesReplication = isOn
    case 106..<109: servers[index].isUnreachable = isOn
    case 109..<112: servers[index].synchronousNames = isOn ? "ANY 1 (a, *)" : "a"
    case 112..<114: isLockedOut = isOn
    case 114..<116: isShortOfSpace = isOn
    case 116..<118: session = nil
    case 118..<120: stream = nil
    case 120..<124: isAlive = false
    case 124 where chance.below(8) == 0: write(on: index, isReplayable: false)
    default: break
    }
  }

  // MARK: Replication

  /// Lets some time pass, in which the servers work and anything can happen.
  func pass() {
    now = now.advanced(byMilliseconds: 100)
    if !isCalm { disturb() }
    let (from, to): (Int, Int) = (primary, 1 - primary)
    if !servers[to].isPrimary, servers[to].state == .up, servers[from].state != .down, isCalm || chance.below(2) == 0,
      servers[from].wal.starts(with: servers[to].wal), servers[from].timeline >= servers[to].timeline
    {
      (servers[to].wal, servers[to].timeline) = (servers[from].wal, servers[from].timeline)
    }
    if isAlive { receive() }
    for index in 0...1 where servers[index].state == .stopping && chance.below(4) == 0 {
      // A server that shuts down waits for a standby that streams.
      if stream?.server != index || wal.count >= servers[index].wal.count { crash(index) }
    }
  }
  private func receive() {
    if let (index, life) = stream, servers[index].life != life || servers[index].isUnreachable { stream = nil }
    if stream == nil, mayConnect, replayed == wal.count, let upstream { connect(to: upstream) }
    if let index = stream?.server, wal.count < servers[index].wal.count, isCalm || chance.below(2) == 0 {
      wal += servers[index].wal[wal.count...].prefix(isCalm ? .max : 1)
      isOpen = true
    }
    while replayed < wal.count, wal[replayed].isReplayable, !isShortOfSpace, isCalm || chance.below(3) > 0 {
      replayed += 1
    }
  }
  private func connect(to index: Int) {
    let server: ModelServer = servers[index]
    // The watch admits a connection for one second after an answer, in which no server is replaced and started.
    guard server.state == .up, !server.isUnreachable, !server.refusesReplication, !server.isJustReplaced else { return }
    switch server.compare(wal) {
    case .behind: break
    case .forked: log.finalError = "forked off"
    // WAL that begins exactly at the standby's end cannot be compared, and is assumed to continue it.
    case .removed where server.removed > wal.count || !server.wal.starts(with: wal): log.finalError = "removed"
    case .same, .different, .removed: stream = (index, server.life)
    }
  }

  // MARK: The standby's events

  func restart() {
    (isAlive, isOpen) = (true, wal.last?.isShutdown == true || chance.below(3) > 0)
    (upstream, mayConnect, stream, session, log) = (nil, false, nil, nil, StandbyLog())
    replayed = restartpoint
    if defect == .volatileMemory { memory = StandbyMemory() }
  }
  /// Follows for a while as release 0.6.0 does, which neither compares nor remembers.
  func runEarlierRelease() {
    connect(to: Int(hosts[0].port))
    for _ in 0..<8 { receive() }
  }
  func copyAgain() {
    wal = servers[layout == .replica ? 1 : primary].wal
    (memory, restartpoint) = (StandbyMemory(), wal.count)
  }

  // MARK: The world of the watch

  var deadEnd: String? { replayed < wal.count && !wal[replayed].isReplayable ? "a tablespace" : nil }

  func ask(_ host: StandbySource.Host) -> SourceAnswer {
    pass()
    let (index, server): (Int, ModelServer) = (Int(host.port), servers[Int(host.port)])
    let isAnswering: Bool = server.state == .up && !server.isUnreachable
    var number: Int = sessionCount + 1
    if let kept = session, kept.server == index {
      session = nil
      guard kept.life == server.life, isAnswering else { return .changing("lost") }
      number = kept.number
    } else {
      guard isAnswering else { return server.state == .stopping ? .changing("stopping") : .silent("down") }
      sessionCount += 1
    }
    sightings.append(Sighting(server: server, lastRecord: lastRecord, received: wal.count))
    if server.refusesLogin { return .refusing("no such role") }
    if server.isPrimary || layout != .pair { session = (index, server.life, number) }
    return .server(
      .init(
        connection: number, timeline: server.isPrimary ? server.timeline : nil,
        position: ModelRecord.position(server.wal.count), synchronousNames: server.synchronousNames))
  }
  func compare(_ tail: WALTail, with host: StandbySource.Host) throws -> WALComparison {
    pass()
    let server: ModelServer = servers[Int(host.port)]
    guard server.state == .up, session?.life == server.life, !server.refusesReplication else { throw Failure() }
    let count: Int = Int((tail.end - ModelRecord.position(0)) / ModelRecord.bytes)
    return defect == .noComparison ? .same : server.compare(Array(wal[..<count]))
  }
  func askServer() -> StandbyServerAnswer {
    pass()
    guard isOpen else { return .unavailable }
    guard !isLockedOut else { return .refusing("no superuser") }
    let replay: StandbyReplay = StandbyReplay(
      isStreaming: stream != nil, isWaitingForWAL: replayed == wal.count,
      received: stream == nil ? 0 : ModelRecord.position(wal.count), replayed: ModelRecord.position(replayed))
    lastReplay = replay
    return .replaying(replay)
  }
  func lastCheckpoint() throws -> PromotionProof.Checkpoint? {
    pass()
    guard let index = wal[..<replayed].lastIndex(where: \.isShutdown) else { return nil }
    restartpoint = max(restartpoint, index + 1)
    let position: UInt64 = ModelRecord.position(index)
    return .init(
      timeline: wal[index].timeline, position: position, redo: position, length: ModelRecord.bytes, ageSeconds: 0)
  }
  func receivedWAL() throws -> WALTail {
    pass()
    let last: ModelRecord = wal[wal.count - 1]
    return WALTail(timeline: last.timeline, end: ModelRecord.position(wal.count), checksum: UInt32(last.number))
  }
  func admit(_ host: StandbySource.Host?, mayConnect: Bool) {
    let index: Int? = host.map { Int($0.port) }
    if index != upstream { (stream, log.finalError) = (nil, nil) }
    (upstream, self.mayConnect) = (index, mayConnect)
    if !mayConnect { for index in 0...1 { servers[index].isJustReplaced = false } }
    pass()
  }
  func loadMemory() throws -> StandbyMemory { memory }
  func store(_ memory: StandbyMemory) throws {
    pass()
    if !isCalm, chance.below(50) == 0 { isAlive = false }
    guard isAlive else { throw Failure() }
    (self.memory, writeCount) = (memory, writeCount + 1)
  }
}
