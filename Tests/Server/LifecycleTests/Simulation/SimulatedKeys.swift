#if Router && Etcd
  import Borealis
  import BorealisClusterDirectory
  import BorealisEncryption
  import BorealisSystem

  @testable import BorealisLifecycle

  /// The users' keys, and the data key of each volume, host and backup; the catalog has real envelopes.
  final class SimulatedKeys: @unchecked Sendable {
    /// The versions that can unwrap, for the keys that have versions as in Vault.
    var versions: [String: ClosedRange<Int>] = [:]
    var denied: Set<String> = []
    /// The data keys by the path of a directory or the location of a backup.
    var stored: [String: WrappedKey] = [:]
    /// The key of the last rotation that the nodes of a volume have missed, by their directory.
    var missed: [String: String] = [:]
    /// What the nodes of each open volume do when their key has been denied for long enough, by their directory.
    var revocations: [String: (KeyProviderError) -> Void] = [:]

    func wrap(with key: String) throws -> WrappedKey {
      WrappedKey(keyName: key, bytes: try Keyring.probe(SimulatedKey(name: key, keys: self)))
    }
    /// Throws unless the data key of a place, if it has one, can be unwrapped with one of `keys`, or with any for nil.
    func open(_ place: String, with keys: [String]? = nil) throws {
      guard let wrapped = stored[place] else { return }
      guard keys?.contains(wrapped.keyName) != false else { throw ControlError("\(wrapped.keyName) was not specified") }
      try open(wrapped)
    }
    func open(_ wrapped: WrappedKey) throws {
      _ = try SimulatedKey(name: wrapped.keyName, keys: self).unwrap(wrapped.bytes)
    }
  }

  /// A key file that can also be denied, and can have versions.
  struct SimulatedKey: KeyProvider {
    let name: String
    let keys: SimulatedKeys

    private func file() throws(KeyProviderError) -> FileKey {
      guard !keys.denied.contains(name) else { throw KeyProviderError(.denied, key: name, "it is disabled") }
      return FileKey(path: String(name.dropFirst("file:".count)))
    }
    private static func prefix(_ version: Int?) -> [UInt8] { version.map { Array("vault:v\($0):".utf8) } ?? [] }

    func wrap(_ dataKey: [UInt8]) throws(KeyProviderError) -> [UInt8] {
      let wrapped: [UInt8] = try file().wrap(dataKey)
      return Self.prefix(keys.versions[name]?.upperBound) + wrapped
    }
    func unwrap(_ wrappedKey: [UInt8]) throws(KeyProviderError) -> [UInt8] {
      let version: Int? = WrappedKey(keyName: name, bytes: wrappedKey).version
      let dataKey: [UInt8] = try file().unwrap(Array(wrappedKey.dropFirst(Self.prefix(version).count)))
      if let version, keys.versions[name]?.contains(version) != true {
        throw KeyProviderError(.denied, key: name, "version \(version) is too old")
      }
      return dataKey
    }
  }

  extension SimulatedProcess {
    func provider(ofKey reference: String) -> any KeyProvider { SimulatedKey(name: reference, keys: world.keys) }

    func keys(in place: KeyPlace, nodes: (any RunningNodes)?) -> StoredKeys {
      StoredKeys.reading { found in
        if case .backup = place { try useDestination() }
        if case .volume(let path) = place { followRoster(ofVolumeIn: path) }
        if case .host(let path) = place, world.hosts.contains(where: { $0.directory == path }) {
          found.named = try [ClusterFile.load(from: path)?.key].compactMap(\.self)
        }
        found.wrapped = [world.keys.stored[place.path]].compactMap(\.self)
      }
    }
    /// Does what `NodeKeys` does when running nodes learn of a rotation from the roster of another machine.
    private func followRoster(ofVolumeIn path: String) {
      guard let key = world.keys.missed[path], let volume = openVolumes.first(where: { path.hasSuffix("/" + $0) })
      else { return }
      let learns: Bool = world.machines.contains { other in
        world.keys.missed["\(other.directory)/volumes/\(volume)"] == nil && world.connects(other, own)
          && other.process?.openVolumes.contains(volume) == true
      }
      if learns { try? store(key, in: path) }
    }
    func rewrap(_ place: KeyPlace, _ change: KeyChange) throws {
      if case .backup = place { try useDestination() } else { sleep(milliseconds: random(in: 5...300)) }
      guard !world.hosts.contains(where: { $0.directory == place.path }) else { throw ControlError("the host runs") }
      try world.keys.open(place.path, with: change.others)
      try store(change.probe.keyName, in: place.path)
    }
    /// Rewraps one data key, and checks that the running clones of a backup can still read it.
    private func store(_ key: String, in place: String) throws {
      world.keys.stored[place] = try world.keys.wrap(with: key)
      world.keys.missed[place] = nil
      for host in world.hosts where host.network.prefix.hasPrefix("copy") && place.hasSuffix("/backups/single") {
        guard try ClusterFile.load(from: host.directory)?.keyNames.contains(key) == false else { continue }
        world.fail("lost data: \(host.network.prefix) lacks the new key of its source")
      }
    }

    /// Does what a host does with the keys at its start.
    func openKeys(ofHostIn directory: String) throws {
      guard let file = try ClusterFile.load(from: directory), let key = file.key, let backup = file.backupTo else {
        return
      }
      for place in [directory, backup] { try world.keys.open(place, with: file.keyNames) }
      world.keys.stored[directory] = try world.keys.wrap(with: key)
      try createKeys(of: file, in: [backup])
    }
    /// Gives a volume and further places their data keys, unless they have them.
    func createKeys(of file: ClusterFile, in places: [String] = []) throws {
      guard let key = file.key else { return }
      for place in places + world.machines.map({ "\($0.directory)/volumes/\(file.identifier)" }) {
        world.keys.stored[place] = try world.keys.stored[place] ?? world.keys.wrap(with: key)
      }
    }

    /// Does what `KeyService` does for a line with the name of an operation, followed by its keys.
    func changeKeys(_ line: String, of lead: SimulatedHost) throws {
      let words: [String] = line.split(separator: "\n").map { String($0) }
      guard words.count > 1, let own = try ClusterFile.load(from: lead.directory) else { return }
      let key: String? = words[0] == "rotate-key" ? words[1] : nil
      for host in lead.reachableHosts {
        guard var file = try ClusterFile.load(from: host.directory) else { continue }
        if let key { try store(key, in: host.directory) }
        file.setKey(key ?? file.key, reading: Array(words.dropFirst()))
        try file.save(in: host.directory)
      }
      guard let key else { return }
      for machine in world.machines {
        let path: String = "\(machine.directory)/volumes/\(own.identifier)"
        if machine.process?.openVolumes.contains(own.identifier) == true {
          try store(key, in: path)
        } else {
          world.keys.missed[path] = key
        }
      }
      try useDestination()
      try store(key, in: own.backupTo ?? "")
    }
  }

  extension KeyPlace {
    fileprivate var path: String {
      switch self {
      case .volume(let path), .host(let path), .cluster(let path), .backup(let path): path
      }
    }
  }
#endif
