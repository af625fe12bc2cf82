import BorealisArchive
import BorealisBackup
import BorealisCore
import BorealisSystem
import BorealisVolume

/// Runs the production code of backups for about three simulated weeks, while objects are damaged and left in place.
///
/// It checks these rules:
/// - The volume always has its current pages, so a backtrack either completes or is refused.
/// - A read from the backup is right or fails, and a snapshot or clone fails only while damage is unrepaired.
/// - Nothing counts as restorable after a scrub or for seven days if it is not, or after any process failed to read it.
/// - A part whose pages are unchanged is repaired, and a repair writes exactly the original bytes.
/// - A snapshot whose entry vanishes is reported and stays readable, and what is given up for space is reported.
package final class DamageSimulation {
  /// A commit with the pages that clients saw.
  private struct Point {
    let archived: ArchivedPoint
    let contents: [[UInt8]?]
    /// The commit's position, and those from which it inherits pages.
    let positions: [ArchivePosition]
    var snapshot: String?
  }
  private static let rounds: Int = 14

  private var chance: DeterministicGenerator
  /// Decides on shortages and on the objects of snapshots, which only a quarter of the seeds have.
  private var mishaps: DeterministicGenerator?
  /// The snapshots whose entries have vanished.
  private var vanished: Set<String> = []
  private let volume: ModelVolume
  private let archiver: ModelArchiver
  private var points: [Point] = []
  private var snapshots: [Point] = []
  /// A clone in another process, which keeps its caches while objects are damaged, repaired and deleted.
  private var clone: (volume: ModelVolume, point: Point)?
  /// The target of the latest backtrack, and the state that it left.
  private var lastBacktrack: (target: Point, left: Point)?

  private init(seed: UInt64, bug: DamageBug?) {
    var chance = DeterministicGenerator(seed: seed)
    let (volume, days) = (ModelVolume(chance.fork()), [1, 1, 2, 4, 9][chance.index(5)] as UInt64)
    volume.logsCopyDeltas = seed % 3 == 0
    archiver = ModelArchiver(volume, retention: days * ArchiveScrub.day, bug: bug, chance.fork())
    (self.volume, self.chance) = (volume, chance)
    mishaps = seed % 4 == 2 ? DeterministicGenerator(seed: ~seed) : nil
  }
  /// Runs one seed, which always gives the same report.
  package static func run(seed: UInt64, bug: DamageBug? = nil) async -> DamageReport {
    let simulation = DamageSimulation(seed: seed, bug: bug)
    do { try await simulation.runRounds() } catch { simulation.archiver.report.violation = "\(error)" }
    return simulation.archiver.report
  }
  /// Describes the first seed that fails with a planted bug and passes without it, or returns nil if there is none.
  package static func hunt(_ bug: DamageBug, seedsMax: Int) async -> String? {
    for seed in 1...UInt64(max(1, seedsMax)) {
      guard let violation = await run(seed: seed, bug: bug).violation else { continue }
      if await run(seed: seed).violation == nil { return "seed \(seed): \(violation)" }
    }
    return nil
  }
  private var history: BackupHistory { archiver.history }
  private var places: KnownPlaces { KnownPlaces([history.place]) }
  private var isUndamaged: Bool { archiver.sink.state.withLock { $0.damagedAt.isEmpty } }

  private func runRounds() async throws {
    try volume.change(ModelVolume.pages, allowsDeltas: false)
    try await archiver.maintain()
    points = [current()]
    let firstIdle = chance.index(2 * Self.rounds)
    for round in 0..<Self.rounds {
      let isIdle = (firstIdle..<(firstIdle + 6)).contains(round)
      for _ in 0..<(isIdle ? 0 : chance.index(4)) { try await commit() }
      archiver.flush()
      if chance.chance(1, in: 3) { damage() }
      if !isIdle { try await act() }
      archiver.flush()
      for _ in 0...chance.index(2) {
        archiver.now += ArchiveScrub.day
        archiver.note(.day)
      }
      try await archiver.scrub(olderThan: ArchiveScrub.interval)
      try await addMishap()
      try await archiver.maintain()
    }
    for snapshot in snapshots { try await restore(snapshot) }
    try await useClone(detaches: true)
    try await archiver.scrub(olderThan: 0)
    try await archiver.maintain(collects: false)
    guard try await restore(current()) else { throw DamageViolation("the latest commit is unreadable after a repair") }
    try await compare(volume)
  }
  private func act() async throws {
    switch chance.below(10) {
    case 0, 1: try await makeSnapshot()
    case 2, 3: try await restore(choosePoint())
    case 4: if clone == nil { try await makeClone() } else { try await useClone(detaches: false) }
    case 5, 6: if try await backtrack(to: choosePoint()) { try await finishBacktrack() }
    case 7: if try await undo() { try await finishBacktrack() }
    case 8: archiver.restart()
    default: try await archiver.maintain(wantsBase: true)
    }
  }
  private func damage() {
    let folder = chance.chance(3, in: 4) ? "pages/" : chance.chance(2, in: 3) ? "log/" : "base/"
    if let text = archiver.sink.damage(in: folder, now: archiver.now, &chance) { archiver.note(.damage, text) }
  }
  /// Makes space short, or loses or repairs an object of a snapshot, and checks which snapshots are reported.
  private func addMishap() async throws {
    guard let kind = mishaps?.index(6), let amount = mishaps?.index(20_000) else { return }
    let name: String? = snapshots.isEmpty ? nil : snapshots[amount % snapshots.count].snapshot
    switch (kind, name) {
    case (0, let name?), (1, let name?):
      archiver.sink.remove(ArchiveName.snapshots + name)
      if vanished.insert(name).inserted { archiver.note(.vanishedSnapshot, "the entry of \(name) vanishes") }
    case (2, let name?) where !vanished.contains(name):
      // The previous release writes no receipts.
      for receipt in try await history.map().receipts where receipt.snapshot == name {
        archiver.sink.remove(receipt.name)
      }
    case (3, _):
      for receipt in try await history.missingSnapshots() { try await history.restoreEntry(from: receipt) }
      vanished = []
    default: archiver.shortage = UInt64(amount)
    }
    let reported: [String] = try await archiver.reopened().missingSnapshots().map(\.snapshot)
    guard Set(reported) == vanished.intersection(snapshots.compactMap(\.snapshot)) else {
      throw DamageViolation("the snapshots \(reported) are reported as missing, instead of \(vanished.sorted())")
    }
  }
  private func commit() async throws {
    let volume = volume
    if volume.inherited == nil { try volume.change() } else { try await onThread(throwing: { try volume.change() }) }
    archiver.note(.commit)
    points.append(current())
  }
  private func current() -> Point {
    let point = ArchivedPoint(commit: ArchivedCommit(lsn: volume.lsn, time: archiver.now), run: archiver.run)
    let inherited = volume.inherited == nil ? [] : lastBacktrack?.target.positions ?? []
    return Point(archived: point, contents: volume.expected, positions: [point.position] + inherited)
  }
  private func choosePoint() -> Point {
    let recent = points.filter { $0.archived.commit.time + archiver.retention >= archiver.now }
    let candidates = snapshots + snapshots + recent.suffix(6)
    return candidates.isEmpty ? current() : candidates[chance.index(candidates.count)]
  }

  // MARK: Reading

  /// Runs `body`, and returns false if it fails because the backup is damaged.
  private func succeeds(_ body: () async throws -> Void) async throws -> Bool {
    do { try await body() } catch {
      guard (error as? BackupError)?.code == .damaged || (error as? VolumeError)?.code == .damaged else { throw error }
      archiver.report.story.append("  \(error)")
      return false
    }
    return true
  }
  private func compare(_ volume: ModelVolume) async throws {
    try await compare(with: volume.expected) { try volume.visible($0) }
  }
  private func compare(with contents: [[UInt8]?], _ read: @escaping @Sendable (PageID) throws -> [UInt8]?) async throws
  {
    try await onThread(throwing: { () throws in
      for (page, bytes) in zip(ModelVolume.pages, contents) where try read(page) != bytes {
        throw DamageViolation("page \(page.index) was read with wrong contents")
      }
    })
  }
  /// Reads a commit in another process, and returns whether all its pages were readable.
  @discardableResult private func restore(_ point: Point) async throws -> Bool {
    let history = archiver.reopened()
    return try await reading(point, isPinned: point.snapshot != nil) {
      let past = try await PastVolume(history, at: point.archived.position, KnownPlaces([history.place]))
      try await compare(with: point.contents) { try past.read($0) }
    }
  }
  /// Runs a read of a commit; if that fails, every new process must know that the commit cannot be restored.
  private func reading(_ point: Point, isPinned: Bool, _ body: () async throws -> Void) async throws -> Bool {
    let name = "LSN \(point.archived.commit.lsn.value)"
    if try await succeeds(body) {
      archiver.note(.restore, "\(name) is read")
      return true
    }
    archiver.note(.failedRestore, "\(name) cannot be read")
    if isPinned, isUndamaged { throw DamageViolation("\(name) cannot be read, although nothing is damaged") }
    let history = archiver.reopened()
    let listed = try await history.inventory()
    let intact = listed.intact
    var isShown = point.positions.allSatisfy { intact.plan(to: $0) != nil }
    if let snapshot = point.snapshot, !isShown {
      let damage = try await history.damage(in: listed, since: archiver.now - archiver.retention, now: archiver.now)
      isShown = damage?.snapshots.contains(snapshot) != true
    }
    if isShown { throw DamageViolation("\(name) is shown as restorable after a read of it has failed") }
    return false
  }

  // MARK: Snapshots and clones

  private func makeSnapshot() async throws {
    if snapshots.count == 2, let name = snapshots.removeLast().snapshot { try await history.deleteSnapshot(name) }
    archiver.flush()
    var point = current()
    let name = "s\(archiver.report.story.count)"
    guard try await succeeds({ try await history.makeSnapshot(name, at: point.archived, places) }) else { return }
    point.snapshot = name
    snapshots.append(point)
    archiver.note(.snapshot, "snapshot \(name) is created")
  }
  private func hold(_ point: Point, expires: UInt64) async throws -> VolumeOrigin {
    let (name, archived) = ("h\(archiver.report.story.count)", point.archived)
    try await history.hold(archived, as: name, for: "the simulation", expires: expires, places)
    return VolumeOrigin(
      address: "", history: history.number, commit: archived.commit, run: archived.run, hold: name, isCopied: true)
  }
  private func makeClone() async throws {
    var point = choosePoint()
    // The clone may outlive the snapshot.
    point.snapshot = nil
    _ = try await succeeds {
      let (origin, other) = (try await hold(point, expires: .max), archiver.reopened())
      let source = try await PastVolume(other, at: origin.position, KnownPlaces([other.place]))
      let new = ModelVolume(chance.fork())
      new.inherit(origin, from: source, expecting: point.contents)
      clone = (new, point)
      archiver.note(.clone, "LSN \(origin.commit.lsn.value) is cloned")
    }
  }
  private func useClone(detaches: Bool) async throws {
    guard let (volume, point) = clone else { return }
    _ = try await reading(point, isPinned: true) {
      try await onThread(throwing: { () throws in
        try volume.change()
        if detaches { try volume.copyInherited() }
      })
      try await compare(volume)
    }
  }

  // MARK: Backtracks

  /// Begins a backtrack as `Cluster.backtrack` does, and returns false if it is refused.
  private func backtrack(to target: Point) async throws -> Bool {
    let position = target.archived.position
    func check(after checked: ArchivePosition?) async throws {
      try await history.checkBacktrack(to: position, from: archiver.flush(), after: checked, places)
    }
    var isAccepted = try await succeeds { try await check(after: nil) }
    if !isAccepted {
      try await archiver.maintain(collects: false)
      isAccepted = try await succeeds { try await check(after: nil) }
    }
    if isAccepted {
      let checked = archiver.flush()
      if chance.chance(1, in: 3) { try await commit() }
      isAccepted = try await succeeds {
        try await check(after: checked)
        var origin = try await hold(target, expires: archiver.now + archiver.retention + ArchiveScrub.day)
        origin.left = archiver.flush()
        let source = try await PastVolume(history, at: position, backtrackedFrom: origin.left, places)
        lastBacktrack = (target, current())
        volume.inherit(origin, from: source, expecting: target.contents)
      }
    }
    let text = "a backtrack to LSN \(position.lsn.value) \(isAccepted ? "begins" : "is refused")"
    archiver.note(isAccepted ? .backtrack : .refusedBacktrack, text)
    if !isAccepted, target.snapshot != nil, isUndamaged { throw DamageViolation("\(text) without any damage") }
    let state = archiver.sink.state.withLock { $0 }
    if isAccepted, state.damagedAt.contains(where: { state.objects[$0.key] != nil }) {
      archiver.note(.backtrackWithDamage)
    }
    return isAccepted
  }
  private func undo() async throws -> Bool {
    guard let left = lastBacktrack?.left, try await backtrack(to: left) else { return false }
    archiver.note(.undo)
    return true
  }
  /// Copies the pages of a backtrack, with another event in between; no read of the volume may fail.
  private func finishBacktrack() async throws {
    let (volume, limit) = (volume, chance.index(2))
    let isReadable = try await succeeds {
      try await onThread(throwing: { try volume.copyInherited(limit: limit) })
      try await commit()
      switch chance.below(6) {
      case 0: _ = try await undo()
      case 1: try await makeSnapshot()
      case 2:
        try await archiver.scrub(olderThan: 0)
        try await archiver.maintain(wantsBase: true, collects: false)
      default: break
      }
      if volume.inherited != nil, let (target, left) = lastBacktrack, chance.chance(1, in: 3) {
        archiver.restart()
        let source = try await PastVolume(
          history, at: target.archived.position, backtrackedFrom: left.archived.position, places)
        volume.inherited?.source = source
      }
      try await compare(volume)
      try await onThread(throwing: { try volume.copyInherited() })
      try await compare(volume)
    }
    guard isReadable else { throw DamageViolation("a backtrack has made pages of the volume unreadable") }
  }
}
