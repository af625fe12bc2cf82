import BorealisCore

/// One round of deleting what no state of the window, no snapshot and no hold needs (invariant I20).
///
/// A pure machine, which gives its host one step after the other.
///
/// It announces the names, looks at snapshots and holds again, deletes what is still not needed, and ends the
/// announcement. Whoever reads writes a hold first and then looks for announcements. So either the second look has seen
/// the hold, or its owner has seen the announcement. The next collection ends the work of one that was killed.
package struct ArchiveCollection: Sendable {
  /// What stays besides that which snapshots and holds need.
  package enum Kept: Sendable {
    /// Every state from a time on; the window begins later where it would take more bytes than `budget`.
    case window(since: UInt64, budget: UInt64)
    /// The state at the end of the newest base.
    case newestBase
    case nothing
  }
  package enum Step: Sendable {
    /// The host reads all snapshots and holds, and gives them to `spare`.
    case readPins
    case announce(String, TrashList)
    case delete(String)
  }
  private enum Stage { case firstLook, announcing, deleting }
  /// Names in one announcement: a full sink takes a small object only.
  private static let namesMax = 400

  private let all: ArchiveMap
  /// The same including the unusable objects, or nil if there are none.
  private let withUnusable: ArchiveMap?
  private let announcement: String
  private var announcements: [String]
  /// The objects that it deletes, as far as it has seen snapshots and holds.
  package private(set) var doomed: Set<String>
  private var stage = Stage.firstLook
  private var steps: ArraySlice<Step> = [.readPins]
  /// Whether the last step was `readPins` and the host has not called `spare` yet.
  private var awaitsPins = false

  /// Plans a collection.
  ///
  /// - Parameters:
  ///   - listed: every object of the history, also those that are announced.
  ///   - runs: those of this volume; what another copy of it has written is left alone.
  ///   - underWay: what the names of the parts begin with, of bases that were being written while they were listed.
  ///   - number: tells this collection's announcements from all others.
  ///   - unusable: listed objects that a restore cannot use. They replace no usable object, but they are kept until
  ///     they expire, because an operator may still repair them, for example by restoring them from an archive class.
  package init(
    of listed: ArchiveMap, upTo head: ArchivePosition, keeping kept: Kept, runs: [UInt32], underWay: [String],
    number: UInt64, unusable: Set<String> = []
  ) {
    // An archiver that was replaced may have had the list of a base on its way, which came when its parts had been
    // collected. It must not count in the place of a base that is whole.
    let bases = listed.allBases
    let hollow = bases.filter { base in
      guard base.run != head.run else { return false }
      return listed.lists[base.name].map { !listed.hasParts(of: base, $0) } ?? listed.names(in: base.partPrefix).isEmpty
    }.map(\.name)
    let all = listed.without(unusable.union(hollow))
    let withUnusable = unusable.isEmpty ? nil : listed.without(Set(hollow).subtracting(unusable))
    (self.all, self.withUnusable) = (all, withUnusable)
    announcement = ArchiveName.trash + hexadecimal(number, digits: 16)
    announcements = Array(all.names(in: ArchiveName.trash))
    let stretches = all.stretches(upTo: head)
    doomed = Set(listed.objects(of: Set(runs + stretches.flatMap { $0.steps.map(\.layer.through.run) })))
    switch kept {
    case .window(let start, let budget):
      doomed.subtract(all.needed(upTo: head, since: start, budget: budget))
      if let withUnusable, budget > 0 { doomed.subtract(withUnusable.needed(upTo: head, since: start, budget: budget)) }
    case .newestBase:
      let base = stretches.lazy.compactMap(\.bases.last).first
      if let plan = base.flatMap({ all.plan(to: .init($0.end, run: $0.run)) }) { doomed.subtract(all.names(of: plan)) }
    case .nothing: break
    }
    // The archiver goes on meanwhile.
    doomed = doomed.filter { name in !underWay.contains { name.hasPrefix($0) } && !all.isBeyond(head, name) }
    for base in bases where !doomed.contains(base.name) { doomed.subtract(all.names(of: base)) }
  }

  /// What is left when it has ended.
  package var left: ArchiveMap { all.without(doomed) }
  /// The bytes that it deletes, as far as it has seen snapshots and holds.
  package var freedBytes: UInt64 { all.bytes(of: doomed) }

  /// What the host does next, once the step before is complete; nil at the end.
  package mutating func next() -> Step? {
    ensure(!awaitsPins, "backup objects would be deleted without regard to snapshots and holds")
    while steps.isEmpty {
      switch stage {
      case .firstLook:
        announce()
        stage = .announcing
      case .announcing:
        // In the order of names the list of a base goes before its parts, so that no base is ever there in part.
        steps += (doomed.sorted() + announcements).map(Step.delete)
        stage = .deleting
      case .deleting: return nil
      }
    }
    if case .readPins = steps.first { awaitsPins = true }
    return steps.popFirst()
  }
  private mutating func announce() {
    let names = doomed.sorted()
    for (part, first) in stride(from: 0, to: names.count, by: Self.namesMax).enumerated() {
      announcements.append("\(announcement)-\(part)")
      steps.append(.announce("\(announcement)-\(part)", TrashList(Array(names[first...].prefix(Self.namesMax)))))
    }
    if !names.isEmpty, all.plantedBug != .collectWithoutSecondLook { steps.append(.readPins) }
  }

  /// Takes the snapshots and holds by their whole names: what they need stays, and holds that have expired go.
  package mutating func spare(_ pins: [(name: String, pin: ArchivePin)], now: UInt64) {
    ensure(stage != .deleting, "snapshots and holds were read after the deletion had begun")
    awaitsPins = false
    steps += pins.filter { $0.pin.expires < now }.map { .delete($0.name) }
    let pinned = pins.filter { $0.pin.expires >= now }.map(\.pin.position)
    // A position may be in a layer that was stored after the listing, even by an archiver that has been replaced.
    for position in Set(pinned + pinned.compactMap(all.endOfRun(before:))) {
      if let withUnusable, let plan = withUnusable.plan(to: position) { doomed.subtract(withUnusable.names(of: plan)) }
      guard let plan = all.plan(to: position) else {
        spareLateBase(of: position)
        continue
      }
      doomed.subtract(all.plantedBug == .collectLogOfSnapshot ? all.names(of: plan.base) : all.names(of: plan))
    }
  }
  /// Keeps all that a position could need whose base has got its list since the objects were listed.
  private mutating func spareLateBase(of position: ArchivePosition) {
    let layers = all.steps(backFrom: position).map(\.layer)
    doomed.subtract(layers.map(\.name))
    doomed.subtract(all.objects(of: Set(layers.map(\.through.run))).filter { $0.hasPrefix("pages/") })
  }
}
