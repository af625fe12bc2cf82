import BorealisCore
import BorealisWire

/// Lets the zones take turns in receiving a small batch late, together with the next batch (protocol §3).
///
/// A small batch costs a storage machine a wake-up, a flush and an acknowledgement, whatever its size. If the other
/// zones form a write quorum, the writer *withholds* the batch from one zone until it sends the next batch. With three
/// zones, each machine then flushes twice for every three batches. For the protocol, a withheld message is the same as
/// one that the network has delayed, so only the latency of commits depends on the decisions of this type.
struct ZoneRotation: Sendable {
  /// A batch that has not been sent to one member yet.
  struct Withheld: Sendable {
    var group: Int
    var node: NodeID
    var bytes: [UInt8]
    var last: LSN
  }
  /// The time for which a withheld batch waits for the next one, in nanoseconds; less frequent ones are not withheld.
  ///
  /// It is shorter than a node's `pullDelay`, after which the node would fetch the records from a peer.
  private static let delayMax: UInt64 = 10_000_000
  /// The cap on a latency sample, in nanoseconds, so that one stall does not distort a mean for long.
  private static let sampleMax: UInt64 = 10_000_000
  /// The `credit` that a late quorum costs if a zone was left out, and the credit that it earns otherwise.
  private static let (penalty, refund) = (256, 1024)
  private static let creditMax = 2048

  private(set) var withheld: [Withheld] = []
  /// The time at which the current turn began; the batches of all groups that are sent at that time share it.
  private(set) var turnStart = Instant.zero
  /// The zone whose turn it is.
  private var zone: ZoneID?
  /// Whether the current turn has followed the previous one within `delayMax`.
  private var isFrequent = false
  /// The decaying mean of the time from sending a batch to its write quorum, in nanoseconds.
  private var quorumTime: UInt64 = 0
  /// Batches are withheld only while this is positive, which protects the tail latency of commits.
  ///
  /// A withheld batch has to wait for a stalled machine that the third one would have replaced. Each quorum earns 1, so
  /// that about one batch in `penalty` may be late for that reason. Quorums that are late although all zones had the
  /// batch earn more, because they show that the third zone does not prevent the delays.
  private var credit = 2 * ZoneRotation.penalty

  /// Adds a latency sample to a decaying mean, which is 0 before the first sample.
  static func smooth(_ mean: inout UInt64, with nanoseconds: UInt64) {
    let sample = min(nanoseconds, sampleMax)
    mean = mean == 0 ? sample : mean - mean / 64 + sample / 64
  }

  /// Passes the turn to the next zone of `members`.
  mutating func beginTurn(among members: [SegmentMember], now: Instant) {
    let (zones, previous) = (members.lazy.map { $0.zone.value }, zone?.value ?? .max)
    zone = (zones.filter { $0 > previous }.min() ?? zones.min()).map { ZoneID($0) }
    isFrequent = now.nanoseconds(since: turnStart) < Self.delayMax
    turnStart = now
  }

  /// Returns the zone from which the group's next batch is withheld, or nil if all members must get it now.
  ///
  /// The members of the other zones that have caught up with their batches must form a write quorum, and no
  /// write quorum may be faster than they are by more than a fifth.
  func omittedZone(of group: WriterGroup, bytes: Int, bytesMax: Int) -> ZoneID? {
    guard isFrequent, credit > 0, bytes <= bytesMax, group.membership.phase == .stable else { return nil }
    var (ready, faster, slowest) = (MemberSet(), MemberSet(), UInt64(0))
    for i in group.members.indices where group.configuration.members[i].zone != zone && group.isCaughtUp(member: i) {
      ready.insert(MemberSet(member: i))
      slowest = max(slowest, group.members[i].meanLatency)
    }
    for i in group.members.indices where group.members[i].meanLatency < slowest - slowest / 5 {
      faster.insert(MemberSet(member: i))
    }
    return group.quorum.isWriteQuorum(ready) && !group.quorum.isWriteQuorum(faster) ? zone : nil
  }

  mutating func withhold(_ message: Withheld) { withheld.append(message) }
  mutating func noteReleased() { withheld.removeAll(keepingCapacity: true) }

  /// Whether the withheld batches must be sent, because no batch has followed them or their quorum is overdue.
  func isReleaseDue(_ groups: [WriterGroup], now: Instant) -> Bool {
    let age = now.nanoseconds(since: turnStart)
    return withheld.contains { age >= Self.delayMax || (age >= 2 * quorumTime && groups[$0.group].pgcl < $0.last) }
  }

  /// Records how long a batch took to reach its write quorum, which is late after three times the mean.
  mutating func noteQuorum(nanoseconds: UInt64, wasWithheld: Bool) {
    let isLate = quorumTime > 0 && nanoseconds > 3 * quorumTime
    credit = min(credit + (!isLate ? 1 : wasWithheld ? -Self.penalty : Self.refund), Self.creditMax)
    Self.smooth(&quorumTime, with: nanoseconds)
  }
}

extension WriterGroup {
  /// Whether the member has acknowledged the last batch that was not withheld from it.
  fileprivate func isCaughtUp(member: Int) -> Bool {
    members[member].lastSent > .zero && scls[member] >= members[member].lastSent
  }
}

extension VolumeWriter {
  /// Sends the withheld batches, and then the group's newest batch to the members that must get it now.
  mutating func sendInRotation(_ bytes: [UInt8], of group: Int, now: Instant, into e: inout VolumeEffects) {
    let (members, last) = (groups[group].configuration.members, groups[group].lastSent)
    if now != rotation.turnStart || rotation.withheld.contains(where: { $0.group == group }) {
      releaseWithheld(now: now, into: &e)
      rotation.beginTurn(among: members, now: now)
    }
    let omitted = rotation.omittedZone(
      of: groups[group], bytes: bytes.count, bytesMax: configuration.limits.withheldBatchBytes)
    groups[group].wasWithheld = omitted != nil
    for i in members.indices {
      if members[i].zone == omitted {
        rotation.withhold(ZoneRotation.Withheld(group: group, node: members[i].node, bytes: bytes, last: last))
        if configuration.plantedBug == .countWithheldBatch { _ = groups[group].acknowledge(member: i, scl: last) }
      } else {
        groups[group].members[i].lastSent = last
        send(bytes, to: members[i].node, into: &e)
      }
    }
  }

  /// Sends the withheld batches to those of their nodes that are still members.
  mutating func releaseWithheld(now: Instant, into e: inout VolumeEffects) {
    for message in rotation.withheld {
      guard let i = groups[message.group].configuration.index(of: message.node) else { continue }
      // The writer's own delay is not part of the member's latency.
      if groups[message.group].members[i].timed?.last == message.last {
        groups[message.group].members[i].timed = (message.last, now)
      }
      send(message.bytes, to: message.node, into: &e)
    }
    rotation.noteReleased()
  }
}
