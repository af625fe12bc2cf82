import BorealisCore

/// One round of garbage collection in a history, which is the backup of one volume.
///
/// It deletes the objects that are not needed by the restorable window, a snapshot or a hold (invariant I20 in
/// Modules/Storage/Protocol.md). This is a pure state machine, whose driver performs the steps one at a time.
///
/// The collection stores an announcement with the names that it will delete, reads the snapshots and holds again,
/// deletes the objects that are still not needed, and then deletes the announcement. Before a process reads the backup,
/// it writes a hold and then reads the announcements. Therefore either the collection sees the hold, or the reading
/// process sees the announcement. If a collection is interrupted, the next one completes its work.
package struct ArchiveCollection: Sendable {
  /// The data that is kept in addition to the objects that snapshots and holds need.
  ///
  /// Each choice keeps the newest base backup, so the last one is never deleted before its successor exists.
  package enum Kept: Sendable {
    /// Every commit from the time `since` on; the window starts later if it would exceed `budget` bytes.
    case window(since: UInt64, now: UInt64 = .max, budget: UInt64)
    /// The state at the end of the newest base backup.
    case newestBase
  }
  package enum Step: Sendable {
    /// The driver reads all snapshots and holds, and passes them to the method `spare`.
    case readPins
    case announce(String, TrashList)
    case delete(String)
  }
  private enum Stage { case readingPins, announcing, deleting }
  /// See `ArchiveLimits.announcedNames`.
  package var namesMax: Int = ArchiveLimits().announcedNames

  /// The listed objects that a restore can use.
  private let all: ArchiveMap
  /// The objects of `all` together with the unusable ones, or nil if none is unusable.
  private let withUnusable: ArchiveMap?
  private let announcement: String
  private var announcements: [String]
  /// The objects to delete, given the snapshots and holds that have been read so far.
  package private(set) var obsolete: Set<String>
  /// The objects of the retention period that exceed the budget, and the time at which the remaining window begins.
  private var excess: (names: Set<String>, before: UInt64) = ([], 0)
  private var stage = Stage.readingPins
  private var steps: ArraySlice<Step> = [.readPins]
  /// Whether the last step was `readPins` and the driver has not called `spare` yet.
  private var awaitsPins = false
  /// The objects that this collection has announced.
  private var announced: Set<String> = []
  /// Whether the snapshots and holds have been read since the announcements were stored.
  private var hasRereadPins: Bool = false

  /// Plans a collection.
  ///
  /// - Parameters:
  ///   - listed: All objects of the history, including those that are announced for deletion.
  ///   - runs: The archiver runs of this volume. Only the objects of these runs, and of the runs that lead to `head`,
  ///     may be deleted, because other runs may belong to a copy of the cluster.
  ///   - inProgress: The name prefixes of the parts of base backups that were being written during the listing.
  ///   - number: A number that makes the names of this collection's announcements unique.
  ///   - unusable: Listed objects that a restore cannot use. They never make an older object obsolete, and stay until
  ///     they would be deleted even if usable, because an operator may still repair them, for example by restoring them
  ///     from an archive storage class of S3.
  package init(
    of listed: ArchiveMap, upTo head: ArchivePosition, keeping kept: Kept, runs: [UInt32], inProgress: [String],
    number: UInt64, unusable: Set<String> = [], plantedBug: DamageBug? = nil
  ) {
    // A delayed write of a fenced writer's archiver can store the list of a base backup after its parts were deleted.
    // Such a base backup must not be kept in place of a complete one.
    let bases = listed.allBases
    let incompleteBases = bases.filter { base in
      guard base.run != head.run else { return false }
      return listed.lists[base.name].map { !listed.hasParts(of: base, $0) } ?? listed.names(in: base.partPrefix).isEmpty
    }.map(\.name)
    let all = listed.without(unusable.union(incompleteBases))
    let withUnusable = unusable.isEmpty ? nil : listed.without(Set(incompleteBases).subtracting(unusable))
    (self.all, self.withUnusable) = (all, withUnusable)
    announcement = ArchiveName.trash + hexadecimal(number, digits: 16)
    announcements = Array(all.names(in: ArchiveName.trash))
    let stretches = all.stretches(upTo: head)
    obsolete = Set(listed.objects(of: Set(runs + stretches.flatMap { $0.steps.map(\.layer.through.run) })))
    // A damaged base backup still provides most pages, so it is given up for space only if an intact one restores
    // the same commits. The base backup of an old snapshot does not, because the log after it has been deleted.
    let newestEnd: ArchivePosition? = withUnusable?.endOfNewestBase(upTo: head)
    // Neither does a base backup whose end is in a lost log file, because no window or collection counts on it.
    let isReplaced: Bool =
      newestEnd.flatMap(all.plan(to:)) != nil && all.stretches(upTo: newestEnd).first?.bases.isEmpty == false
    let hasUsableBase: Bool = isReplaced || plantedBug == .fullDestinationDeletesDamagedBase
    switch kept {
    case .window(let start, let now, let budget):
      let needed: Set<String> = all.needed(upTo: head, since: start, now: now, budget: budget)
      obsolete.subtract(needed)
      if budget < .max, let first = bases.filter({ needed.contains($0.name) }).map(\.time).min() {
        excess = (all.needed(upTo: head, since: start, now: now, budget: .max).subtracting(needed), first)
      }
      if let withUnusable, budget > 0 || !hasUsableBase {
        obsolete.subtract(withUnusable.needed(upTo: head, since: start, now: now, budget: budget))
      }
    case .newestBase:
      excess = (Set(all.names(in: "log/")), stretches.first?.steps.last?.layer.lastTime ?? 0)
      for case let map? in [all, hasUsableBase ? nil : withUnusable] {
        if let plan = map.endOfNewestBase(upTo: head).flatMap(map.plan(to:)) { obsolete.subtract(map.names(of: plan)) }
      }
    }
    // The archiver keeps writing during the collection, so its new objects must not count as obsolete.
    obsolete = obsolete.filter { name in !inProgress.contains { name.hasPrefix($0) } && !all.isBeyond(head, name) }
    // A base backup that is kept needs all of its parts, including those that it shares with an obsolete one.
    for base in bases where !obsolete.contains(base.name) { obsolete.subtract(all.names(of: base)) }
  }

  /// The usable objects that remain after the collection.
  package var left: ArchiveMap { all.without(obsolete) }
  /// The time before which the deletions give up commits of the retention period, or nil if they give up none.
  package var givesUpBefore: UInt64? { obsolete.isDisjoint(with: excess.names) ? nil : excess.before }
  /// The number of bytes to delete, given the snapshots and holds that have been read so far.
  package var freedBytes: UInt64 { all.bytes(of: obsolete) }

  /// Returns the next step, or nil at the end; the driver must have completed the previous step.
  package mutating func next() -> Step? {
    ensure(!awaitsPins, "backup objects would be deleted without regard to snapshots and holds")
    while steps.isEmpty {
      switch stage {
      case .readingPins:
        announce()
        stage = .announcing
      case .announcing:
        checkDeletions()
        // The list of a base backup sorts before its parts and is deleted first, so no list outlives its parts.
        steps += (obsolete.sorted() + announcements).map(Step.delete)
        stage = .deleting
      case .deleting: return nil
      }
    }
    if case .readPins = steps.first { awaitsPins = true }
    return steps.popFirst()
  }
  private func checkDeletions() {
    guard !obsolete.isEmpty else { return }
    ensure(obsolete.isSubset(of: announced), "backup objects would be deleted without an announcement")
    ensure(hasRereadPins || all.plantedBug != nil, "backup objects would be deleted without regard to new holds")
    for base in all.allBases where !obsolete.contains(base.name) {
      ensure(obsolete.isDisjoint(with: all.names(of: base)), "parts of a base backup that is kept would be deleted")
    }
  }
  private mutating func announce() {
    let names = obsolete.sorted()
    announced = obsolete
    for (part, first) in stride(from: 0, to: names.count, by: namesMax).enumerated() {
      announcements.append("\(announcement)-\(part)")
      steps.append(.announce("\(announcement)-\(part)", TrashList(Array(names[first...].prefix(namesMax)))))
    }
    if !names.isEmpty, all.plantedBug != .collectWithoutSecondLook { steps.append(.readPins) }
  }

  /// Keeps the objects that the given snapshots and holds need, and schedules the deletion of expired holds.
  ///
  /// Each name must be the complete object name, such as `snapshots/monday`.
  package mutating func spare(_ pins: [(name: String, pin: ArchivePin)], now: UInt64) {
    ensure(stage != .deleting, "snapshots and holds were read after the deletion had begun")
    (awaitsPins, hasRereadPins) = (false, stage == .announcing && steps.isEmpty)
    steps += pins.filter { $0.pin.expires < now }.map { .delete($0.name) }
    let pinned = pins.filter { $0.pin.expires >= now }.map(\.pin.position)
    // A pinned position may be in a log file that was stored after the listing. That can happen even in an old run,
    // through a delayed write of a fenced writer's archiver. Restoring from that file needs the log before it, so the
    // objects that restore the last listed position of the same run are kept too.
    for position in Set(pinned + pinned.compactMap(all.endOfRun(before:))) {
      if let withUnusable, let plan = withUnusable.plan(to: position) {
        obsolete.subtract(withUnusable.names(of: plan))
      }
      guard let plan = all.plan(to: position) else {
        keepObjectsOfLateBase(of: position)
        continue
      }
      obsolete.subtract(all.plantedBug == .collectLogOfSnapshot ? all.names(of: plan.base) : all.names(of: plan))
    }
  }
  /// Keeps every object that may be needed to restore a position for which the listing has no base backup.
  ///
  /// Such a base backup may have been completed after the listing.
  private mutating func keepObjectsOfLateBase(of position: ArchivePosition) {
    let layers = all.steps(backFrom: position).map(\.layer)
    obsolete.subtract(layers.map(\.name))
    obsolete.subtract(all.objects(of: Set(layers.map(\.through.run))).filter { $0.hasPrefix("pages/") })
  }
}
