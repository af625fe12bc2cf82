import BorealisClusterDirectory
import BorealisService
import BorealisSystem

/// The data keys on one machine of a service.
struct MachineKeyList: Codable, Sendable {
  /// Something that the leader has a machine rewrap.
  enum Part: Codable, Equatable, Sendable {
    case volume(String), host(String)
    /// The data key and the settings with which `borealis audit` reads the trail on a machine that has led.
    case audit(AuditTrail.Settings)
  }

  var volumes: [String: StoredKeys] = [:]
  var hosts: [String: StoredKeys] = [:]
  /// The data key of the newest catalog replica.
  var replica = StoredKeys()
  var audit = StoredKeys()
  /// The references to the keys in the machine's options and orders, with which it may still wrap data keys.
  var named: [String] = []
}

#if Router && Etcd
  /// Lists and rewraps the data keys in a machine's directory for the leader; all calls block.
  struct MachineKeyFiles {
    let directory: String
    let files: MachineFiles
    let volumes: MachineVolumes

    private var keyPath: String { SecretFolder(directory).keyPath }
    private func replicaKey() throws -> String? {
      try completeNames(in: directory + "/replicas").last { !$0.contains(".") }.flatMap {
        try files.replica($0).files["secrets/" + SecretFolder.keyName]
      }
    }

    func list(_ options: LifecycleService.Options, _ orders: MachineOrders?) throws -> MachineKeyList {
      var list = MachineKeyList()
      list.named = Set(options.keys.sortedValues + (orders?.hosts ?? []).compactMap { $0.file?.key }).sorted()
      // Hosts are read first, because a running one can give its key to the volume.
      for name in try completeNames(in: directory + "/hosts") {
        list.hosts[name] = platform.keys(in: .host("\(directory)/hosts/\(name)"), nodes: nil)
      }
      for name in try completeNames(in: directory + "/volumes") {
        list.volumes[name] = volumes.holding(name) {
          platform.keys(in: .volume("\(directory)/volumes/\(name)"), nodes: $0)
        }
      }
      list.replica = .reading { try $0.add(dataKeyFile: replicaKey(), at: directory + "/replicas") }
      list.audit = .reading { try $0.add(dataKeyFile: Files.textIfPresent(of: keyPath), at: keyPath) }
      return list
    }

    func rewrap(_ part: MachineKeyList.Part, _ change: KeyChange) throws {
      func path(of name: String, in folder: String) throws(ControlError) -> String {
        guard Files.names(in: "\(directory)/\(folder)").contains(name) else { throw ControlError("it has no \(name)") }
        return "\(directory)/\(folder)/\(name)"
      }
      switch part {
      case .volume(let name):
        try volumes.holding(name) { nodes in
          guard nodes == nil else { throw ControlError("its storage nodes run, and have not changed the key") }
          try platform.rewrap(.volume(path(of: name, in: "volumes")), change)
        }
      case .host(let name): try platform.rewrap(.host(path(of: name, in: "hosts")), change)
      case .audit(let settings):
        // A leader on this machine would install the same files.
        guard let text = try replicaKey() else { return }
        try platform.writing {
          _ = try AuditTrail(ofServiceIn: directory, settings)
          try Files.write(text, to: keyPath, mode: 0o600)
        }
      }
    }
  }
#endif
