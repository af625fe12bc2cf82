/// The reason why a cluster's directory or its control socket cannot be used.
public struct ControlError: Error, Sendable, CustomStringConvertible {
  /// The kinds of error to which a client can react.
  public enum Reason: Hashable, Sendable {
    /// The cluster is stopped.
    case notRunning
    /// The cluster's process was killed, and the cluster has not been started or stopped since.
    case killed
    /// The cluster is starting or stopping.
    case changing
    /// Another process is running the cluster.
    case taken
    /// Any other error.
    case other
  }
  /// What happened and what to do.
  public let description: String
  /// The kind of the error.
  public let reason: Reason
  /// The system's error number, or 0.
  package let systemCode: Int32

  /// Creates an error.
  public init(_ description: String) { self.init(description, .other) }
  /// Creates an error to which a client can react.
  public init(_ description: String, _ reason: Reason) { self.init(description, reason, systemCode: 0) }
  package init(_ description: String, _ reason: Reason = .other, systemCode: Int32) {
    self.description = description
    self.reason = reason
    self.systemCode = systemCode
  }
}
