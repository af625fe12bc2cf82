import BorealisCore

/// A deliberate defect of `ArchiveVerifier`, with which tests prove that the simulator's checker works.
package enum VerifierBug: CaseIterable, Sendable {
  /// Objects that were once written or listed count as present.
  case trustsMemory
  /// A base backup counts as complete as long as its list of parts exists.
  case ignoresMissingParts
}

/// Decides from listings of a backup destination what can be restored, what was lost, and whether a base backup is due.
///
/// This is a pure state machine. Its driver reports its own writes and deletions, which may overlap with a listing, and
/// runs one verification at a time: `beginListing`, the listing itself, `learn` for each of `unknownBases`, and
/// `verify`. A time is shown as restorable only if the latest listing contains every object that a restore to that time
/// needs (invariant I20 in Modules/Storage/Protocol.md).
package struct ArchiveVerifier: Sendable {
  /// The result of one verification.
  package struct Report: Sendable {
    /// The objects from which a restore can read.
    package let usable: ArchiveMap
    /// The listed objects that a restore cannot use, such as truncated files and lists of incomplete base backups.
    package let unusable: Set<String>
    /// The restorable times within the retention period, the newest interval first.
    package let windows: [ClosedRange<UInt64>]
    /// The objects that restore the head of the log, or nil if it cannot be restored.
    package let plan: ArchiveMap.Plan?
    /// The log files and base backups of the retention period that have become unusable since the last verification.
    package let lost: [String]
    /// Whether a new base backup is needed so that data from before the retention period can be deleted.
    package let isBaseExpired: Bool
    package let damage: ArchiveDamage
  }

  package var plantedBug: VerifierBug?
  /// The sizes of the log files and base backup lists that the current listing must contain.
  private var expected: [String: Int] = [:]
  /// The objects that were written after the current listing began.
  private var written: [String: Int] = [:]
  /// The part list of each base backup, by the name of the base backup.
  private var parts: [String: BaseList] = [:]
  /// The part lists of the incremental base backups, from which `ArchiveMap` learns which parts they reuse.
  package var incrementalLists: [String: BaseList] { parts.filter { $0.value.generation > 0 } }
  /// The sizes of objects whose size has changed, which stay unusable for as long as they are listed with that size.
  private var corrupt: [String: Int] = [:]
  /// The objects whose absence from a listing is expected.
  ///
  /// `deleting` has those that the latest collection deletes. `removed` has those of every collection that may overlap
  /// with the current listing.
  private var (deleting, removed): (Set<String>, Set<String>) = ([], [])
  /// The listing on which the collection in progress is based, and the archiver run that performs the collection.
  private var collection: (listed: ArchiveMap, run: UInt32)?

  package init() {}

  /// Records that a log file was stored.
  package mutating func wrote(_ name: String, size: Int) { written[name] = size }
  /// Records that the archiver run `run` has chosen a listing from which a collection decides what to delete.
  package mutating func beginCollection(of listed: ArchiveMap, by run: UInt32) { collection = (listed, run) }
  package mutating func endCollection() { collection = nil }
  /// Records that a collection is about to delete objects, whose absence is therefore no loss.
  package mutating func willDelete(_ names: Set<String>) {
    deleting = names
    removed.formUnion(names)
  }

  /// Begins a verification; the driver lists the history next.
  package mutating func beginListing() {
    expected.merge(written.filter { !removed.contains($0.key) }) { $1 }
    expected = expected.filter { !removed.contains($0.key) }
    (written, removed) = ([:], deleting)
  }
  /// The base backups whose lists the driver has to read.
  package func unknownBases(in listing: ArchiveMap) -> [String] {
    listing.names(in: "base/").filter { parts[$0] == nil && !removed.contains($0) }
  }
  /// Records the list of a base backup; a base backup whose list cannot be read is left unknown.
  package mutating func learn(base name: String, _ list: BaseList) { parts[name] = list }

  /// Completes a verification.
  ///
  /// - Parameters:
  ///   - listing: The readable objects of the history.
  ///   - announced: The objects that a collection has announced to delete, which restores no longer use.
  ///   - head: The end of the archived log when the listing began, or nil if there was no log.
  ///   - start: The time at which the retention period begins.
  package mutating func verify(
    _ listing: ArchiveMap, announced: Set<String>, upTo head: ArchivePosition?, since start: UInt64
  ) -> Report {
    let removed = removed.union(announced).union(lateBases(in: listing))
    var listing = listing.without(removed)
    if plantedBug == .trustsMemory { listing = ArchiveMap(listing.sizes.merging(expected) { $1 }).without(removed) }
    for (name, size) in expected where listing.sizes[name] ?? size != size { corrupt[name] = listing.sizes[name] }
    corrupt = corrupt.filter { listing.sizes[$0.key] == $0.value }
    parts = parts.filter { listing.sizes[$0.key] != nil }
    listing.lists = incrementalLists
    let damaged = Set(corrupt.keys).union(listing.recordedDamage.filter { listing.sizes[$0] != nil })
    let intact = listing.without(damaged)
    let incomplete = listing.allBases.filter { base in
      plantedBug != .ignoresMissingParts && !(parts[base.name].map { intact.hasParts(of: base, $0) } ?? false)
    }
    let unusable = damaged.union(incomplete.map(\.name))
    let usable = listing.without(unusable)

    var lost = expected.keys.filter { usable.sizes[$0] == nil && !removed.contains($0) }.sorted()
    if !lost.isEmpty {
      let needed = head.map { ArchiveMap(expected).needed(upTo: $0, since: start, budget: .max) } ?? []
      lost.removeAll { !needed.contains($0) }
    }
    expected = usable.sizes.filter { $0.key.hasPrefix("log/") || $0.key.hasPrefix("base/") }

    // A stretch is a range of archived log without gaps, and the newest comes first. Its `bases` are the base backups
    // whose end lies in one of its log files. A base backup without such a log file cannot be restored, because a
    // restore looks up its target commit in the log files.
    let stretches = usable.stretches(upTo: head)
    let plan = stretches.first?.bases.isEmpty == false ? head.flatMap(usable.plan) : nil
    listing.lists = parts
    return Report(
      usable: usable, unusable: unusable, windows: stretches.compactMap { $0.window(head: head, since: start) },
      plan: plan, lost: lost,
      isBaseExpired: plan.map { $0.base.time < start && $0.base.begin < head?.lsn ?? .zero } ?? false,
      damage: ArchiveDamage(listed: listing, usable: usable, upTo: head, since: start))
  }
  /// Returns the base backups that a fenced writer's archiver has completed since the collection's listing.
  ///
  /// The collection may delete their parts and their log, so they do not count until it has ended.
  private func lateBases(in listing: ArchiveMap) -> [String] {
    guard let (listed, run) = collection else { return [] }
    return listing.allBases.filter { base in
      base.run != run && listed.sizes[base.name] == nil && !listed.objects(of: [base.run]).isEmpty
    }.map(\.name)
  }
}

extension ArchiveMap {
  /// The base backups whose lists exist, whether or not their parts do.
  package var allBases: [ArchiveBase] { names(in: "base/").compactMap(ArchiveBase.init(name:)) }
  /// Returns the restorable times from `start` on, the newest interval first.
  func windows(upTo head: ArchivePosition?, since start: UInt64) -> [ClosedRange<UInt64>] {
    stretches(upTo: head).compactMap { $0.window(head: head, since: start) }
  }
  /// Whether every part of a base backup exists with the size that its list gives.
  package func hasParts(of base: ArchiveBase, _ list: BaseList) -> Bool {
    list.parts.indices.allSatisfy { sizes[list.name(ofPart: $0, of: base)] == list.parts[$0].size }
  }
}

extension ArchiveMap.Stretch {
  /// The restorable times from `start` on, or nil if there are none.
  fileprivate func window(head: ArchivePosition?, since start: UInt64) -> ClosedRange<UInt64>? {
    // A `lastTime` of 0 means that there is no timestamp to restore to, as with the first commit of a volume.
    guard let base = bases.first, let startTime, let last = steps.last, last.layer.lastTime > 0 else { return nil }
    // The commit at the head is still the volume's current state, so it stays restorable even if it precedes `start`.
    let isHead = ArchivePosition(last.upTo, run: last.layer.through.run) == head
    let end = isHead ? max(start, last.layer.lastTime) : last.layer.lastTime
    guard end >= start else { return nil }
    // Times are shown in milliseconds, so the start is rounded up to keep the displayed time within the window.
    let first = startTime + 999_999 - (startTime + 999_999) % 1_000_000
    return max(start, last.upTo == base.end ? last.layer.lastTime : min(first, last.layer.lastTime))...end
  }
}
