/// Which host of a cluster is to run the writer.
///
/// Controls replace it in the cluster's store by compare-and-swap, and everybody passes on the highest one that they
/// know. No commit rests on it: where two hosts believe that they are appointed, the volume's epoch fences one.
public struct WriterAssignment: Hashable, Comparable, Sendable, Codable {
  /// Counted up with each appointment, from 1.
  public var term: UInt64
  /// The host's name.
  public var host: String
  /// The host that hands the role over in good order; nil where the writer has failed.
  public var predecessor: String?
  /// The instance that is to write; nil leaves that to the host.
  public var instance: String?

  /// Makes an appointment.
  public init(term: UInt64, host: String, predecessor: String? = nil, instance: String? = nil) {
    (self.term, self.host, self.predecessor, self.instance) = (term, host, predecessor, instance)
  }
  /// By term; the rest decides between two that a forgetful store has given the same one.
  public static func < (lhs: WriterAssignment, rhs: WriterAssignment) -> Bool {
    (lhs.term, lhs.host, lhs.predecessor ?? "", lhs.instance ?? "")
      < (rhs.term, rhs.host, rhs.predecessor ?? "", rhs.instance ?? "")
  }
}

/// What a host tells all others ten times a second.
public struct HostState: Hashable, Sendable, Codable {
  /// What it does with the volume.
  public enum Duty: String, Hashable, Sendable, Codable {
    /// It has no writer.
    case follows
    /// It is appointed, and its writer takes no connections yet; or it hands the role over.
    case changes
    /// Its writer takes connections.
    case writes
    /// It is appointed, and could not start a writer, or somebody else has opened the volume since.
    case failed
  }
  /// Its name, which no other host of the cluster has.
  public var name: String
  /// The highest appointment that it knows.
  public var appointment: WriterAssignment?
  /// What it does with the volume.
  public var duty = Duty.follows
  /// Whether it may be appointed; an application that only joins may not.
  public var isCandidate = true
  /// Whether a write quorum of storage nodes has been heard there lately.
  public var reachesQuorum = false
  /// Whether it has lately heard the appointed host say that it reaches a quorum.
  public var hearsWriter = false
  /// The best promotion tier of its instances: lower ones are appointed first.
  public var tier = 1
  /// True if it has opened the volume but its engine did not start, which is likely to happen on other hosts too.
  package var engineFailed: Bool?

  /// A host that has just started.
  public init(name: String) { self.name = name }

  /// Decodes the state of a host of any release.
  ///
  /// Only the name is required. Missing fields and unknown duties get values that do not cause a failover.
  public init(from decoder: any Decoder) throws {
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

/// The former name of `WriterAssignment`.
@available(*, deprecated, renamed: "WriterAssignment")
public typealias Appointment = WriterAssignment
