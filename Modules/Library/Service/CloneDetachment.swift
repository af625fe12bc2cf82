import Borealis

/// The management operation behind `borealis detach`.
package enum CloneDetachment {
  /// Makes a clone copy its inherited pages; the result `inherits` is `false` once it has none.
  package static let operation = ManagementOperation("detach-clone", runsOnWriterHost: true)

  static let handler: ManagementOperation.Handler = { arguments, cluster in
    guard arguments.isEmpty else {
      throw ManagementError(.invalidArgument, "the operation '\(operation.name)' takes no arguments")
    }
    return ["inherits": String(try await cluster.detachFromSource())]
  }
}
