import BorealisArchive
import BorealisCore
import BorealisVolume

/// One Region of a global database on one opening of its volume: the primary sends, and a secondary follows.
///
/// It has no clock and no network. Its host calls it on one thread, tells it the records that other Regions have, and
/// sees to it that no engine writes while this is no primary. Where a call throws, the volume has to be opened anew.
package struct RegionMachine<Volume: RegionVolume> {
  /// How a secondary is, as its primary sees it.
  package struct Secondary: Hashable, Sendable {
    /// The LSN of this term that it has durably, and when that was committed; nil where it has none.
    package var position: GlobalPosition?
    package var isConnected = false
    package var isComparing = false
    /// Whether nothing more is sent until it has taken in what is on its way.
    package var isWindowFull = false
    /// Bytes of changes that it was sent on this opening.
    package var bytesSent: UInt64 = 0
  }
  /// Why a secondary has stopped mirroring the log of its term.
  package enum Interruption: Sendable {
    /// The primary's nodes no longer have the records that it lacks.
    case logIsGone
    /// A mini-transaction is too large for its volume, or a gap was used up.
    case logDoesNotFit
  }
  package typealias Outgoing = (to: String, message: RegionMessage)

  package let name: String
  /// Nil until it has founded a global database, or has heard of one.
  package private(set) var state: RegionState?
  /// For its host, who tells people and clears it.
  package var interruption: Interruption?
  private let volume: Volume
  private let limits: ReplicationLimits
  private var generator: DeterministicGenerator
  /// By name.
  private var secondaries: [(name: String, known: Secondary, source: ReplicationSource?)] = []
  private var follower: VolumeFollower?
  /// Nil while the volume gives LSNs itself.
  private var mirror: LogMirror?

  /// Reads what the volume says of its Region.
  ///
  /// - Parameter seed: drawn anew for each opening.
  package init(_ name: String, on volume: Volume, limits: ReplicationLimits = ReplicationLimits(), seed: UInt64)
    throws(VolumeError)
  {
    (self.name, self.volume, self.limits, generator) = (name, volume, limits, DeterministicGenerator(seed: seed))
    mirror = try MirrorMark.load(volume.ownPage).map { LogMirror(at: $0, limits) }
    // A machine before it on the same opening may have left records in flight.
    if mirror != nil { try volume.flush() }
    state = try RegionState.load(at: volume.vdl, volume.ownPage)
    guard let known = state?.name, known != name else { return }
    throw VolumeError(
      .invalidArgument, operation: "open", detail: "the volume belongs to Region '\(known)', not '\(name)'",
      advice: "start it with the name of the Region that it belongs to")
  }
  package var isPrimary: Bool { state?.isPrimary == true }
  /// Whether a secondary compares its pages with the primary's, and the bytes that it has got in this session.
  package var following: (isComparing: Bool, bytes: UInt64)? { follower.map { ($0.isComparing, $0.bytesReceived) } }
  package func secondary(_ name: String) -> Secondary { secondaries.first { $0.name == name }?.known ?? Secondary() }
  /// The highest LSN that a secondary has.
  package var replicated: LSN { LSN(secondaries.compactMap(\.known.position?.lsn).max() ?? 0) }
  /// The recovery point, while there is a secondary that commits can wait for.
  package var bound: UInt64? {
    guard let record = state?.record, isPrimary, record.members.contains(where: { $0.isCounted && $0.name != name })
    else { return nil }
    return record.recoveryPoint
  }

  // MARK: Replication

  /// Takes a message of another Region of the same global database.
  package mutating func receive(_ message: RegionMessage, from sender: String, now: Instant, into out: inout [Outgoing])
  {
    guard let state else { return }
    guard state.isPrimary else {
      if sender == state.record.primary, message.session == follower?.session {
        follower?.receive(message.body, pageSize: volume.pageSize, now: now)
      }
      return
    }
    guard state.record.members.contains(where: { $0.name == sender }), sender != name else { return }
    if !secondaries.contains(where: { $0.name == sender }) { secondaries.append((sender, Secondary(), nil)) }
    guard let i = secondaries.firstIndex(where: { $0.name == sender }) else { return }
    let isKnown = secondaries[i].source?.session == message.session
    switch message.body {
    case .hello(let term, let position) where term == state.record.term && !isKnown:
      let lsn = position.flatMap { ownLSN(of: $0, state) }
      let source = ReplicationSource(
        session: message.session, identity: generator.next(), after: lsn, volume, limits, now: now)
      (secondaries[i].source, secondaries[i].known.isConnected) = (source, source != nil)
      // It may have come back with another volume, or an empty one.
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
  /// The LSN at which this primary has had the pages of a position; nil where that is not known.
  private func ownLSN(of position: GlobalPosition, _ state: RegionState) -> LSN? {
    if position.term == state.record.term { return LSN(position.lsn) }
    guard state.record.fork?.holds(position) == true || limits.plantedBug == .rejoinWithoutComparison else {
      return nil
    }
    return state.position.map { LSN($0.lsn) }
  }
  /// Has a secondary begin another session at once: the primary has opened its volume anew, and knows none.
  package mutating func beginSessionAnew() { follower?.giveUp() }
  /// Whether `step` should be called before further messages are given to it.
  package var isFull: Bool { follower?.isFull == true }

  /// Sends or applies what there is; whether more work waits.
  ///
  /// It is to be called every few milliseconds.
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
  /// Has a secondary's volume give LSNs itself, until the primary's are above them; its position may move on by that.
  package mutating func stopMirroring() throws(VolumeError) {
    guard mirror != nil, let record = state?.record else { return }
    volume.stopReaders()
    try volume.openAnew()
    follower?.giveUp()
    (mirror, state) = (nil, try RegionState.load(volume.ownPage))
    guard var new = state, new.record != record else { return }
    new.record = record
    try save(new)
  }
  private mutating func send(now: Instant, into out: inout [Outgoing]) throws(VolumeError) -> Bool {
    var isBusy = false
    for i in secondaries.indices {
      guard var source = secondaries[i].source.take() else { continue }
      let before = source.bytesSent
      let step = try source.step(volume, now: now)
      if let state, let gap = source.takeWish(volume) {
        try save(state, afterGap: gap)
        isBusy = true
      } else if source.awaitsEndOfComparison, let state {
        // It has left out the pages of extents that were given back. A commit makes sure that this is durable.
        if limits.plantedBug != .commitBeforeReleaseIsDurable { try save(state) }
        source.endComparison(at: volume.vdl)
      }
      if let message = source.end ?? step.parcel { out.append((secondaries[i].name, message)) }
      isBusy = isBusy || step.isBusy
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

  /// The LSNs from which secondaries may want to go on.
  private var logNeeded: [LSN] {
    var lsns = secondaries.flatMap { [$0.known.position.map { LSN($0.lsn) }, $0.source?.sent] }
    // After a switchover those that have not said hello yet are where the term has begun.
    if let state, state.record.fork?.isOrderly == true, secondaries.count < state.record.members.count - 1 {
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
  /// Changes the record, on the primary; durable on return.
  package mutating func change(_ body: (inout GlobalRecord) -> Void) throws(VolumeError) {
    guard var new = state, new.isPrimary else { return }
    body(&new.record)
    guard new != state else { return }
    new.record.revision += 1
    try save(new)
    secondaries.removeAll { secondary in !new.record.members.contains { $0.name == secondary.name } }
  }

  /// Becomes the primary of a global database of its own, with the pages that it has: at the start, or by detaching.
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
    try save(RegionState(name: name, record: record, position: GlobalPosition(term, lsn: volume.vdl, time: 0)))
  }

  /// Takes in the record of another Region, where that is a later one, or the first that it hears of.
  ///
  /// A primary becomes a secondary by it, so its engines must have ended. A secondary to which the primary has handed
  /// over becomes the primary.
  package mutating func hear(_ record: GlobalRecord, wallClock: UInt64) throws(VolumeError) {
    guard let known = state?.record else { return try save(RegionState(name: name, record: record)) }
    guard record.supersedes(known), !isPrimary || record.term != known.term else { return }
    if mirror != nil, record.term == known.term {
      // It goes into the next gap. A Region that starts anew before that hears it again.
      state?.record = record
      mirror?.hasUnsavedRecord = true
      return
    }
    try stopMirroring()
    guard var new = state else { return }
    if new.isPrimary { new.position = GlobalPosition(new.record.term, lsn: volume.vdl, time: wallClock) }
    // The successor keeps the record only as it begins: after a crash between the two it would be no news any more.
    if record.primary == name, let position = new.position, let fork = record.fork, fork.isOrderly, fork.holds(position)
    {
      return try begin(record)
    }
    new.record = record
    try save(new)
  }

  /// Makes a secondary the primary, which has all pages up to `lsn`; after that LSN no engine has written here.
  ///
  /// This Region never writes in its term again once this has returned, and the successor begins when it hears of it.
  package mutating func handOver(to successor: String, after lsn: LSN) throws(VolumeError) {
    guard var new = state, new.isPrimary, let position = secondary(successor).position, position.lsn >= lsn.value else {
      throw VolumeError(
        .invalidArgument, operation: "switchover", detail: "Region \(successor) has not received all commits")
    }
    new.position = position
    new.record.fork = GlobalRecord.Fork(term: position.term, lsns: lsn.value...UInt64.max, isOrderly: true)
    (new.record.term, new.record.revision, new.record.primary) = (nextTerm(after: position.term), 0, successor)
    for i in new.record.members.indices where new.record.members[i].name == name {
      new.record.members[i].isCounted = true
    }
    try save(new)
  }

  /// Becomes the primary with the pages that it has, whatever the one before has committed since.
  package mutating func promote() throws(VolumeError) {
    try stopMirroring()
    guard let position = state?.position, var record = state?.record, !isPrimary else {
      throw VolumeError(
        .invalidArgument, operation: "failover",
        detail: "Region \(name) has not finished its initial copy, or is already the primary")
    }
    record.fork = GlobalRecord.Fork(term: position.term, lsns: position.lsn...position.lsn, isOrderly: false)
    if limits.plantedBug != .promoteWithoutTerm { record.term = nextTerm(after: record.term) }
    record.primary = name
    // Commits must not wait for Regions that may have been lost with the primary; each counts again once it follows.
    for i in record.members.indices { record.members[i].isCounted = false }
    try begin(record)
  }
  private mutating func begin(_ record: GlobalRecord) throws(VolumeError) {
    guard var new = state else { return }
    if limits.plantedBug == .promoteWithSpool { new.unapplied = 0 }
    try VolumeFollower.applySpool(&new, volume, limits)
    // A comparison that was under way has left its part there.
    try volume.release(RegionState.spool, within: 0..<UInt64.max)
    // The others void what they have had in flight, and can mirror the term from its beginning where that lies above.
    for _ in 0..<4 {
      try volume.commit(MirrorMark.clearing(pageSize: volume.pageSize), afterGap: volume.stride, isWhole: true)
    }
    volume.leaveGapsAnew()
    new.record = record
    new.record.revision += 1
    new.position = GlobalPosition(record.term, lsn: volume.vdl, time: new.position?.time ?? 0)
    try save(new)
    follower = nil
  }
  private mutating func nextTerm(after term: Term) -> Term {
    Term(generation: term.generation &+ 1, nonce: generator.next())
  }
}
