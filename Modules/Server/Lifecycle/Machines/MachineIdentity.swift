import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisSystem

/// The file `machine.json`, with which `borealis join` makes a machine a part of a service.
package struct MachineIdentity: Codable, Equatable, Sendable {
  package struct Member: Codable, Equatable, Sendable {
    package let name: String
    package let address: String
    /// The zone: `a`, `b` or `c`.
    package let zone: String
    /// Whether the machine is the first of its zone in the list; these three machines form a new etcd cluster.
    package let isFounder: Bool

    package init(name: String, address: String, zone: String, isFounder: Bool) {
      self.name = name
      self.address = address
      self.zone = zone
      self.isFounder = isFounder
    }
  }
  /// The ports of the agent, of etcd's clients and peers, and the first port of the range for storage nodes.
  enum Port {
    static let machine: UInt16 = 7400
    static let etcd: UInt16 = 7402
    static let etcdPeers: UInt16 = 7403
    static let firstVolume: UInt16 = 20_000
  }

  private var format = 1
  package let service: String
  package let own: Member
  /// The machines that were known when this machine's invitation was created.
  package let members: [Member]

  package init(service: String, own: Member, members: [Member]) {
    self.service = service
    self.own = own
    self.members = members
  }
  /// Reads the file from the configuration folder that `borealis join` has written; blocks.
  package init(in folder: String) throws(ControlError) {
    guard let text = Files.text(of: Self.path(in: folder)) else {
      throw ControlError("cannot read \(Self.path(in: folder)); run `borealis join` with this machine's file first")
    }
    self = try StoredJSON.decode(text, at: Self.path(in: folder), advice: "run `borealis join` again")
  }

  package static func path(in folder: String) -> String { folder + "/machine.json" }
  static func bundle(in folder: String) -> String { folder + "/bundle.pem" }
}

/// The file `disk.json`, which marks a directory as that of one machine of a service.
package struct MachineDisk: Codable, Sendable {
  private var format = 1
  /// A random ID, whose change tells the leader that the machine has lost its data.
  let id: String
  let machine: String
  /// The configuration folder that `borealis join` has written.
  package let folder: String

  private static func path(in directory: String) -> String { directory + "/disk.json" }

  /// Reads the file, or returns nil if the directory is not that of a machine; blocks.
  package static func load(from directory: String) throws(ControlError) -> MachineDisk? {
    guard let text = try StoredJSON.text(at: path(in: directory)) else { return nil }
    return try StoredJSON.decode(text, at: path(in: directory), advice: "empty the directory") as MachineDisk
  }
  /// Returns `disk.json` and the `machine.json` that it leads to as files that a scrub verifies; blocks.
  ///
  /// A deleted `disk.json` is not written again, because its absence shows that the machine has lost its data.
  static func requiredFiles(in directory: String) -> [RequiredFile] {
    guard let disk = try? load(from: directory) else { return [] }
    let file = RequiredFile(path(in: directory)) {
      guard try load(from: directory)?.id == disk.id else {
        throw ControlError("it was deleted or has another ID, so the service will treat this disk as a new one")
      }
    } restore: {
      do throws(ControlError) { _ = try load(from: directory) } catch { try disk.save(in: directory) }
    }
    return [file, RequiredFile(MachineIdentity.path(in: disk.folder)) { _ = try MachineIdentity(in: disk.folder) }]
  }
  private func save(in directory: String) throws {
    try Files.write(StoredJSON.encode(self) + "\n", to: Self.path(in: directory), mode: 0o600)
  }
  /// Returns the `id` of a machine's directory, and creates `disk.json` at the first use; blocks.
  static func claim(_ directory: String, for identity: MachineIdentity, folder: String) throws -> String {
    let (found, machine) = (try load(from: directory), "\(identity.own.name) of \(identity.service)")
    guard found != nil || !["/catalog.json", "/cluster.json"].contains(where: { Files.exists(directory + $0) }) else {
      throw ControlError("\(directory) contains a cluster or a service of one machine; specify a new directory")
    }
    guard found?.machine ?? machine == machine else {
      throw ControlError("\(directory) belongs to machine \(found?.machine ?? ""); specify a new directory")
    }
    let disk = MachineDisk(id: found?.id ?? randomName(), machine: machine, folder: folder)
    if found?.folder != folder { try disk.save(in: directory) }
    return disk.id
  }
}

func randomName() -> String { hexadecimal(platform.random(in: 0...1 << 48 - 1), digits: 12) }
func address(_ host: String, _ port: UInt16) -> String { TCPAddress(host: host, port: port).description }
