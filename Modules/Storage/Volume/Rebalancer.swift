import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

/// A machine whose storage nodes share a disk.
package struct StorageMachine: Hashable, Sendable {
  package var nodes: [NodePlacement]
  /// The size of its disk in bytes, or 0 if that is not known.
  package var capacity: UInt64
  /// Whether its segments are to be moved to other machines.
  package var isDraining: Bool
  /// Whether its disk has enough free space for another segment.
  package var hasFreeSpace: Bool

  package init(nodes: [NodePlacement], capacity: UInt64, isDraining: Bool = false, hasFreeSpace: Bool = true) {
    (self.nodes, self.capacity, self.isDraining, self.hasFreeSpace) = (nodes, capacity, isDraining, hasFreeSpace)
  }
  var acceptsSegments: Bool { hasFreeSpace && !isDraining }
}

/// Decides which segments move between the machines of a zone, to drain a machine or to fill the disks evenly.
///
/// `plan` is a pure function. A move is an ordinary membership change, so the old segment counts toward quorums until
/// the new one is complete. A segment moves for balance only if the target machine will hold fewer segments per byte of
/// disk after the move than the source machine held before it. Every such move lowers the sum of n(n + 1) / capacity
/// over all machines, where n is a machine's number of segments, so the moves come to an end.
struct Rebalancer {
  struct Move: Hashable {
    var group: ProtectionGroupID
    var from: NodeID
    var to: SegmentMember
    var isDraining: Bool
  }
  /// The number of concurrent membership changes, including repairs, at which no further move begins.
  static let changesMax = 4

  private let machines: [StorageMachine]
  /// The index of the machine of each node.
  private var places: [NodeID: Int] = [:]
  /// The number of segments that each machine and each node will hold when the changes in progress are complete.
  private var loads: [Int]
  private var nodeLoads: [NodeID: Int] = [:]

  /// Returns the moves to begin now.
  ///
  /// - Parameters:
  ///   - groups: The configurations of all groups.
  ///   - machines: The machines of all zones.
  ///   - isHealthy: Whether the group at an index has no change in progress, and all its members are up to date.
  ///   - isReady: Whether a node can receive a segment.
  static func plan(
    _ groups: [GroupConfiguration], over machines: [StorageMachine], isHealthy: (Int) -> Bool, isReady: (NodeID) -> Bool
  ) -> [Move] {
    var state = Rebalancer(groups, machines)
    let limit = changesMax - groups.count { $0.pending != nil }
    var moves: [Move] = []
    // Pass 0 drains machines. The other passes balance the disks. Pass 1 moves only segments that share a machine with
    // another segment of their group, because separating the two also makes the group safer. Pass 2 may move any
    // segment.
    for pass in 0..<3 {
      for (index, group) in groups.enumerated() where moves.count < limit {
        guard group.pending == nil, !moves.contains(where: { $0.group == group.group }) else { continue }
        for member in group.members {
          guard let source = state.places[member.node], machines[source].isDraining == (pass == 0),
            pass != 1 || state.copies(of: group, on: source) > 1,
            let node = state.target(for: member, of: group, from: source, isReady), isHealthy(index)
          else { continue }
          state.count(member.node, -1)
          state.count(node, 1)
          let new = SegmentMember(node: node, zone: member.zone, kind: member.kind)
          moves.append(Move(group: group.group, from: member.node, to: new, isDraining: pass == 0))
          break
        }
      }
    }
    return moves
  }

  private init(_ groups: [GroupConfiguration], _ machines: [StorageMachine]) {
    (self.machines, loads) = (machines, machines.map { _ in 0 })
    for (index, machine) in machines.enumerated() { for place in machine.nodes { places[place.node] = index } }
    for group in groups {
      for (index, member) in group.members.enumerated() where group.targetMembers.contains(MemberSet(member: index)) {
        count(member.node, 1)
      }
    }
  }
  private mutating func count(_ node: NodeID, _ change: Int) {
    nodeLoads[node, default: 0] += change
    if let machine = places[node] { loads[machine] += change }
  }
  private func copies(of group: GroupConfiguration, on machine: Int) -> Int {
    group.members.count { places[$0.node] == machine }
  }

  /// Returns the node to which a member should move, or nil if it should stay.
  private func target(
    for member: SegmentMember, of group: GroupConfiguration, from source: Int, _ isReady: (NodeID) -> Bool
  ) -> NodeID? {
    guard machines[source].isDraining || machines[source].capacity > 0 else { return nil }
    var lowest = machines[source].isDraining ? .infinity : Double(loads[source]) / Double(machines[source].capacity)
    var best: NodeID?
    for (index, machine) in machines.enumerated()
    where index != source && machine.nodes.first?.zone == member.zone && machine.acceptsSegments && machine.capacity > 0
    {
      let density = Double(loads[index] + 1) / Double(machine.capacity)
      guard density < lowest else { continue }
      let free = machine.nodes.map(\.node).filter { group.index(of: $0) == nil && isReady($0) }
      guard let node = free.min(by: { (nodeLoads[$0] ?? 0, $0) < (nodeLoads[$1] ?? 0, $1) }) else { continue }
      (best, lowest) = (node, density)
    }
    return best
  }
}

extension VolumeWriter {
  /// Begins the moves that drain machines and balance their disks.
  mutating func rebalance(now: Instant, into e: inout VolumeEffects) {
    guard !machines.isEmpty, let nodes = repair?.nodes, let settings = configuration.repair else { return }
    func isUp(_ node: NodeID) -> Bool { nodes.hasResponded(node) && nodes.isUp(node, now: now) }
    let moves = Rebalancer.plan(
      groups.map(\.configuration), over: machines,
      isHealthy: { index in
        let health = groups[index].health(now: now)
        return !health.isProposing && health.configuration.members.count == configuration.policy.copies
          && health.configuration.members.allSatisfy { isUp($0.node) }
          && health.members.allSatisfy { !$0.isDamaged && $0.lag <= settings.lagMax }
      }, isReady: isUp)
    // The writer's periodic health check plans no repairs or moves while all groups are healthy. Make it plan again,
    // because more moves may be needed after these.
    if !moves.isEmpty { repair?.reviewAllGroups() }
    for move in moves {
      let action = RepairPlanner.Action(
        group: move.group, plan: .replace(move.from, with: move.to),
        reason: "the machine of \(move.from) " + (move.isDraining ? "is being drained" : "has more than its share"),
        healthyCopies: configuration.policy.copies)
      do throws(VolumeError) {
        try change(move.group, to: action.plan, now: now, into: &e)
        e.events.append(.repair(action))
      } catch { e.events.append(.repairRefused(action, reason: "\(error)")) }
    }
  }
}
