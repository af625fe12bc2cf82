import BorealisBackup
import BorealisCluster
import BorealisEndpointResolver

/// What an operator asks of a cluster, through whatever door.
///
/// The desk checks the names in it.
public enum ManagementRequest: Hashable, Sendable, Codable {
  /// Describe the cluster; answered with `.status`.
  case status
  /// Add a reader of a class; answered with its name. What is nil is chosen by the cluster.
  case addReader(name: String?, size: String?, tier: Int?, zone: String?)
  /// Remove an instance; where it is the writer, after a failover.
  case removeInstance(String)
  /// Give an instance another class or promotion tier; what is nil stays.
  case modifyInstance(String, size: String?, tier: Int?)
  /// Move the writer to an instance, or to the one that a failure would promote; answered with `.failover`.
  case failover(to: String?)
  /// Add a custom endpoint, which listens on `port` where the engine is a server (nil: on any).
  case addEndpoint(String, EndpointRule, port: UInt16?)
  /// Change whom a custom endpoint leads to.
  case modifyEndpoint(String, EndpointRule)
  /// Remove a custom endpoint.
  case removeEndpoint(String)
  /// Write down what the cluster has used so far, for a bill.
  case saveUsage
  /// Wait until all that was acknowledged can be restored; answered with `.archived`.
  case archive
  /// Take the cluster back, or forth, in place; answered with `.backtrack`.
  case backtrack(to: PointInTime)
  /// Break a part, for a drill; answered with the name of what was hit.
  case fault(Fault, target: String?)
  /// Something of the global database that the cluster is a Region of.
  case global(GlobalRequest)
  /// Have the cluster stop; answered before it has.
  case stop

  /// Whom a custom endpoint leads to; what is nil stays, or is "any" and "all" for a new endpoint.
  public struct EndpointRule: Hashable, Sendable, Codable {
    /// The roles that it takes.
    public var kind: CustomEndpoint.Kind?
    /// Its instances, where it is a list.
    public var staticMembers: [String]?
    /// The instances that it leaves out, where it takes all others.
    public var excludedMembers: [String]?
    /// Makes a rule.
    public init(kind: CustomEndpoint.Kind? = nil, staticMembers: [String]? = nil, excludedMembers: [String]? = nil) {
      (self.kind, self.staticMembers, self.excludedMembers) = (kind, staticMembers, excludedMembers)
    }
  }
  /// What a drill can do.
  public enum Fault: String, CaseIterable, Sendable, Codable {
    /// Ends whoever writes, as kill -9 would.
    case killWriter = "kill-writer"
    /// Ends whoever writes in the middle of its next commit.
    case killDuringCommit = "kill-during-commit"
    /// Ends the target, an instance.
    case kill
    /// Cuts the target, an instance, off from the cluster's checks.
    case isolate
    /// Ends the target, a storage node.
    case killNode = "kill-node"
    /// Starts the target, a storage node.
    case startNode = "start-node"
    /// Takes the target, a zone, away.
    case zoneDown = "zone-down"
    /// Gives the target, a zone, back.
    case zoneUp = "zone-up"
  }
}

/// What the desk answers.
public enum ManagementReply: Hashable, Sendable, Codable {
  /// The cluster's state.
  case status(ClusterStatus)
  /// The failover has ended.
  case failover(FailoverReport)
  /// The backup is complete up to here.
  case archived(BackupEnd)
  /// The backtrack has ended.
  case backtrack(BacktrackReport)
  /// The state of the global database.
  case global(GlobalStatus)
  /// The switchover, or the failover to another Region, has ended.
  case regionChange(RegionChange)
  /// The request was carried out, on what is named.
  case done(String)
}

/// Why the desk did not carry a request out.
public struct ManagementError: Error, Hashable, Sendable, Codable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Sendable, Codable {
    /// The request makes no sense for any cluster.
    case invalidArgument
    /// It names something that this cluster does not have.
    case notFound
    /// It is not allowed as the cluster is now.
    case refused
    /// It was begun and failed; the text says what stays of it.
    case failed
  }
  /// The kind of failure.
  public let code: Code
  /// What happened and what to do.
  public let description: String

  /// Makes an error.
  public init(_ code: Code, _ description: String) { (self.code, self.description) = (code, description) }
  package init(_ error: any Error) {
    if let known = error as? ManagementError {
      self = known
      return
    }
    if let failure = error as? BackupError {
      let codes: [BackupError.Code: Code] = [.notFound: .notFound, .notRestorable: .refused, .refused: .refused]
      self.init(codes[failure.code] ?? .failed, failure.description)
      return
    }
    switch error as? ClusterError {
    case .configuration: self.init(.invalidArgument, "\(error)")
    case .notFound: self.init(.notFound, "\(error)")
    case .refused, .stopped: self.init(.refused, "\(error)")
    case .storage, .volume, .engine, nil: self.init(.failed, "\(error)")
    }
  }
}
