import Borealis
import BorealisClusterDirectory
import Testing

@testable import BorealisLifecycle

/// The zones in the machines' files, and the changes that `borealis join` refuses.
struct InvitedMachinesTests {
  /// Takes each machine as `NAME` or `NAME:ZONE`, and uses its name as its address.
  private func list(_ machines: String..., zones: [String]? = nil) -> InvitedMachines {
    InvitedMachines(
      machines.map { $0.split(separator: ":").map(String.init) }.map {
        .init(name: $0[0], address: $0[0], zone: $0.dropFirst().first)
      }, zones: zones)
  }
  private func zones(_ list: InvitedMachines) -> [String: String] {
    let members: [MachineIdentity.Member] = list.identity(of: list.machines[0].name, in: "rds")?.members ?? []
    return Dictionary(uniqueKeysWithValues: members.map { ($0.name, $0.zone) })
  }
  private func refusal(_ new: InvitedMachines, as name: String, on old: InvitedMachines, _ own: String) throws -> String
  {
    let installed: MachineIdentity = try #require(old.identity(of: own, in: "rds"))
    do { try new.checkKeeps(installed, as: name, file: "file") } catch { return error.description }
    return ""
  }

  @Test(arguments: 0..<50) func noAdditionOrRemovalChangesAZone(seed: UInt64) throws {
    var chance: DeterministicGenerator = DeterministicGenerator(seed: seed)
    let founders: [String] = ["z", "x", "y"]
    var invited: InvitedMachines = list("z", "x", "y")
    _ = invited.fixZones(issued: [])
    for number in 0..<20 {
      let before: [String: String] = zones(invited)
      if chance.chance(1, in: 2) {
        invited.add(.init(name: "m\(number)", address: "m\(number)", zone: founders[chance.index(3)]))
      } else {
        // The last machine of a zone stays.
        try? invited.remove(invited.machines[chance.index(invited.machines.count)].name)
      }
      #expect(zones(invited).allSatisfy { before[$0.key] ?? $0.value == $0.value })
      #expect(invited.founders.map(\.effectiveZone) == founders)
      #expect(zones(InvitedMachines(invited.machines, zones: nil)) == zones(invited), "release 0.5.0 must agree")
    }
  }

  @Test func theZonesOfAnEarlierReleaseAreRepaired() {
    var shifted: InvitedMachines = list("x", "y", "d:z")
    #expect(zones(shifted) == ["x": "a", "y": "b", "d": "c"])
    // The certificates of an earlier cluster precede those of the service, and those of a renewal follow.
    let isRepaired: Bool = shifted.fixZones(issued: ["p", "q", "y", "z", "x", "y", "d", "d", "x", "y", "z"])
    #expect(isRepaired && zones(shifted) == ["d": "a", "x": "b", "y": "c"])

    var twice: InvitedMachines = list("c", "e:b", "d:a")
    _ = twice.fixZones(issued: ["a", "b", "c", "e", "d"])
    #expect(zones(twice) == ["d": "a", "e": "b", "c": "c"])

    var intact: InvitedMachines = list("z", "x", "y", "d:x")
    let isChanged: Bool = intact.fixZones(issued: ["d", "x", "y", "z"])
    #expect(!isChanged && zones(intact) == ["z": "a", "x": "b", "y": "c", "d": "b"])
  }

  @Test func joinRefusesAnotherIdentity() throws {
    let (old, right) = (list("a", "b", "c", "d:a"), list("d:a", "b", "c", zones: ["a", "b", "c"]))
    #expect(try refusal(right, as: "b", on: old, "b") == "")
    #expect(try refusal(list("b", "c", "d:a"), as: "b", on: old, "b").contains("from zone b to zone a"))
    #expect(try refusal(right, as: "c", on: old, "b").contains("this is machine b"))
    var changed: InvitedMachines = list("a", "b", "c", "d:b", zones: ["a", "b", "c"])
    #expect(try refusal(changed, as: "d", on: old, "d").contains("from zone a to zone b"))
    changed.add(.init(name: "b", address: "elsewhere"))
    #expect(try refusal(changed, as: "b", on: old, "b").contains("from b to elsewhere"))
  }

  @Test func joinAndTheCatalogRepairAMachine() throws {
    let members: [MachineIdentity.Member] = zip(["b", "c", "d"], ["a", "b", "c"]).map {
      .init(name: $0, address: $0, zone: $1, isFounder: $0 != "d")
    }
    let shifted: MachineIdentity = MachineIdentity(service: "rds", own: members[0], members: members)
    try list("d:a", "b", "c", zones: ["a", "b", "c"]).checkKeeps(shifted, as: "b", file: "file")

    var records: [MachineRecord] = zip(["b", "c", "d"], ["b", "c", "a"]).map {
      MachineRecord(name: $0, address: $0, zone: $1, disk: "", memory: 0)
    }
    #expect(shifted.withZones(of: records).members.map(\.zone) == ["b", "c", "a"])
    #expect(shifted.withZones(of: records).own.zone == "b")
    records[0].state = .removed
    #expect(shifted.withZones(of: records).own.zone == "a", "a removed machine may join another zone")
  }
}
