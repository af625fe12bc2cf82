import BorealisCore

/// What the names of one history's objects say: which states can be restored, and from what.
package struct ArchiveMap: Sendable {
  /// A layer on the way to some position.
  ///
  /// Its records above `upTo` are not on that way.
  package struct Step: Hashable, Sendable {
    package let layer: LogLayer
    package let upTo: LSN
  }
  /// Log without a hole, and the bases from which its states can be restored; both with the oldest first.
  package struct Stretch: Sendable {
    package var steps: [Step]
    package var bases: [ArchiveBase]
  }
  /// What it takes to restore one position.
  package struct Plan: Sendable {
    package let base: ArchiveBase
    /// The newest first.
    package let steps: [Step]
  }
  /// The bytes of each object, by name.
  package let sizes: [String: Int]
  /// The names, in ascending order.
  package let names: [String]
  /// The layers of each run, in order, without those that a joined one holds, too.
  private var runs: [UInt32: [LogLayer]] = [:]
  private var bases: [UInt32: [ArchiveBase]] = [:]
  private var layers: [LogLayer] = []
  package var plantedBug: PlantedBug?
  /// The lists of incremental bases that have been read, by name.
  package var lists: [String: BaseList] = [:]

  package init(_ sizes: [String: Int]) {
    self.sizes = sizes
    names = sizes.keys.sorted()
    // By name they are in the order of their ends, and of two with one end the wider comes first.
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
    names[firstPlace(names.count) { names[$0] >= prefix }...].prefix { $0.hasPrefix(prefix) }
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
    let at = firstPlace(run.count) { run[$0].through.lsn >= position.lsn }
    return at < run.count && run[at].after.lsn < position.lsn ? run[at] : nil
  }
  /// The last archived position of a position's run, if the run ends before that position.
  func endOfRun(before position: ArchivePosition) -> ArchivePosition? {
    runs[position.run]?.last.flatMap { $0.through.lsn < position.lsn ? $0.through : nil }
  }
  /// The way back from a position, as far as it goes.
  package func steps(backFrom position: ArchivePosition) -> some Sequence<Step> {
    sequence(state: position) { position in
      guard let layer = layer(holding: position) else { return nil }
      defer { position = layer.after }
      return Step(layer: layer, upTo: position.lsn)
    }
  }

  /// How a position is restored; nil where it cannot be.
  package func plan(to position: ArchivePosition) -> Plan? {
    var (steps, base): ([Step], ArchiveBase?) = ([], nil)
    for step in self.steps(backFrom: position) {
      steps.append(step)
      // A base counts for the run that made it, and only where the way stays with that run until the base's end.
      base =
        base
        ?? bases[step.layer.through.run]?.last {
          (plantedBug == .baseGoodFromItsBegin ? $0.begin : $0.end) <= step.upTo
        }
      if let base, step.layer.after.lsn <= base.begin { return Plan(base: base, steps: steps) }
    }
    return nil
  }
  /// The log with all that a backtrack to `lsn` undoes; nil where some of it is not there.
  package func steps(backFrom left: ArchivePosition, to lsn: LSN) -> [Step]? {
    let steps = Array(self.steps(backFrom: left).prefix { $0.upTo > lsn })
    return steps.last?.layer.after.lsn ?? left.lsn <= lsn ? steps : nil
  }
  /// The objects of a plan.
  package func names(of plan: Plan) -> [String] { names(of: plan.base) + plan.steps.map(\.layer.name) }
  /// The objects of a base.
  ///
  /// An incremental one whose list has not been read may need any part.
  package func names(of base: ArchiveBase) -> [String] {
    guard base.isIncremental else { return [base.name] + names(in: base.partPrefix) }
    guard let list = lists[base.name] else { return [base.name] + names(in: "pages/") }
    return [base.name] + list.parts.indices.map { list.name(ofPart: $0, of: base) }
  }

  /// All that is archived up to a position, the newest stretch first.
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
      let before = firstPlace(layers.count) { layers[$0].through.lsn > start }
      next = before > 0 ? layers[before - 1].through : nil
    }
    return found
  }
}

// MARK: - Retention

extension ArchiveMap {
  /// The objects that states of the window need.
  ///
  /// Any state from `start` on lies at or after the end of the newest base that is not younger than `start`. That base
  /// and all that follows are kept. Where they take more than `budget`, the window begins at a later base.
  package func needed(upTo head: ArchivePosition, since start: UInt64, budget: UInt64) -> Set<String> {
    var (needed, bytes, isRestorable): (Set<String>, UInt64, Bool) = ([], 0, false)
    for (number, stretch) in stretches(upTo: head).enumerated() {
      // The first base of the newest stretch may be under way.
      if stretch.bases.isEmpty, number == 0 { needed.formUnion(stretch.steps.map(\.layer.name)) }
      if isRestorable, stretch.steps.allSatisfy({ $0.layer.lastTime < start }) { continue }
      var steps = stretch.steps[...]
      for base in stretch.bases.reversed() {
        // The layer with the base's end tells its time, and so is needed also where the base has no record to wait for.
        let begin = plantedBug == .collectLogOfBase ? base.end : base.begin
        let first = firstPlace(steps.count) { steps[$0].upTo > begin || steps[$0].upTo >= base.end }
        let more = names(of: base) + steps[first...].map(\.layer.name)
        bytes += self.bytes(of: more.lazy.filter { [needed] in !needed.contains($0) })
        if isRestorable, bytes > budget { return needed }
        needed.formUnion(more)
        (isRestorable, steps) = (true, steps[..<first])
        if base.time <= start { break }
      }
    }
    return needed
  }
  /// Whether an object is a layer or a base that ends after `head`.
  package func isBeyond(_ head: ArchivePosition, _ name: String) -> Bool {
    LogLayer(name: name, size: 0)?.through.lsn ?? ArchiveBase(name: name)?.end ?? .zero > head.lsn
  }
  /// The layers and bases that `runs` wrote, and the parts of their bases.
  package func objects(of runs: Set<UInt32>) -> [String] {
    // A reused part can be older than all runs that the volume remembers.
    let reused = Set(allBases.filter { runs.contains($0.run) && lists[$0.name] != nil }.flatMap { names(of: $0) })
    return names.filter { name in
      let run =
        LogLayer(name: name, size: 0)?.through.run ?? ArchiveBase(name: name)?.run
        ?? ArchiveName.numbers(name, in: "pages/")?.first.map { UInt32(truncatingIfNeeded: $0) }
      return run.map(runs.contains) ?? false || reused.contains(name)
    }
  }

  /// Small layers of a run that follow each other and are worth joining; none where there are no such.
  ///
  /// A join at least doubles the largest of them, so that a byte is written again a few times at most. The
  /// commits of the result lie at most `span` nanoseconds apart, because its oldest data expires only with its newest.
  ///
  /// `sizes` has the uncompressed sizes of layers, by which they count.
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
