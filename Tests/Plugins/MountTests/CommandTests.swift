import BorealisTestSupport
import Borealis
import BorealisService
import Foundation
import Synchronization
import Testing

@testable import BorealisCommandLine

/// `borealis mount` and what else works with a volume's directory.
@Suite("Mount: command", .serialized)
struct CommandTests {
  @Test func aViewBesideTheMount() throws {
    try Mounted.requireDevice()
    let directory = try TemporaryDirectory()
    let volume = directory.path + "/volume"
    let point = try directory.make("point")
    let view = try directory.make("view")
    let tool = try Programs.path(Programs.tool)
    #expect(try Programs.run([tool, "format", volume]).status == 0)
    #expect(try Programs.run([tool, "fs", "mkdir", volume, "/before"]).status == 0)
    let server = try Started([tool, "mount", volume, point, "--view", view])
    for path in [point, view] { try #require(server.line(with: "mounted at \(path) ") != nil) }
    #expect(try Mounted.shell("mkdir \(point)/after && sync \(point) && touch \(view)/own"))
    #expect(try Programs.run(["ls", point]).text == "after\nbefore\n")
    #expect(try Programs.run(["ls", view]).text == "before\nown\n")
    server.signal(SIGTERM)
    let text = server.readAll()
    #expect(server.wait() == 0 && text.contains("everything is durable"), "\(text)")
    for path in [point, view] { #expect(try FileManager.default.contentsOfDirectory(atPath: path) == []) }
  }

  /// Who has a view mounted hears of it when the volume no longer keeps what it shows; who has unmounted it does not.
  @Test(arguments: [true, false]) func theEndOfAViewIsTold(isMounted: Bool) throws {
    let fleet = try StorageFleet.inMemory(
      configuration: StorageNodeConfiguration(chunkSize: 1 << 20, logLimit: 16 << 20))
    defer { fleet.stop() }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    defer { volume.close() }
    let hasEnded = Atomic(false)
    let isTold = Atomic(false)
    let look: @Sendable () -> Bool = {
      hasEnded.store(true, ordering: .relaxed)
      return isMounted
    }
    MountCommand.onEnd(ofViewIn: volume, while: look) { isTold.store(true, ordering: .relaxed) }
    let readPoint = volume.openReadPoint()
    defer { volume.closeReadPoint(readPoint) }
    let page = PageID(object: ObjectID(1), index: 0)
    let deadline = Date(timeIntervalSinceNow: 60)
    var byte: UInt8 = 0
    while !hasEnded.load(ordering: .relaxed), Date() < deadline {
      byte &+= 1
      let bytes = [UInt8](repeating: byte, count: volume.pageSize)
      try volume.waitUntilDurable(try volume.write { $0.write(page, at: 0, bytes) })
    }
    while isMounted, !isTold.load(ordering: .relaxed), Date() < deadline { usleep(1000) }
    let (ended, told) = (hasEnded.load(ordering: .relaxed), isTold.load(ordering: .relaxed))
    #expect(ended)
    #expect(told == isMounted)
  }

  /// A cluster's volume is opened as `borealis up --replication majority --spares 1` has made it, or a program that
  /// leaves no `cluster.json` (nil); what it shows as its room is for three copies.
  @Test(arguments: [1, nil] as [Int?]) func theVolumeOfACluster(spares: Int?) throws {
    try Mounted.requireDevice()
    let directory = try TemporaryDirectory()
    let path = try directory.make("volume")
    let point = try directory.make("point")
    let fleet = try StorageFleet.files(at: path, policy: MajorityPolicy(), spares: spares ?? 0)
    var options = VolumeOptions()
    options.policy = MajorityPolicy()
    let volume = try Volume.create(on: fleet, options: options)
    let files = try VolumeFileSystem.format(on: volume)
    try files.create("table", in: .root)
    try files.unmount()
    volume.close()
    fleet.stop()
    if let spares {
      let description = """
        {"format": 1, "identifier": "shop", "engine": "sqlite", "replication": "majority", "spares": \(spares),
         "zones": ["a", "b", "c"], "instances": [], "endpoints": []}
        """
      try Data(description.utf8).write(to: URL(fileURLWithPath: path + "/cluster.json"))
    }
    let server = try Started([try Programs.path(Programs.tool), "mount", path, point])
    try #require(server.line(with: "mounted at") != nil)
    #expect(try Programs.run(["ls", point]).text == "table\n")
    let shown = MountCapacity(ofDiskWith: point, copies: 1).total.value
    let room = MountCapacity(ofDiskWith: path, copies: 3).total.value
    #expect(shown == room - room % UInt64(volume.pageSize))
    server.signal(SIGTERM)
    let text = server.readAll()
    #expect(server.wait() == 0, "\(text)")
  }
}
