import BorealisCore

/// A deliberate defect in the handling of damaged backups, with which tests prove that the simulator's checks work.
package enum DamageBug: CaseIterable, Sendable {
  /// A backtrack does not read the pages that it needs before it changes the volume.
  case uncheckedBacktrack
  /// A scrub omits the parts that incremental base backups reuse.
  case scrubSkipsReusedParts
  /// Damage is recorded only in the memory of the process that found it.
  case damageOnlyInMemory
  /// A repair takes pages from the volume even if they have changed.
  case repairsWithChangedPages
  /// A full destination deletes a damaged base backup, although no other one restores its commits.
  case fullDestinationDeletesDamagedBase
  /// The loss of a snapshot's entry is taken for a deletion.
  case vanishedSnapshotExpires
}

/// The damaged objects of a history, and the restore points that depend on them.
package struct ArchiveDamage: Sendable {
  /// The objects that are corrupt or truncated, and the missing parts of base backups, in ascending order.
  package let objects: [String]
  /// The times of the retention period that only those objects could restore, the oldest first.
  package let times: [ClosedRange<UInt64>]

  /// Compares the listed objects with the usable ones; `listed.lists` must have every part list that is readable.
  package init(listed: ArchiveMap, usable: ArchiveMap, upTo head: ArchivePosition?, since start: UInt64) {
    var objects: Set<String> = []
    let recorded = Set(listed.recordedDamage)
    for name in listed.names where usable.sizes[name] == nil {
      guard let base = ArchiveBase(name: name), let list = listed.lists[name], !recorded.contains(name),
        !usable.hasParts(of: base, list)
      else {
        objects.insert(name)
        continue
      }
      for (number, part) in list.parts.enumerated() {
        let name = list.name(ofPart: number, of: base)
        if usable.sizes[name] != part.size { objects.insert(name) }
      }
    }
    var times = objects.isEmpty ? [] : listed.windows(upTo: head, since: start)
    for kept in times.isEmpty ? [] : usable.windows(upTo: head, since: start) {
      times = times.flatMap { $0.subtracting(kept) }
    }
    (self.objects, self.times) = (objects.sorted(), times.sorted { $0.lowerBound < $1.lowerBound })
  }
  /// Returns `times` together with the times up to `now` in which backtracks were copying from damaged targets.
  package func times(adding copies: [ClosedRange<UInt64>], now: UInt64) -> [ClosedRange<UInt64>] {
    copies.reduce(times) { $0 + $1.clamped(to: 0...now).subtracting(all: $0) }.sorted { $0.lowerBound < $1.lowerBound }
  }
}

extension ArchiveMap {
  /// The objects that a reader has found damaged, including any that have been deleted since.
  package var recordedDamage: [String] {
    names(in: ArchiveName.damaged).map { String($0.dropFirst(ArchiveName.damaged.count)) }
  }
  /// The map without the base backups that lack parts, or whose list is not in `lists`.
  package var withoutIncompleteBases: ArchiveMap {
    without(allBases.filter { base in lists[base.name].map { !hasParts(of: base, $0) } ?? true }.map(\.name))
  }
  /// The map with the parts that a repair has deleted but not rewritten, which readers find in `ArchiveName.repairs`.
  package var withFinishedRepairs: ArchiveMap {
    let rebuilt: ArraySlice<String> = names(in: ArchiveName.repairs + "pages/")
    guard !rebuilt.isEmpty else { return self }
    var all: [String: Int] = sizes
    for name in rebuilt { all[String(name.dropFirst(ArchiveName.repairs.count))] = sizes[name] }
    var map = ArchiveMap(all)
    map.lists = lists
    return map
  }
  /// The map without the objects that are known to be damaged, and without the base backups that need them.
  package var intact: ArchiveMap { without(recordedDamage).withoutIncompleteBases }

  /// Returns the snapshots and holds that cannot be restored from this map; a nil pin is itself unreadable.
  ///
  /// Pins beyond `head` are omitted, because their log may have been stored after the listing.
  package func unrestorable(_ pins: [(name: String, pin: ArchivePin?)], upTo head: ArchivePosition?, now: UInt64)
    -> [String]
  {
    pins.filter { _, pin in
      pin.map { $0.expires >= now && $0.position.lsn <= head?.lsn ?? .zero && plan(to: $0.position) == nil } ?? true
    }.map(\.name)
  }
}

extension ClosedRange<UInt64> {
  /// Returns the parts that are outside all of `others`, in ascending order.
  package func subtracting(all others: [Self]) -> [Self] {
    others.reduce([self]) { rest, other in rest.flatMap { $0.subtracting(other) } }
  }
  fileprivate func subtracting(_ other: Self) -> [Self] {
    guard overlaps(other) else { return [self] }
    var rest: [Self] = []
    if lowerBound < other.lowerBound { rest.append(lowerBound...(other.lowerBound - 1)) }
    if other.upperBound < upperBound { rest.append((other.upperBound + 1)...upperBound) }
    return rest
  }
}
