import BorealisClusterDirectory
import BorealisSystem

// The catalog decides the zone and the address of a machine that has joined, whatever the machine's file says.
extension MachineIdentity {
  /// Returns the identity in which each machine has the zone that the catalog records for it.
  func withZones(of records: [MachineRecord]) -> MachineIdentity {
    func corrected(_ member: Member) -> Member {
      let record = records.first { $0.name == member.name && $0.address == member.address && $0.state != .removed }
      return Member(
        name: member.name, address: member.address, zone: record?.zone ?? member.zone, isFounder: member.isFounder)
    }
    return MachineIdentity(service: service, own: corrected(own), members: members.map(corrected))
  }

  /// Writes the file to the configuration folder; durable on return.
  package func save(in folder: String) throws {
    try Files.write(StoredJSON.encode(self) + "\n", to: Self.path(in: folder), mode: 0o644)
  }
}

extension MachineReports {
  /// Adopts the zones of the leader's orders, and repairs `machine.json` in `folder` if it has others; blocks.
  func adoptZones(of orders: MachineOrders, folder: String, log: (String) -> Void) {
    let (old, new): (MachineIdentity, MachineIdentity) = (identity, identity.withZones(of: orders.machines))
    guard new != old, platform.plantedBug != .keepWrongZone else { return }
    identity = new
    let path: String = MachineIdentity.path(in: folder)
    do {
      // The file is read again, because `borealis join` may have replaced it since this process started.
      try MachineIdentity(in: folder).withZones(of: orders.machines).save(in: folder)
      log("\(path) had other zones than the service, and was repaired; this machine is in zone \(new.own.zone)")
    } catch { log("\(path) has other zones than the service, which are ignored, and cannot be repaired: \(error)") }
  }
}

extension MachineRecord {
  /// Returns whether a report with this machine's name comes from this machine, or from one that may replace it.
  func matches(_ member: MachineIdentity.Member) -> Bool {
    state == .removed || (address, zone) == (member.address, member.zone)
  }
  /// Returns why the leader ignores the reports of an agent with this machine's name, or nil if it does not.
  func reasonToIgnore(_ member: MachineIdentity.Member) -> String? {
    guard !matches(member) else { return nil }
    guard address != member.address else {
      return "Machine \(name) is ignored, because its file says zone \(member.zone) instead of \(zone). Upgrade "
        + "Borealis on it, which repairs the file"
    }
    return "Machine \(name) is ignored, because it has the address \(member.address) instead of \(address). "
      + Self.adviceForNewAddress(member.address, of: name)
  }
  static func adviceForNewAddress(_ address: String, of name: String) -> String {
    "A machine keeps its address. Change it back, or add the machine under a new name with `borealis certs DIRECTORY "
      + "NAME=\(address) --zone ZONE --remove \(name)`, and follow \"Changing an address\" in the manual"
  }
}
