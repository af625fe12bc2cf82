import BorealisCore
import BorealisWire

// Heartbeats, and the silence of idle protection groups (protocol §3).
//
// A group is active from its first new record or change of members until every member has acknowledged its last record
// and was told that VDL and PGMRPL have passed it. Only active groups are visited and get heartbeats. Each node also
// gets one heartbeat per round, whatever the number of its groups. That one carries VDL and PGMRPL for all of its
// segments, its acknowledgement shows that the node is up, and its refusal shows that this writer is fenced.
extension VolumeWriter {
  /// The number of heartbeat intervals in a round.
  static var roundIntervals: UInt64 { 8 }
  /// The unanswered heartbeats after which a group becomes idle without a member, until that node is reachable again.
  private static var unansweredMax: Int { 4 }

  /// The number of groups that are not idle.
  package var activeGroupCount: Int { activeGroups.count }

  /// The time until which the writer needs no tick, or nil if it needs one about every 5 ms.
  ///
  /// Every step of the writer can change the value.
  package var restsUntil: Instant? {
    guard !fenced else { return Instant(nanoseconds: .max) }
    guard loader.phase == .done, outstanding.isEmpty, !isBlocked, !pages.isReading, growth.phase == .idle,
      !activeGroups.contains(where: { isInFlux($0) || hasNews($0) })
    else { return nil }
    return repair.map { min(nextRound, $0.nextTick) } ?? nextRound
  }
  private func isInFlux(_ group: Int) -> Bool {
    !groups[group].open.isEmpty || !groups[group].batches.isEmpty || groups[group].membership.phase != .stable
  }
  /// Whether VDL or PGMRPL has moved over records of the group since its members were last told.
  private func hasNews(_ group: Int) -> Bool {
    let last = groups[group].lastIssued
    return groups[group].toldVDL < min(vdl, last) || groups[group].toldReadPoint < min(minReadPoint, last)
  }

  /// Makes ticks visit a group until it is idle again.
  mutating func activate(_ group: Int) {
    guard !groups[group].isActive else { return }
    groups[group].isActive = true
    activeGroups.insertSorted(group)
  }
  /// Activates the groups that became idle while a node, which has just responded, did not.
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

  /// Tells the members of an active group VDL and PGMRPL: all of them when there is news, and once per round those
  /// that have not confirmed the group's last record.
  mutating func heartbeat(_ group: Int, isRound: Bool, now: Instant, into e: inout VolumeEffects) {
    guard now.nanoseconds(since: groups[group].lastToldAt) >= configuration.heartbeatInterval else { return }
    // While commits wait for a quorum, a member that restarts must soon learn which writer to acknowledge.
    let isForAll = hasNews(group) || !groups[group].batches.isEmpty
    guard isForAll || isRound else { return }
    let bytes = heartbeatMessage(group)
    if isForAll { noteTold(group, now: now) }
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
    guard !isInFlux(group), groups[group].toldReadPoint >= groups[group].lastIssued else { return false }
    return groups[group].members.indices.allSatisfy {
      hasConfirmed($0, of: group) || groups[group].members[$0].unanswered >= Self.unansweredMax
    }
  }
}
