import BorealisCore
import BorealisWire

// A full segment that was replaced during its absence may have the only intact version of a page, because a page copy
// skips the pages that its source cannot read. Such a *former member* ignores its removal until all full members report
// that they are whole, which is as safe as the loss of the message. Meanwhile it catches up through gossip, and the
// damaged members request pages from it. The group's quorums do not wait for any of this.

extension Segment {
  /// The full members of a configuration that has removed this segment.
  struct Successors: Sendable {
    /// The nanoseconds between two requests for their status.
    fileprivate static let requestInterval: UInt64 = 500_000_000

    fileprivate var whole: [NodeID] = []
    fileprivate var awaited: [NodeID] = []
    fileprivate var nextRequest: Instant = .zero

    init() {}
  }

  /// Whether the segment knows of a configuration that has removed it.
  func isFormerMember(_ node: NodeID) -> Bool {
    leftOutAt != nil || !successors.awaited.isEmpty || configuration.index(of: node) == nil
  }

  /// Whether a page copy would overwrite pages although only one full member is known to have newer ones.
  ///
  /// If that member failed during the copy, no consistent state of the group would remain. A member accepts that risk,
  /// because its group needs it for a quorum. A former member waits.
  var wouldRiskLastPages: Bool {
    guard kind == .full, !isHydrating, scl > .zero else { return false }
    return zip(peers, configuration.members).count { $1.kind == .full && $0.scl > scl } < 2
  }
}

extension StorageNode {
  /// Returns whether a segment ignores its removal, because a full member may still need one of its pages.
  mutating func waitsForSuccessors(_ i: Int, leftOutBy new: GroupConfiguration) -> Bool {
    let segment = state.segments[i]
    let missedEpochs = Int(new.epoch.value) - Int(segment.configuration.epoch.value) - 1
    let wasAbsent = missedEpochs > 0 || segment.configuration.index(of: id) == nil
    let hasSeenDamage = !segment.successors.awaited.isEmpty || segment.peers.contains { $0.isDamaged }
    // A log that is nearly full would stop the node's other segments.
    guard wasAbsent || hasSeenDamage, segment.kind == .full, !segment.isJoining(id),
      store.pages.pageCount(of: segment.group) > 0, store.log.fullness < configuration.limits.lostZoneLogFullness
    else { return false }
    let awaited = new.members.filter { $0.kind == .full && !segment.successors.whole.contains($0.node) }
    state.segments[i].successors.awaited = awaited.map(\.node)
    activity.needsTick = true
    return !awaited.isEmpty
  }

  /// Sends gossip to the successors that are not known to be whole, which they answer with their status.
  mutating func askSuccessors(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    let successors = state.segments[i].successors
    guard !successors.awaited.isEmpty, successors.nextRequest <= now else { return }
    state.segments[i].successors.nextRequest = now.advanced(byNanoseconds: Segment.Successors.requestInterval)
    let message = gossiper.gossipMessage(state.segments[i], state, store, reader.damages)
    for node in successors.awaited { state.send(message, to: .node(node), group: state.segments[i].group, into: &out) }
  }

  /// Records a status that a successor has sent to a former member, or a former member to a successor.
  mutating func noteSuccession(_ status: SegmentStatus, from source: NodeID, in theirs: GroupConfiguration) {
    guard let i = state.index(of: theirs.group) else { return }
    if theirs.index(of: id) == nil {
      state.segments[i].successors.whole.removeAll { $0 == source }
      if theirs.pending == nil, !status.isDamaged { state.segments[i].successors.whole.append(source) }
    }
    guard reader.damages.contains(theirs.group) else { return state.segments[i].formerMembers.removeAll() }
    guard state.segments[i].configuration.index(of: source) == nil, status.truncationEpoch == state.truncation.epoch
    else { return }
    if let k = state.segments[i].formerMembers.firstIndex(where: { $0.node == source }) {
      state.segments[i].formerMembers[k].scl = status.scl
    } else {
      state.segments[i].formerMembers.append(Segment.Peer(node: source, scl: status.scl))
    }
  }

  /// Returns the reply to a node's gossip.
  ///
  /// A former member is also told of damage that is only possible, because `DamageList` is empty after a restart.
  mutating func gossipReply(_ i: Int, to node: NodeID) -> Message {
    let message = gossiper.gossipMessage(state.segments[i], state, store, reader.damages)
    let mayLackPages = scrubber.isUnverified || state.segments[i].isHydrating
    guard mayLackPages, state.segments[i].configuration.index(of: node) == nil,
      case .gossip(var status, let list, let current, let retention) = message
    else { return message }
    status.isDamaged = true
    return .gossip(status, list, configuration: current, retention: retention)
  }
}
