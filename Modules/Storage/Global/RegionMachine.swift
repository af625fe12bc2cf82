import BorealisArchive
import BorealisCore
import BorealisVolume
import BorealisWire

/// The state machine of one Region in a global database, which sends the log as primary or applies it as secondary.
///
/// It has no access to a clock or the network. Its driver calls it on one thread and ensures that no engine writes
/// unless this Region is the primary. The driver also passes it the other Regions' copies of the `GlobalRecord`, which
/// names the Regions, the primary and the current term. After any call throws, the volume must be reopened.
///
/// A `Term` is the period in which one Region is the primary. Each secondary replicates in a session with the primary.
/// It normally mirrors the log, which means that it stores the records under the primary's LSNs. If the log cannot
/// bring it up to date, the two compare page digests, and the primary sends the pages that differ.
///
/// A primary whose volume is an older copy may find that a secondary is ahead of it (see `Deliveries`). It is then
/// *behind*, and sends nothing until an operator has chosen one of the two histories by starting a new term.
package struct RegionMachine<Volume: RegionVolume> {
  /// The status of a secondary, as known to the primary.
  package struct Secondary: Hashable, Sendable {
    /// The latest commit of this term that is durable on the secondary, or nil if there is none.
    package var position: GlobalPosition?
    /// Whether the secondary has reported a position since the volume was opened, and was not ahead of the primary.
    package var isChecked = false
    package var isConnected = false
    package var isComparing = false
    /// Whether sending is paused until the secondary acknowledges the batches in flight.
    package var isWindowFull = false
    /// The bytes of changes sent to the secondary since the volume was opened.
    package var bytesSent: UInt64 = 0
    /// Whether the secondary has requested a session in this term.
    fileprivate var hasCalled = false
    /// The highest LSN that may have been sent to the secondary, once its stored limit has been lifted.
    fileprivate var delivered: LSN?
    /// The secondary's position if that has commits which this volume has lost, until `step` has stored that fact.
    fileprivate var ahead: GlobalPosition?
  }
  /// Why a secondary has stopped mirroring the log of its term.
  package enum Interruption: Sendable {
    /// The primary's nodes no longer have the records that the secondary needs.
    case logIsGone
    /// A mini-transaction is too large for the secondary's volume, or the records that the secondary writes itself did
    /// not fit in an LSN gap.
    case logDoesNotFit
  }
  package typealias Outgoing = (to: String, message: RegionMessage)

  package let name: String
  /// The Region's state, or nil until it has created or joined a global database.
  package private(set) var state: RegionState?
  /// The reason why mirroring last stopped, which the driver reports and then clears.
  package var interruption: Interruption?
  private let volume: Volume
  private let limits: ReplicationLimits
  private var generator: DeterministicGenerator
  /// The secondaries that have contacted this primary, each with its current session, if any.
  private var secondaries: [(name: String, known: Secondary, source: ReplicationSource?)] = []
  private var follower: VolumeFollower?
  /// The mirror of the primary's log, or nil while the volume assigns its own LSNs.
  private var mirror: LogMirror?

  /// Loads the Region's state from its volume; a primary also writes to it, which must precede its engine's commits.
  ///
  /// - Parameter seed: A random number that must differ each time the volume is opened.
  package init(_ name: String, on volume: Volume, limits: ReplicationLimits = ReplicationLimits(), seed: UInt64)
    throws(VolumeError)
  {
    (self.name, self.volume, self.limits, generator) = (name, volume, limits, DeterministicGenerator(seed: seed))
    mirror = try MirrorMark.load(volume.localPage).map { LogMirror(at: $0, limits) }
    // If this state machine replaces another while the volume stays open, mirrored records may still be in flight. They
    // must become durable first, because the state is loaded as of the VDL.
    if mirror != nil { try volume.flush() }
    state = try RegionState.load(at: volume.vdl, volume.localPage)
    if let known = state?.name, known != name {
      throw VolumeError(
        .invalidArgument, operation: "open", detail: "the volume belongs to Region '\(known)', not '\(name)'",
        advice: "start it with the name of the Region that it belongs to")
    }
    guard var new = state, new.isPrimary else { return }
    new.deliveries = Deliveries(after: new.deliveries, voided: volume.voided, vdl: volume.vdl)
    if new != state { try save(new) }
  }
  package var isPrimary: Bool { state?.isPrimary == true }
  /// Whether this secondary is comparing its pages with the primary's, and the bytes received in this session.
  package var following: (isComparing: Bool, bytes: UInt64)? { follower.map { ($0.isComparing, $0.bytesReceived) } }
  package func secondary(_ name: String) -> Secondary { secondaries.first { $0.name == name }?.known ?? Secondary() }
  /// The highest LSN that is known to be durable on any secondary.
  package var replicated: LSN { LSN(secondaries.compactMap(\.known.position?.lsn).max() ?? 0) }
  /// The recovery point objective in nanoseconds, or nil if none is set or commits have no secondary to wait for.
  package var bound: UInt64? {
    guard let record = state?.record, isPrimary, record.members.contains(where: { $0.isCounted && $0.name != name })
    else { return nil }
    return record.recoveryPoint
  }

  // MARK: Replication

  /// Lets a primary check the position that another Region of the same global database reports.
  ///
  /// Call it before passing that Region's messages to `receive`, because a request to compare pages has no position.
  package mutating func observe(_ position: GlobalPosition?, of sender: String) {
    guard let state, state.isPrimary, let i = place(of: sender) else { return }
    guard let position, position.term == state.record.term else { return secondaries[i].known.isChecked = true }
    var limit: LSN = min(volume.vdl, secondaries[i].known.delivered ?? state.deliveries?.limit(of: sender) ?? .max)
    if limits.plantedBug == .trustLowerLSNs { limit = volume.vdl }
    let lsn: LSN = LSN(position.lsn)
    if lsn > limit || volume.voided.contains(where: { $0.contains(lsn) }) {
      (secondaries[i].known.ahead, secondaries[i].source) = (position, nil)
    } else {
      secondaries[i].known.isChecked = true
    }
  }
  /// Returns the index of another member in `secondaries`, to which it is added if necessary.
  private mutating func place(of member: String) -> Int? {
    guard member != name, state?.record.members.contains(where: { $0.name == member }) == true else { return nil }
    if !secondaries.contains(where: { $0.name == member }) { secondaries.append((member, Secondary(), nil)) }
    return secondaries.firstIndex { $0.name == member }
  }
  /// Processes a message from another Region of the same global database.
  package mutating func receive(_ message: RegionMessage, from sender: String, now: Instant, into out: inout [Outgoing])
  {
    guard let state else { return }
    guard state.isPrimary else {
      if sender == state.record.primary, message.session == follower?.session {
        follower?.receive(message.body, pageSize: volume.pageSize, now: now)
      }
      return
    }
    if case .hello(_, let position?) = message.body { observe(position, of: sender) }
    guard let i = place(of: sender), !state.isBehind, secondaries[i].known.ahead == nil else { return }
    let isKnown = secondaries[i].source?.session == message.session
    switch message.body {
    case .hello(let term, let position) where term == state.record.term && !isKnown:
      secondaries[i].known.hasCalled = true
      let lsn = position.flatMap { ownLSN(of: $0, state) }
      let source = ReplicationSource(
        session: message.session, identity: generator.next(), after: lsn, volume, limits, now: now)
      (secondaries[i].source, secondaries[i].known.isConnected) = (source, source != nil)
      // The known position is replaced, because the secondary may have returned with a different or empty volume.
      secondaries[i].known.position =
        source?.isComparing == false ? lsn.map { GlobalPosition(term, lsn: $0, time: position?.time ?? 0) } : nil
    case .progress(_, _, let position) where isKnown:
      if let position, position.term == state.record.term, secondaries[i].source?.isComparing == false,
        position.lsn <= secondaries[i].source?.sent.value ?? 0, position.lsn >= secondaries[i].known.position?.lsn ?? 0
      {
        secondaries[i].known.position = position
      }
    case .progress where !isKnown, .digests where !isKnown:
      out.append((sender, RegionMessage(message.session, .reset(needsComparison: false))))
    default: break
    }
    if isKnown { secondaries[i].source?.receive(message.body, now: now) }
  }
  /// Returns the LSN at which this primary had the same pages as `position`, or nil if that is unknown.
  private func ownLSN(of position: GlobalPosition, _ state: RegionState) -> LSN? {
    if position.term == state.record.term { return LSN(position.lsn) }
    guard state.record.fork?.holds(position) == true || limits.plantedBug == .rejoinWithoutComparison else {
      return nil
    }
    return state.position.map { LSN($0.lsn) }
  }
  /// Makes a secondary begin a new session immediately, for use when the primary has reopened its volume.
  ///
  /// The primary keeps its sessions only in memory, so it no longer knows the current one.
  package mutating func restartSession() { follower?.endSession() }
  /// Whether a secondary has buffered so many changes that the driver should call `step` before the next `receive`.
  package var isFull: Bool { follower?.isFull == true }

  /// Sends or applies pending changes, and returns whether more work is waiting.
  ///
  /// Call it every few milliseconds.
  package mutating func step(now: Instant, into out: inout [Outgoing]) throws(VolumeError) -> Bool {
    guard var current = state else { return false }
    guard !current.isPrimary else { return try send(now: now, into: &out) }
    try VolumeFollower.applySpool(&current, volume, limits)
    state = current
    guard current.record.primary != name else { return false }
    if follower == nil || follower?.end != nil {
      let wantsComparison = follower?.end == true
      follower = VolumeFollower(
        session: generator.next(), term: current.record.term, wantsComparison: wantsComparison, limits, now: now)
    }
    var messages: [RegionMessage] = []
    let isBusy = try follower?.step(&current, &mirror, volume, now: now, into: &messages)
    state = current
    out += messages.map { (current.record.primary, $0) }
    if let follower, follower.needsOwnLSNs {
      interruption = follower.isComparing ? .logIsGone : .logDoesNotFit
      try stopMirroring()
    }
    return isBusy == true
  }
  /// Makes a secondary's volume assign its own LSNs; it can mirror again once the primary's LSNs are above its own.
  ///
  /// This reopens the volume. Its recovery may find further mirrored commits durable, which advances `state.position`.
  package mutating func stopMirroring() throws(VolumeError) {
    guard mirror != nil, let record = state?.record else { return }
    volume.stopReaders()
    try volume.reopenVolume()
    follower?.endSession()
    (mirror, state) = (nil, try RegionState.load(volume.localPage))
    guard var new = state, new.record != record else { return }
    new.record = record
    try save(new)
  }
  private mutating func send(now: Instant, into out: inout [Outgoing]) throws(VolumeError) -> Bool {
    try saveDeliveries()
    var isBusy = false
    for i in secondaries.indices {
      guard var source = secondaries[i].source.take() else { continue }
      let before = source.bytesSent
      let step = try source.step(volume, now: now)
      if let state, let gap = source.takeGapRequest(volume) {
        try save(state, afterGap: gap)
        isBusy = true
      } else if source.awaitsEndOfComparison, let state {
        // The comparison treated the pages of freed extents as zeros, even if the records that freed them were not
        // durable yet. The secondary's pages must match the VDL at which the comparison ends, so that VDL must include
        // those records. `save` ensures this: it waits for a commit, which makes all earlier records durable.
        if limits.plantedBug != .commitBeforeReleaseIsDurable { try save(state) }
        source.endComparison(at: volume.vdl)
      }
      if let message = source.end ?? step.batch { out.append((secondaries[i].name, message)) }
      isBusy = isBusy || step.isBusy
      secondaries[i].known.delivered = secondaries[i].known.delivered.map { max($0, source.sent) }
      secondaries[i].known.bytesSent += source.bytesSent - before
      (secondaries[i].known.isConnected, secondaries[i].known.isComparing) = (source.end == nil, source.isComparing)
      secondaries[i].known.isWindowFull = source.end == nil && source.isWindowFull
      if source.end == nil { secondaries[i].source = source }
    }
    if limits.plantedBug != .foldAboveFloor { volume.holdLog(after: logNeeded) }
    for secondary in secondaries where secondary.known.position != nil {
      guard let i = state?.record.members.firstIndex(where: { $0.name == secondary.name && !$0.isCounted }) else {
        continue
      }
      try change { $0.members[i].isCounted = true }
    }
    return isBusy
  }

  /// Stores which secondaries are ahead, or else lifts the limits of those that have begun a session.
  ///
  /// A host that another one has replaced also sees positions above its VDL. It is fenced, so this write fails, and it
  /// never counts as behind.
  private mutating func saveDeliveries() throws(VolumeError) {
    guard var new = state, var deliveries = new.deliveries else { return }
    for i in secondaries.indices {
      if let position = secondaries[i].known.ahead.take() { deliveries.noteAhead(secondaries[i].name, at: position) }
    }
    for i in secondaries.indices {
      let limit: LSN = deliveries.limit(of: secondaries[i].name)
      if !deliveries.ahead.isEmpty {
        secondaries[i].source = nil
        (secondaries[i].known.isConnected, secondaries[i].known.position) = (false, nil)
      } else if secondaries[i].source != nil, limit != .max {
        secondaries[i].known.delivered = limit
        deliveries.lift(secondaries[i].name)
      }
    }
    guard deliveries != new.deliveries else { return }
    new.deliveries = deliveries
    try save(new)
  }

  /// The LSNs from which secondaries may need to resume.
  private var logNeeded: [LSN] {
    var lsns = secondaries.flatMap { [$0.known.position.map { LSN($0.lsn) }, $0.source?.sent] }
    // After a switchover, the secondaries that have not connected yet are at the beginning of the term.
    if let state, state.record.fork?.isOrderly == true,
      secondaries.count(where: \.known.hasCalled) < state.record.members.count - 1
    {
      lsns.append(state.position.map { LSN($0.lsn) })
    }
    return lsns.compactMap(\.self)
  }

  // MARK: Roles

  private mutating func save(_ new: RegionState, afterGap gap: UInt64 = 0) throws(VolumeError) {
    var transaction = MiniTransaction(pageSize: volume.pageSize)
    new.write(into: &transaction)
    try volume.commit(transaction, afterGap: gap, isWhole: new.isWhole)
    if new.record.term != state?.record.term || !new.isPrimary && isPrimary {
      (secondaries, follower) = ([], nil)
      volume.holdLog(after: [])
    }
    state = new
  }
  /// Changes the `GlobalRecord` if this Region is the primary; the change is durable on return.
  package mutating func change(_ body: (inout GlobalRecord) -> Void) throws(VolumeError) {
    guard var new = state, new.isPrimary else { return }
    body(&new.record)
    guard new != state else { return }
    new.record.revision += 1
    let members: [GlobalRecord.Member] = new.record.members
    new.deliveries?.keepAhead(among: members)
    try save(new)
    secondaries.removeAll { secondary in !new.record.members.contains { $0.name == secondary.name } }
  }

  /// Creates a new global database with this Region as its primary and its current pages as the data.
  ///
  /// This is also how a Region detaches from an existing global database.
  package mutating func found(at address: String) throws(VolumeError) {
    try stopMirroring()
    if var known = state {
      guard known.position != nil else {
        throw VolumeError(
          .invalidArgument, operation: "detach", detail: "Region \(name) has not finished its initial copy")
      }
      try VolumeFollower.applySpool(&known, volume, limits)
      try volume.release(RegionState.spool, within: 0..<UInt64.max)
      state = known
    }
    let term = Term(generation: 1, nonce: generator.next())
    let record = GlobalRecord(
      identity: generator.next(), term: term, primary: name, members: [.init(name: name, address: address)])
    let position: GlobalPosition = GlobalPosition(term, lsn: volume.vdl, time: 0)
    try save(RegionState(name: name, record: record, position: position, deliveries: Deliveries(voided: volume.voided)))
  }

  /// Adopts another Region's `GlobalRecord` if it is newer than the current one, or if there is none yet.
  ///
  /// A primary adopts a `GlobalRecord` only if it has another term. The primary then becomes a secondary, so the caller
  /// must have stopped its engines. A secondary that is the target of a switchover becomes the primary.
  package mutating func adopt(_ record: GlobalRecord, wallClock: UInt64) throws(VolumeError) {
    guard let known = state?.record else { return try save(RegionState(name: name, record: record)) }
    guard record.supersedes(known), !isPrimary || record.term != known.term else { return }
    if mirror != nil, record.term == known.term {
      // A mirroring volume can write data of its own only in an LSN gap, so the `GlobalRecord` is saved in the next
      // gap. If this Region restarts before then, it receives the `GlobalRecord` again.
      state?.record = record
      mirror?.hasUnsavedRecord = true
      return
    }
    try stopMirroring()
    guard var new = state else { return }
    if new.isPrimary {
      // Pages of another history get a term of their own, so that they are compared whatever their LSN is.
      var term: Term = new.record.term
      if new.hasLostHistory(before: record) { term.nonce = generator.next() }
      (new.position, new.deliveries) = (GlobalPosition(term, lsn: volume.vdl, time: wallClock), nil)
    }
    // The target of a switchover saves `record` and begins its term in one commit. After a crash between two separate
    // commits, `record` would already be stored, so this method would ignore it as not newer, and the term would never
    // begin.
    if record.primary == name, let position = new.position, let fork = record.fork, fork.isOrderly, fork.holds(position)
    {
      return try begin(record)
    }
    new.record = record
    try save(new)
  }

  /// Switches over to a secondary that has all commits up to `lsn`.
  ///
  /// The caller must ensure that no engine has committed above `lsn`. Once this returns, this Region never writes in
  /// its term again. The successor takes over when it receives the new `GlobalRecord`.
  package mutating func handOver(to successor: String, after lsn: LSN) throws(VolumeError) {
    guard var new = state, new.isPrimary, let position = secondary(successor).position, position.lsn >= lsn.value else {
      throw VolumeError(
        .invalidArgument, operation: "switchover", detail: "Region \(successor) has not received all commits")
    }
    (new.position, new.deliveries) = (position, nil)
    let lsns: ClosedRange<UInt64> = lsn.value...max(position.lsn, volume.vdl.value)
    new.record.fork = GlobalRecord.Fork(term: position.term, lsns: lsns, isOrderly: true)
    (new.record.term, new.record.revision, new.record.primary) = (nextTerm(after: position.term), 0, successor)
    for i in new.record.members.indices where new.record.members[i].name == name {
      new.record.members[i].isCounted = true
    }
    try save(new)
  }

  /// Durably writes to a local page of a Region that `promote` or `found` will accept, and otherwise does nothing.
  package mutating func writeBeforeLeaving(_ bytes: [UInt8], to page: PageID) throws(VolumeError) {
    try stopMirroring()
    guard let state, state.position != nil, !isPrimary || state.isBehind else { return }
    var transaction: MiniTransaction = MiniTransaction(pageSize: volume.pageSize)
    transaction.write(page, at: 0, bytes)
    try volume.commit(transaction, afterGap: 0, isWhole: state.isWhole)
  }

  /// Fails over to this Region, and abandons any commits of the former primary that it has not received.
  ///
  /// A primary that is behind can be promoted too, which abandons the commits that it has lost.
  ///
  /// - Parameter isHistorySplit: Whether the former primary is known to be behind. One position can then mean different
  ///   pages in different Regions, so all of them must compare their pages.
  package mutating func promote(isHistorySplit: Bool = false) throws(VolumeError) {
    try stopMirroring()
    guard let position = state?.position, var record = state?.record, !isPrimary || state?.isBehind == true else {
      throw VolumeError(
        .invalidArgument, operation: "failover",
        detail: "Region \(name) has not finished its initial copy, or is already the primary")
    }
    record.fork = GlobalRecord.Fork(term: position.term, lsns: position.lsn...position.lsn, isOrderly: false)
    if isPrimary || isHistorySplit { record.fork = nil }
    if limits.plantedBug != .promoteWithoutTerm { record.term = nextTerm(after: record.term) }
    record.primary = name
    // Commits are delayed to meet the RPO only if some secondary has `isCounted` set. The other Regions may have failed
    // together with the old primary, so the flag of each is set again only once it replicates from this Region.
    for i in record.members.indices { record.members[i].isCounted = false }
    try begin(record)
  }
  private mutating func begin(_ record: GlobalRecord) throws(VolumeError) {
    guard var new = state else { return }
    if limits.plantedBug == .promoteWithSpool { new.unapplied = 0 }
    try VolumeFollower.applySpool(&new, volume, limits)
    // An unfinished comparison may have left data in the replication spool.
    try volume.release(RegionState.spool, within: 0..<UInt64.max)
    // When the other Regions stop mirroring, their recoveries void up to one LAL of LSNs. They can mirror only records
    // above the void LSNs. These four commits each skip half of the LAL (`stride`), so the term starts two LALs higher,
    // which leaves a margin of one LAL. The other Regions can then mirror it from its beginning.
    for _ in 0..<4 {
      try volume.commit(MirrorMark.clearing(pageSize: volume.pageSize), afterGap: volume.stride, isWhole: true)
    }
    volume.resetGaps()
    (new.record, new.deliveries) = (record, Deliveries(voided: volume.voided))
    new.record.revision += 1
    new.position = GlobalPosition(record.term, lsn: volume.vdl, time: new.position?.time ?? 0)
    try save(new)
    follower = nil
  }
  private mutating func nextTerm(after term: Term) -> Term {
    Term(generation: term.generation &+ 1, nonce: generator.next())
  }
}
