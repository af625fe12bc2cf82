import Borealis
import BorealisClusterDirectory

/// The machines that `borealis certs` has invited to a cluster or a service, and their zones.
///
/// The operator names a zone after the machine with which it began. A service calls its zones a, b and c, in the order
/// of `zones`, which no addition or removal changes.
package struct InvitedMachines: Equatable, Sendable {
  /// A machine, whose name is also that of its host and of its etcd member.
  package struct Machine: Codable, Equatable, Sendable {
    package var name: String
    package var address: String
    /// The zone of a machine that was added later, or nil for the first three, each of which has a zone with the
    /// machine's own name.
    package var zone: String?

    package init(name: String, address: String, zone: String? = nil) {
      self.name = name
      self.address = address
      self.zone = zone
    }
    package var effectiveZone: String { zone ?? name }
  }

  package private(set) var machines: [Machine]
  /// The zones of a service, or nil for a cluster and for the files of releases up to 0.5.0.
  package private(set) var zones: [String]?

  package init(_ machines: [Machine], zones: [String]?) {
    self.machines = machines
    self.zones = zones
  }

  /// The first machine of each zone; these machines form a new etcd cluster.
  package var founders: [Machine] {
    machines.filter { one in machines.first { $0.effectiveZone == one.effectiveZone } == one }
  }

  /// Adds a machine, or changes the address and the zone of the one with that name.
  package mutating func add(_ machine: Machine) {
    defer { putFoundersFirst() }
    guard let index = machines.firstIndex(where: { $0.name == machine.name }) else { return machines.append(machine) }
    machines[index].address = machine.address
    if machines[index].zone != nil { machines[index].zone = machine.zone ?? machines[index].zone }
  }
  /// Removes a machine if there is one with that name.
  package mutating func remove(_ name: String) throws(ControlError) {
    guard let gone = machines.first(where: { $0.name == name }) else { return }
    guard machines.count(where: { $0.effectiveZone == gone.effectiveZone }) > 1 else {
      throw ControlError(
        "\(name) is the last machine of zone \(gone.effectiveZone); add another one first, or use --revoke")
    }
    machines.removeAll { $0 == gone }
    putFoundersFirst()
  }
  /// Orders the list so that releases up to 0.5.0, which name the zones by their first machines' positions, agree.
  private mutating func putFoundersFirst() {
    let first: [Machine] = (zones ?? []).compactMap { zone in machines.first { $0.effectiveZone == zone } }
    machines = first + machines.filter { !first.contains($0) }
  }

  /// Records the zones of a service unless they are recorded, and returns whether that has changed any machine's zone.
  ///
  /// Migration: the key directories of releases up to 0.5.0, which renamed the zones when one of the first three
  /// machines was removed. The original order is that in which those machines got their certificates.
  ///
  /// - Parameter issued: The machine of each certificate that was ever issued, oldest first.
  package mutating func fixZones(issued: [String]) -> Bool {
    guard zones == nil else { return false }
    let current: [String] = founders.map(\.effectiveZone)
    // The directory may have served another cluster before, so the order must agree with the machines that remain.
    let remaining: [String] = machines.prefix { $0.zone == nil }.map(\.name)
    let original: [String]? = issued.indices.lazy.map { Array(issued[$0...].prefix(current.count)) }.first {
      $0.sorted() == current.sorted() && $0.filter(remaining.contains) == remaining
    }
    zones = original ?? current
    putFoundersFirst()
    return zones != current
  }

  /// Returns the identity of one machine, or nil if it is not in the list.
  package func identity(of name: String, in service: String) -> MachineIdentity? {
    let founders: [Machine] = founders
    let members: [MachineIdentity.Member] = machines.map { machine in
      let letter = zip(["a", "b", "c"], zones ?? founders.map(\.effectiveZone)).first { $1 == machine.effectiveZone }
      return .init(
        name: machine.name, address: machine.address, zone: letter?.0 ?? "", isFounder: founders.contains(machine))
    }
    return members.first { $0.name == name }.map { MachineIdentity(service: service, own: $0, members: members) }
  }

  /// Throws if the file of the machine `name` would change the name, the address or the zone of a joined machine.
  package func checkKeeps(_ installed: MachineIdentity, as name: String, file: String) throws(ControlError) {
    guard let new = identity(of: name, in: installed.service)?.own else { return }
    let old: MachineIdentity.Member = installed.own
    guard new.name == old.name else {
      throw ControlError(
        "\(file) is the file of machine \(new.name), but this is machine \(old.name), so nothing was changed; use "
          + "\(old.name).pem, or pass --force to make this a new machine, which needs an empty directory")
    }
    guard new.address == old.address else {
      throw ControlError(
        "\(file) changes the address of machine \(name) from \(old.address) to \(new.address), so nothing was changed. "
          + "\(MachineRecord.adviceForNewAddress(new.address, of: name)). If the machine has never started, pass --force"
      )
    }
    // Only a file that an earlier release has written after a removal lacks a founder, and its zones may be wrong.
    let isRepair: Bool = zones != nil && installed.members.count(where: \.isFounder) < 3
    guard new.zone != old.zone, !isRepair else { return }
    let advice: String =
      zones == nil
      ? "An earlier release has written the file; repair it with `borealis certs DIRECTORY --renew` of this release"
      : "Correct the file with `borealis certs DIRECTORY \(name)=\(new.address) --zone ZONE`, or pass --force if the "
        + "machine was removed from the service and has an empty directory"
    throw ControlError(
      "\(file) moves machine \(name) from zone \(old.zone) to zone \(new.zone), so nothing was changed. \(advice)")
  }
}
