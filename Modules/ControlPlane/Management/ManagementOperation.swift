import BorealisCluster

/// A management request that is identified by a name, so that new ones can be added without changing an enum.
///
/// The public enum `ManagementRequest` cannot gain cases without breaking programs that switch over it. Every newer
/// request is therefore an operation, which `ManagementService.perform(_:)` passes to the handler that is registered
/// under its name. An operation can be sent from the command line to a cluster, and between its hosts. Regions accept
/// from each other only the operations that patch or upgrade the engine. An operation is never resent, and therefore
/// runs at most once. A process that does not know the operation changes nothing and fails with the reason
/// `unsupportedOperation`.
///
/// A handler must reject arguments that it does not know, because a newer client would otherwise assume that they took
/// effect.
public struct ManagementOperation: Hashable, Sendable, Codable {
  /// Performs an operation on a cluster and returns its results by name.
  ///
  /// A `ManagementError` reaches the caller unchanged. Any other error is converted into one.
  public typealias Handler =
    @Sendable (_ arguments: [String: String], _ cluster: Cluster) async throws ->
    [String: String]

  /// The name of the operation, in lower case with hyphens, such as `list-operations`.
  public var name: String
  /// The arguments by name.
  public var arguments: [String: String]
  /// Whether the operation is forwarded to the host that runs the writer.
  ///
  /// If this is false, or the cluster has only one host, the process that receives the operation performs it.
  public var runsOnWriterHost: Bool

  /// Creates an operation.
  public init(_ name: String, arguments: [String: String] = [:], runsOnWriterHost: Bool = false) {
    (self.name, self.arguments, self.runsOnWriterHost) = (name, arguments, runsOnWriterHost)
  }

  /// Lists the operations that a process supports.
  ///
  /// The result `operations` holds their names in alphabetical order, separated by commas.
  public static let listOperations = ManagementOperation("list-operations")
}

extension ManagementError {
  /// A specific cause of an error, which refines its `code`.
  ///
  /// Later releases may add reasons, and unknown ones are decoded unchanged. Use `code` if you do not recognize one.
  public struct Reason: RawRepresentable, Hashable, Sendable, Codable, CustomStringConvertible {
    /// The name of the reason, in lower camel case.
    public let rawValue: String
    /// Creates a reason from its name.
    public init(rawValue: String) { self.rawValue = rawValue }
    /// The name of the reason.
    public var description: String { rawValue }

    /// The process that received the operation does not know it, and has changed nothing.
    public static let unsupportedOperation = Reason(rawValue: "unsupportedOperation")
    /// No reply arrived, so the operation may or may not have been performed.
    public static let outcomeUnknown = Reason(rawValue: "outcomeUnknown")
  }

  /// The error for an operation that `process`, such as "host db2", does not know.
  package static func unsupported(_ operation: ManagementOperation, by process: String) -> ManagementError {
    ManagementError(
      .refused,
      "\(process) does not support the operation '\(operation.name)'; check the name, or upgrade that process to a "
        + "release that supports it", reason: .unsupportedOperation)
  }
}

extension ManagementService {
  /// Performs an operation and returns its results by name.
  ///
  /// Unlike `handle(_:)`, this method does not call `Hooks.onChange`, which saves the cluster's configuration. A
  /// handler must save its own changes.
  ///
  /// - Throws: The handler's error, or `.refused` with the reason `unsupportedOperation` if there is no handler.
  public func perform(_ operation: ManagementOperation) async throws(ManagementError) -> [String: String] {
    try await hooks.audit.run(.operation(operation)) { () async throws(ManagementError) in
      if let results = try await hooks.forwardOperation(operation) { return results }
      return try await performHere(operation)
    }
  }
  /// Performs an operation in this process, without forwarding it.
  package func performHere(_ operation: ManagementOperation) async throws(ManagementError) -> [String: String] {
    let list = ManagementOperation.listOperations.name
    if operation.name == list {
      guard operation.arguments.isEmpty else {
        throw ManagementError(.invalidArgument, "the operation '\(list)' takes no arguments")
      }
      return ["operations": Set(hooks.operations.keys).union([list]).sorted().joined(separator: ",")]
    }
    guard let handler = hooks.operations[operation.name] else {
      throw .unsupported(operation, by: "the process that runs cluster '\(cluster.identifier)'")
    }
    do { return try await handler(operation.arguments, cluster) } catch { throw ManagementError(error) }
  }
}
