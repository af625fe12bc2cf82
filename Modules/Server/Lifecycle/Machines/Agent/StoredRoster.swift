import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisSystem

/// Changes the roster that a volume's storage nodes store, so that this machine gets the copies of its zone.
struct StoredRoster: VolumeRoster {
  /// Returns nil for an unsupported key, which the storage nodes then report as unavailable.
  static let keyProvider: @Sendable (String) -> (any KeyProvider)? = { try? KeyName.provider($0) }

  private let editor: FleetEditor
  private let listening: String
  private let zone: String

  init(of volume: String, at others: [String], for listening: String, zone: String, bundle: String) throws {
    editor = try FleetEditor(
      cluster: volume, nodes: others + [listening], security: .mutualTLS(bundle: bundle), keyProvider: Self.keyProvider)
    self.listening = listening
    self.zone = zone
  }

  func join(in path: String) throws {
    if editor.machines.contains(where: { $0.address == listening && !$0.isRemoved }) {
      return try editor.replace(listening, in: path)
    }
    try editor.add(nil, at: listening, zone: zone, in: path)
  }
  func hasRemovedNodes(in path: String) throws -> Bool { try editor.hasRemovedNodes(in: path) }
  func takeOver(etcd: [String]) throws -> Bool {
    let members = editor.machines.filter { $0.zone == zone && !$0.isRemoved }
    guard let itself = members.first(where: { $0.address == listening && $0.disk != nil }) else { return false }
    // A machine to which a volume returns was being drained.
    if itself.isDraining { try editor.setDraining(false, itself) }
    let others = members.filter { $0.address != listening }
    for other in others where !other.isDraining { try editor.setDraining(true, other) }
    if !others.isEmpty, editor.etcdEndpoints != etcd { try editor.setEtcdEndpoints(etcd) }
    for other in others {
      guard try editor.remainingGroups(on: other) == 0 else { return false }
      try editor.remove(other)
    }
    return true
  }
}
