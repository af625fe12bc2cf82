import BorealisCore

/// An index of the objects in one volume's backup, which determines the restorable states and the objects they need.
///
/// It is computed from the names and sizes in a listing and performs no I/O.
package struct ArchiveMap: Sendable {
  /// A log file in the chain that leads to a position.
  ///
  /// Each log file names the position that it continues, and these links form the chain. The file's records above
  /// `upTo` are not part of the chain, because they follow the requested position or because the next run continued
  /// from `upTo`.
  package struct Step: Hashable, Sendable {
    package let layer: LogLayer
    package let upTo: LSN
  }
  /// A range of the log without gaps, and the base backups from which it can be restored, both oldest first.
  package struct Stretch: Sendable {
    package var steps: [Step]
    package var bases: [ArchiveBase]
  }
  /// The base backup and the log files that restore one position.
  package struct Plan: Sendable {
    package let base: ArchiveBase
    /// The log files, newest first.
    package let steps: [Step]
  }
  /// The size of each object in bytes, by name.
  package let sizes: [String: Int]
  /// The names, in ascending order.
  package let names: [String]
  /// The log files of each archiver run in LSN order, excluding those that have been joined into a larger log file.
  private var runs: [UInt32: [LogLayer]] = [:]
  private var bases: [UInt32: [ArchiveBase]] = [:]
  private var layers: [LogLayer] = []
  package var plantedBug: PlantedBug?
  /// The part lists that have been read, by name; garbage collection needs only those of incremental base backups.
  package var lists: [String: BaseList] = [:]

  package init(_ sizes: [String: Int]) {
    self.sizes = sizes
    names = sizes.keys.sorted()
    // The names sort by end LSN. Of two log files with the same end, the one that starts earlier comes first.
    for name in names {
      if let base = ArchiveBase(name: name) { bases[base.run, default: []].append(base) }
      guard let layer = LogLayer(name: name, size: sizes[name] ?? 0) else { continue }
      layers.append(layer)
      let run = layer.through.run
      if runs[run]?.last?.through == layer.through { continue }
      while let last = runs[run]?.last, last.after.lsn >= layer.after.lsn { runs[run]?.removeLast() }
      runs[run, default: []].append(layer)
    }
  }
  package func without(_ gone: some Sequence<String>) -> ArchiveMap {
    var rest = sizes
    for name in gone { rest[name] = nil }
    guard rest.count < sizes.count else { return self }
    var map = ArchiveMap(rest)
    (map.plantedBug, map.lists) = (plantedBug, lists)
    return map
  }
  /// The names that begin with `prefix`.
  package func names(in prefix: String) -> ArraySlice<String> {
    names[partitionPoint(names.count) { names[$0] >= prefix }...].prefix { $0.hasPrefix(prefix) }
  }
  package func bytes(of names: some Sequence<String>) -> UInt64 { names.reduce(0) { $0 + UInt64(sizes[$1] ?? 0) } }
  /// The furthest position that is archived.
  package var head: ArchivePosition? { layers.last?.through }
  /// The checkpoints, the oldest first.
  package var checkpoints: [ArchiveCheckpoint] {
    names(in: ArchiveName.checkpoints).compactMap(ArchiveCheckpoint.init(name:))
  }
  /// The newest checkpoint, or nil if there is none, as in the backups of earlier releases.
  package var checkpoint: ArchiveCheckpoint? { checkpoints.last }

  private func layer(holding position: ArchivePosition) -> LogLayer? {
    guard let run = runs[position.run] else { return nil }
    let at = partitionPoint(run.count) { run[$0].through.lsn >= position.lsn }
    return at < run.count && run[at].after.lsn < position.lsn ? run[at] : nil
  }
  /// Returns the end of the log that `position.run` has archived, or nil unless that end is before `position`.
  func endOfRun(before position: ArchivePosition) -> ArchivePosition? {
    runs[position.run]?.last.flatMap { $0.through.lsn < position.lsn ? $0.through : nil }
  }
  /// Returns the chain of log files that leads to a position, newest first, until it reaches a gap.
  package func steps(backFrom position: ArchivePosition) -> some Sequence<Step> {
    sequence(state: position) { position in
      guard let layer = layer(holding: position) else { return nil }
      defer { position = layer.after }
      return Step(layer: layer, upTo: position.lsn)
    }
  }

  /// Returns the plan that restores a position, or nil if the position cannot be restored.
  package func plan(to position: ArchivePosition) -> Plan? {
    var (steps, base): ([Step], ArchiveBase?) = ([], nil)
    for step in self.steps(backFrom: position) {
      steps.append(step)
      // A base backup's pages are read while commits continue, so they can contain changes up to its `end`. It is
      // therefore usable only if the chain includes the log of the same run up to that LSN.
      base =
        base
        ?? bases[step.layer.through.run]?.last {
          (plantedBug == .baseGoodFromItsBegin ? $0.begin : $0.end) <= step.upTo
        }
      if let base, step.layer.after.lsn <= base.begin { return Plan(base: base, steps: steps) }
    }
    return nil
  }
  /// Returns the log files with all changes that a backtrack from the position `left` to `lsn` undoes, or nil if any is
  /// missing.
  package func steps(backFrom left: ArchivePosition, to lsn: LSN) -> [Step]? {
    let steps = Array(self.steps(backFrom: left).prefix { $0.upTo > lsn })
    return steps.last?.layer.after.lsn ?? left.lsn <= lsn ? steps : nil
  }
  /// The objects of a plan.
  package func names(of plan: Plan) -> [String] { names(of: plan.base) + plan.steps.map(\.layer.name) }
  /// Returns the objects of a base backup.
  ///
  /// An incremental base backup reuses parts of earlier base backups. If its part list has not been read, it is unknown
  /// which parts it reuses, so the parts of all base backups are included.
  package func names(of base: ArchiveBase) -> [String] {
    guard base.isIncremental else { return [base.name] + names(in: base.partPrefix) }
    guard let list = lists[base.name] else { return [base.name] + names(in: "pages/") }
    return [base.name] + list.parts.indices.map { list.name(ofPart: $0, of: base) }
  }

  /// Returns the archived log up to `head`, split at its gaps, with the newest stretch first.
  package func stretches(upTo head: ArchivePosition?) -> [Stretch] {
    var (found, next): ([Stretch], ArchivePosition?) = ([], head)
    while let position = next {
      let steps = Array(self.steps(backFrom: position).reversed())
      let start = steps.first?.layer.after.lsn ?? LSN(position.lsn.value - 1)
      var usable: [ArchiveBase] = []
      for step in steps {
        usable += (bases[step.layer.through.run] ?? []).filter {
          $0.begin >= start && $0.end > step.layer.after.lsn && $0.end <= step.upTo
        }
      }
      if !steps.isEmpty { found.append(Stretch(steps: steps, bases: usable)) }
      let before = partitionPoint(layers.count) { layers[$0].through.lsn > start }
      next = before > 0 ? layers[before - 1].through : nil
    }
    return found
  }
}

// MARK: - Retention

extension ArchiveMap {
  /// Returns the objects that are needed to restore every commit from the time `start` on.
  ///
  /// These are the newest base backup that was completed at or before `start`, and everything after it. If they exceed
  /// `budget` bytes, the restorable window begins at a later base backup. The newest base backup and its log are
  /// included regardless of the budget.
  ///
  /// A base backup whose time is too early, because the clock was behind, does not replace the log before it. Times
  /// after `now` come from a clock that was ahead, and keep nothing.
  package func needed(upTo head: ArchivePosition, since start: UInt64, now: UInt64 = .max, budget: UInt64)
    -> Set<String>
  {
    func isRecent(_ step: Step) -> Bool {
      [step.layer.firstTime, step.layer.lastTime].contains { start < $0 && $0 <= now }
    }
    var (needed, bytes, isRestorable): (Set<String>, UInt64, Bool) = ([], 0, false)
    for (number, stretch) in stretches(upTo: head).enumerated() {
      // The newest stretch keeps its log even without a base backup, because its first base backup may still be in
      // progress.
      if stretch.bases.isEmpty, number == 0 { needed.formUnion(stretch.steps.map(\.layer.name)) }
      if isRestorable, stretch.steps.allSatisfy({ $0.layer.lastTime < start }) { continue }
      var steps = stretch.steps[...]
      for base in stretch.bases.reversed() {
        // The log file that contains `base.end` is needed even if none of its records has to be applied, because it
        // records the time of the commit at that LSN.
        let begin = plantedBug == .collectLogOfBase ? base.end : base.begin
        let first = partitionPoint(steps.count) { steps[$0].upTo > begin || steps[$0].upTo >= base.end }
        let more = names(of: base) + steps[first...].map(\.layer.name)
        bytes += self.bytes(of: more.lazy.filter { [needed] in !needed.contains($0) })
        if isRestorable, bytes > budget { return needed }
        needed.formUnion(more)
        (isRestorable, steps) = (true, steps[..<first])
        if base.time <= start, !steps.contains(where: isRecent) { break }
      }
    }
    return needed
  }
  /// Returns the first position that the newest base backup on the way to `head` can restore.
  func endOfNewestBase(upTo head: ArchivePosition) -> ArchivePosition? {
    stretches(upTo: head).lazy.compactMap(\.bases.last).first.map { ArchivePosition($0.end, run: $0.run) }
  }
  /// Whether an object is a log file or a base backup that ends after `head`.
  package func isBeyond(_ head: ArchivePosition, _ name: String) -> Bool {
    LogLayer(name: name, size: 0)?.through.lsn ?? ArchiveBase(name: name)?.end ?? .zero > head.lsn
  }
  /// Returns the log files and base backups that `runs` wrote, including the parts of those base backups.
  package func objects(of runs: Set<UInt32>) -> [String] {
    // An incremental base backup may reuse parts that were written by an older run, which need not be in `runs`.
    let reused = Set(allBases.filter { runs.contains($0.run) && lists[$0.name] != nil }.flatMap { names(of: $0) })
    return names.filter { name in
      let run =
        LogLayer(name: name, size: 0)?.through.run ?? ArchiveBase(name: name)?.run
        ?? ArchiveName.numbers(name, in: "pages/")?.first.map { UInt32(truncatingIfNeeded: $0) }
      return run.map(runs.contains) ?? false || reused.contains(name)
    }
  }

  /// Returns consecutive small log files of a run that should be joined into one, or an empty array.
  ///
  /// The joined file is at least twice as large as its largest input, so each byte is rewritten only a few times. Its
  /// commits lie at most `span` nanoseconds apart, because the file cannot be deleted until its newest commit has left
  /// the retention period.
  ///
  /// A file's size is its uncompressed size from the argument `sizes`, or its stored size if it is not listed there.
  package func joinable(in run: UInt32, span: UInt64 = .max, sizes: [String: Int] = [:]) -> [LogLayer] {
    let (all, count) = (runs[run] ?? [], 12)
    let weights = all.map { sizes.isEmpty ? $0.size : sizes[$0.name] ?? $0.size }
    for first in 0..<max(0, all.count - count + 1) {
      let some = all[first..<(first + count)]
      let (total, largest) = (weights[some.indices].reduce(0, +), weights[some.indices].max() ?? 0)
      let follow = zip(some, some.dropFirst()).allSatisfy { $0.through == $1.after && $0.lastTime <= $1.firstTime }
      guard follow, total <= 16 << 20, 2 * largest <= total else { continue }
      if all[first + count - 1].lastTime &- all[first].firstTime <= span { return Array(some) }
    }
    return []
  }
}
