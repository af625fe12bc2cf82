/// Why a cluster's directory, or the socket in it, cannot be used.
public struct ControlError: Error, Sendable, CustomStringConvertible {
  /// What a client may do about it by itself.
  public enum Reason: Hashable, Sendable {
    /// Nobody runs the cluster, nor is meant to.
    case notRunning
    /// Its process was killed, and nobody has started it again or stopped it yet.
    case killed
    /// It is being started, or stopped: it takes requests, or has ended, soon.
    case changing
    /// Another process runs it already.
    case taken
    /// Anything else.
    case other
  }
  /// What happened and what to do.
  public let description: String
  /// What a client may do about it by itself.
  public let reason: Reason
  /// The system's error, where it was one; else 0.
  package let systemCode: Int32

  /// Makes an error.
  public init(_ description: String) { self.init(description, .other) }
  /// Makes an error that a client may do something about.
  public init(_ description: String, _ reason: Reason) { self.init(description, reason, systemCode: 0) }
  package init(_ description: String, _ reason: Reason = .other, systemCode: Int32) {
    self.description = description
    self.reason = reason
    self.systemCode = systemCode
  }
}
