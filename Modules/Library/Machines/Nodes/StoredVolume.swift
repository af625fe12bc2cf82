import Borealis
import BorealisEncryption
import BorealisSystem

/// What `node.json` says about the data keys in a storage machine's directory; all calls block.
package struct StoredVolume: Sendable {
  /// The probe of the roster's current key, without which no node starts; nil if the volume is not encrypted.
  package let probe: WrappedKey?
  /// The names of all keys in the roster.
  package let keyNames: [String]
  /// The machine's nodes, except those that have been declared lost.
  package let nodes: [NodePlacement]
  /// The `NamedBackend` of the nodes, or nil if they use files.
  package let backend: String?

  /// Reads a directory that may be in use, or returns nil if it has no storage nodes.
  package init?(in path: String) throws(MachinesError) {
    guard let own = try NodeDirectory.load(from: path) else { return nil }
    self.init(own)
  }
  private init(_ own: Membership) {
    probe = own.roster.keys?.last.map { WrappedKey(keyName: $0.name, bytes: [UInt8](hexDigits: $0.probe[...]) ?? []) }
    keyNames = (own.roster.keys ?? []).map(\.name)
    nodes = own.roster.nodes(of: own.machine, generation: own.generation).filter {
      !own.roster.lostNodes.contains($0.node)
    }
    backend = own.roster.backend
  }

  /// Makes a key the current one in the roster of a closed volume, and then calls `rewrapNodes` under the same lock.
  ///
  /// The roster comes first because it keeps the former keys, so that the nodes open after a crash at any point. A
  /// merge takes its current key from one of the rosters, so it is the new one once every machine has been changed.
  package static func rotate(
    in path: String, to probe: WrappedKey, of key: any KeyProvider, rewrapNodes: (StoredVolume) throws -> Void
  ) throws {
    guard try StoredVolume(in: path)?.probe != nil else { return }
    let directory: NodeDirectory = try NodeDirectory(path)
    defer { directory.release() }
    guard var own = try directory.load(), let last = own.roster.keys?.last else { return }
    let new = VolumeKey(name: probe.keyName, probe: probe.hexDigits)
    try new.verify(key)
    if last.name != new.name || StoredVolume(own).probe?.version != probe.version || (try? last.verify(key)) == nil {
      own.roster.keys?.append(new)
      try directory.save(own)
    }
    try rewrapNodes(StoredVolume(own))
  }
}
