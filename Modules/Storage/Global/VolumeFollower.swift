import BorealisArchive
import BorealisCore
import BorealisVolume
import BorealisWire

/// A secondary Region's side of one replication session, which applies the primary's changes commit by commit.
///
/// Normally the log is passed to a `LogMirror`, which stores the records under the primary's LSNs. A secondary that
/// cannot catch up from the log starts a comparison: it sends lists of page digests, and the primary sends images of
/// the pages that differ. Those images are in no log, so the volume writes them with its own LSNs, and resumes
/// mirroring at the first commit of the primary whose LSN is above all that the volume needs for those writes. Until
/// then, each mini-transaction moves the volume from one state of the primary to a later one and stores the new
/// *position*, which is the primary's term and LSN for that state.
///
/// Changes that are too large for one mini-transaction are collected in a staging object on the volume,
/// `RegionState.spool`, which is unrelated to a backup's spool. They are applied once they are complete, and again if a
/// crash interrupts that. A Region that has finished its initial copy can therefore be promoted at any time. The
/// initial copy bypasses the spool, because there is no earlier consistent state to preserve.
struct VolumeFollower {
  /// A commit in `pending`, with its end offset and the estimated bytes of log (`weight`) up to that offset.
  private typealias Commit = (lsn: LSN, time: UInt64, end: Int, weight: Int)

  let session: UInt64
  let term: Term
  private let limits: ReplicationLimits
  private let wantsComparison: Bool
  private var helloAt: Instant?
  private var lastReceivedAt: Instant
  /// The random number that identifies the sender of the first batch, which is a `ReplicationSource` in the primary.
  ///
  /// All later batches must have the same number, because a duplicate of `hello`, the message that opens the session,
  /// can make the primary start a second `ReplicationSource`.
  private var source: UInt64?
  /// How many batches (the primary's messages with changes) have been received, and how many have been acknowledged.
  private var (batches, ackedBatches): (UInt64, UInt64) = (0, 0)
  /// How many digest lists were sent and compared, and the first page of the next list; nil without a comparison.
  private var comparison: (sent: UInt32, done: UInt32, cursor: PageID)?
  /// The changes that have not been applied; `weight` estimates the bytes of log that they will produce.
  private var pending: [UInt8] = []
  private var weight = 0
  private var commits: [Commit] = []
  private var isMirroring = false
  /// The time of the last request for an LSN gap.
  private var gapRequestedAt: Instant?
  /// Whether the volume must stop mirroring before replication can continue.
  private(set) var needsOwnLSNs = false
  /// The bytes in the spool, a multiple of the page size; nil unless the changes up to the next commit are spooled.
  private var spooled: UInt64?
  /// Whether a commit of this session was applied.
  private var hasCommit = false
  /// The total size of the changes that were received.
  private(set) var bytesReceived: UInt64 = 0
  /// Whether the next session must compare pages, or nil if this session has not ended.
  private(set) var end: Bool?

  init(session: UInt64, term: Term, wantsComparison: Bool, _ limits: ReplicationLimits, now: Instant) {
    (self.session, self.term, self.wantsComparison, self.limits, lastReceivedAt) = (
      session, term, wantsComparison, limits, now
    )
  }
  var isComparing: Bool { comparison != nil && !hasCommit }

  mutating func receive(_ body: RegionMessage.Body, pageSize: Int, now: Instant) {
    if case .reset(let needsComparison) = body { if needsComparison { end = true } else { endSession() } }
    guard end == nil, case .batch(let source, let number, let compared, let changes) = body else { return }
    guard source == self.source ?? source || limits.plantedBug == .mixSources else { return endSession() }
    guard number >= batches else { return }
    guard number == batches || limits.plantedBug == .skipLostParcel else { return endSession() }
    (self.source, batches, lastReceivedAt) = (source, number + 1, now)
    bytesReceived += UInt64(changes.count)
    if let compared { comparison = (comparison?.sent ?? 0, compared, comparison?.cursor ?? DigestList.firstPage) }
    let offset = pending.count
    let end = try? PageChanges.forEach(in: changes, pageSize: pageSize) { entry, end in
      weight += PageChanges.weight(of: entry, pageSize: pageSize)
      if case .commit(let lsn, let time) = entry { commits.append((lsn, time, offset + end, weight)) }
    }
    guard end == changes.count else { return endSession() }
    pending += changes
    if limits.plantedBug == .applyWithoutCommit, let last = commits.popLast() {
      commits.append((last.lsn, last.time, pending.count, weight))
    }
  }
  mutating func endSession() { end = end ?? (wantsComparison && !hasCommit) }
  /// Whether the pending changes should be applied before more are received.
  var isFull: Bool { end == nil && weight >= limits.transactionBytes / 2 && !(isMirroring && commits.isEmpty) }

  /// Applies received changes, appends messages for the primary to `out`, and returns whether more work is waiting.
  mutating func step(
    _ state: inout RegionState, _ mirror: inout LogMirror?, _ volume: some RegionVolume, now: Instant,
    into out: inout [RegionMessage]
  ) throws(VolumeError) -> Bool {
    if now.nanoseconds(since: lastReceivedAt) > limits.sessionTimeout { endSession() }
    guard end == nil else { return false }
    guard batches > 0 else {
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
    if mirror?.needsGap(volume) == true,
      gapRequestedAt.map({ now.nanoseconds(since: $0) >= limits.heartbeat }) ?? true
    {
      gapRequestedAt = now
      out.append(RegionMessage(session, .skipRequest(above: nil)))
    }
    // Ask the primary to continue its log above this volume's LSNs. The request precedes the digest lists, so that the
    // primary does so before the comparison ends. Mirroring can then begin at the first commit that the primary sends.
    if !isMirroring, ackedBatches < batches { out.append(RegionMessage(session, .skipRequest(above: volume.nextLSN))) }
    let isBusy = try sendDigests(volume, into: &out)
    if ackedBatches < batches {
      ackedBatches = batches
      out.append(RegionMessage(session, .progress(batches: batches, lists: comparison?.sent ?? 0, state.position)))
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

  // MARK: Applying changes with local LSNs

  /// Applies received changes until mirroring can begin, and returns the mirror, or nil if it cannot begin yet.
  private mutating func apply(_ state: inout RegionState, _ volume: some RegionVolume) throws(VolumeError) -> LogMirror?
  {
    while let last = commits.last {
      // Find the first commit at which mirroring can begin. The margin leaves LSNs for the records that this volume
      // must write before then.
      let ahead = commits.first { $0.lsn > volume.nextLSN.advanced(by: volume.stride / 4) }
      // `LogMirror.begin` commits the same state again under the primary's LSN. Only that commit becomes a restore
      // point, so that the state has the same LSN in the backups of both Regions.
      try apply(through: ahead ?? last, isRestorable: ahead == nil, &state, volume)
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
      // The remainder is less than a page and may begin within an entry. It is spooled with the next changes.
      spooled = (spooled ?? 0) + UInt64(count)
    }
    weight = 0
    return nil
  }
  private mutating func apply(
    through commit: Commit, isRestorable: Bool, _ state: inout RegionState, _ volume: some RegionVolume
  )
    throws(VolumeError)
  {
    // The readers are stopped, because their caches may hold changes of a former primary that the current one lacks.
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
      try Self.apply(changes, with: next, isRestorable: isRestorable, volume)
    }
    (state, spooled) = (next, nil)
    drop(through: commit)
    try Self.applySpool(&state, isRestorable: isRestorable, volume, limits)
  }
  /// Applies complete entries and `state`, if given, as one mini-transaction.
  ///
  /// It then frees the extents that the primary has freed. `isRestorable` says whether the backup may offer the
  /// mini-transaction as a restore point.
  private static func apply(
    _ changes: [UInt8], with state: RegionState?, isRestorable: Bool, _ volume: some RegionVolume
  ) throws(VolumeError) {
    var transaction = MiniTransaction(pageSize: volume.pageSize)
    var releases: [(object: ObjectID, pages: Range<UInt64>)] = []
    let scratch = UnsafeMutableRawBufferPointer.allocate(byteCount: volume.pageSize, alignment: 16)
    defer { scratch.deallocate() }
    do throws(DecodeError) {
      try PageChanges.forEach(in: changes, pageSize: volume.pageSize) { entry, _ in
        PageChanges.add(entry, to: &transaction, scratch: scratch)
        switch entry {
        case .release(let page, let count): releases.append((page.object, page.index..<page.index + count))
        // An extent that is written again stays allocated.
        case .change(let page, let kind, _):
          if kind != .discard { releases.removeAll { $0.object == page.object && $0.pages.contains(page.index) } }
        case .commit, .next: break
        }
      }
    } catch { throw damaged(error) }
    state?.write(into: &transaction)
    if !transaction.isEmpty { try volume.commit(transaction, afterGap: 0, isWhole: isRestorable) }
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
  /// Applies the spool from its beginning if `state` has unapplied changes, and then frees the spool.
  static func applySpool(
    _ state: inout RegionState, isRestorable: Bool = true, _ volume: some RegionVolume, _ limits: ReplicationLimits
  )
    throws(VolumeError)
  {
    guard state.unapplied > 0 else { return }
    volume.stopReaders()
    let size = UInt64(volume.pageSize)
    // The smallest entries produce about ten times their size in log, so the portion of the spool that is read at a
    // time is kept far below `transactionBytes`, the limit for the log of one mini-transaction.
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
    try apply([], with: next, isRestorable: isRestorable, volume)
    state = next
    try volume.release(RegionState.spool, within: 0..<UInt64.max)
  }
  /// Removes the complete entries from the start of `bytes`, and applies them in as many mini-transactions as needed.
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
      try apply(Array(bytes[start..<end]), with: nil, isRestorable: false, volume)
    }
    bytes.removeFirst(ends[ends.count - 1])
  }

  // MARK: Digests

  /// Sends the next digest list if the primary can accept one, and returns whether it did.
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
      // Omitted pages count as zeros, so allocated but empty pages at the end need no digests.
      while listed.digests.last == 0 { listed.digests.removeLast() }
      if !listed.digests.isEmpty { list.spans.append(listed) }
      (cursor, count) = (span.end, count + span.count)
    }
    out.append(RegionMessage(session, .digests(number: sent, list)))
    comparison = (sent + 1, done, list.end)
    return true
  }
}
