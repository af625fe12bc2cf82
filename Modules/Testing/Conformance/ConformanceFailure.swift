/// A check of a conformance suite that an implementation did not pass.
public struct ConformanceFailure: Error, CustomStringConvertible, Sendable {
  /// The name of the check.
  public let check: String
  /// What was expected and what was found.
  public let reason: String
  /// Creates a failure of the named check.
  public init(check: String, reason: String) {
    self.check = check
    self.reason = reason
  }
  /// A one-line summary.
  public var description: String { "\(check): \(reason)" }
}
