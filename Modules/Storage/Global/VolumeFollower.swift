import BorealisArchive
import BorealisCore
import BorealisVolume
import BorealisWire

/// A secondary's side of one session: it takes the primary's changes, and has its volume show them commit by commit.
///
/// The log goes to a `LogMirror`. The pages of a comparison are in no log, so the volume takes them under LSNs of its
/// own, and mirrors again from the first commit that lies above those. Meanwhile it goes from one state of the primary
/// to a later one in a single mini-transaction, with its new position. Changes that are too many for one wait in a
/// spool on the volume until the last has come, and are then applied from there, also after a crash. So a Region that
/// has had all pages once can take over at every moment. Only its first copy goes straight to the pages.
struct VolumeFollower {
  /// A commit among the pending changes, with the offset of its end and the weight up to there.
  private typealias Commit = (lsn: LSN, time: UInt64, end: Int, weight: Int)

  let session: UInt64
  let term: Term
  private let limits: ReplicationLimits
  private let wantsComparison: Bool
  private var helloAt: Instant?
  private var heardAt: Instant
  /// The source of its first parcel, which has to be that of all.
  private var source: UInt64?
  /// The parcels that it has taken in, and those that the primary was told of.
  private var (parcels, told): (UInt64, UInt64) = (0, 0)
  /// The lists that were sent and compared, and the page with which the next one begins; nil while none is wanted.
  private var comparison: (sent: UInt32, done: UInt32, cursor: PageID)?
  /// Changes that are not applied, with the bytes of log that they make.
  private var pending: [UInt8] = []
  private var weight = 0
  private var commits: [Commit] = []
  private var isMirroring = false
  /// When it has last asked for a gap.
  private var wishedAt: Instant?
  /// Whether the session cannot go on while the volume mirrors.
  private(set) var needsOwnLSNs = false
  /// Bytes in the spool, which are whole pages; nil while the changes up to the next commit need not go there.
  private var spooled: UInt64?
  /// Whether a commit of this session was applied.
  private var hasCommit = false
  /// Bytes of all its parcels.
  private(set) var bytesReceived: UInt64 = 0
  /// Nil while it can go on; else whether the next session has to compare pages.
  private(set) var end: Bool?

  init(session: UInt64, term: Term, wantsComparison: Bool, _ limits: ReplicationLimits, now: Instant) {
    (self.session, self.term, self.wantsComparison, self.limits, heardAt) = (
      session, term, wantsComparison, limits, now
    )
  }
  var isComparing: Bool { comparison != nil && !hasCommit }

  mutating func receive(_ body: RegionMessage.Body, pageSize: Int, now: Instant) {
    if case .reset(let needsComparison) = body { if needsComparison { end = true } else { giveUp() } }
    guard end == nil, case .parcel(let source, let number, let compared, let changes) = body else { return }
    guard source == self.source ?? source || limits.plantedBug == .mixSources else { return giveUp() }
    guard number >= parcels else { return }
    guard number == parcels || limits.plantedBug == .skipLostParcel else { return giveUp() }
    (self.source, parcels, heardAt) = (source, number + 1, now)
    bytesReceived += UInt64(changes.count)
    if let compared { comparison = (comparison?.sent ?? 0, compared, comparison?.cursor ?? DigestList.firstPage) }
    let offset = pending.count
    let end = try? PageChanges.forEach(in: changes, pageSize: pageSize) { entry, end in
      weight += PageChanges.weight(of: entry, pageSize: pageSize)
      if case .commit(let lsn, let time) = entry { commits.append((lsn, time, offset + end, weight)) }
    }
    guard end == changes.count else { return giveUp() }
    pending += changes
    if limits.plantedBug == .applyWithoutCommit, let last = commits.popLast() {
      commits.append((last.lsn, last.time, pending.count, weight))
    }
  }
  mutating func giveUp() { end = end ?? (wantsComparison && !hasCommit) }
  /// Whether it should apply what it has before it takes more in.
  var isFull: Bool { end == nil && weight >= limits.transactionBytes / 2 && !(isMirroring && commits.isEmpty) }

  /// Applies what has come, and says what the primary has to hear; whether more work waits.
  mutating func step(
    _ state: inout RegionState, _ mirror: inout LogMirror?, _ volume: some RegionVolume, now: Instant,
    into out: inout [RegionMessage]
  ) throws(VolumeError) -> Bool {
    if now.nanoseconds(since: heardAt) > limits.silence { giveUp() }
    guard end == nil else { return false }
    guard parcels > 0 else {
      guard helloAt.map({ now.nanoseconds(since: $0) >= 2 * limits.heartbeat }) ?? true else { return false }
      helloAt = now
      out.append(RegionMessage(session, .hello(term, wantsComparison ? nil : state.position)))
      return false
    }
    if mirror == nil { mirror = try apply(&state, volume) }
    isMirroring = mirror != nil
    if let last = commits.last, !isComparing {
      needsOwnLSNs = try mirror?.append(Array(pending[..<last.end]), &state, volume) == false
      drop(through: last)
    }
    needsOwnLSNs = needsOwnLSNs || isMirroring && (isComparing || pending.count > volume.transactionBytesMax)
    guard !needsOwnLSNs else { return true }
    if mirror?.needsGap(volume) == true, wishedAt.map({ now.nanoseconds(since: $0) >= limits.heartbeat }) ?? true {
      wishedAt = now
      out.append(RegionMessage(session, .wish(above: nil)))
    }
    // The primary hears of its LSNs before it gets the last list.
    if !isMirroring, told < parcels { out.append(RegionMessage(session, .wish(above: volume.nextLSN))) }
    let isBusy = try sendDigests(volume, into: &out)
    if told < parcels {
      told = parcels
      out.append(RegionMessage(session, .progress(parcels: parcels, lists: comparison?.sent ?? 0, state.position)))
    }
    return isBusy
  }

  private mutating func drop(through commit: Commit) {
    pending.removeFirst(commit.end)
    commits = commits.filter { $0.end > commit.end }.map {
      ($0.lsn, $0.time, $0.end - commit.end, $0.weight - commit.weight)
    }
    (weight, hasCommit) = (weight - commit.weight, true)
  }

  // MARK: Under LSNs of its own

  /// Applies what has come, up to a commit from which the volume can mirror the log; nil where there is none.
  private mutating func apply(_ state: inout RegionState, _ volume: some RegionVolume) throws(VolumeError) -> LogMirror?
  {
    while let last = commits.last {
      let ahead = commits.first { $0.lsn > volume.nextLSN.advanced(by: volume.stride / 4) }
      // A backup is to name that commit by the primary's LSN alone.
      try apply(through: ahead ?? last, isNamed: ahead == nil, &state, volume)
      guard let ahead, let position = state.position else { continue }
      if let mirror = try LogMirror.begin(at: position, timestamp: ahead.time, volume, limits) { return mirror }
    }
    guard isFull else { return nil }
    if state.position == nil {
      try Self.applyInParts(&pending, volume, limits)
    } else {
      let count = pending.count / volume.pageSize * volume.pageSize
      if count > 0 { try spool(Array(pending[..<count]), with: nil, volume) }
      pending.removeFirst(count)
      // What stays is less than a page, may begin within an entry, and goes to the spool with the next commit.
      spooled = (spooled ?? 0) + UInt64(count)
    }
    weight = 0
    return nil
  }
  private mutating func apply(
    through commit: Commit, isNamed: Bool, _ state: inout RegionState, _ volume: some RegionVolume
  )
    throws(VolumeError)
  {
    // What readers have in memory may be of a history that the new pages are not.
    if !hasCommit, comparison != nil || state.position?.term != term { volume.stopReaders() }
    var next = state
    next.position = GlobalPosition(
      term, lsn: commit.lsn, time: commit.time > 0 ? commit.time : state.position?.time ?? 0)
    var changes = Array(pending[..<commit.end])
    let isLarge = spooled != nil || commit.weight > limits.transactionBytes
    if isLarge, state.position != nil {
      next.unapplied = (spooled ?? 0) + UInt64(changes.count)
      try spool(changes, with: next, volume)
    } else if next != state || commit.weight > PageChanges.weight(of: .commit(.zero, time: 0), pageSize: 0) {
      if isLarge { try Self.applyInParts(&changes, volume, limits) }
      try Self.apply(changes, with: next, isNamed: isNamed, volume)
    }
    (state, spooled) = (next, nil)
    drop(through: commit)
    try Self.applySpool(&state, isNamed: isNamed, volume, limits)
  }
  /// Applies whole entries as one mini-transaction, with the state that the pages show then where they show one.
  ///
  /// Then it gives back the room that the primary has given back.
  private static func apply(_ changes: [UInt8], with state: RegionState?, isNamed: Bool, _ volume: some RegionVolume)
    throws(VolumeError)
  {
    var transaction = MiniTransaction(pageSize: volume.pageSize)
    var releases: [(object: ObjectID, pages: Range<UInt64>)] = []
    let scratch = UnsafeMutableRawBufferPointer.allocate(byteCount: volume.pageSize, alignment: 16)
    defer { scratch.deallocate() }
    do throws(DecodeError) {
      try PageChanges.forEach(in: changes, pageSize: volume.pageSize) { entry, _ in
        PageChanges.add(entry, to: &transaction, scratch: scratch)
        switch entry {
        case .release(let page, let count): releases.append((page.object, page.index..<page.index + count))
        // An extent that is written again keeps its room.
        case .change(let page, let kind, _):
          if kind != .discard { releases.removeAll { $0.object == page.object && $0.pages.contains(page.index) } }
        case .commit, .next: break
        }
      }
    } catch { throw damaged(error) }
    state?.write(into: &transaction)
    if !transaction.isEmpty { try volume.commit(transaction, afterGap: 0, isWhole: isNamed) }
    for (object, pages) in releases { try volume.release(object, within: pages) }
  }
  private static func damaged(_ error: DecodeError) -> VolumeError {
    VolumeError(
      .damaged, operation: "follow", detail: "could not decode a replication batch from the primary Region: \(error)")
  }

  // MARK: The spool

  private func spool(_ changes: [UInt8], with state: RegionState?, _ volume: some RegionVolume) throws(VolumeError) {
    let size = volume.pageSize
    ensure((spooled ?? 0) % UInt64(size) == 0, "replicated changes would overwrite a page of the spool")
    var transaction = MiniTransaction(pageSize: size)
    changes.withUnsafeBytes { raw in
      for start in stride(from: 0, to: raw.count, by: size) {
        let page = PageID(object: RegionState.spool, index: ((spooled ?? 0) + UInt64(start)) / UInt64(size))
        transaction.write(page, at: 0, UnsafeRawBufferPointer(rebasing: raw[start..<min(raw.count, start + size)]))
      }
    }
    state?.write(into: &transaction)
    try volume.commit(transaction, afterGap: 0, isWhole: true)
  }
  /// Applies the spool of a state that has one, from its beginning, and gives its room back.
  static func applySpool(
    _ state: inout RegionState, isNamed: Bool = true, _ volume: some RegionVolume, _ limits: ReplicationLimits
  )
    throws(VolumeError)
  {
    guard state.unapplied > 0 else { return }
    volume.stopReaders()
    let size = UInt64(volume.pageSize)
    // The smallest entries make some ten times their bytes of log.
    let portion = max(1, UInt64(limits.transactionBytes / 32) / size)
    var (rest, read): ([UInt8], UInt64) = ([], 0)
    while read < state.unapplied {
      let count = min(portion, (state.unapplied - read + size - 1) / size)
      let span = PageSpan(first: PageID(object: RegionState.spool, index: read / size), count: Int(count))
      try volume.read(span, notBefore: volume.vdl) { _, bytes in
        rest += bytes.prefix(Int(min(size, state.unapplied - read)))
        read += min(size, state.unapplied - read)
      }
      try applyInParts(&rest, volume, limits)
    }
    var next = state
    next.unapplied = 0
    try apply([], with: next, isNamed: isNamed, volume)
    state = next
    try volume.release(RegionState.spool, within: 0..<UInt64.max)
  }
  /// Takes the whole entries off the front, and applies them in parts that each fit a mini-transaction.
  private static func applyInParts(_ bytes: inout [UInt8], _ volume: some RegionVolume, _ limits: ReplicationLimits)
    throws(VolumeError)
  {
    let pageSize = volume.pageSize
    var (ends, weight) = ([0], 0)
    do throws(DecodeError) {
      let last = try PageChanges.forEach(in: bytes, pageSize: pageSize) { entry, end in
        weight += PageChanges.weight(of: entry, pageSize: pageSize)
        guard weight >= limits.transactionBytes / 2 else { return }
        ends.append(end)
        weight = 0
      }
      ends.append(last)
    } catch { throw damaged(error) }
    for (start, end) in zip(ends, ends.dropFirst()) {
      try apply(Array(bytes[start..<end]), with: nil, isNamed: false, volume)
    }
    bytes.removeFirst(ends[ends.count - 1])
  }

  // MARK: Digests

  /// Sends the next list, where the primary wants one; whether it has.
  private mutating func sendDigests(_ volume: some RegionVolume, into out: inout [RegionMessage]) throws(VolumeError)
    -> Bool
  {
    guard let (sent, done, first) = comparison, first < DigestList.endOfPages, sent < done &+ limits.lists else {
      return false
    }
    var (list, count, cursor) = (DigestList(end: DigestList.endOfPages), 0, first)
    while let span = volume.span(from: cursor) {
      guard count < limits.listPages else {
        list.end = cursor
        break
      }
      var listed = DigestList.Span(first: span.first)
      try volume.read(span, notBefore: volume.vdl) { [session] _, bytes in
        listed.digests.append(DigestList.digest(bytes, key: session))
      }
      // Extents that were given room and hold nothing need no word.
      while listed.digests.last == 0 { listed.digests.removeLast() }
      if !listed.digests.isEmpty { list.spans.append(listed) }
      (cursor, count) = (span.end, count + span.count)
    }
    out.append(RegionMessage(session, .digests(number: sent, list)))
    comparison = (sent + 1, done, list.end)
    return true
  }
}
