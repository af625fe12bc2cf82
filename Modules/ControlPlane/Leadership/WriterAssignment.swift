/// The numbered record that names the host that runs a cluster's writer.
///
/// Failover controllers replace it in the cluster store by compare-and-swap, and every process reports the highest one
/// that it knows. The safety of commits does not depend on it: if two hosts both act as the writer, the volume epoch
/// fences one of them.
package struct WriterAssignment: Hashable, Comparable, Sendable, Codable {
  /// A number that starts at 1 and increases with each assignment.
  package var term: UInt64
  /// The host's name.
  package var host: String
  /// The host that hands the writer over in a planned failover, or nil for any other assignment.
  package var predecessor: String?
  /// The instance to promote, or nil to let the host choose.
  package var instance: String?

  /// Creates a writer assignment.
  package init(term: UInt64, host: String, predecessor: String? = nil, instance: String? = nil) {
    (self.term, self.host, self.predecessor, self.instance) = (term, host, predecessor, instance)
  }
  /// Orders assignments by term; the other fields break ties, which can occur after the store has lost its data.
  package static func < (lhs: WriterAssignment, rhs: WriterAssignment) -> Bool {
    (lhs.term, lhs.host, lhs.predecessor ?? "", lhs.instance ?? "")
      < (rhs.term, rhs.host, rhs.predecessor ?? "", rhs.instance ?? "")
  }
}

/// The state that a host reports in its heartbeat, ten times a second.
package struct HostState: Hashable, Sendable, Codable {
  /// A host's role with respect to the volume.
  package enum Duty: String, Hashable, Sendable, Codable {
    /// The host has no writer.
    case follows
    /// The host is starting its writer, or is handing the role over.
    case changes
    /// The host's writer accepts connections, or the host replicates into the volume of a secondary Region.
    case writes
    /// The host is assigned the writer but could not start it, or another process has fenced its writer.
    case failed
  }
  /// The host's name, which is unique in the cluster.
  package var name: String
  /// The highest writer assignment that the host knows.
  package var appointment: WriterAssignment?
  /// The host's current role.
  package var duty = Duty.follows
  /// Whether the host can be assigned the writer; false for an application that only joins the cluster.
  package var isCandidate = true
  /// Whether the host has recently received reports from a write quorum of storage nodes.
  package var reachesQuorum = false
  /// Whether the host that `appointment` names is reachable from this host, and reports `reachesQuorum` as true.
  package var hearsWriter = false
  /// The lowest promotion tier of the host's instances; hosts with lower tiers are preferred.
  package var tier = 1
  /// True if the host has opened the volume but its engine did not start.
  ///
  /// Another failover is then unlikely to help, because every host would start its engine on the same data.
  package var engineFailed: Bool?

  /// Creates the state of a host that has just started.
  package init(name: String) { self.name = name }

  /// Decodes the state of a host of any release.
  ///
  /// Only the name is required. Missing fields and unknown values of `duty` get values that do not make the reporting
  /// host appear to have failed.
  package init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    name = try fields.decode(String.self, forKey: .name)
    appointment = try fields.decodeIfPresent(WriterAssignment.self, forKey: .appointment)
    duty = try fields.decodeIfPresent(String.self, forKey: .duty).flatMap(Duty.init(rawValue:)) ?? .changes
    isCandidate = try fields.decodeIfPresent(Bool.self, forKey: .isCandidate) ?? true
    reachesQuorum = try fields.decodeIfPresent(Bool.self, forKey: .reachesQuorum) ?? true
    hearsWriter = try fields.decodeIfPresent(Bool.self, forKey: .hearsWriter) ?? false
    tier = try fields.decodeIfPresent(Int.self, forKey: .tier) ?? 1
    engineFailed = try fields.decodeIfPresent(Bool.self, forKey: .engineFailed)
  }
}
