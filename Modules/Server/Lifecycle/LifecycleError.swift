/// The reason why a `LifecycleService` has refused a request or could not carry it out.
public struct LifecycleError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The category of an error.
  public enum Code: Sendable {
    /// A value is invalid.
    case invalidValue
    /// The values are valid, but not together or not for this resource.
    case invalidCombination
    /// The resource does not exist.
    case notFound
    /// A resource with that name exists.
    case alreadyExists
    /// The state of the resource does not allow the request.
    case invalidState
    /// The request would exceed the maximum number of such resources.
    case quotaExceeded
    /// The machine lacks the memory for an instance.
    case insufficientCapacity
    /// The service's own files or programs cannot be used; nothing was changed, unless `isOutcomeUnknown` is set.
    case unavailable
  }
  /// The kinds of resources.
  public enum Resource: Sendable {
    case cluster, instance, endpoint, snapshot, clusterParameterGroup, instanceParameterGroup, globalCluster
  }

  /// The category of the error.
  public let code: Code
  /// The kind of resource that the error is about, if any.
  public let resource: Resource?
  /// What happened and what to do.
  public let description: String
  /// Whether the request may have taken effect, because the leader of a service was lost while it ran.
  public private(set) var isOutcomeUnknown = false

  package init(_ code: Code, _ resource: Resource? = nil, _ description: String) {
    (self.code, self.resource, self.description) = (code, resource, description)
  }
  /// Returns the error for a request whose outcome is unknown; `cause` is a complete sentence.
  package static func outcomeUnknown(_ cause: String) -> LifecycleError {
    var error = LifecycleError(.unavailable, nil, "\(cause) Check whether the request has taken effect.")
    error.isOutcomeUnknown = true
    return error
  }
}
