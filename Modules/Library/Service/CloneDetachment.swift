import Borealis

/// The management operation behind `borealis detach`.
package enum CloneDetachment {
  /// Makes a clone copy the pages that it still reads from its source's backup.
  ///
  /// The result `inherits` is `false` once the clone no longer depends on that backup.
  package static let operation = ManagementOperation("detach-clone", runsOnWriterHost: true)

  static let handler: ManagementOperation.Handler = { arguments, cluster in
    guard arguments.isEmpty else {
      throw ManagementError(.invalidArgument, "the operation '\(operation.name)' takes no arguments")
    }
    return ["inherits": String(try await cluster.detachFromSource())]
  }
}
