public import BorealisCore
public import BorealisWire

/// Why a policy, a placement or a change of membership was refused.
public struct ReplicationPolicyError: Error, Sendable, Hashable, CustomStringConvertible {
  /// The kinds of refusal.
  public enum Code: String, Sendable, Hashable {
    /// A read quorum and a write quorum have no member in common: acknowledged data could be missed.
    case readMissesWrite
    /// Two write quorums have no member in common: two writers could both be acknowledged.
    case writeMissesWrite
    /// A rule cannot be met even by all members, names the wrong members, or has a threshold that is out of range.
    case malformedRule
    /// The policy has no copies or more than 14, or does not number its zones consecutively from 0.
    case malformedSlots
    /// There are too few storage nodes or zones for the copies.
    case tooFewNodes
    /// The list of storage nodes contains a node twice.
    case duplicateNode
    /// The node is not a member of the group.
    case notMember
    /// The node is a member already.
    case alreadyMember
    /// The policy has no quorum rule for the resulting members, for example after the loss of a zone.
    case unsupported
    /// There is no transition to commit or to revert.
    case noTransition
    /// The group would have more than `GroupConfiguration.membersMax` members.
    case tooManyMembers
    /// The membership epoch cannot be raised further.
    case epochExhausted
  }
  /// The kind of refusal.
  public var code: Code
  /// The membership change and its phase that failed the check, or an empty string.
  ///
  /// An example is `replacing F by G, committed`, in which letters stand for the members in their order. The value is
  /// `steady` if the policy's rule fails the check without any membership change.
  public var step: String
  /// The two disjoint quorums, with the read quorum first for `readMissesWrite`; empty for other failures.
  public var sets: [MemberSet]
  /// The zone that has too few nodes.
  public var zone: ZoneID?
  /// A human-readable description of the cause.
  public var detail: String

  /// Creates an error.
  public init(_ code: Code, step: String = "", sets: [MemberSet] = [], zone: ZoneID? = nil, detail: String = "") {
    self.code = code
    self.step = step
    self.sets = sets
    self.zone = zone
    self.detail = detail
  }
  /// Always false, because the same arguments cause the same error.
  public var isRetryable: Bool { false }
  /// What to do about it.
  public var hint: String {
    switch code {
    case .readMissesWrite: "raise the read or the write quorum until their sum exceeds the number of copies"
    case .writeMissesWrite: "raise the write quorum above half of the copies"
    case .malformedRule: "use thresholds between 1 and the number of members that they name"
    case .malformedSlots: "specify 1 to 14 slots with zone indexes counted from 0"
    case .tooFewNodes: "add storage nodes to the zone, or choose a policy with fewer copies"
    case .duplicateNode: "list each node once"
    case .notMember: "choose a member of the group"
    case .alreadyMember: "choose a node that holds no copy of the group"
    case .unsupported: "choose a policy that has a rule for it"
    case .noTransition: "begin a transition first"
    case .tooManyMembers: "finish the transition that is in progress first"
    case .epochExhausted: "create a new volume"
    }
  }
  /// A one-line message, such as `reads {D,E,F} miss writes {A,B,C} (steady)`, followed by the hint.
  public var description: String {
    func list(_ set: MemberSet) -> String {
      "{" + (set.isEmpty ? "" : set.description.map(String.init).joined(separator: ",")) + "}"
    }
    var text: String
    switch code {
    case .readMissesWrite where sets.count == 2: text = "reads \(list(sets[0])) miss writes \(list(sets[1]))"
    case .writeMissesWrite where sets.count == 2: text = "writes \(list(sets[0])) miss writes \(list(sets[1]))"
    default: text = code.rawValue
    }
    if !step.isEmpty { text += " (\(step))" }
    if !detail.isEmpty { text += ": \(detail)" }
    return text + "; " + hint
  }
}
