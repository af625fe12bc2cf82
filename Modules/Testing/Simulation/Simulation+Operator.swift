import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageNode
import BorealisVolume
import BorealisWire

/// One run of `borealis declare-lost`.
struct Declaration {
  /// The nodes that the operator has named.
  let nodes: [NodeID]
  /// The nodes that have sent a response to the command.
  private(set) var responders: [NodeID] = []
  /// The time since which the command has been refusing to continue.
  var refusedSince: Instant?

  mutating func noteResponse(_ bytes: [UInt8]) {
    guard let node = (try? Message.decode(bytes))?.header.sender.node, !responders.contains(node) else { return }
    responders.append(node)
  }
}

// An operator who declares nodes lost. While faults are injected, the operator also makes mistakes. Afterward, the
// operator names exactly the lost nodes, and follows the command's advice.
//
// The command is a production recovery, which runs in a `SimulatedWriter` that ends instead of accepting clients. It is
// therefore partitioned, killed and fenced like any writer.
extension Simulation {
  /// The time for which the operator waits for the service, and for which the command waits after a refusal.
  private static let operatorTimeout: UInt64 = 600_000_000

  // MARK: Mistakes

  func actAsOperator() -> Bool {
    guard mayExceedPolicy else { return false }
    if !losses.declared.isEmpty, worldChance.chance(1, in: 3) { return returnDeclaredDisks() }
    return declareSilentNodes()
  }

  /// Declares the nodes that do not respond, although they may only be down or partitioned.
  private func declareSilentNodes() -> Bool {
    guard mayExceedPolicy, phase == .safety, !writers.contains(where: { $0.declaration != nil }) else { return false }
    // The command gets this address, so a partition may hide running nodes from it.
    let peer: PeerID = .instance(nextInstance)
    var named: [NodeID] = nodes.filter { !$0.isUp || $0.isLost || network.isCut($0.peer, peer) }.map(\.id)
    // An operator acts while the volume is unavailable, and only rarely at other times.
    let isAvailable: Bool = latestConfigurations.allSatisfy { group in
      group.isCommitQuorum(MemberSet.first(group.members.count).filter(group.members) { !named.contains($0.node) })
    }
    guard !isAvailable || worldChance.chance(1, in: 8) else { return false }
    if worldChance.chance(1, in: 6) {
      let wrong: NodeID = nodes[worldChance.index(nodes.count)].id
      if named.contains(wrong) { named.removeAll { $0 == wrong } } else { named.append(wrong) }
    }
    guard !named.isEmpty else { return false }
    if worldChance.chance(1, in: 2) { for writer in writers { end(writer) } }
    let command: SimulatedWriter = declare(named)
    if worldChance.chance(1, in: 3) { after(worldChance.within(0...150_000_000)) { $0.interrupt(command) } }
    return true
  }

  private func interrupt(_ command: SimulatedWriter) {
    guard phase == .safety, !command.isDead else { return }
    story.note(now, "the operator interrupts \(command.peer)")
    end(command)
  }

  /// Attaches the disks that were declared lost again, often in place of the current ones.
  private func returnDeclaredDisks() -> Bool {
    story.note(now, "the disks of \(names(losses.declared)) return")
    if worldChance.chance(2, in: 3) {
      let isAll: Bool = worldChance.chance(2, in: 3)
      _ = takeAway(nodes.filter { !$0.isLost && (isAll || worldChance.chance(1, in: 2)) })
      for writer in writers { end(writer) }
    }
    if options.faults.contains(.metadataAmnesia), worldChance.chance(1, in: 3) { metadata.declared = [] }
    let isStoreReachable: Bool = metadata.isAvailable && worldChance.chance(2, in: 3)
    let excluded: [NodeID] = excludedNodes(readsMetadata: isStoreReachable)
    // Nothing is promised if the metadata store has lost a declaration and no disk with a record of it is present.
    for node in nodes where recordedLosses(readsMetadata: true).contains(node.id) && !excluded.contains(node.id) {
      verdicts.require(
        !recordedLosses(readsMetadata: isStoreReachable).contains(node.id), .i1,
        "\(node.id) is used again, although a record of its declaration as lost is reachable")
      // The node runs, but the checkers and the other faults go on treating it as lost.
      (node.isLost, node.isHeldDown) = (false, false)
      startNode(Int(node.id.value) - 1)
      node.isLost = true
    }
    if worldChance.chance(1, in: 2) {
      after(worldChance.within(0...50_000_000)) { simulation in
        let others: [NodeID] = simulation.nodes.filter { !$0.isUp }.map(\.id)
        if simulation.phase == .safety, simulation.mayExceedPolicy, !others.isEmpty { simulation.declare(others) }
      }
    }
    return true
  }

  // MARK: The command

  @discardableResult
  private func declare(_ named: [NodeID]) -> SimulatedWriter {
    let command: SimulatedWriter = startWriter()
    command.declaration = Declaration(nodes: named)
    story.note(now, "\(command.peer) declares \(names(named)) lost")
    return command
  }

  /// The journals of the disks that can be read now.
  private var readableJournals: [[NodeID]] {
    nodes.filter { !$0.isLost && !isAway($0) }.map { losses.journals[$0.id] ?? [] }
  }
  /// Returns the nodes of which a record says that they are lost.
  private func recordedLosses(readsMetadata: Bool) -> [NodeID] {
    (readsMetadata ? metadata.declared : []) + readableJournals.joined()
  }
  /// Returns the nodes that the production code refuses to use.
  private func excludedNodes(readsMetadata: Bool) -> [NodeID] {
    DeclaredLosses.excluded(
      metadata: readsMetadata ? metadata.declared : [], journals: readableJournals, plantedBug: options.plantedBug)
  }

  /// Returns what a recovery that begins now knows about lost nodes.
  func rebuild(for writer: SimulatedWriter) -> VolumeRecovery.Rebuild? {
    guard options.world != nil else { return nil }
    writer.declaredBefore = recordedLosses(readsMetadata: true)
    // A declared node that is still running stops if no record of it is reachable, because nothing is promised then.
    for i in nodes.indices where losses.declared.contains(nodes[i].id) && !writer.declaredBefore.contains(nodes[i].id) {
      heal(.vanished(i))
    }
    return VolumeRecovery.Rebuild(
      declaring: writer.declaration?.nodes ?? [], excluded: excludedNodes(readsMetadata: true), policy: options.policy,
      topology: nodes.map { NodePlacement(node: $0.id, zone: $0.zone) })
  }

  /// Performs what the command's recovery asks for after one of its steps.
  func continueDeclaration(by command: SimulatedWriter) {
    guard let recovery = command.recovery, let declaration = command.declaration else { return }
    // Damage that was injected in the meantime relies on the nodes that are only down.
    if !mayExceedPolicy, declaration.nodes.contains(where: { !fleet[$0].isLost }) { return interrupt(command) }
    if recovery.machine.awaitsRecording, metadata.isAvailable {
      guard record(declaration, by: command) else { return interrupt(command) }
      recovery.machine.declarationWasRecorded(into: &outgoing)
      route(&outgoing, from: command.peer)
    }
    let refusal: RebuildRefusal? = recovery.machine.refusal
    command.declaration?.refusedSince = refusal == nil ? nil : declaration.refusedSince ?? now
    guard let refusal, now.nanoseconds(since: declaration.refusedSince ?? now) > Self.operatorTimeout / 2 else {
      return
    }
    story.note(now, "\(command.peer) is refused: \(refusal)")
    if case .needsNodes(_, let wanted) = refusal, !wanted.isEmpty {
      addSpare(in: wanted[worldChance.index(wanted.count)])
    }
    end(command)
  }

  /// Stores a declaration in the metadata and then in the journals, and returns false if it is interrupted in between.
  private func record(_ declaration: Declaration, by command: SimulatedWriter) -> Bool {
    for node in declaration.nodes where !command.declaredBefore.contains(node) {
      verdicts.require(
        !declaration.responders.contains(node), .machine, "\(node) is declared lost, although it has responded")
    }
    story.note(now, "\(command.peer) records the loss of \(names(declaration.nodes))")
    losses.exceedPolicy = true
    let recorded: [NodeID] = (command.recovery?.machine.nodesToRecord ?? []) + command.declaredBefore
    let named: [SimulatedNode] = nodes.filter { recorded.contains($0.id) }
    for node in named {
      if !metadata.declared.contains(node.id) { metadata.declared.append(node.id) }
      if !losses.declared.contains(node.id) { losses.declared.append(node.id) }
      markLost(node)
      // A node behind a partition does not learn of the declaration, and keeps running.
      if !network.isCut(command.peer, node.peer) { heal(.vanished(Int(node.id.value) - 1)) }
    }
    if phase == .safety, worldChance.chance(1, in: 6) { return false }
    for node in nodes where node.isUp && !node.isLost && !network.isCut(command.peer, node.peer) {
      losses.journals[node.id, default: []] += named.map(\.id)
    }
    return true
  }

  func finishDeclaration(by command: SimulatedWriter) {
    counts.declarations += 1
    end(command)
  }

  // MARK: After the faults

  /// Lets the operator open a volume that does not recover by itself, and returns whether the stages must wait.
  ///
  /// If the surviving disks have at any time proved that they hold every acknowledged commit, the run fails unless the
  /// volume opens and regains its redundancy. Otherwise the run ends after the command has been refused.
  func awaitsOperator() -> Bool {
    guard losses.exceedPolicy, liveness.stage == .opening || liveness.stage == .repairing else { return false }
    let survivors: [SimulatedNode] = nodes.filter { !$0.isLost }
    liveness.waitingFor = "the surviving nodes do not start"
    guard survivors.allSatisfy(\.isUp) else { return true }
    let obstacle: String? = ProofChecker.obstacle(
      survivors: survivors.map(\.id), stored: survivors.flatMap { $0.process?.machine.configurations ?? [] },
      vdl: durability.highest, ledger: ledger, fleet: fleet)
    if obstacle == nil, !losses.wasProven {
      losses.wasProven = true
      salvage(survivors, isProven: true)
    }
    if let command = writers.first(where: { $0.declaration != nil }) {
      liveness.waitingFor = "the declaration does not finish: \(command.recovery?.machine.progress ?? "no epoch")"
      losses.waitingSince = nil
      return true
    }
    let since: Instant = losses.waitingSince ?? now
    losses.waitingSince = since
    if now.nanoseconds(since: since) < Self.operatorTimeout || obstacle == nil && hasWriteQuorums {
      return !losses.wasProven
    }
    if let obstacle, !losses.wasProven, losses.attempts >= 2 {
      story.note(now, "the volume stays closed, because \(obstacle)")
      counts.closedVolumes += 1
      salvage(survivors, isProven: false)
      phase = .ended
      return true
    }
    // Each refusal for a lack of nodes takes one attempt.
    verdicts.require(
      losses.attempts < 2 + options.policy.copies, .liveness,
      "the surviving disks held every acknowledged commit, but no declaration opens the volume"
        + (obstacle.map { "; now \($0)" } ?? ""))
    (losses.attempts, losses.waitingSince) = (losses.attempts + 1, nil)
    liveness.deadline = now.advanced(byNanoseconds: options.livenessTime)
    for writer in writers { end(writer) }
    declare(nodes.filter(\.isLost).map(\.id))
    enter(.opening)
    return true
  }

  /// Whether the surviving nodes can make commits and membership changes durable without an operator.
  private var hasWriteQuorums: Bool {
    guard let writer = newestWriter else { return false }
    return configurations(of: writer).allSatisfy { $0.isCommitQuorum(fleet.existing($0)) }
  }
}
