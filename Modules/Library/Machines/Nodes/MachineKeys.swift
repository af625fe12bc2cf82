import Borealis
import BorealisEncryption
import BorealisSystem
import BorealisTCP

/// The roster's entry for a user's key with which the volume is encrypted.
///
/// The roster has no key material: each machine obtains the key from its own `KeyProvider`.
package struct VolumeKey: Hashable, Sendable, Codable {
  package let name: String
  /// Random bytes that were encrypted with the key, in hexadecimal.
  ///
  /// A machine that can decrypt them has the same key under that name.
  package let probe: String

  package init(name: String, probe: String) { (self.name, self.probe) = (name, probe) }
  /// Creates the roster's entry for a key, and throws if the key cannot be used; blocks.
  package init(_ key: any KeyProvider) throws(KeyProviderError) {
    (name, probe) = (key.name, try Keyring.probe(key).hexDigits)
  }

  /// Throws unless the provider `key` works and holds the key that this entry describes; blocks.
  package func verify(_ key: (any KeyProvider)?) throws(KeyProviderError) {
    guard let key else {
      throw KeyProviderError(
        .notFound, key: name, "this process has no provider for it; set `keyProvider` in its options")
    }
    do { _ = try key.unwrap([UInt8](hexDigits: probe[...]) ?? []) } catch {
      guard error.code == .wrongKey else { throw error }
      throw KeyProviderError(.wrongKey, key: name, "it differs from the key of the other machines; use the same on all")
    }
    _ = try Keyring.probe(key)
  }
}

extension MachinesError {
  init(_ error: KeyProviderError) { self.init(.directory, "\(error)", advice: "no data was changed") }
}

extension Roster {
  /// Merges another roster's keys, so that none is lost after two concurrent key rotations.
  ///
  /// The longer list has seen more rotations, so its last key becomes the current one. Ties are broken by content.
  mutating func merge(keys other: [VolumeKey]?) {
    guard let other, let own = keys else { return }
    func rank(_ list: [VolumeKey]) -> (Int, String) {
      (list.count, list.map(\.probe).joined() + list.map(\.name).joined())
    }
    let (later, earlier) = rank(other) > rank(own) ? (other, own) : (own, other)
    keys = earlier.filter { !later.contains($0) } + later
  }
}

/// The keys of the storage machines of an encrypted volume.
package struct MachineKeys: Sendable {
  let link: NodeLink

  /// The keys in the order of their rotations; the last one is current.
  package var all: [VolumeKey] { link.roster?.keys ?? [] }
  /// The failed key checks that the machines report.
  package var problems: [String] {
    link.recentReports().compactMap { address, received in
      received.state.keyProblem.map { "storage machine \(address): \($0)" }
    }
    .sorted()
  }
  /// Throws unless a majority of the machines respond, and every machine that responds has the key; blocks.
  package func check(_ key: VolumeKey) throws(MachinesError) {
    let (reports, needed) = (link.recentReports(), link.roster?.majority ?? 1)
    guard reports.count >= needed else {
      throw MachinesError(.network, "fewer than \(needed) storage machines respond", advice: "start the other machines")
    }
    for address in link.addresses where reports[address] != nil { try link.check(key, at: address) }
  }
  /// Makes a key the current one, and returns the machines that have not rewrapped their data keys yet; blocks.
  ///
  /// The result includes each machine to which the request has failed. Such a machine learns the key later from the
  /// rosters of the other machines.
  package func rotate(to key: VolumeKey) throws(MachinesError) -> [String] {
    guard var roster = link.roster else { return [] }
    roster.keys?.append(key)
    let behind = link.addresses.filter { (try? link.ask($0, .learn(roster)))?.keyProbe != key.probe }
    guard all.contains(key) else {
      throw MachinesError(.network, "no storage machine has stored the new key", advice: "run the command again")
    }
    return behind.map { "storage machine \($0)" }
  }
}

extension StorageFleet {
  /// The keys of the machines, if the nodes run on other machines and are encrypted.
  package var machineKeys: MachineKeys? {
    (remote as? LinkedNodes).map { MachineKeys(link: $0.link) }.flatMap { $0.all.isEmpty ? nil : $0 }
  }
}

// All calls block.
extension NodeLink {
  func check(_ key: VolumeKey, at address: TCPAddress) throws(MachinesError) {
    do { try ask(address, .checkKey(key)) } catch {
      throw MachinesError(error.code, "storage machine \(address): \(error.detail)", advice: error.advice)
    }
  }
  /// Returns the keys for the roster of a new volume, after all machines have checked them.
  func keysOfNewVolume(_ storage: Storage) throws(MachinesError) -> [VolumeKey]? {
    guard let provider = (storage.encryption as? Keyring)?.key else { return nil }
    let obstacles = obstacles(toFormatLevel: 2)
    guard obstacles.isEmpty else {
      throw MachinesError(
        .invalidArgument, "an encrypted volume cannot be created: " + obstacles.joined(separator: "; "),
        advice: "upgrade all machines first")
    }
    let key: VolumeKey
    do { key = try VolumeKey(provider) } catch { throw MachinesError(error) }
    for address in addresses { try check(key, at: address) }
    return [key]
  }
  /// Checks this process's key, and rotates to it if it is new and the keyring also has one of the volume's keys.
  ///
  /// A process that only reads pages needs no key: the storage nodes decrypt the pages, and the process stores only
  /// temporary files, which it encrypts with random keys.
  func checkKey(of storage: Storage, against roster: Roster, isOnlyReading: Bool) throws(MachinesError) {
    let keyring = storage.encryption as? Keyring
    guard let keys = roster.keys, let current = keys.last else {
      guard keyring?.key != nil else { return }
      throw MachinesError(
        .invalidArgument, "the volume is not encrypted, and a key cannot be added to an existing volume",
        advice: "omit the key, or restore the backup into a new cluster with `borealis restore --key`")
    }
    guard let keyring, let key = keyring.key, keys.contains(where: { keyring.keyNames.contains($0.name) }) else {
      if isOnlyReading { return Keyring.protectTemporaryFiles() }
      throw MachinesError(
        .invalidArgument, "the volume is encrypted with the key \(current.name)",
        advice: "specify that key with --key, or with `Encryption(key:)` in Swift")
    }
    let new: VolumeKey
    do throws(KeyProviderError) {
      if let known = keys.last(where: { $0.name == key.name }) { return try known.verify(key) }
      new = try VolumeKey(key)
    } catch { throw MachinesError(error) }
    try MachineKeys(link: self).check(new)
    _ = try MachineKeys(link: self).rotate(to: new)
  }
}
