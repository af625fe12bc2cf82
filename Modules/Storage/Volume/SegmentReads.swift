import BorealisCore
import BorealisWire

/// The state of a protection group that is needed to choose a segment for a read.
protocol ReadableGroup {
  var configuration: GroupConfiguration { get }
  var tail: TailHistory { get }
  /// Returns false only if the member's SCL is known to be below `lsn`.
  func mayServe(member: Int, upTo lsn: LSN) -> Bool
}

/// Sends page reads to individual segments, and handles hedging (asking a second node before the first has answered),
/// retries and timeouts.
///
/// A read needs no quorum, because any full segment that is complete up to `requiredSCL` can serve it. It goes to one
/// of the fastest nodes (see `SegmentReads+Choice`), and occasionally also to another to keep the estimates current.
/// After a late response or a rejection, the next node is tried. Source: P18 §3.1.
///
/// Responses can be lost, so requests to the same node are repeated with exponential backoff. A node that is still
/// processing the request responds with `busy` and does not restart it. That response resets the timeout, so a read
/// does not fail while a node is working on it.
///
/// Reads of the catalog never time out, because a writer or reader cannot do anything without its catalog. The driver
/// that waits for the writer to open, or for the reader to attach, has a timeout of its own.
struct SegmentReads: Sendable {
  /// What a read is for.
  enum Purpose: Sendable, Equatable {
    /// The newest version of a page for the cache.
    case head
    /// The version at a read point, which goes to one caller and is not cached.
    case point(ReadID)
    /// A page of the catalog.
    case catalog
  }
  struct Completion: Sendable {
    var purpose: Purpose
    var page: PageID
    var readPoint: LSN
    var result: Result<(lsn: LSN, image: [UInt8]), VolumeError>
  }
  private struct Asked: Sendable {
    var node: NodeID
    var at: Instant
    var hasAnswered = false
  }
  private struct Pending: Sendable {
    var request: UInt64
    var purpose: Purpose
    var page: PageID
    var group: ProtectionGroupID
    var readPoint: LSN
    var requiredSCL: LSN
    var begun: Instant
    /// The time of the last `busy` response, or else the start of the read; the timeout runs from it.
    var respondedAt: Instant
    /// Nodes asked in this round, and when.
    var asked: [Asked] = []
    /// The number of completed rounds, each of which tried every eligible node.
    var rounds: UInt64 = 0
    var lastAsked: Instant
    var sawDamage = false
    /// Whether the timeout has passed, which only a read of the catalog survives.
    var isLate = false
  }
  /// A request whose read another node has completed, and whose response is still worth measuring.
  private struct Overtaken: Sendable {
    var request: UInt64
    var asked: Asked
  }
  var envelope: MessageHeader
  let timeout: UInt64
  let hedgeAfter: UInt64
  /// The single-page reads in flight, sorted by request number.
  private var pending: [Pending] = []
  /// The requests for several consecutive pages (*runs*) that are in flight, sorted by request number.
  var runs: [Run] = []
  /// The number of times that `hedgeAfter` is doubled to get the timeout of a run.
  ///
  /// Late responses raise this number, and fast ones lower it.
  var runBackoff: UInt64 = 0
  private(set) var latencies = NodeLatencies()
  private var overtaken: [Overtaken] = []
  var nextRequest: UInt64
  private(set) var asks: UInt64 = 0
  private(set) var hedges: UInt64 = 0
  private(set) var probes: UInt64 = 0
  /// The successful reads of single pages since the local cache last compared its disk with them.
  var fetchTimes: FetchTimes = FetchTimes()
  /// One read in this many also goes to a second node, and the nodes take turns.
  private static let probeInterval: UInt64 = 64
  private static let overtakenMax: Int = 16
  /// The number of the newest reads that show the queues of the nodes, which bounds the cost of choosing a node.
  private static let queueWindow: Int = 64
  private static let damageDetail =
    "no reachable copy can read the page, and no backup has supplied its current version"
  private static let damageAdvice =
    "start any stopped storage nodes, check the backup's destination, and try again; if the error persists, restore "
    + "the database from a backup with `borealis restore`"

  /// - Parameter firstRequest: The first request number, which must be far from those of earlier instances so that late
  ///   responses to them cannot match a new request.
  init(envelope: MessageHeader, timeout: UInt64, hedgeAfter: UInt64, firstRequest: UInt64) {
    self.envelope = envelope
    self.timeout = timeout
    self.hedgeAfter = hedgeAfter
    nextRequest = firstRequest
  }
  var count: Int { pending.count }
  /// The error for a damaged page of the catalog that no node has supplied within the timeout, if there is one.
  var catalogDamage: VolumeError? {
    guard let read = pending.first(where: { $0.isLate && $0.sawDamage }) else { return nil }
    return VolumeError(
      .damaged, operation: "open", page: read.page, group: read.group,
      detail: "no reachable copy can read the page, which belongs to the volume's catalog",
      advice: "start any stopped storage nodes and try again; if the error persists, create a new cluster from the "
        + "backup with `borealis restore`, which does not need the catalog")
  }
  /// Sets the volume epoch of requests, which a reader learns only when it attaches.
  mutating func setEpoch(_ epoch: VolumeEpoch, of opening: OpeningID) {
    envelope.volumeEpoch = epoch
    envelope.opening = opening
  }

  private func position(_ request: UInt64) -> Int? {
    var (low, high) = (0, pending.count)
    while low < high {
      let middle = (low + high) / 2
      if pending[middle].request < request { low = middle + 1 } else { high = middle }
    }
    return low < pending.count && pending[low].request == request ? low : nil
  }

  /// Starts a read, and sends it to an eligible segment if there is one.
  mutating func begin<G: ReadableGroup>(
    _ page: PageID, group: ProtectionGroupID, at readPoint: LSN, requiredSCL: LSN, purpose: Purpose, now: Instant,
    groups: [G], into sends: inout [Outgoing]
  ) {
    let request = nextRequest
    nextRequest += 1
    pending.append(
      Pending(
        request: request, purpose: purpose, page: page, group: group, readPoint: readPoint, requiredSCL: requiredSCL,
        begun: now, respondedAt: now, lastAsked: now))
    let at = pending.count - 1
    _ = ask(at, now: now, groups: groups, into: &sends)
    guard request % SegmentReads.probeInterval == 0 else { return }
    if ask(at, isProbe: true, now: now, groups: groups, into: &sends) { probes += 1 }
  }

  func latency(of node: NodeID) -> UInt64 { latencies.recent(of: node) }
  /// The smoothed latency of the fastest node that has been measured, or 0 if none has.
  var shortestLatency: UInt64 { latencies.lowest }
  /// Returns how many of the newest reads wait for a node.
  func readsInFlight(to node: NodeID) -> Int {
    pending.indices.suffix(Self.queueWindow).count { at in
      pending[at].asked.contains { $0.node == node && !$0.hasAnswered }
    }
  }

  /// Sends a read to an eligible segment not yet tried in this round, or returns false if there is none.
  private mutating func ask<G: ReadableGroup>(
    _ at: Int, isProbe: Bool = false, now: Instant, groups: [G], into sends: inout [Outgoing]
  ) -> Bool {
    let read = pending[at]
    let number = Int(read.group.value)
    guard number < groups.count else { return false }
    let members = groups[number].configuration.members
    func isEligible(_ i: Int) -> Bool {
      members[i].kind == .full && groups[number].mayServe(member: i, upTo: read.requiredSCL)
        && !read.asked.contains { $0.node == members[i].node }
    }
    let chosen: NodeID?
    if isProbe {
      let others: [Int] = members.indices.filter(isEligible)
      chosen = others.isEmpty ? nil : members[others[Int(probes % UInt64(others.count))]].node
    } else {
      chosen = node(for: read.page, among: members, turn: Int(read.request & 0xFF), isEligible)
    }
    guard let chosen else { return false }
    var header = envelope
    header.group = read.group
    header.membershipEpoch = groups[number].configuration.epoch
    let message = Message.readPage(
      request: read.request, page: read.page, readPoint: read.readPoint, requiredSCL: read.requiredSCL)
    sends.append(Outgoing(to: .node(chosen), bytes: message.encoded(header)))
    pending[at].asked.append(Asked(node: chosen, at: now))
    pending[at].lastAsked = now
    asks += 1
    return true
  }

  /// Handles a page image and returns the completed read, or nil if the image is invalid or no longer needed.
  mutating func receiveImage(
    request: UInt64, from node: NodeID, lsn: LSN, image: [UInt8], pageSize: Int, now: Instant
  ) -> Completion? {
    measure(request, from: node, now: now)
    guard let at = position(request) else { return nil }
    // An invalid image is dropped, and the read is retried as if the response had been lost.
    guard image.count <= pageSize, lsn <= pending[at].readPoint else {
      pending[at].sawDamage = true
      return nil
    }
    let read = pending.remove(at: at)
    let askedAt: Instant = read.asked.first { $0.node == node }?.at ?? read.begun
    fetchTimes.note(now.nanoseconds(since: askedAt), from: node)
    return Completion(
      purpose: read.purpose, page: read.page, readPoint: read.readPoint, result: .success((lsn: lsn, image: image)))
  }

  /// Records the latency of a response, and remembers the other nodes that may still respond to the same read.
  private mutating func measure(_ request: UInt64, from node: NodeID, now: Instant) {
    guard let at = position(request) else {
      guard let i = overtaken.firstIndex(where: { $0.request == request && $0.asked.node == node }) else { return }
      return latencies.record(now.nanoseconds(since: overtaken.remove(at: i).asked.at), of: node)
    }
    let isRepeated: Bool = pending[at].rounds > 0
    for asked in pending[at].asked {
      if asked.node == node {
        latencies.record(now.nanoseconds(since: asked.at), of: node, isRepeated: isRepeated)
      } else if !asked.hasAnswered, !isRepeated {
        if overtaken.count == Self.overtakenMax { overtaken.removeFirst() }
        overtaken.append(Overtaken(request: request, asked: asked))
      }
    }
  }

  /// Handles a rejection: `.busy` resets the timeout, `.readPointTooOld` fails the read, and others cause a retry.
  mutating func receiveReject<G: ReadableGroup>(
    request: UInt64, from node: NodeID, reason: RejectReason, now: Instant, groups: [G], into sends: inout [Outgoing]
  ) -> Completion? {
    guard let at = position(request) else { return nil }
    if reason == .busy {
      pending[at].respondedAt = now
      return nil
    }
    guard let asked = pending[at].asked.firstIndex(where: { $0.node == node && !$0.hasAnswered }) else { return nil }
    pending[at].asked[asked].hasAnswered = true
    if reason == .readPointTooOld {
      let read = pending.remove(at: at)
      let error = VolumeError(.readPointTooOld, operation: "read", lsn: read.readPoint, page: read.page)
      return Completion(purpose: read.purpose, page: read.page, readPoint: read.readPoint, result: .failure(error))
    }
    if reason == .damaged { pending[at].sawDamage = true }
    if reason != .staleMembershipEpoch { latencies.noteRejection(by: node) }
    // After `.staleMembershipEpoch`, the same node may be asked again, with the new membership epoch.
    // Once the read is older than `hedgeAfter`, the retry is left to `tick`, so that repeated rejections do not cause a
    // busy loop.
    if reason == .staleMembershipEpoch { pending[at].asked.remove(at: asked) }
    if reason == .staleMembershipEpoch, now.nanoseconds(since: pending[at].begun) > hedgeAfter { return nil }
    _ = ask(at, now: now, groups: groups, into: &sends)
    return nil
  }

  /// Hedges the reads whose responses are late, and fails those that have timed out.
  mutating func tick<G: ReadableGroup>(
    now: Instant, groups: [G], into sends: inout [Outgoing], completions: inout [Completion]
  ) {
    var at = 0
    while at < pending.count {
      pending[at].isLate = now.nanoseconds(since: pending[at].respondedAt) >= timeout
      if pending[at].isLate, pending[at].purpose != .catalog {
        let read = pending.remove(at: at)
        let error = VolumeError(
          read.sawDamage ? .damaged : .unavailable, operation: "read", lsn: read.readPoint, page: read.page,
          group: read.group, detail: read.sawDamage ? Self.damageDetail : "",
          advice: read.sawDamage ? Self.damageAdvice : nil)
        completions.append(
          Completion(purpose: read.purpose, page: read.page, readPoint: read.readPoint, result: .failure(error)))
        continue
      }
      if now.nanoseconds(since: pending[at].lastAsked) >= hedgeAfter {
        for asked in pending[at].asked where !asked.hasAnswered {
          let waited = now.nanoseconds(since: asked.at)
          if waited > latency(of: asked.node) { latencies.record(waited, of: asked.node) }
        }
        if ask(at, now: now, groups: groups, into: &sends) {
          hedges += 1
        } else if now.nanoseconds(since: pending[at].lastAsked) >= pause(after: pending[at].rounds) {
          // Every eligible node has been tried, so start another round. Responses to earlier rounds are still accepted.
          pending[at].asked.removeAll(keepingCapacity: true)
          pending[at].rounds += 1
          _ = ask(at, now: now, groups: groups, into: &sends)
          pending[at].lastAsked = now
        }
      }
      at += 1
    }
  }

  /// Returns the delay before the next round.
  ///
  /// The delay starts at `hedgeAfter` and doubles up to an eighth of the timeout, so that a lost message can be sent
  /// again several times before the read fails.
  private func pause(after rounds: UInt64) -> UInt64 {
    max(hedgeAfter, min(hedgeAfter << min(rounds, 16), timeout / 8))
  }

  /// Fails all reads, except those with the purpose `.point` if `keepingPoints` is set.
  mutating func failAll(_ code: VolumeError.Code, keepingPoints: Bool = false) -> [Completion] {
    var ended = pending
    pending.removeAll()
    if keepingPoints {
      for read in ended {
        if case .point = read.purpose { pending.append(read) }
      }
      ended.removeAll { if case .point = $0.purpose { true } else { false } }
    }
    return ended.map {
      Completion(
        purpose: $0.purpose, page: $0.page, readPoint: $0.readPoint,
        result: .failure(VolumeError(code, operation: "read", lsn: $0.readPoint, page: $0.page)))
    }
  }
}
