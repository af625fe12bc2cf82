import BorealisCore
import BorealisReplicationPolicy
import BorealisWire
import Testing

@testable import BorealisVolume

/// A group in some state of a membership change, with spare nodes, whose last acknowledged record has the LSN 6.
private struct DamagedGroup {
  enum State: CaseIterable, Sendable {
    case stable, replacing, replaced, promoting, reduced, reducedWithoutLog, returning, returned
  }

  let cluster: SmallCluster
  let policy: any ReplicationPolicy
  let topology: [NodePlacement]
  let configuration: GroupConfiguration
  /// The nodes with a copy, which include the former members.
  private(set) var holders: [Int] = []
  /// The declaration that recovery has asked to record.
  private(set) var recorded: [NodeID] = []

  /// Returns nil if the policy has no such state.
  init?(_ policy: any ReplicationPolicy, _ state: State, spares: Int, groups: Int = 1) throws {
    self.policy = policy
    cluster = try SmallCluster(policy: policy, groups: groups)
    topology = (0..<policy.copies + spares).map {
      NodePlacement(node: NodeID(UInt32($0)), zone: ZoneID(UInt8($0 % policy.zones)))
    }
    cluster.nodes += topology.dropFirst(policy.copies).map {
      RecoveryNode(id: $0.node, volume: SmallCluster.volume, groups: groups)
    }
    guard var found = try Self.configuration(state, of: policy, from: cluster.configuration) else { return nil }
    found.geometry = UInt32(groups)
    configuration = found
    for i in cluster.nodes.indices {
      if found.index(of: cluster.nodes[i].id) != nil { cluster.nodes[i].segments[0] = .init(configuration: found) }
      if cluster.nodes[i].segments[0] != nil { holders.append(i) }
    }
    if state == .promoting { cluster.nodes[3].isCopyingPages = true }
    if state == .reducedWithoutLog { for member in found.members { cluster.nodes[member.number].gcPoint = LSN(4) } }
  }

  private static func configuration(
    _ state: State, of policy: any ReplicationPolicy, from first: GroupConfiguration
  ) throws -> GroupConfiguration? {
    let (one, last) = (VolumeEpoch(1), ZoneID(UInt8(policy.zones - 1)))
    switch state {
    case .stable: return first
    case .replacing, .replaced:
      let spare = SegmentMember(node: NodeID(UInt32(policy.copies)), zone: ZoneID(0))
      let next = try policy.replacing(NodeID(0), with: spare, in: first, target: .zero, by: one)
      return state == .replacing ? next : next.handingOver(by: one)
    case .promoting:
      guard policy.kinds.contains(.tail) else { return nil }
      let full = SegmentMember(node: NodeID(3), zone: ZoneID(0))
      return try policy.replacing(NodeID(3), with: full, in: first, target: .zero, by: one)
    case .reduced, .reducedWithoutLog, .returning, .returned:
      guard let reduced = try? policy.givingUp(last, in: first, by: one) else { return nil }
      guard state == .returning || state == .returned else { return reduced }
      let next = try policy.returningZone(first.members.filter { $0.zone == last }, in: reduced, target: .zero, by: one)
      return state == .returning ? next : next.handingOver(by: one)
    }
  }

  /// Stops the nodes, and puts the records on as few of the others as their acknowledgement has needed.
  func lose(_ lost: [Int]) {
    var scls = cluster.nodes.indices.map { i in
      !holders.contains(i) ? 0 : configuration.index(of: cluster.nodes[i].id) == nil ? 2 : lost.contains(i) ? 6 : 4
    }
    for member in configuration.members(in: configuration.openingMembers).reversed() {
      if configuration.isCommitQuorum(configuration.set { scls[Int($0.value)] == 6 }) { break }
      scls[member.number] = 6
    }
    cluster.fill(scls, knownVDL: scls.map { min($0, 4) })
    for i in lost { cluster.nodes[i].isUp = false }
  }

  /// Whether the running nodes provably have every commit, which is decided by enumerating the write quorums.
  var hasProof: Bool {
    let running = configuration.set { cluster.nodes[Int($0.value)].isUp }
    let rules = [configuration.rule] + (configuration.isHandedOver ? [configuration.pending].compactMap { $0 } : [])
    for bits in 0...MemberSet.first(configuration.members.count).rawValue {
      let set = MemberSet(rawValue: bits)
      if set.isDisjoint(with: running), rules.contains(where: { $0.isWriteQuorum(set) }) { return false }
    }
    return holders.map { cluster.nodes[$0] }.contains { node in
      let own = node.segments[0]?.configuration.members.first { $0.node == node.id }
      let isTooOld = node.scl(0) < cluster.nodes[configuration.members[0].number].gcPoint
      let hasOlderLog = holders.contains { i in
        cluster.nodes[i].isUp && cluster.nodes[i].gcPoint == .zero && cluster.nodes[i].scl(0) >= LSN(4)
      }
      return node.isUp && own?.kind == .full && !node.isCopyingPages && (!isTooOld || hasOlderLog)
    }
  }

  func recovery(_ epoch: UInt32, declaring lost: [Int] = []) -> RecoveryWorld.RecoveryBox {
    cluster.network.removeAll()
    let rebuild = VolumeRecovery.Rebuild(
      declaring: lost.map { NodeID(UInt32($0)) }, excluded: recorded, policy: policy, topology: topology)
    return cluster.recovery(epoch, rebuild: rebuild)
  }

  /// Runs a recovery for some messages, or until it opens, fails or refuses; it records the declaration if asked.
  mutating func run(_ box: RecoveryWorld.RecoveryBox, messages: Int = 20_000) {
    for _ in 0..<messages where box.phase != .opened && box.phase != .failed {
      if box.machine.awaitsRecording {
        recorded = DeclaredLosses.excluded(metadata: recorded, journals: [box.machine.nodesToRecord])
        box.machine.declarationWasRecorded(into: &cluster.network)
      }
      if cluster.network.isEmpty, box.machine.refusal != nil, box.machine.undeclaredNodes.isEmpty { return }
      // A promoted segment gets its pages once recovery has found a source.
      if box.machine.rebuilding.stage != .verifying {
        for i in cluster.nodes.indices { cluster.nodes[i].isCopyingPages = false }
      }
      cluster.run(box, messages: 1)
    }
  }

  var storedConfigurations: [[GroupConfiguration?]] { cluster.nodes.map { $0.segments.map { $0?.configuration } } }
}

extension SegmentMember {
  fileprivate var number: Int { Int(node.value) }
}

/// Searches all losses, and all interruptions of a rebuild.
struct RebuildSearchTests {
  @Test(
    "after any loss, a declaration opens the volume with every commit exactly if there is proof",
    arguments: BuiltInPolicies.all.map(\.name))
  func everyLoss(name: String) throws {
    let policy = try #require(BuiltInPolicies.named(name))
    var (opened, refused) = (0, 0)
    for state in DamagedGroup.State.allCases {
      guard let holders = try DamagedGroup(policy, state, spares: policy.copies + policy.zones)?.holders else {
        continue
      }
      for bits in 1..<1 << holders.count {
        var group = try #require(try DamagedGroup(policy, state, spares: policy.copies + policy.zones))
        let lost = holders.indices.filter { bits >> $0 & 1 == 1 }.map { holders[$0] }
        group.lose(lost)
        let (hasProof, before) = (group.hasProof, group.storedConfigurations)
        let box = group.recovery(2, declaring: lost)
        group.run(box, messages: 1500)
        let story: Comment = "\(state) without \(lost): \(box.progress)"
        guard hasProof else {
          refused += 1
          #expect(box.outcome == nil && group.recorded.isEmpty && group.storedConfigurations == before, story)
          #expect(box.machine.diagnosis.advice?.contains("borealis salvage") == true, story)
          continue
        }
        opened += 1
        let result = try #require(box.outcome?.groups[0].configuration, story)
        #expect(box.outcome?.vdl == LSN(6) && group.recorded.map { Int($0.value) } == lost, story)
        let complete = result.set {
          group.cluster.nodes[Int($0.value)].isUp && group.cluster.nodes[Int($0.value)].scl(0) == LSN(6)
        }
        #expect(result.isCommitQuorum(complete) && !policy.differs(from: result), story)
        #expect(result.members(in: complete).contains { $0.kind == .full }, story)
      }
    }
    #expect(refused > 0 && (opened > 0 || policy.copies == 1))
  }

  @Test("without a spare, the declaration is refused before anything changes, and the zones are named")
  func tooFewNodes() throws {
    var group = try #require(try DamagedGroup(FullAndTailPolicy(), .stable, spares: 0))
    group.lose([0, 1, 5])
    let (before, box) = (group.storedConfigurations, group.recovery(2, declaring: [0, 1, 5]))
    group.run(box)
    #expect(box.machine.refusal == .needsNodes(group: 0, zones: [ZoneID(0), ZoneID(1), ZoneID(2)]))
    #expect(group.recorded.isEmpty && group.storedConfigurations == before)
  }

  @Test("a silent spare must be declared too, and a declared node that responds ends the attempt")
  func mistakes() throws {
    let group = try #require(try DamagedGroup(FullAndTailPolicy(), .stable, spares: 3))
    group.lose([0, 1, 5, 8])
    let (before, first) = (group.storedConfigurations, group.recovery(2, declaring: [0, 1, 5]))
    group.cluster.run(first)
    #expect(first.machine.refusal == .undeclared([NodeID(8)]))
    let second = group.recovery(3, declaring: [0, 1, 5, 7, 8])
    group.cluster.run(second)
    #expect(second.failure?.code == .invalidArgument)
    #expect(group.recorded.isEmpty && group.storedConfigurations == before)
  }

  @Test("disks that were declared lost do not count when they return, whichever record is left")
  func returningDisks() throws {
    var group = try #require(try DamagedGroup(FullAndTailPolicy(), .stable, spares: 0))
    group.lose([0, 1, 3])
    group.run(group.recovery(2, declaring: [0, 1, 3]))
    let lost = group.recorded
    #expect(lost.count == 3)
    #expect(DeclaredLosses.excluded(metadata: lost, journals: [[], []]) == lost)
    #expect(DeclaredLosses.excluded(metadata: [], journals: [[], lost]) == lost)
    for i in 0..<6 { group.cluster.nodes[i].isUp.toggle() }
    let box = group.recovery(3, declaring: [2, 4, 5])
    group.cluster.run(box)
    #expect(box.outcome == nil && box.machine.refusal == .unknownGroups)
  }

  @Test(
    "an interrupted rebuild can be repeated, also after a second loss, and two sides never both open",
    arguments: [
      (DamagedGroup.State.stable, [0, 1, 5]), (.reduced, [0, 3]), (.reduced, [0, 1]), (.replaced, [1, 2, 3]),
    ])
  fileprivate func everyInterruption(state: DamagedGroup.State, lost: [Int]) throws {
    func interrupted(after messages: Int) throws -> (group: DamagedGroup, isFinished: Bool) {
      var group = try #require(try DamagedGroup(FullAndTailPolicy(), state, spares: 3, groups: 2))
      group.lose(lost)
      let first = group.recovery(2, declaring: lost)
      group.run(first, messages: messages)
      return (group, first.outcome != nil)
    }
    var (messages, tested): (Int, Int) = (0, 0)
    var last: [[GroupConfiguration?]] = []
    var (group, isFinished) = try interrupted(after: 0)
    // Only a change of the stored configurations or of the record makes a new case.
    let first = group.recovery(2, declaring: lost)
    while !isFinished {
      try #require(messages < 2000, "\(first.progress)")
      let wasRecorded = !group.recorded.isEmpty
      group.run(first, messages: 1)
      (messages, isFinished) = (messages + 1, first.outcome != nil)
      guard group.storedConfigurations != last || wasRecorded == group.recorded.isEmpty else { continue }
      (last, tested) = (group.storedConfigurations, tested + 1)
      let running = group.cluster.nodes.indices.filter { !lost.contains($0) }
      for second in [nil] + running.map(Optional.init) {
        var again = try interrupted(after: messages).group
        if let second { again.cluster.nodes[second].isUp = false }
        let box = again.recovery(3, declaring: lost + [second].compactMap { $0 })
        again.run(box, messages: 1500)
        let story: Comment = "after \(messages) messages, without \(String(describing: second)): \(box.progress)"
        let isNeeded = second.map { again.holders.contains($0) } ?? false
        #expect(box.outcome?.vdl == LSN(6) || box.outcome == nil && isNeeded, story)
      }
      // The declaration was a mistake: the nodes return, and a partition leaves them one more member.
      for joined in running where group.holders.contains(joined) {
        let sides = try interrupted(after: messages).group
        var openings = 0
        for (epoch, isOldSide) in [(UInt32(3), true), (4, false)] {
          for i in sides.cluster.nodes.indices {
            sides.cluster.nodes[i].isUp = (lost.contains(i) || i == joined) == isOldSide
          }
          let box = sides.cluster.recovery(epoch)
          sides.cluster.run(box, milliseconds: 60)
          if box.outcome != nil { openings += 1 }
        }
        #expect(openings < 2, "after \(messages) messages, with n\(joined)")
      }
    }
    #expect(tested > 10)
  }
}
