import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// A corrupt record or page version on this node, and the progress of its repair from a peer.
struct Damage: Sendable, Equatable {
  enum Kind: Sendable, Equatable { case record, page }
  var kind: Kind
  var group: ProtectionGroupID
  var page: PageID
  var lsn: LSN
  /// The ID of the outstanding page request, or 0 if there is none.
  var request: UInt64 = 0
  /// The read point of that request.
  var readPoint = LSN.zero
  /// The index of the group member that was asked last; members and then former members are asked in turn.
  var member = 0
  /// The time at which the next request is sent.
  var deadline = Instant.zero
  /// The page that a peer has sent, until it is installed in the page store.
  var fetched: (lsn: LSN, image: [UInt8])?
  var isStaged = false
  /// The time at which the repair began.
  var since: Instant?
  /// Whether the peers are not expected to have the data; see `DamageList.markOverdue`.
  var isOverdue = false
  /// Whether the repair has failed for so long that a new item may take this one's place in a full list.
  var isEvictable = false
  /// The ID of the requests to the backup, or 0 if there was none; all of them share it, because replies can be slow.
  var backupRequest: UInt64 = 0
  var backupDeadline = Instant.zero
  /// Whether the next request to the backup is for the stored version instead of the newest coalescible one.
  var requestsStoredVersion = false
  /// Whether a coalescing pass has failed at this item's page.
  var blocksCoalescing = false
  /// Whether this item of the kind `page` stands for a copy delta at `lsn` that does not apply to the page.
  ///
  /// All checksums are correct then, and the writer may have sent the same record to every member. The item is
  /// therefore no evidence against the node's disk. Any version from `lsn` on repairs it.
  var isWrongBase = false
  /// For such an item, the LSN of a later record that replaces the whole page, after which the page can be read again.
  var replacedAt: LSN?
  /// The time at which such an item is next reported to the writer.
  var reportDeadline = Instant.zero

  static func == (a: Damage, b: Damage) -> Bool {
    a.kind == b.kind && a.group == b.group && a.page == b.page && a.lsn == b.lsn
  }
}

/// Tracks the corrupt records and pages of a node from their detection until an intact copy is durable.
///
/// Reads and the scrubber detect the corruption. Corrupt data is never served, and replacements are requested from each
/// peer in turn. If that takes too long, the item is *overdue*, and its page is also requested from the backup.
struct DamageList: Sendable {
  /// The time in nanoseconds after which an item is overdue, and between two requests to the backup.
  ///
  /// It is well below the timeout of a page read, so that the read that has found the damage can still succeed.
  private static let peerTimeout: UInt64 = 1_000_000_000
  /// The time in nanoseconds after which an item is evictable, and for which a group's overdue item is remembered.
  private static let repairTimeout: UInt64 = 10_000_000_000
  /// The number of repaired pages that are remembered, and the number of lost repairs from which damage is recurring.
  private static let (repairsRemembered, lostRepairsMax): (Int, Int) = (16, 3)

  private var all: [Damage] = []
  /// For each group, the time until which `hasOverdueRepairs` is true; the dictionary must not be iterated.
  private var overdueUntil: [ProtectionGroupID: Instant] = [:]
  /// The numbers of corrupt items found and repaired since the node started.
  private(set) var counts: (found: UInt64, repaired: UInt64) = (0, 0)
  /// The number of copy deltas that were listed because they did not apply; `counts` omits them.
  private(set) var wrongBases: UInt64 = 0
  private var nextRequest: UInt64
  /// The groups in which damage was found since the node was last whole.
  private var suspects: [ProtectionGroupID] = []
  /// Whether several passes of the fast scrub in a row have found damage.
  private var keepsFailing: Bool = false
  /// The page versions that the latest repairs have written.
  private var recentRepairs: [Damage] = []
  /// How often such a version was found corrupt since the node was last whole.
  ///
  /// This shows recurring damage long before several passes have read a large node.
  private var lostRepairs: Int = 0

  /// The maximum number of items.
  let capacity: Int

  init(capacity: Int, now: Instant) {
    self.capacity = capacity
    // Request IDs differ between runs of the node, so that a late reply to an earlier run matches no request.
    nextRequest = (now.nanoseconds << 12) | 1
  }

  var isEmpty: Bool { all.isEmpty }
  /// The number of items that await repair, without those that only old read points still need.
  var count: Int { all.count { $0.replacedAt == nil } }
  /// Whether a page from a peer has not been installed yet.
  var hasFetched: Bool { all.contains { $0.fetched != nil } }

  /// Returns whether the node's own copy of a group is damaged, so that another node would be a better place for it.
  func contains(_ group: ProtectionGroupID) -> Bool { all.contains { $0.group == group && !$0.isWrongBase } }
  /// Returns whether a segment has damage, or keeps getting damage that is repaired too quickly for a status to show.
  func isDamaged(_ group: ProtectionGroupID) -> Bool {
    contains(group) || (keepsFailing || lostRepairs >= Self.lostRepairsMax) && suspects.contains(group)
  }
  /// Takes the state of the fast scrub.
  mutating func noteScrub(isUnverified: Bool, keepsFailing: Bool) {
    if !isUnverified { (suspects, recentRepairs, lostRepairs) = ([], [], 0) }
    self.keepsFailing = keepsFailing
  }
  func contains(record lsn: LSN, group: ProtectionGroupID) -> Bool {
    all.contains { $0.kind == .record && $0.lsn == lsn && $0.group == group }
  }

  /// Returns whether the peers have recently failed to supply a page of the group.
  func hasOverdueRepairs(_ group: ProtectionGroupID, now: Instant) -> Bool { now < overdueUntil[group] ?? .zero }
  func isOverdue(_ page: PageID, group: ProtectionGroupID) -> Bool {
    all.contains { $0.isOverdue && $0.page == page && $0.group == group }
  }

  /// A page that the peers have not supplied, and without which the log cannot be freed.
  ///
  /// Its records are never dropped instead, because a node that returns or the backup may have an earlier version,
  /// from which only these records produce the current one.
  var blockingPage: PageID? { all.first { $0.blocksCoalescing && $0.isOverdue }?.page }
  /// The oldest copy delta that does not apply, and whose page neither the peers nor the writer have supplied.
  var unappliedRecord: Damage? {
    all.filter { $0.isWrongBase && $0.isOverdue && $0.replacedAt == nil }.min { $0.lsn < $1.lsn }
  }
  func blocksCoalescing(of record: RecordEntry) -> Bool {
    all.contains { $0.blocksCoalescing && $0.isOverdue && $0.page == record.page && $0.group == record.group }
  }
  mutating func coalescingFailed(at record: RecordEntry) {
    for k in all.indices where all[k].page == record.page && all[k].group == record.group {
      all[k].blocksCoalescing = true
    }
  }

  /// Adds an item unless it is already listed.
  ///
  /// If the list is full, an item is dropped, and the scrubber finds it again later. An evictable item is dropped in
  /// preference to the new one, so that pages without any intact copy cannot prevent the repair of others.
  private mutating func add(_ damage: Damage) {
    if !damage.isWrongBase, !suspects.contains(damage.group) { suspects.append(damage.group) }
    guard !all.contains(damage) else { return }
    if !damage.isWrongBase, let k = recentRepairs.firstIndex(of: damage) {
      recentRepairs.remove(at: k)
      lostRepairs += 1
    }
    if all.count < capacity {
      if damage.isWrongBase { wrongBases += 1 } else { counts.found += 1 }
    } else {
      guard let k = all.firstIndex(where: { $0.isEvictable && $0.fetched == nil }) else { return }
      all.remove(at: k)
    }
    all.append(damage)
  }

  /// Removes the matching items and counts them as repaired.
  mutating func repaired(where isRepaired: (Damage) -> Bool) {
    counts.repaired += UInt64(all.count { !$0.isWrongBase && isRepaired($0) })
    all.removeAll(where: isRepaired)
  }
  /// Removes the item for a record that has been written to the log again.
  mutating func repaired(record lsn: LSN, group: ProtectionGroupID) {
    repaired { $0.kind == .record && $0.lsn == lsn && $0.group == group }
  }

  /// Notes a record that replaces the whole page, and so ends the effect of the earlier records that do not apply.
  mutating func noteReplacement(_ record: RecordEntry) {
    for k in all.indices where all[k].isWrongBase && all[k].page == record.page && all[k].group == record.group {
      if all[k].lsn < record.lsn { all[k].replacedAt = all[k].replacedAt ?? record.lsn }
    }
  }

  /// Cancels a group's page requests when a page copy begins, because their replies could restore pages that the copy
  /// removes.
  mutating func forgetFetches(of group: ProtectionGroupID) {
    for k in all.indices where all[k].group == group && !all[k].isStaged {
      (all[k].request, all[k].backupRequest) = (0, 0)
      all[k].fetched = nil
    }
  }

  /// Stages the pages that peers have sent to replace corrupt ones.
  mutating func stageFetched(into store: inout NodeStore, pins: [LSN]) {
    for k in all.indices where !all[k].isStaged {
      guard let fetched = all[k].fetched else { continue }
      let damage = all[k]
      let isStaged =
        fetched.lsn == .zero
        ? store.stagePage(damage.group, damage.page, lsn: damage.readPoint, image: nil, pins: pins)
        : withPadded(fetched.image, store.pages.pageSize) {
          store.stagePage(damage.group, damage.page, lsn: fetched.lsn, image: $0, pins: pins)
        }
      guard isStaged else { return }
      all[k].isStaged = true
    }
  }

  /// Completes the staged repairs if the page job that wrote them has succeeded, or else marks them to be staged again.
  mutating func jobEnded(succeeded: Bool) {
    guard succeeded else {
      for k in all.indices { all[k].isStaged = false }
      return
    }
    for item in all where item.isStaged {
      recentRepairs.append(Damage(kind: .page, group: item.group, page: item.page, lsn: item.fetched?.lsn ?? .zero))
    }
    recentRepairs.removeFirst(max(0, recentRepairs.count - Self.repairsRemembered))
    repaired(where: \.isStaged)
  }

  // MARK: Detection

  mutating func foundDamage(record entry: RecordEntry, _ store: borrowing NodeStore) {
    found(Damage(kind: .record, group: entry.group, page: entry.page, lsn: entry.lsn), store)
  }

  mutating func foundDamage(page: PageID, lsn: LSN, group: ProtectionGroupID, _ store: borrowing NodeStore) {
    found(Damage(kind: .page, group: group, page: page, lsn: lsn), store)
  }

  mutating func foundWrongBase(of entry: RecordEntry) {
    add(Damage(kind: .page, group: entry.group, page: entry.page, lsn: entry.lsn, isWrongBase: true))
  }

  private mutating func found(_ damage: Damage, _ store: borrowing NodeStore) {
    // If the whole disk has failed, a failed read is no evidence that this particular data is corrupt.
    if !store.health.hasFailedDisk { add(damage) }
  }

  /// Counts a segment's loss of an unknown set of records as one corrupt item.
  ///
  /// Nothing is added to the list, because the LSNs are unknown. Gossip restores the records.
  mutating func countLostRecords() { counts.found += 1 }
  /// Counts damage that the node repairs without its peers, and that is therefore not listed.
  mutating func countLocal(found: Int = 0, repaired: Int = 0) {
    counts = (counts.found + UInt64(found), counts.repaired + UInt64(repaired))
  }
  /// Forgets the items of a segment that has been removed.
  mutating func removeAll(of group: ProtectionGroupID) {
    all.removeAll { $0.group == group }
    suspects.removeAll { $0 == group }
  }

  // MARK: Requests to peers

  /// Requests intact copies of corrupt records and pages from peers.
  mutating func requestRepairs(
    now: Instant, _ state: ProtocolState, _ store: inout NodeStore, _ reads: inout ReadQueue, into out: inout [Outgoing]
  ) {
    guard !isEmpty, store.health.logFailure == nil else { return }
    for k in all.indices.reversed() where isSuperseded(all[k], state, store) {
      if !all.remove(at: k).isWrongBase { counts.repaired += 1 }
    }
    markOverdue(now: now, state)
    reportWrongBases(now: now, state, into: &out)
    requestFromBackup(now: now, state, &store, &reads, into: &out)
    var asked = 0
    for k in all.indices where asked < state.configuration.limits.repairsPerTick {
      guard all[k].deadline <= now, all[k].fetched == nil, let i = state.index(of: all[k].group),
        !state.segments[i].isHydrating
      else { continue }
      let point = all[k].kind == .page ? pointToFetch(k, i, state, &store, &reads) : .zero
      guard var point, let peer = nextPeer(for: k, i, state) else { continue }
      // A former member receives no records from the writer, so under load it never reaches the latest read point.
      if let former = state.segments[i].formerMembers.first(where: { $0.node == peer }), state.retention.pins.isEmpty {
        // It may also be unable to reach the GC point, because it begins no page copy while it knows only one source.
        // A stored version is unchanged up to the GC point, so any read point from its LSN on yields that version.
        let isStored: Bool = store.pages.version(all[k].group, all[k].page) == all[k].lsn
        point = min(point, max(former.scl, isStored ? .zero : state.segments[i].gcPoint, all[k].lsn))
      }
      asked += 1
      // Overdue items in a long list are requested less often, or they would use up the requests of every tick.
      let backoff = all[k].isOverdue ? 1 + UInt64(4 * all.count / capacity) : 1
      all[k].deadline = now.advanced(byNanoseconds: backoff * state.configuration.requestTimeout)
      switch all[k].kind {
      case .record:
        let lsn = all[k].lsn
        // If the GC point has passed the record since it was found corrupt, reads use a stored version of its page
        // instead. This request still asks for the record, but any further one asks for the page.
        if lsn <= state.segments[i].gcPoint { all[k].kind = .page }
        state.send(
          .pull(after: LSN(lsn.value - 1), through: lsn, limit: UInt32(state.configuration.limits.pullBytes)),
          to: .node(peer),
          group: all[k].group, into: &out)
      case .page:
        all[k].request = nextRequest
        nextRequest += 1
        all[k].readPoint = point
        state.send(
          .fetchPage(request: all[k].request, page: all[k].page, readPoint: point), to: .node(peer),
          group: all[k].group, into: &out)
      }
    }
  }

  private mutating func nextPeer(for k: Int, _ i: Int, _ state: ProtocolState) -> NodeID? {
    let (members, former) = (state.segments[i].configuration.members, state.segments[i].formerMembers)
    for _ in members.indices {
      all[k].member = (all[k].member + 1) % (members.count + former.count)
      guard all[k].member < members.count else { return former[all[k].member - members.count].node }
      let member = members[all[k].member]
      if member.node != state.id, all[k].kind == .record || member.kind == .full { return member.node }
    }
    return nil
  }

  /// Returns whether a corrupt version is not pinned and has been replaced by a newer one, for example by a page copy.
  ///
  /// A corrupt record is superseded once it is void, because no peer would supply it.
  private func isSuperseded(_ damage: Damage, _ state: ProtocolState, _ store: borrowing NodeStore) -> Bool {
    if damage.kind == .record, state.truncation.isVoid(damage.lsn) { return true }
    if damage.isWrongBase {
      return store.pages.version(damage.group, damage.page) ?? .zero >= damage.lsn
        || state.truncation.isVoid(damage.lsn)
    }
    guard damage.kind == .page, let newest = store.pages.version(damage.group, damage.page), newest > damage.lsn else {
      return false
    }
    return pin(seeing: damage.lsn, below: newest, state) == nil
  }
  private func pin(seeing lsn: LSN, below newest: LSN, _ state: ProtocolState) -> LSN? {
    state.retention.pins.first { $0 >= lsn && $0 < newest }
  }

  /// Returns the read point at which to request a corrupt version, or nil if it cannot be requested yet.
  ///
  /// For the newest version, this is the LSN of the last record that this segment may coalesce, which is looked up in
  /// the log's index. The read point is that high because the peer may have coalesced that far and could then serve no
  /// lower read point. For an older version, the result is the pinned read point that needs that version.
  private func pointToFetch(
    _ k: Int, _ i: Int, _ state: ProtocolState, _ store: inout NodeStore, _ reads: inout ReadQueue
  ) -> LSN? {
    let damage = all[k]
    if let newest = store.pages.version(damage.group, damage.page), newest > damage.lsn {
      return pin(seeing: damage.lsn, below: newest, state)
    }
    let point = min(state.knownVDL, state.segments[i].scl, state.segments[i].minReadPoint)
    // An earlier version would not help, and one above PGMRPL must not be stored (I10).
    if damage.isWrongBase, damage.lsn > max(point, state.segments[i].gcPoint) { return nil }
    var last: RecordEntry?
    // If the lookup fails, the read point falls back to the GC point or the corrupt version's LSN, which may be lower
    // but is still valid. A peer that has coalesced beyond it rejects the request, and the next attempt repeats the
    // lookup.
    if var read = reads.begin(.repair) {
      repeat {
        last = try? store.log.last(of: damage.group, atOrBelow: point, from: &reads.fetched)
      } while reads.endRun(&read, &store)
    }
    guard !reads.isReading(for: .repair) else { return nil }
    return max(last?.lsn ?? .zero, state.segments[i].gcPoint, damage.lsn)
  }

  /// Switches from requesting records to requesting their pages, after a peer has reported that it coalesced them.
  ///
  /// This applies only to records that this segment may coalesce too. For any other record, the page would be a version
  /// above PGMRPL and would replace one that a read point still needs (I10), so the next peer is asked for the record.
  mutating func refusedRepair(_ group: ProtectionGroupID, _ state: ProtocolState) {
    guard let i = state.index(of: group) else { return }
    let coalescible = min(state.knownVDL, state.segments[i].minReadPoint)
    for k in all.indices
    where all[k].group == group && all[k].kind == .record && all[k].lsn <= coalescible {
      all[k].kind = .page
      all[k].deadline = .zero
    }
  }

  mutating func receiveFetchedPage(
    _ header: MessageHeader, request: UInt64, lsn: LSN, image: [UInt8], _ state: ProtocolState
  ) {
    func isAnswered(_ damage: Damage) -> Bool {
      damage.kind == .page && damage.request == request || damage.backupRequest == request && lsn >= damage.lsn
    }
    guard request != 0, let k = all.firstIndex(where: { $0.group == header.group && isAnswered($0) }),
      all[k].fetched == nil, image.count <= state.configuration.pageSize, let i = state.index(of: header.group),
      !state.segments[i].isHydrating
    else { return }
    all[k].fetched = (lsn, image)
  }

  // MARK: Requests to the backup

  /// Marks the items that no peer has supplied within `peerTimeout`.
  ///
  /// After one such page, further pages of its group are overdue at once. A scan or a page copy would otherwise wait
  /// for each of thousands of pages in turn.
  private mutating func markOverdue(now: Instant, _ state: ProtocolState) {
    for k in all.indices {
      guard let i = state.index(of: all[k].group), !state.segments[i].isHydrating else { continue }
      let since = all[k].since ?? now
      let (age, isPage) = (now.nanoseconds(since: since), all[k].kind == .page)
      if age >= Self.peerTimeout, isPage, !all[k].isWrongBase {
        overdueUntil[all[k].group] = now.advanced(byNanoseconds: Self.repairTimeout)
      }
      all[k].since = since
      all[k].isOverdue = age >= Self.peerTimeout || isPage && hasOverdueRepairs(all[k].group, now: now)
      all[k].isEvictable = age >= Self.repairTimeout
    }
  }

  /// Tells the writer about the copy deltas that do not apply, so that it logs an image while it has the page cached.
  ///
  /// The report is a `readPage` with the request ID 0, to which no reply is accepted.
  private mutating func reportWrongBases(now: Instant, _ state: ProtocolState, into out: inout [Outgoing]) {
    for k in all.indices where all[k].isWrongBase {
      if let lsn = all[k].replacedAt, state.truncation.isVoid(lsn) { all[k].replacedAt = nil }
      guard all[k].replacedAt == nil, all[k].reportDeadline <= now,
        let writer = state.segments.first(where: { $0.writer != nil })?.writer
      else { continue }
      all[k].reportDeadline = now.advanced(byNanoseconds: Self.peerTimeout)
      let report = Message.readPage(request: 0, page: all[k].page, readPoint: all[k].lsn, requiredSCL: all[k].lsn)
      state.send(report, to: writer, group: all[k].group, into: &out)
    }
  }

  /// Sends the writer a `readPage` for each overdue item, which it answers from its cache or from the backup.
  ///
  /// The request states that the page was changed at `requiredSCL`, and not again up to `readPoint`. A writer of an
  /// earlier release ignores it.
  private mutating func requestFromBackup(
    now: Instant, _ state: ProtocolState, _ store: inout NodeStore, _ reads: inout ReadQueue, into out: inout [Outgoing]
  ) {
    let due = all.indices.filter {
      all[$0].isOverdue && all[$0].replacedAt == nil && all[$0].fetched == nil && all[$0].backupDeadline <= now
    }
    .sorted { (all[$0].backupDeadline, $0) < (all[$1].backupDeadline, $1) }
    // An idle segment may not know the writer yet, so any segment's writer is used.
    guard !due.isEmpty, let writer = state.segments.first(where: { $0.writer != nil })?.writer else { return }
    for k in due.prefix(state.configuration.limits.repairsPerTick) {
      guard var read = reads.begin(.backupRequest) else { return }
      var range: ClosedRange<LSN>?
      repeat { range = unchangedRange(for: all[k], state, &store, &reads) } while reads.endRun(&read, &store)
      guard !reads.isReading(for: .backupRequest) else { return }
      all[k].backupDeadline = now.advanced(byNanoseconds: Self.peerTimeout)
      // The stored version may have left the retention period, and the newest one may follow a backup gap.
      all[k].requestsStoredVersion.toggle()
      guard let range else { continue }
      if all[k].backupRequest == 0 {
        all[k].backupRequest = nextRequest
        nextRequest += 1
      }
      let request = Message.readPage(
        request: all[k].backupRequest, page: all[k].page, readPoint: range.upperBound, requiredSCL: range.lowerBound)
      state.send(request, to: writer, group: all[k].group, into: &out)
    }
  }

  /// Returns the LSN of a page version that would repair an item, and the LSN up to which that version is current.
  ///
  /// It uses only the page table and the log's index. The result is nil if the segment cannot determine the range.
  private func unchangedRange(
    for damage: Damage, _ state: ProtocolState, _ store: inout NodeStore, _ reads: inout ReadQueue
  ) -> ClosedRange<LSN>? {
    guard let segment = state.index(of: damage.group).map({ state.segments[$0] }), segment.kind == .full,
      !segment.isHydrating, !segment.needsRebuild, state.isCurrent(state.volumeEpoch, segment),
      state.retention.pins.isEmpty, state.showsAllOfHistory
    else { return nil }
    let stored = store.pages.version(damage.group, damage.page) ?? .zero
    let (after, complete) = (max(stored, segment.gcPoint), min(state.settledVDL, segment.scl))
    var records: [RecordEntry] = []
    if after < complete {
      do throws(StorageBackendError) {
        try store.log.records(
          of: damage.group, page: damage.page, after: after, through: complete, into: &records, from: &reads.fetched)
      } catch { return nil }
    }
    let changes = records.filter { state.isVisibleToReads($0) }.map(\.lsn)
    // A version above PGMRPL would replace one that a read point still needs (I10).
    let version = damage.requestsStoredVersion ? stored : changes.last { $0 <= segment.minReadPoint } ?? stored
    guard version >= damage.lsn else { return nil }
    return version...(changes.first { $0 > version }.map { LSN($0.value - 1) } ?? max(version, complete))
  }
}
