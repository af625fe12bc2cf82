import BorealisCore
import BorealisWire

// Heartbeats and the tracking of idle protection groups (protocol §3).
//
// A group becomes active with a new record or a membership change. It becomes idle when every member has acknowledged
// its last record and has been sent a VDL and a PGMRPL that cover that record. A member that has stopped answering does
// not keep the group active. Ticks visit only active groups, and only those get heartbeats of their own.
//
// Each node also gets one heartbeat per *round*, a period of `roundIntervals` heartbeat intervals, regardless of its
// number of groups. That heartbeat carries the VDL and the PGMRPL for all of the node's segments. Its acknowledgement
// shows that the node is up, and its rejection shows that this writer is fenced.
extension VolumeWriter {
  /// The number of heartbeat intervals in a round.
  static var roundIntervals: UInt64 { 8 }
  /// The number of unanswered heartbeats after which a group may become idle without a member's acknowledgement.
  private static var unansweredMax: Int { 4 }

  /// The number of groups that are not idle.
  package var activeGroupCount: Int { activeGroups.count }

  /// The time until which the writer needs no tick, or nil if it needs one about every 5 ms.
  ///
  /// Every step of the writer can change the value.
  package var restsUntil: Instant? {
    guard !fenced else { return Instant(nanoseconds: .max) }
    guard loader.phase == .done, outstanding.isEmpty, !isBlocked, !pages.isReading, growth.phase == .idle,
      rotation.withheld.isEmpty, rewrites.isEmpty,
      !activeGroups.contains(where: { hasPendingWork($0) || hasUnsentPositions($0) })
    else { return nil }
    return repair.map { min(nextRound, $0.nextTick) } ?? nextRound
  }
  private func hasPendingWork(_ group: Int) -> Bool {
    !groups[group].open.isEmpty || !groups[group].batches.isEmpty || groups[group].membership.phase != .stable
  }
  /// Whether the VDL or the PGMRPL has passed records of the group since these LSNs were last sent to its members.
  private func hasUnsentPositions(_ group: Int) -> Bool {
    let last = groups[group].lastIssued
    return groups[group].sentVDL < min(vdl, last) || groups[group].sentReadPoint < min(minReadPoint, last)
  }

  /// Makes ticks visit a group until it is idle again.
  mutating func activate(_ group: Int) {
    guard !groups[group].isActive else { return }
    groups[group].isActive = true
    activeGroups.insertSorted(group)
  }
  /// Reactivates the groups that became idle while this node was unreachable.
  ///
  /// In each group, the node's count of unanswered heartbeats is set to 1. The group then stays active until the node
  /// answers or the count reaches `unansweredMax` again.
  mutating func activateGroups(missedBy node: NodeID) {
    for group in memberNodes.takeMissed(by: node) {
      guard let member = groups[group].configuration.index(of: node) else { continue }
      groups[group].members[member].unanswered = 1
      activate(group)
    }
  }

  /// Sends each member node its heartbeat if a round is due, and returns whether one was.
  mutating func beginRoundIfDue(now: Instant, into e: inout VolumeEffects) -> Bool {
    guard now >= nextRound else { return false }
    nextRound = now.advanced(byNanoseconds: configuration.heartbeatInterval * Self.roundIntervals)
    for (node, group) in memberNodes.nextHeartbeats() { send(heartbeatMessage(group), to: node, into: &e) }
    return true
  }
  private func heartbeatMessage(_ group: Int) -> [UInt8] {
    Message.advance(vdl: vdl, minReadPoint: minReadPoint).encoded(envelope(group))
  }

  /// Sends the VDL and the PGMRPL to the members of an active group.
  ///
  /// Nothing is sent within `heartbeatInterval` of `positionsSentAt`. After that, all members get both LSNs if
  /// `hasUnsentPositions` is true, or if the group has batches above the VDL. Otherwise, a member gets them once per
  /// round, and only while it has not acknowledged the group's last record or has an unanswered heartbeat.
  mutating func heartbeat(_ group: Int, isRound: Bool, now: Instant, into e: inout VolumeEffects) {
    guard now.nanoseconds(since: groups[group].positionsSentAt) >= configuration.heartbeatInterval else { return }
    // Heartbeats continue while batches are outstanding, because a member that has restarted does not know where to
    // send its acknowledgements until the writer contacts it.
    let isForAll = hasUnsentPositions(group) || !groups[group].batches.isEmpty
    guard isForAll || isRound else { return }
    let bytes = heartbeatMessage(group)
    if isForAll { notePositionsSent(group, now: now) }
    for member in groups[group].members.indices where isForAll || !hasConfirmed(member, of: group) {
      groups[group].members[member].unanswered += 1
      send(bytes, to: groups[group].configuration.members[member].node, into: &e)
    }
  }
  private func hasConfirmed(_ member: Int, of group: Int) -> Bool {
    groups[group].members[member].unanswered == 0 && groups[group].scls[member] >= groups[group].lastIssued
  }

  /// Removes the groups that have become idle from the active ones.
  mutating func deactivateIdleGroups() {
    var kept = 0
    for at in activeGroups.indices {
      let group = activeGroups[at]
      guard isIdle(group) else {
        activeGroups[kept] = group
        kept += 1
        continue
      }
      groups[group].isActive = false
      for member in groups[group].members.indices where !hasConfirmed(member, of: group) {
        memberNodes.noteMissed(group, by: groups[group].configuration.members[member].node)
      }
    }
    activeGroups.removeLast(activeGroups.count - kept)
  }
  private func isIdle(_ group: Int) -> Bool {
    guard !hasPendingWork(group), groups[group].sentReadPoint >= groups[group].lastIssued else { return false }
    return groups[group].members.indices.allSatisfy {
      hasConfirmed($0, of: group) || groups[group].members[$0].unanswered >= Self.unansweredMax
    }
  }
}
