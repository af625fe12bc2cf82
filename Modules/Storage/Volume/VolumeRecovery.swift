import BorealisCore
import BorealisWire

/// The state machine that opens an existing volume for writing.
///
/// It fences the previous writer, finds the end of the log, copies the log up to there to write quorums, and voids the
/// rest. The numbers below are the steps of protocol §6, and VDL' is the recovered VDL. The driver performs step 1,
/// which obtains the volume epoch from the metadata store.
///
///     phase        sends                        ends when
///     learning     inventoryRequest             a configuration of every group is known (group 0 stores how many; R8)
///     preparing    prepare              (2)     read quorums have promised the epoch; then steps 3-5, `RecoveredChain`
///     repairing    catchUp              (6)     write quorums have SCL >= tail(g, VDL')
///     truncating   truncate, configure  (7)     write quorums hold the truncation list and the configuration
///     opened | failed
///
/// - R1: A response counts only if its node had already promised this epoch. Otherwise a commit that was acknowledged
///   between the response and the fencing would be voided.
/// - R2: A late response can change VDL' in the phase `repairing`. VDL' is fixed once this epoch's truncation list has
///   been sent, because one epoch must never have two different lists.
/// - R3: The new list is not sent until step 6 is complete for every group. The log up to the lower end of any
///   truncation range is therefore on write quorums.
/// - R4: Recovery decides each configuration again, by storing it on a write quorum with this epoch as its ballot
///   (`proposedBy`). Finding a configuration on a write quorum does not prove that it was decided. A previous recovery
///   may have missed it while few members had it, and continued without it. Gossip may have spread it to a write quorum
///   only afterwards.
/// - R5: Nothing is inferred from a missing response. Without a read quorum, recovery waits and reports the missing
///   nodes.
/// - R6: If the phase `repairing` makes no progress, recovery restarts at step 2, because a node that has become
///   unreachable may be the only one with the end of the log. The restart may find a shorter log. That is safe, because
///   a record that a whole read quorum lacks was never acknowledged.
/// - R7: Copies are abandoned only if an operator has declared their disks permanently lost and all other nodes have
///   responded; see `VolumeRecovery+Rebuild`.
/// - R8: Group 0 is proposed after all other groups are decided under the same ballot, as when a volume is created or a
///   group is added. Every group within the number that group 0 stores therefore has a decided configuration with at
///   least the ballot of group 0. A configuration with a lower ballot is ignored even if a read quorum of its own
///   members holds it, because it may be left over from a writer that crashed before it had finished adding the group.
///
/// Every request is idempotent and is resent until it is answered. A node that has lost its disk must not return with
/// the same ID, because it would count toward a read quorum without the records that it had acknowledged. Recovery
/// relies on this rule: it assumes that a member that reports no segment has never had one, and gives it an empty
/// segment.
package struct VolumeRecovery: ~Copyable, Sendable {
  /// The phases of a recovery.
  package enum Phase: String, Sendable, Hashable {
    /// Discovering the groups and their members.
    case learning
    /// Fencing the old writer.
    case preparing
    /// Bringing a write quorum of each group to the recovered VDL.
    case repairing
    /// Making everything above the recovered VDL void.
    case truncating
    /// The volume may be written to: `outcome` is set.
    case opened
    /// Another attempt holds this epoch or a newer one, or a declaration was wrong: `failure` is set.
    case failed
  }

  /// The interval at which unanswered requests are resent, in nanoseconds.
  static let resendInterval: UInt64 = 50_000_000
  /// The number of ticks for which the phase `preparing` waits for the remaining members, once a read quorum of every
  /// group has responded.
  static let graceTicks = 4
  /// The number of ticks without progress in the phase `repairing` after which recovery restarts at step 2 (R6).
  static let stallTicks = 400

  let volume: VolumeID
  let epoch: VolumeEpoch
  let opening: OpeningID
  let instance: PeerID
  let allocationLimit: UInt64
  /// The nodes that were declared lost, which are removed only if recovery cannot complete otherwise.
  let rebuild: Rebuild?
  var rebuilding: RebuildState = RebuildState()
  /// The nodes that were passed to `init`.
  let listedNodes: [NodeID]
  /// The nodes to ask for their inventory: those passed to `init` and the members of all known configurations.
  var nodes: [NodeID]
  /// The nodes whose inventory has been received.
  var inventoried: [NodeID] = []
  /// The state of each group, indexed by group ID.
  var groups: [RecoveryGroup] = []
  /// The number of groups according to the configuration of group 0.
  var geometry = 0
  /// The number of groups below `geometry` that meet the current phase's condition.
  var readyCount = 0
  /// The truncation list to write, which is set when the phase `repairing` ends.
  var list = TruncationList()
  /// The truncation list with the highest epoch among the responses.
  var found = TruncationList()
  var chain: RecoveredChain?
  /// Ticks since read quorums were complete.
  var ticksReady = 0
  /// Ticks in the phase `repairing` without any progress, or since the phase `preparing` began.
  var ticksStalled = 0
  /// The diagnosis from just before recovery last discarded its responses (R6).
  var lastStall: (state: String, advice: String?)?
  /// Whether the configuration of group 0 may be sent (R8).
  var isFirstProposed = false
  var nextResend: Instant
  var obstacle: RecoveredChain.Obstacle?
  /// The nodes that reject requests because their disks are full or have failed.
  package private(set) var refusals = DiskRefusals()
  /// The highest volume epoch in any response, and its `opening`; only the planted bug `sampleBeforeFencing` uses them.
  var highestEpochSeen = VolumeEpoch.zero
  var openingSeen = OpeningID.none
  /// Whether the planted bug `sampleBeforeFencing` has collected its responses and started fencing.
  var isFencingSampled = false
  package var plantedBug: PlantedBug?
  /// Whether to void another LAL of LSNs for each of up to three epochs between that of `found` and this epoch.
  ///
  /// Every successful recovery stores a truncation list, so an epoch in between normally belongs to a failed recovery,
  /// which issued no LSNs. If a node's disk was restored from an old copy, however, the epoch may have had a writer
  /// whose truncation list this recovery has not found. That writer's LSNs must not be reused.
  package var voidsUnknownWriters = false

  /// The current phase.
  package internal(set) var phase: Phase = .learning
  /// The initial state of the writer, once recovery is complete.
  package internal(set) var outcome: OpenedVolume?
  /// The error, if another attempt holds this epoch or a newer one, or if a node that was declared lost has responded.
  package internal(set) var failure: VolumeError?
  /// The volume epoch that fenced this attempt, if any; a retry needs a higher one.
  package internal(set) var refusedFor: VolumeEpoch?

  /// Prepares a recovery of `volume`.
  ///
  /// - Parameters:
  ///   - epoch: The volume epoch that the metadata store issued for this attempt.
  ///   - opening: A random ID that no other attempt uses, including a restart of this one. If the metadata store issues
  ///     an epoch twice, this ID ensures that only one of the attempts can succeed.
  ///   - instance: The peer to which nodes send their responses.
  ///   - nodes: All storage nodes that may hold segments.
  ///   - allocationLimit: The number of LSNs to void, which must be at least the LAL of every earlier writer. Only a
  ///     secondary Region may pass less, because it stores the primary's records, so a reused LSN always has the same
  ///     contents.
  ///   - rebuild: The permanently lost nodes, which are removed if no write quorum is possible otherwise.
  package init(
    volume: VolumeID, epoch: VolumeEpoch, instance: PeerID, nodes: [NodeID], allocationLimit: UInt64,
    rebuild: Rebuild? = nil, opening: OpeningID = .none, now: Instant
  ) {
    self.volume = volume
    self.epoch = epoch
    self.opening = opening
    self.instance = instance
    self.allocationLimit = allocationLimit
    self.rebuild = rebuild
    self.nodes = nodes.sorted()
    listedNodes = nodes
    nextResend = now.advanced(byNanoseconds: VolumeRecovery.resendInterval)
  }

  /// Starts recovery by requesting the inventory of every node.
  package mutating func start(now: Instant, into out: inout [Outgoing]) {
    for node in nodes { send(.inventoryRequest, to: node, into: &out) }
    nextResend = now.advanced(byNanoseconds: VolumeRecovery.resendInterval)
  }

  /// Handles a message, and ignores it if it is malformed or belongs to another volume.
  package mutating func receive(_ bytes: [UInt8], now: Instant, into out: inout [Outgoing]) {
    guard phase != .failed, phase != .opened else { return }
    let decoded: (header: MessageHeader, message: Message)
    do throws(DecodeError) { decoded = try Message.decode(bytes) } catch { return }
    let header = decoded.header
    guard header.volume == volume, let node = header.sender.node, !isExcluded(node) else { return }
    guard !isLost(node) else {
      phase = .failed
      failure = .stillRunning(node)
      return
    }
    guard header.volumeEpoch < epoch || header.volumeEpoch == epoch && header.opening == opening else {
      return fail(by: header.volumeEpoch)
    }
    if header.volumeEpoch > highestEpochSeen {
      (highestEpochSeen, openingSeen) = (header.volumeEpoch, header.opening)
    }
    switch decoded.message {
    case .inventory(let configurations):
      if !inventoried.contains(node) { inventoried.append(node) }
      for configuration in configurations {
        learn(configuration, into: &out)
        let id = Int(configuration.group.value)
        guard id < groups.count, !groups[id].holders.contains(node) else { continue }
        groups[id].holders.append(node)
        if isDeclaring, phase != .truncating, groups[id].configuration?.index(of: node) == nil {
          send(.prepare, to: node, group: id, into: &out)
        }
      }
    case .prepared(let status, let list, let retention, let configuration, let links):
      guard configuration.group == header.group else { return }
      learn(configuration, into: &out)
      let answer = RecoveryAnswer(
        node: node, status: status, truncation: list, retention: retention, configuration: configuration, links: links)
      prepared(answer, group: header.group, by: header.volumeEpoch, into: &out)
    case .status(let status):
      receiveStatus(status, from: node, header: header, into: &out)
      confirm(status, from: node, header: header)
    case .truncated(let status):
      refusals.clear(node)
      receiveStatus(status, from: node, header: header, into: &out)
      truncated(status, by: node, header: header)
    case .configured(let configuration):
      guard configuration.group == header.group else { return }
      refusals.clear(node)
      learn(configuration, into: &out)
      configured(configuration, by: node)
    case .reject(_, let reason, let configuration):
      if let configuration { learn(configuration, into: &out) }
      if reason == .noSuchSegment { lacksSegment(node, group: header.group) }
      refusals.note(reason, of: node)
    case .append, .appendAck, .advance, .readPage, .pageImage, .prepare, .truncate, .catchUp, .statusRequest,
      .inventoryRequest, .configure, .retain, .retained, .gossip, .pull, .records, .pullBaseline, .baseline, .fetchPage,
      .attach, .attached, .stream, .vdlAdvanced, .readPoint, .detached, .configurations, .readPages, .pageRun:
      return
    }
    if phase != .failed { advance(into: &out) }
  }

  /// Resends unanswered requests; call it about every 5 ms.
  package mutating func tick(now: Instant, into out: inout [Outgoing]) {
    switch phase {
    case .learning, .truncating: break
    case .repairing:
      ticksStalled += 1
      if ticksStalled >= VolumeRecovery.stallTicks { sampleAgain(into: &out) }
    case .preparing:
      ticksStalled += 1
      if isEveryGroupReady { ticksReady += 1 }
    case .opened, .failed: return
    }
    advance(into: &out)
    guard phase != .opened, now >= nextResend else { return }
    nextResend = now.advanced(byNanoseconds: VolumeRecovery.resendInterval)
    rebuilding.isBlocked = false
    resend(into: &out)
  }

  /// Returns a description of each violated invariant, or an empty array if all hold.
  package func checkInvariants() -> [String] {
    var broken: [String] = []
    let ready = groups.prefix(geometry).count { $0.isReady }
    if ready != readyCount { broken.append("recovery: \(readyCount) groups counted ready, \(ready) are") }
    if let chain {
      if chain.vdl > chain.vcl { broken.append("I2: recovered VDL \(chain.vdl) above VCL \(chain.vcl)") }
      for (group, tail) in chain.tails.enumerated() where tail > chain.vdl {
        broken.append("recovery: tail \(tail) of pg\(group) above VDL \(chain.vdl)")
      }
    }
    if let outcome, plantedBug == nil {
      let issued = outcome.truncation.ranges.last?.through ?? .zero
      if outcome.nextLSN <= issued { broken.append("I16: next LSN \(outcome.nextLSN) not above \(issued)") }
    }
    return broken
  }

  // MARK: Helpers

  var isEveryGroupReady: Bool { geometry > 0 && readyCount == geometry }

  mutating func fail(by newer: VolumeEpoch) {
    phase = .failed
    refusedFor = newer
    failure = VolumeError(.fenced, operation: "open", detail: VolumeRecovery.refusal(newer, of: epoch))
  }
  /// Returns the error detail for an attempt at `epoch` that was fenced by `newer`.
  static func refusal(_ newer: VolumeEpoch, of epoch: VolumeEpoch) -> String {
    newer > epoch
      ? "volume epoch \(newer) is newer than \(epoch)" : "volume epoch \(epoch) was granted to another recovery attempt"
  }

  func send(
    _ message: Message, to node: NodeID, group: Int = 0, epoch other: VolumeEpoch? = nil, into out: inout [Outgoing]
  ) {
    guard !isExcluded(node) else { return }
    let membership = group < groups.count ? groups[group].configuration?.epoch ?? .zero : .zero
    let header = MessageHeader(
      volume: volume, sender: instance, volumeEpoch: other ?? epoch, group: ProtectionGroupID(UInt32(group)),
      membershipEpoch: membership, opening: other == nil ? opening : openingSeen)
    out.append(Outgoing(to: .node(node), bytes: message.encoded(header)))
  }
}
