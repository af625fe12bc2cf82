public import BorealisWire

/// A condition of a quorum: a minimum number of copies of a certain kind, such as three full segments.
public struct QuorumRequirement: Sendable, Hashable {
  /// Which copies count.
  public enum Selection: String, Sendable, Hashable {
    /// Every copy.
    case any
    /// Those that keep pages.
    case full
    /// Those that keep the log only.
    case tail
  }
  /// The number of copies that are required.
  public var count: Int
  /// The copies that count toward the requirement.
  public var selection: Selection
  /// Creates a requirement.
  public init(_ count: Int, of selection: Selection = .any) {
    self.count = count
    self.selection = selection
  }
}

/// A custom policy that is defined by its copies, zones and quorum sizes.
///
///     let five = QuorumPolicy(name: "five", slots: CopySlot.full(copiesPerZone: 1, zones: 5), write: 3, read: 3)
///     try five.validate()
///
/// The initializers check nothing, so call `validate()`.
public struct QuorumPolicy: ReplicationPolicy {
  /// The name in messages and on the command line.
  public var name: String
  /// The copies.
  public var slots: [CopySlot]
  /// What each copy is sent.
  public var payload: ReplicationPayload
  /// The write clauses: a set of copies is a write quorum if it meets at least one requirement of every clause.
  public var write: [[QuorumRequirement]]
  /// The read clauses: a set of copies is a read quorum if it meets every requirement of at least one clause.
  public var read: [[QuorumRequirement]]
  /// The write clauses while a zone is lost; empty where the policy has no rule for that.
  public var zoneLostWrite: [[QuorumRequirement]]
  /// The read clauses while a zone is lost.
  public var zoneLostRead: [[QuorumRequirement]]

  /// Creates a policy from clauses.
  public init(
    name: String, slots: [CopySlot], write: [[QuorumRequirement]], read: [[QuorumRequirement]],
    zoneLostWrite: [[QuorumRequirement]] = [], zoneLostRead: [[QuorumRequirement]] = [],
    payload: ReplicationPayload = .logRecords
  ) {
    self.name = name
    self.slots = slots
    self.write = write
    self.read = read
    self.zoneLostWrite = zoneLostWrite
    self.zoneLostRead = zoneLostRead
    self.payload = payload
  }

  /// Creates a policy in which any `write` copies are a write quorum, and any `read` copies are a read quorum.
  ///
  /// - Parameter zoneLost: The sizes of the quorums while a zone is lost.
  public init(
    name: String, slots: [CopySlot], write: Int, read: Int, zoneLost: (write: Int, read: Int)? = nil,
    payload: ReplicationPayload = .logRecords
  ) {
    self.init(
      name: name, slots: slots, write: [[QuorumRequirement(write)]], read: [[QuorumRequirement(read)]],
      zoneLostWrite: zoneLost.map { [[QuorumRequirement($0.write)]] } ?? [],
      zoneLostRead: zoneLost.map { [[QuorumRequirement($0.read)]] } ?? [], payload: payload)
  }

  /// Returns the rule that applies the clauses to the `active` members.
  public func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    QuorumRule(write: resolve(write, active, members), read: resolve(read, active, members))
  }
  /// Returns the rule that applies `zoneLostWrite` and `zoneLostRead` to `survivors`, or nil if either is empty.
  public func zoneLostRule(for survivors: MemberSet, of members: [SegmentMember]) -> QuorumRule? {
    if zoneLostWrite.isEmpty || zoneLostRead.isEmpty { return nil }
    return QuorumRule(
      write: resolve(zoneLostWrite, survivors, members), read: resolve(zoneLostRead, survivors, members))
  }

  private func resolve(
    _ clauses: [[QuorumRequirement]], _ active: MemberSet, _ members: [SegmentMember]
  ) -> [[Threshold]] {
    clauses.map { clause in
      clause.map { requirement in
        let counted =
          switch requirement.selection {
          case .any: active
          case .full: active.filter(members) { $0.kind == .full }
          case .tail: active.filter(members) { $0.kind == .tail }
          }
        return Threshold(requirement.count, of: counted)
      }
    }
  }
}
