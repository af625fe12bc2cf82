import BorealisTestSupport
import Borealis
import Foundation
import Synchronization
import Testing

/// What a fleet has told of its disks.
private final class FleetLog: Sendable {
  private let told = Mutex<[StorageFleetEvent]>([])
  init(_ fleet: StorageFleet) { fleet.onEvent { [weak self] event in self?.told.withLock { $0.append(event) } } }
  var events: [StorageFleetEvent] { told.withLock { $0 } }
  /// Nodes that were said to be in a state after having lost their files, in order.
  func lost(_ state: LostNodeState) -> [UInt32] {
    events.compactMap { event in
      guard case .nodeLost(let node, _, state) = event else { return nil }
      return node.value
    }
  }
}

@Suite("Files that vanish while they are in use")
struct LostFilesTests {
  static func place(_ node: NodePlacement, in directory: TemporaryDirectory) -> String {
    "\(directory.path)/zone-\(node.zone)/node-\(node.node.value)"
  }

  /// Three copies of six at once: without the third, commits would stand still, and no spare could take any place.
  @Test(
    "three of six directories are deleted at once: spares take over one by one, and everything is there after a restart"
  )
  func deletedDirectories() throws {
    let directory = try TemporaryDirectory()
    var fleet = try StorageFleet.files(at: directory.path, spares: 3)
    defer { fleet.stop() }
    let log = FleetLog(fleet)
    let volume = try Volume.create(on: fleet, options: RepairTests.options(downAfter: 3000))
    let load = Load(volume)
    #expect(load.goesOn())
    for node in fleet.topology.prefix(3) { try FileManager.default.removeItem(atPath: Self.place(node, in: directory)) }
    #expect(RepairTests.comesToRest(volume, [3, 4, 5, 6, 7, 8]), "\(volume.configurations)")
    #expect(becomesTrue { Set(log.lost(.isDown)) == [0, 1, 2] })
    #expect(log.lost(.servesReads).isEmpty)
    #expect(fleet.startFailure(of: NodeID(0))?.code == .lost)
    #expect(load.goesOn())
    try load.stop()
    volume.close()
    fleet.stop()
    fleet = try StorageFleet.files(at: directory.path, spares: 3)
    #expect(try load.missing(in: try Volume.open(on: fleet)) == 0)
  }

  @Test("of what is cut off, moved or replaced the node is missed, too", arguments: ["cut", "move", "replace"])
  func otherLosses(_ kind: String) throws {
    let directory = try TemporaryDirectory()
    let fleet = try StorageFleet.files(at: directory.path)
    defer { fleet.stop() }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    defer { volume.close() }
    try volume.waitUntilDurable(try volume.write { $0.write(page(1), at: 0, [3]) })
    let log = FleetLog(fleet)
    let place = Self.place(fleet.topology[4], in: directory)
    switch kind {
    case "cut": break
    case "move": try FileManager.default.moveItem(atPath: place, toPath: place + ".old")
    default:
      try FileManager.default.copyItem(atPath: "\(place)/pages", toPath: "\(place)/copy")
      rename("\(place)/copy", "\(place)/pages")
    }
    let isMissed = becomesTrue {
      // Again and again: the node may just have been making room at the log's end.
      if kind == "cut", log.lost(.isDown).isEmpty { truncate("\(place)/log", 4096) }
      return log.lost(.isDown) == [4] && fleet.host(NodeID(4)) == nil
    }
    #expect(isMissed)
    try volume.waitUntilDurable(try volume.write { $0.write(page(1), at: 0, [4]) })
  }

  @Test(
    "where too few copies are left nothing is acknowledged any more, and what is there can be read; until it is back")
  func movedVolume() throws {
    let directory = try TemporaryDirectory()
    let place = directory.path + "/volume"
    let fleet = try StorageFleet.files(at: place, policy: SingleCopyPolicy())
    defer { fleet.stop() }
    var options = VolumeOptions()
    options.policy = SingleCopyPolicy()
    let volume = try Volume.create(on: fleet, options: options)
    defer { volume.close() }
    try volume.waitUntilDurable(try volume.write { $0.write(page(1), at: 0, [3]) })
    let log = FleetLog(fleet)
    try FileManager.default.moveItem(atPath: place, toPath: place + ".old")
    #expect(becomesTrue { log.lost(.servesReads) == [0] })
    #expect(becomesTrue { log.events.contains { if case .fileLost = $0 { true } else { false } } })
    let last = try volume.write { $0.write(page(2), at: 0, [4]) }
    Thread.sleep(forTimeInterval: 0.5)
    #expect(volume.vdl < last)
    #expect(try volume.bytes(page(1))[0] == 3)
    try FileManager.default.moveItem(atPath: place + ".old", toPath: place)
    try volume.waitUntilDurable(last)
    #expect(fleet.startFailure(of: NodeID(0)) == nil)
  }

  @Test("the files beside the nodes' own are written anew, so that the next start finds the volume")
  func deletedMetadata() throws {
    let directory = try TemporaryDirectory()
    var fleet = try StorageFleet.files(at: directory.path)
    defer { fleet.stop() }
    let log = FleetLog(fleet)
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    try volume.waitUntilDurable(try volume.write { $0.write(page(1), at: 0, [3]) })
    let names = ["volume.meta", "volume.id", "nodes"]
    for name in names { try FileManager.default.removeItem(atPath: "\(directory.path)/\(name)") }
    func restored() -> Set<String> {
      Set(
        log.events.compactMap {
          if case .fileRestored(let path) = $0 { (path as NSString).lastPathComponent } else { nil }
        })
    }
    #expect(becomesTrue { restored() == Set(names) }, "\(log.events)")
    volume.close()
    fleet.stop()
    fleet = try StorageFleet.files(at: directory.path)
    #expect(try Volume.open(on: fleet).bytes(page(1))[0] == 3)
  }

  @Test("the volume's identity, deleted while nothing runs, is taken from its metadata")
  func deletedIdentity() throws {
    let directory = try TemporaryDirectory()
    var fleet = try StorageFleet.files(at: directory.path)
    defer { fleet.stop() }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    try volume.waitUntilDurable(try volume.write { $0.write(page(1), at: 0, [3]) })
    volume.close()
    fleet.stop()
    try FileManager.default.removeItem(atPath: "\(directory.path)/volume.id")
    fleet = try StorageFleet.files(at: directory.path)
    #expect(try Volume.open(on: fleet).bytes(page(1))[0] == 3)
  }

  @Test("a node whose files were emptied is not made anew under its old number")
  func emptiedFiles() throws {
    let directory = try TemporaryDirectory()
    var fleet = try StorageFleet.files(at: directory.path)
    defer { fleet.stop() }
    try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora)).close()
    fleet.stop()
    for name in ["log", "pages", "journal-a", "journal-b"] {
      truncate("\(Self.place(fleet.topology[2], in: directory))/\(name)", 0)
    }
    fleet = try StorageFleet.files(at: directory.path)
    #expect(fleet.startFailure(of: NodeID(2))?.code == .cannotOpen)
  }
}
