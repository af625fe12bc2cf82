import Borealis
import BorealisSystem

/// A storage backend that the program has registered, as `NAME` or `NAME:ARGUMENT` selects it; all calls block.
package struct NamedBackend: Sendable {
  package typealias Open =
    @Sendable (NodePlacement, _ argument: String, _ directory: String) throws -> any StorageBackend
  package static let registered: Guarded<[String: Open]> = Guarded([:])
  /// The format level from which a roster can name a backend.
  static let formatLevel: Int = 4

  private let function: Open
  private let argument: String
  private let directory: String

  /// Finds the backend for the nodes of a cluster directory or of a storage machine's directory.
  package init(_ text: String, in directory: String) throws(MachinesError) {
    let (name, all) = (String(text.prefix { $0 != ":" }), Self.registered.withLock { $0 })
    guard let function = all[name] else {
      let names: String = all.keys.sorted().joined(separator: ", ")
      throw MachinesError(
        .invalidArgument, "unknown storage backend '\(name)'",
        advice: all.isEmpty ? "use the program that registers it" : "valid values are \(names)")
    }
    (self.function, argument, self.directory) = (function, String(text.dropFirst(name.count + 1)), directory)
  }

  package func open(_ node: NodePlacement) throws(StorageBackendError) -> any StorageBackend {
    do { return try function(node, argument, directory) } catch { throw .custom(error, of: node) }
  }

  /// Empties the files of stopped nodes, which may be stored outside of the directory that is about to be deleted.
  package func erase(_ nodes: [NodePlacement]) throws(StorageBackendError) {
    for node in nodes {
      let backend: any StorageBackend = try open(node)
      defer { backend.close() }
      for file in StorageFile.allCases {
        try backend.truncate(file, to: ByteCount(0))
        try backend.sync(file)
      }
    }
  }
  /// Does the same for the nodes in a storage machine's directory, if they use a registered backend.
  package static func eraseNodes(in directory: String) throws {
    // Without a readable `node.json`, nothing says where the data is, so only the directory can be deleted.
    guard let own = try? NodeDirectory.load(from: directory), let text = own.roster.backend else { return }
    try NamedBackend(text, in: directory).erase(own.roster.nodes(of: own.machine, generation: own.generation))
  }
}
