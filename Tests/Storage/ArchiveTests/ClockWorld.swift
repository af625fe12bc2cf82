import BorealisArchive
import BorealisCore
import BorealisWire

/// A writer whose wall clock is wrong for a while, with the production archiver, clock watch, search and retention.
///
/// It runs in steps of one second, because the storage simulator's runs are shorter than the clock's tolerances.
struct ClockWorld {
  static let second: UInt64 = 1_000_000_000
  static let retention: UInt64 = 300 * second
  /// One second in which the writer ran.
  struct Moment {
    let real: UInt64
    let shown: UInt64
    /// The last commit.
    let lsn: LSN
  }

  /// Whether the backup lacks the records of jumps, like that of release 0.5.0.
  private let ignoresJumps: Bool
  private let collects: Bool
  /// Whether the archiver has the right time and only the commits have the wrong one, as in a secondary Region.
  private let isMirror: Bool
  private var chance: DeterministicGenerator
  private var (real, offset): (UInt64, Int64) = (1_800_000_000 * second, 0)
  private var (lsn, run): (UInt64, UInt32) = (0, 0)
  private var writer: (archiver: LogArchiver, watch: ClockWatch)?
  private var sizes: [String: Int] = [:]
  private var commits: [String: [ArchivedCommit]] = [:]
  private(set) var moments: [Moment] = []
  /// The times that the clock showed around its jumps and the writer's restarts, at which the records are inexact.
  private(set) var edges: [ClosedRange<UInt64>] = []
  /// The downtime after the correction, the last commit before it, and whether it is much shorter than the error.
  private(set) var downtime: (times: ClosedRange<UInt64>, lsn: LSN, isShort: Bool)?
  /// The real time of the first commit that was deleted within the retention period.
  private(set) var prematureDeletion: UInt64?

  var map: ArchiveMap { ArchiveMap(sizes) }
  private var wall: UInt64 { UInt64(Int64(real) + offset) }
  private var ownTime: UInt64 { isMirror ? real : wall }
  private var reading: ClockWatch.Reading { ClockWatch.Reading(wall: ownTime, monotonic: real, lsn: LSN(lsn)) }

  init(seed: UInt64, ignoresJumps: Bool, collects: Bool, isMirror: Bool = false) {
    (chance, self.ignoresJumps, self.collects) = (DeterministicGenerator(seed: seed), ignoresJumps, collects)
    self.isMirror = isMirror
    let size: Int64 = [5, 30, 100, 250, 172_800][chance.index(5)] * Int64(Self.second)
    let error: Int64 = isMirror ? 172_800 * Int64(Self.second) : chance.chance(2, in: 3) ? size : -size
    start()
    advance(chance.within(100...400))
    setClock(to: error)
    advance(chance.within(15...120))
    setClock(to: 0)
    if isMirror { commit() }
    advance(chance.within(50...200))
    if chance.chance(1, in: 2) {
      let seconds: UInt64 = chance.within(1...100)
      downtime = (real...(real + seconds * Self.second), LSN(lsn), size >= 250 * Int64(Self.second))
      restart(after: seconds, withOffset: 0)
    }
    advance(collects ? 1200 : 200)
    stop()
  }

  private mutating func setClock(to new: Int64) {
    guard chance.chance(2, in: 3) else { return restart(after: chance.within(1...60), withOffset: new) }
    noteEdge(seconds: 2)
    offset = new
    noteEdge(seconds: 2)
  }
  private mutating func restart(after seconds: UInt64, withOffset new: Int64) {
    stop()
    noteEdge(seconds: 11)
    (real, offset) = (real + seconds * Self.second, new)
    noteEdge(seconds: 11)
    start()
  }
  private mutating func noteEdge(seconds: UInt64) {
    edges.append((wall - seconds * Self.second)...(wall + seconds * Self.second))
  }
  private mutating func start() {
    let (map, header) = (map, MessageHeader(volume: VolumeID(1), sender: .instance(1), volumeEpoch: VolumeEpoch(1)))
    let head: ArchivePosition = map.head ?? ArchivePosition(.zero, run: 0)
    run += 1
    let archiver = LogArchiver(
      after: head, time: map.stretches(upTo: map.head).first?.steps.last?.layer.lastTime ?? 0, run: run,
      truncation: TruncationList(ranges: []), envelope: header)
    var watch = ClockWatch(reading)
    record(watch.resume(after: map.lastRecordedTime))
    writer = (archiver, watch)
    commit()
    if run == 1 { writeBase() }
  }
  private mutating func stop() {
    archive()
    for name in map.names(in: ArchiveName.checkpoints) { sizes[name] = nil }
    sizes[ArchiveCheckpoint(ArchivePosition(LSN(lsn), run: run), time: ownTime, retention: Self.retention).name] = 1
    writer = nil
  }
  private mutating func advance(_ seconds: UInt64) {
    var isIdle: Bool = chance.chance(1, in: 2)
    for _ in 0..<seconds {
      real += Self.second
      if chance.chance(1, in: 60) { isIdle.toggle() }
      if !isIdle, chance.chance(1, in: 2) { commit() }
      let now: ClockWatch.Reading = reading
      let jump: ClockJump? = writer?.watch.observe(now)
      record(jump)
      if jump?.isSetBack == true { commit() }
      if chance.chance(1, in: 5) { archive() }
      if chance.chance(1, in: 50) { writeBase() }
      moments.append(Moment(real: real, shown: wall, lsn: LSN(lsn)))
      if collects, chance.chance(1, in: 10) { collect() }
    }
  }
  private mutating func record(_ jump: ClockJump?) { if let jump, !ignoresJumps { sizes[jump.name] = 1 } }
  private mutating func commit() {
    lsn += 1
    let header = RecordHeader(
      lsn: LSN(lsn), previousInVolume: LSN(lsn - 1), previousInGroup: .zero, previousOfPage: .zero, page: page(1, 0),
      group: ProtectionGroupID(0), epoch: VolumeEpoch(1), kind: .image, isConsistencyPoint: true, timestamp: wall,
      payloadSize: 1)
    var bytes: [UInt8] = []
    [UInt8(1)].withUnsafeBytes { header.encode(payload: $0, into: &bytes) }
    writer?.archiver.add(RecordBatch(bytes))
  }
  private mutating func archive() {
    while let cut = writer?.archiver.take(isDue: true) {
      let jump: ClockJump? = writer?.watch.observe(commits: cut.commits)
      record(jump)
      (sizes[cut.layer.name], commits[cut.layer.name]) = (1, try? WholeLayer(cut.encoded(pageSize: 512)).commits)
    }
  }
  private mutating func writeBase() {
    commit()
    archive()
    sizes[ArchiveBase(begin: LSN(lsn), end: LSN(lsn), run: run, time: ownTime).name] = 1
  }
  private mutating func collect() {
    archive()
    let before: ArchiveMap = map
    guard let head = before.head else { return }
    let start: UInt64 = before.clockJumps.retentionStart(at: wall, retention: Self.retention)
    let needed: Set<String> = before.needed(upTo: head, since: start, now: wall, budget: .max)
    for name in before.names(in: "log/") + before.names(in: "base/") where !needed.contains(name) { sizes[name] = nil }
    // A clock that is wrong by less than the tolerances of the records can shorten the period by that much.
    let oldest: Moment? = moments.first { $0.real + Self.retention > real + 11 * Self.second }
    if let oldest, oldest.lsn < firstRestorable { prematureDeletion = prematureDeletion ?? oldest.real }
  }

  var firstRestorable: LSN { map.stretches(upTo: map.head).first?.bases.first?.end ?? .max }
  func search(_ time: UInt64, in map: ArchiveMap) -> [LSN] {
    var search = CommitSearch(for: .time(time, complete: nil), in: map, upTo: map.head)
    while let layer = search.wanted { search.take(commits[layer.name] ?? []) }
    return search.found.map(\.commit.lsn).sorted()
  }
}
