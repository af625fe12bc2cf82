import BorealisCore
import BorealisWire

/// The state machine that creates a volume by storing the configurations of its initial groups on their members.
///
/// Group 0 is configured last, because its `geometry` holds the number of groups, and a recovery that finds group 0
/// must be able to find that many groups. After a crash, another attempt with the same groups and a higher epoch
/// resumes the creation.
///
/// Each node is first asked for its inventory. If that lists a group beyond the initial ones, or a later membership
/// epoch than the initial one, the volume is already in use. The creation then fails, because continuing with its
/// higher volume epoch would overwrite the existing configurations.
package struct VolumeCreation: ~Copyable, Sendable {
  /// The phases of a creation.
  package enum Phase: String, Sendable, Hashable {
    /// Configuring all groups but the first.
    case configuringGroups
    /// Configuring group 0, with the geometry.
    case configuringFirst
    /// The volume may be written to: `outcome` is set.
    case opened
    /// Another attempt or writer has fenced this attempt, or the nodes hold another configuration: `failure` is set.
    case failed
  }

  private let volume: VolumeID
  private let epoch: VolumeEpoch
  private let opening: OpeningID
  private let instance: PeerID
  private var groups: [GroupConfiguration]
  /// Members of each group that hold its configuration durably.
  private var configured: [MemberSet]
  /// The nodes that have reported an inventory without a conflicting configuration.
  private var inventoried: [NodeID] = []
  private var nextResend: Instant

  /// The current phase.
  package private(set) var phase: Phase
  /// The initial state of the writer, once the volume has been created.
  package private(set) var outcome: OpenedVolume?
  /// The error, if the creation has failed.
  package private(set) var failure: VolumeError?
  /// The volume epoch that fenced this attempt, if any; a retry needs a higher one.
  package private(set) var refusedFor: VolumeEpoch?

  /// Prepares the creation of a volume with one or more `groups`, which are numbered consecutively from 0.
  ///
  /// - Parameters:
  ///   - epoch: The volume epoch that the metadata store issued for this attempt.
  ///   - opening: A random ID that is unique to this attempt, by which nodes distinguish attempts with the same epoch.
  package init(
    volume: VolumeID, epoch: VolumeEpoch, instance: PeerID, groups: [GroupConfiguration],
    opening: OpeningID = .none, now: Instant
  ) {
    precondition(!groups.isEmpty)
    self.volume = volume
    self.epoch = epoch
    self.opening = opening
    self.instance = instance
    self.groups = groups
    for id in groups.indices {
      precondition(groups[id].group.value == UInt32(id))
      self.groups[id].proposedBy = epoch
      self.groups[id].geometry = id == 0 ? UInt32(groups.count) : 0
    }
    configured = [MemberSet](repeating: [], count: groups.count)
    phase = groups.count > 1 ? .configuringGroups : .configuringFirst
    nextResend = now.advanced(byNanoseconds: VolumeRecovery.resendInterval)
  }

  /// The nodes that reject requests because their disks are full or have failed.
  package private(set) var refusals = DiskRefusals()

  /// Sends the first requests.
  package mutating func start(now: Instant, into out: inout [Outgoing]) {
    nextResend = now.advanced(byNanoseconds: VolumeRecovery.resendInterval)
    ask(into: &out)
  }

  /// Handles a message, and ignores it if it is malformed or belongs to another volume.
  package mutating func receive(_ bytes: [UInt8], now: Instant, into out: inout [Outgoing]) {
    guard phase != .failed, phase != .opened else { return }
    let decoded: (header: MessageHeader, message: Message)
    do throws(DecodeError) { decoded = try Message.decode(bytes) } catch { return }
    guard decoded.header.volume == volume, let node = decoded.header.sender.node else { return }
    let named = decoded.header.volumeEpoch
    guard named < epoch || named == epoch && decoded.header.opening == opening else {
      refusedFor = named
      return fail(.fenced, VolumeRecovery.refusal(named, of: epoch))
    }
    if case .inventory(let held) = decoded.message {
      for configuration in held {
        let id = Int(configuration.group.value)
        guard id >= groups.count || configuration.epoch > groups[id].epoch else { continue }
        return fail(.conflict, "\(configuration.group) already exists, with membership epoch \(configuration.epoch)")
      }
      guard !inventoried.contains(node) else { return }
      inventoried.append(node)
      ask(only: node, into: &out)
      return
    }
    if case .reject(_, let reason, _) = decoded.message { refusals.note(reason, of: node) }
    guard case .configured(let configuration) = decoded.message else { return }
    refusals.clear(node)
    let id = Int(configuration.group.value)
    guard id < groups.count else { return }
    if configuration.supersedes(groups[id]) {
      return fail(.conflict, "\(configuration.group) already exists, with membership epoch \(configuration.epoch)")
    }
    guard configuration.isSameProposal(as: groups[id]), let index = groups[id].index(of: node) else { return }
    configured[id].insert(MemberSet(member: index))
    advance(into: &out)
  }

  /// Resends unanswered requests; call it about every 5 ms.
  package mutating func tick(now: Instant, into out: inout [Outgoing]) {
    guard phase != .failed, phase != .opened, now >= nextResend else { return }
    nextResend = now.advanced(byNanoseconds: VolumeRecovery.resendInterval)
    ask(into: &out)
  }

  /// A description for operators of the group and the nodes for which the creation is waiting.
  package var progress: String {
    switch phase {
    case .opened: return "open"
    case .failed: return failure?.description ?? "failed"
    case .configuringGroups, .configuringFirst:
      guard let id = wanted.first(where: { !groups[$0].isWriteQuorum(configured[$0]) }) else { return "configuring" }
      var missing: [String] = []
      for (i, member) in groups[id].members.enumerated() where !configured[id].contains(MemberSet(member: i)) {
        missing.append(member.node.description)
      }
      return "creating: pg\(id) needs a write quorum (\(groups[id].rule)); it has \(configured[id]) and is missing "
        + missing.joined(separator: ", ")
    }
  }

  private var wanted: Range<Int> { phase == .configuringFirst ? 0..<1 : 1..<groups.count }

  private mutating func advance(into out: inout [Outgoing]) {
    for id in wanted where !groups[id].isWriteQuorum(configured[id]) { return }
    if phase == .configuringGroups {
      phase = .configuringFirst
      ask(into: &out)
      return
    }
    phase = .opened
    outcome = OpenedVolume(
      volume: volume, epoch: epoch, vdl: .zero, nextLSN: LSN(1), lastRecord: .zero,
      groups: groups.map { OpenedGroup(configuration: $0, tail: .zero, scls: []) }, truncation: TruncationList(),
      retention: Retention(), isNew: true, opening: opening)
  }

  private func ask(only node: NodeID? = nil, into out: inout [Outgoing]) {
    var requested: [NodeID] = []
    for id in wanted {
      let header = MessageHeader(
        volume: volume, sender: instance, volumeEpoch: epoch, group: groups[id].group,
        membershipEpoch: groups[id].epoch, opening: opening)
      let bytes = Message.configure(groups[id]).encoded(header)
      for (i, member) in groups[id].members.enumerated() where !configured[id].contains(MemberSet(member: i)) {
        if let node, member.node != node { continue }
        if inventoried.contains(member.node) {
          out.append(Outgoing(to: .node(member.node), bytes: bytes))
        } else if !requested.contains(member.node) {
          requested.append(member.node)
          out.append(Outgoing(to: .node(member.node), bytes: Message.inventoryRequest.encoded(header)))
        }
      }
    }
  }

  private mutating func fail(_ code: VolumeError.Code, _ detail: String) {
    phase = .failed
    failure = VolumeError(code, operation: "create", detail: detail)
  }
}
