import BorealisArchive
import BorealisBackup
import BorealisCore
import BorealisSystem

/// Performs the jobs of a `LogArchiverHost` one at a time on a simulated clock, and checks their results.
final class ModelArchiver {
  let sink: DamagedSink
  let volume: ModelVolume
  let retention: UInt64
  private let bug: DamageBug?
  private var chance: DeterministicGenerator
  var now: UInt64 = 20_000 * ArchiveScrub.day
  /// The number of bytes that the next collection has to free.
  var shortage: UInt64 = 0
  var report: DamageReport = DamageReport()

  private(set) var history: BackupHistory
  private(set) var run: UInt32 = 1
  private var archived: ArchivePosition = ArchivePosition(.zero, run: 0)
  private var verifier: ArchiveVerifier = ArchiveVerifier()
  /// The objects whose repair has failed since the last restart.
  private var unrepairable: Set<String> = []
  /// Everything that was ever written, the oldest first, for the checks.
  private var logFiles: [LogLayer] = []
  private var bases: [(name: String, begin: LSN, list: BaseList, parts: [String])] = []

  init(_ volume: ModelVolume, retention: UInt64, bug: DamageBug?, _ chance: DeterministicGenerator) {
    let sink = DamagedSink()
    (self.sink, self.volume, self.retention, self.bug, self.chance) = (sink, volume, retention, bug, chance)
    history = Self.open(sink, bug)
  }
  private static func open(_ sink: DamagedSink, _ bug: DamageBug?) -> BackupHistory {
    var place = BackupDestination("simulated", sink: sink)
    place.plantedBug = bug
    return BackupHistory(DamagedSink.history, in: place)
  }
  /// Returns the history as a new process sees it.
  func reopened() -> BackupHistory { Self.open(sink, bug) }

  /// Counts an event and advances the clock, so that no two events have the same time.
  func note(_ event: DamageReport.Event, _ text: String? = nil) {
    now += 1_000_000
    report.counts[event, default: 0] += 1
    if let text { report.story.append("day \(report.counts[.day] ?? 0), LSN \(volume.lsn.value): \(text)") }
  }
  /// Archives all commits, and returns the end of the log.
  @discardableResult func flush() -> ArchivePosition {
    guard let bytes = volume.takeLog(time: now) else { return archived }
    let layer = LogLayer(after: archived, through: .init(volume.lsn, run: run), firstTime: now, lastTime: now)
    sink.store(layer.name, bytes)
    verifier.wrote(layer.name, size: bytes.count)
    logFiles.append(layer)
    archived = layer.through
    return archived
  }
  func restart() {
    flush()
    (history, run, verifier, unrepairable) = (reopened(), run + 1, ArchiveVerifier(), [])
    writeLineage()
    note(.restart, "the archiver restarts")
  }
  private func writeLineage() { volume.write([UInt8(truncatingIfNeeded: volume.lsn.value)], to: VolumeLineage.page) }

  /// Verifies and repairs the backup, writes a base backup if one is due, and deletes the expired objects.
  func maintain(wantsBase: Bool = false, collects: Bool = true) async throws {
    var (listed, found) = try await verify()
    let suspects = Set(found.damage.objects + listed.recordedDamage).filter {
      !unrepairable.contains($0) || listed.sizes[$0] == nil && !found.damage.objects.contains($0)
    }
    for name in suspects.sorted() { try await repair(name) }
    if !suspects.isEmpty { (listed, found) = try await verify() }
    if found.plan == nil { try planForFullDestination(listed, unusable: found.unusable) }
    if found.plan == nil || found.isBaseExpired || wantsBase {
      try await writeBase(after: found.plan?.base)
      (listed, found) = try await verify()
      guard found.plan != nil else { throw DamageViolation("a new base backup does not restore the latest commit") }
    }
    if collects { try await collect(listed, unusable: found.unusable) }
  }
  private func verify() async throws -> (ArchiveMap, ArchiveVerifier.Report) {
    let head = flush()
    verifier.beginListing()
    var listed = try await history.map()
    for (name, list) in try await history.baseLists(verifier.unknownBases(in: listed)) {
      verifier.learn(base: name, list)
    }
    let found = verifier.verify(listed, announced: [], upTo: head, since: now - retention)
    listed.lists = verifier.incrementalLists
    let deadline = max(now - ArchiveScrub.period, listed.verifiedAt(now: now) ?? 0)
    for name in sink.state.withLock({ $0.damagedAt }).filter({ $0.value < deadline }).keys.sorted() {
      let users = [name] + bases.filter { $0.parts.contains(name) }.map(\.name)
      guard let user = users.first(where: { found.usable.sizes[$0] != nil }) else { continue }
      throw DamageViolation("\(user) counts as restorable, although a scrub had to find the damage of \(name)")
    }
    return (listed, found)
  }

  private func writeBase(after previous: ArchiveBase?) async throws {
    writeLineage()
    var base = ArchiveBase(begin: flush().lsn, end: .zero, run: run, time: now)
    // Damage in the log makes this call fail, which leads to a full base backup.
    let changes = previous == nil ? nil : try? await history.changes(upTo: archived)
    let isBusy = chance.chance(1, in: 3)
    func commit(_: UInt64) {
      if isBusy, chance.chance(1, in: 2), (try? volume.change(allowsDeltas: false)) != nil { note(.commit) }
    }
    let list: BaseList
    if let changes, changes.base == previous {
      base.isIncremental = true
      list = try await history.writeParts(of: base, from: volume, changes, compresses: false, progress: commit)
    } else {
      list = try await history.writeParts(of: base, from: volume, compresses: false, progress: commit)
    }
    (base.end, base.time) = (flush().lsn, now)
    sink.store(base.name, list.encoded)
    bases.append((base.name, base.begin, list, list.parts.indices.map { list.name(ofPart: $0, of: base) }))
    note(base.isIncremental ? .incrementalBase : .fullBase, "\(base.name) is written")
  }
  private func collect(_ listed: ArchiveMap, unusable: Set<String>) async throws {
    let pins = try await history.readPins(in: listed).compactMap { name, pin in pin.map { (name: name, pin: $0) } }
    try await history.addReceipts(for: pins, in: listed)
    func plan(_ budget: UInt64) -> ArchiveCollection {
      ArchiveCollection(
        of: listed, upTo: archived, keeping: .window(since: now - retention, budget: budget), runs: Array(1...run),
        inProgress: [], number: now, unusable: unusable)
    }
    let budget: UInt64 = listed.budget(freeing: shortage) { budget in
      var collection: ArchiveCollection = plan(budget)
      collection.spare(pins, now: now)
      return collection.freedBytes
    }
    var collection: ArchiveCollection = plan(budget)
    while let step = collection.next() {
      switch step {
      case .readPins: collection.spare(pins, now: now)
      case .announce(let name, let list): sink.store(name, list.encoded)
      case .delete(let name): sink.remove(name)
      }
    }
    verifier.willDelete(collection.obsolete)
    report.counts[.deletion, default: 0] += collection.obsolete.count
    if shortage > 0 { try checkShortening(collection, of: listed.without(unusable), budget: budget) }
    shortage = 0
  }
  /// Checks that a collection has freed enough if it could, kept the latest commit, and admits what it has given up.
  private func checkShortening(_ collection: ArchiveCollection, of before: ArchiveMap, budget: UInt64) throws {
    let left: ArchiveMap = collection.left
    guard budget == 0 || collection.freedBytes >= shortage else { throw DamageViolation("too little is freed") }
    guard left.plan(to: archived) != nil else { throw DamageViolation("the latest commit is given up for space") }
    let offered: [LogLayer] = before.stretches(upTo: archived).flatMap { stretch in
      stretch.steps.filter { $0.upTo >= stretch.bases.first?.end ?? .max }.map(\.layer)
    }
    for file in offered where file.lastTime > max(now - retention, collection.givesUpBefore ?? 0) {
      guard left.plan(to: file.through) == nil else { continue }
      throw DamageViolation("LSN \(file.through.lsn.value) is given up for space without a report")
    }
    if collection.givesUpBefore != nil { note(.shortenedWindow, "old backups are given up for space") }
  }
  /// Checks what a destination without space for a new base backup would delete while no intact one restores the head.
  ///
  /// The newest base backup must stay if only its parts are damaged, because it is the last source of most pages.
  private func planForFullDestination(_ listed: ArchiveMap, unusable: Set<String>) throws {
    let state: DamagedSink.State = sink.state.withLock { $0 }
    guard let base = bases.last, state.damagedAt[base.name] == nil,
      logFiles.allSatisfy({ $0.through.lsn < base.begin || state.damagedAt[$0.name] == nil })
    else { return }
    for kept in [.window(since: now - retention, budget: 0), .newestBase] as [ArchiveCollection.Kept] {
      let collection: ArchiveCollection = ArchiveCollection(
        of: listed, upTo: archived, keeping: kept, runs: Array(1...run), inProgress: [], number: now,
        unusable: unusable, plantedBug: bug)
      guard let name = ([base.name] + base.parts).first(where: collection.obsolete.contains) else { continue }
      throw DamageViolation("a full destination would delete \(name), although no other base backup replaces it")
    }
    report.counts[.fullDestination, default: 0] += 1
  }

  // MARK: Scrubs and repairs

  /// Runs `body`, which crashes at times; in that case, it restarts the archiver and returns nil.
  private func crashing<T>(within steps: Int, _ body: () async throws -> T) async throws -> T? {
    let planned = chance.chance(1, in: 4) ? chance.index(steps) : nil
    sink.state.withLock { $0.stepsLeft = planned }
    defer { sink.state.withLock { $0.stepsLeft = nil } }
    do {
      let result = try await body()
      guard sink.state.withLock({ $0.hasCrashed }) else { return result }
    } catch {
      guard sink.state.withLock({ $0.hasCrashed }) else { throw error }
    }
    restart()
    return nil
  }
  /// Scrubs the history, unless a scrub that began at most `age` nanoseconds ago is complete.
  func scrub(olderThan age: UInt64) async throws {
    let start = now - age
    var count = 0
    while true {
      let stop = chance.chance(1, in: 4) ? count + chance.index(20) : .max
      let isComplete = try await crashing(within: 12) {
        try await history.scrub(since: start, now: now) { _, _ in
          count += 1
          return count <= stop
        }
      }
      if isComplete == true { break }
      note(.interruptedScrub, "a scrub is interrupted")
    }
    if count > 0 { note(.scrub, "a scrub is complete") }
  }
  private func repair(_ name: String) async throws {
    func isDamaged() -> Bool { sink.state.withLock { $0.damagedAt[name] != nil } }
    let wasDamaged = isDamaged()
    while true {
      let head = flush()
      let isRequired = isDamaged() && isRepairable(name)
      let isResolved = try await crashing(within: 8) {
        try await history.repair(name, from: volume, runs: Array(1...run)) { () async throws(BackupError) in head }
      }
      if let altered = sink.state.withLock({ $0.altered }) {
        throw DamageViolation("a repair has written \(altered) with other contents")
      }
      guard let isResolved else {
        note(.interruptedRepair, "the repair of \(name) is interrupted")
        continue
      }
      if isRequired {
        guard isResolved, !isDamaged() else { throw DamageViolation("\(name) was not repaired from unchanged pages") }
        note(.requiredRepair)
      }
      if wasDamaged, !isDamaged() { note(.repair, "\(name) is repaired") }
      if !isResolved, unrepairable.insert(name).inserted { note(.refusedRepair, "\(name) cannot be repaired") }
      return
    }
  }
  /// Whether an object is a part whose repair has begun, or whose pages are unchanged as its index or the log proves.
  private func isRepairable(_ name: String) -> Bool {
    let state = sink.state.withLock { $0 }
    func isIntact(_ name: String) -> Bool { state.objects[name] != nil && state.damagedAt[name] == nil }
    guard let base = bases.last(where: { isIntact($0.name) && $0.parts.contains(name) }),
      let number = base.parts.firstIndex(of: name), let original = state.originals[name],
      let foot = try? LayerFooter(tail: original, objectSize: original.count)
    else { return false }
    if isIntact(ArchiveName.repairs + name) { return true }
    let pages = base.list.first(ofPart: number)...base.list.parts[number].last
    guard !volume.hasChanged(pages, after: base.begin) else { return false }
    return state.objects[name]?.dropFirst(foot.indexRange.lowerBound) == original[foot.indexRange.lowerBound...]
      || logFiles.allSatisfy { $0.through.lsn <= base.begin || isIntact($0.name) }
  }
}
