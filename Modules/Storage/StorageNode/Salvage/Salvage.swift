import BorealisCore
import BorealisWire

/// Finds the newest commit whose state the disks of stopped storage nodes can rebuild, without a quorum (protocol §7).
///
/// The result depends only on the contents of the disks, which are never changed. A commit qualifies under these rules:
///
/// - S1: It is *confirmed*, which means that no recovery can have voided it. It is at or below a VDL that a node has
///   stored, or the missing nodes are too few to have completed a recovery that no surviving disk knows.
/// - S2: Each group that the catalog uses at that commit has a *base*: the pages of one full copy, none of which
///   includes a later change.
/// - S3: The logs of all disks together have every record of that group from the base's GC point to the commit. The
///   back-links show this, or the missing nodes are too few to have acknowledged a further record.
/// - S4: Every page can be built from data that matches its checksums.
package struct Salvage {
  /// The groups that the catalog uses, and the group of each page, which is nil for a page outside all extents.
  package typealias Catalog = (groups: [ProtectionGroupID], group: (PageID) -> ProtectionGroupID?)
  /// Decodes the catalog from its pages, or returns nil if it is malformed; an absent page is nil.
  package typealias CatalogReader = (_ pageSize: Int, _ read: (PageID) -> [UInt8]?) -> Catalog?

  /// The pages of one group from which later states can be built.
  struct Base: Sendable {
    /// The index of the disk in `SurvivingLog.sources`, or nil for the empty group at LSN 0.
    let source: Int?
    let gcPoint: LSN
    /// The lowest LSN whose state the base can yield (S2).
    let first: LSN
    /// The highest LSN up to which the group's records are known to be complete (S3).
    let last: LSN
    /// Whether any disk shows that the group has changed after `last`.
    let isOutdated: Bool
  }

  let log: SurvivingLog
  private let readCatalog: CatalogReader
  private let declaredLost: [NodeID]
  /// The LSNs that are known to be commits of the volume, whose records need not have survived.
  private var knownCommits: [LSN] = []
  /// The LSN up to which every commit in `log` is known to have been durable.
  private var durableThrough: LSN = .zero
  /// The bases of each group, by group number.
  private var bases: [[Base]] = []

  /// Reads the indexes of the disks' logs.
  ///
  /// - Parameters:
  ///   - disks: Disks of one volume, in any state. There can be several copies of one node's disk.
  ///   - declaredLost: The nodes that were declared lost, besides those that the disks record.
  ///   - acknowledged: A commit that is known to have been acknowledged, such as the last one before a graceful stop.
  ///   - readCatalog: The decoder of the catalog, which is `StoredCatalog.read`.
  package init(
    _ disks: [SurvivingDisk], declaredLost: [NodeID] = [], acknowledged: LSN? = nil,
    readCatalog: @escaping CatalogReader
  ) {
    (log, self.readCatalog) = (SurvivingLog(disks), readCatalog)
    self.declaredLost = declaredLost + disks.flatMap(\.journal.disks).filter { $0.incarnation == .max }.map(\.node)
    findDurableCommits(acknowledged: acknowledged)
    bases = log.configurations.indices.map(findBases)
  }

  /// The nodes whose disks have commits of another history, which are ignored.
  package var divergedNodes: [NodeID] { log.sources.filter { $0.validThrough < .max }.map(\.disk.node) }
  /// The highest LSN that is known to have been durable, whether or not its state can be rebuilt.
  package var lastDurable: LSN { knownCommits.reduce(durableThrough, max) }
  /// The volume's page size, which requires at least one disk.
  package var pageSize: Int { log.sources[0].disk.pageSize }

  // MARK: Choosing the commit

  /// Returns the newest state that satisfies all four rules, after reading each of its pages.
  ///
  /// - Parameters:
  ///   - allowsUnproven: Whether to accept an unconfirmed commit, and to assume that a group has not changed after its
  ///     last surviving record unless a disk shows that it has.
  ///   - isNeeded: Whether a page has to be readable.
  ///   - progress: Receives the number of pages that were read of the state that is being tried, and their total.
  package func newestState(
    allowsUnproven: Bool = false, needing isNeeded: (PageID) -> Bool = { _ in true },
    progress: (_ done: Int, _ total: Int) -> Void = { _, _ in }
  ) throws(SalvageError) -> SalvagedState {
    var commits: [LSN] = candidates(allowsUnproven)
    var obstacles: [SalvageError] = []
    while let commit = commits.popLast() {
      do throws(SalvageError) {
        let state: SalvagedState = try state(at: commit, allowsUnproven)
        try state.verify(needing: isNeeded, progress: progress)
        state.obstacle = obstacles.first { $0.page != nil } ?? obstacles.first
        return state
      } catch {
        obstacles.append(error)
        guard case .unreadablePage(_, let record?, _) = error,
          let earlier = lastCommit(atOrBelow: LSN(record.value - 1)), !commits.contains(earlier)
        else { continue }
        commits = (commits + [earlier]).sorted()
      }
    }
    throw obstacles.first { $0.page != nil } ?? obstacles.first ?? .noCommit
  }

  /// Returns the commit that `newestState` tries first if it allows unproven ones; only the catalog is read.
  package var newestUnprovenCommit: LSN? { candidates(true).last { (try? state(at: $0, true)) != nil } }

  /// Returns the commits at which the set of usable bases changes, in ascending order.
  private func candidates(_ allowsUnproven: Bool) -> [LSN] {
    let confirmed: LSN = allowsUnproven || survivorsSeeEveryWrite(of: 0) ? .max : durableThrough
    // A group without any base may not have been in use before the first gap in the volume's log.
    let bounds: [LSN] =
      bases.joined().map(\.last) + bases[0].map { log.end(ofVolumeAfter: $0.first) } + [confirmed]
    let commits: [LSN] = bounds.compactMap { lastCommit(atOrBelow: min($0, confirmed)) } + knownCommits
    return Set(commits).sorted()
  }

  private func lastCommit(atOrBelow bound: LSN) -> LSN? {
    let logged: LSN? = log.records[..<log.index(after: bound)].last { $0.entry.isConsistencyPoint }?.entry.lsn
    return (knownCommits.filter { $0 <= bound } + [logged].compactMap(\.self)).max()
  }

  private func state(at commit: LSN, _ allowsUnproven: Bool) throws(SalvageError) -> SalvagedState {
    if let (first, second) = log.conflict { throw .separateHistories(first, second) }
    let state: SalvagedState = SalvagedState(log, at: commit)
    state.isConfirmed = commit <= durableThrough || knownCommits.contains(commit) || survivorsSeeEveryWrite(of: 0)
    func add(_ group: ProtectionGroupID) throws(SalvageError) {
      let all: [Base] = Int(group.value) < bases.count ? bases[Int(group.value)] : []
      let proven: [Base] = all.filter { $0.first <= commit && commit <= $0.last }
      let assumed: [Base] = all.filter { allowsUnproven && $0.source != nil && !$0.isOutdated && $0.first <= commit }
      guard !proven.isEmpty || !assumed.isEmpty else {
        let copies: [Base] = all.filter { $0.source != nil }
        guard !copies.isEmpty else { throw .noFullCopy(group) }
        guard let last = copies.filter({ $0.first <= commit }).map(\.last).max() else { throw .pagesTooNew(group) }
        throw .missingLog(group, after: last)
      }
      if proven.isEmpty { state.assumedIdle.append(group) }
      state.add(group, bases: proven.isEmpty ? assumed : proven)
    }
    try add(ProtectionGroupID(0))
    for group in try state.loadCatalog(with: readCatalog) where group != ProtectionGroupID(0) { try add(group) }
    return state
  }

  // MARK: Evidence

  /// Collects what shows that commits were durable (S1).
  private mutating func findDurableCommits(acknowledged: LSN?) {
    knownCommits = log.list.ranges.map(\.after)
    durableThrough = knownCommits.max() ?? .zero
    if let acknowledged, log.record(at: acknowledged) != nil { durableThrough = max(durableThrough, acknowledged) }
    for source in log.sources where source.validThrough == .max {
      let disk: SurvivingDisk = source.disk
      // A new segment accepts the VDL of a later writer without its list, and that VDL says nothing of older records.
      let mayFollowUnknownWriter: Bool =
        disk.journal.volumeEpoch > log.epoch && disk.copies.contains { $0.oldestEpoch > log.epoch }
      if !log.list.isVoid(disk.knownVDL) {
        knownCommits.append(disk.knownVDL)
        if !mayFollowUnknownWriter || log.record(at: disk.knownVDL) != nil {
          durableThrough = max(durableThrough, disk.knownVDL)
        }
      }
      // Only durable commits are coalesced, but the node may have stopped before it stored the VDL.
      for copy in disk.copies where copy.newestVersion > durableThrough && log.record(at: copy.newestVersion) != nil {
        let rest: ArraySlice<SurvivingLog.Record> = log.records[(log.index(after: copy.newestVersion) - 1)...]
        guard let commit = rest.first(where: \.entry.isConsistencyPoint)?.entry.lsn,
          commit <= log.end(ofVolumeAfter: copy.newestVersion)
        else { continue }
        durableThrough = commit
      }
    }
    knownCommits.removeAll { $0 == .zero }
  }

  /// Returns whether every write quorum of a group includes a surviving disk that has kept all it acknowledged.
  private func survivorsSeeEveryWrite(of group: Int) -> Bool {
    guard let configuration = log.configurations[group], let first = log.configurations[0],
      configuration.proposedBy >= first.proposedBy
    else { return false }
    var missing: MemberSet = MemberSet()
    for (index, member) in configuration.members.enumerated() {
      let hasSurvived: Bool = log.sources.contains {
        $0.disk.node == member.node && $0.validThrough == .max && !$0.disk.hasLostRecords
          && $0.disk.copy(of: configuration.group) != nil
      }
      if !hasSurvived || declaredLost.contains(member.node) { missing.insert(MemberSet(member: index)) }
    }
    // The new members of a transition cannot act alone before a handover, which the survivors would have stored.
    let formerRule: QuorumRule? = configuration.hydrationTarget == .max ? configuration.pending : nil
    return !configuration.rule.isWriteQuorum(missing) && formerRule?.isWriteQuorum(missing) != true
  }

  private func findBases(of group: Int) -> [Base] {
    let id: ProtectionGroupID = ProtectionGroupID(UInt32(group))
    var highest: LSN = log.recordsOfGroup[group].last.map { log.records[$0].entry.lsn } ?? .zero
    for source in log.sources where source.validThrough == .max {
      guard let copy = source.disk.copy(of: id) else { continue }
      let scl: LSN = log.list.isVoid(copy.journaledSCL) ? .zero : copy.journaledSCL
      highest = max(highest, copy.gcPoint, copy.newestVersion, scl)
    }
    let isHighestLast: Bool = survivorsSeeEveryWrite(of: group)
    func base(on source: Int?, _ copy: SurvivingDisk.Copy?) -> Base {
      let gcPoint: LSN = copy?.gcPoint ?? .zero
      let end: LSN = log.end(of: group, after: gcPoint)
      let last: LSN = log.end(ofVolumeAfter: isHighestLast && end >= highest ? max(end, lastDurable) : end)
      var first: LSN = max(gcPoint, copy?.newestVersion ?? .zero)
      if let source, let copy, gcPoint > .zero {
        first = max(first, copy.removalsThrough > last ? copy.removalsThrough : lastRemoval(on: source, copy))
      }
      return Base(source: source, gcPoint: gcPoint, first: first, last: last, isOutdated: end < highest)
    }
    var found: [Base] = []
    for (number, source) in log.sources.enumerated() {
      guard let copy = source.disk.copy(of: id), copy.hasAllPages,
        max(copy.gcPoint, copy.newestVersion, copy.removalsThrough) <= source.validThrough
      else { continue }
      found.append(base(on: number, copy))
    }
    return found + [base(on: nil, nil)]
  }

  /// Returns the LSN of the last discard record whose page a copy may have removed, or zero.
  private func lastRemoval(on source: Int, _ copy: SurvivingDisk.Copy) -> LSN {
    let entries = log.records(of: Int(copy.group.value), after: copy.gcPoint).lazy.map { log.records[$0].entry }
    return entries.last {
      $0.kind == .discard && $0.lsn <= copy.removalsThrough
        && log.sources[source].disk.version(of: $0.page, in: copy.group) == nil
    }?.lsn ?? .zero
  }
}
