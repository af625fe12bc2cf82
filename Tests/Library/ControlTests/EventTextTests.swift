import Borealis
import BorealisService
import Foundation
import Testing

/// What people read of events.
@Suite("Sentences of events")
struct EventTextTests {
  /// The first configuration of a group over seven nodes.
  private static func configuration() throws -> GroupConfiguration {
    try AuroraPolicy().firstConfiguration(
      group: ProtectionGroupID(0), over: StorageFleet.topology(for: AuroraPolicy(), spares: 3), geometry: 1,
      proposedBy: VolumeEpoch(1))
  }
  /// What repair does about silent nodes.
  private static func action(silent: [UInt32]) throws -> RepairPlanner.Action {
    let now = Instant.zero.advanced(byMilliseconds: 1_000_000)
    let nodes = StorageFleet.topology(for: AuroraPolicy(), spares: 3).map { place in
      RepairPlanner.NodeHealth(
        node: place.node, zone: place.zone, lastMessageAt: silent.contains(place.node.value) ? .zero : now,
        upSince: .zero)
    }
    let group = RepairPlanner.GroupHealth(configuration: try configuration())
    return try #require(RepairPlanner(policy: AuroraPolicy()).plan(groups: [group], nodes: nodes, now: now).first)
  }
  /// A place for each kind, so that whoever adds one adds an example here.
  private static func place(_ event: VolumeEvent) -> Int {
    switch event {
    case .fenced: 0
    case .grown: 1
    case .growthStalled: 2
    case .configured: 3
    case .readerAttached: 4
    case .readerExpired: 5
    case .readPointsExpired: 6
    case .attached: 7
    case .lostStream: 8
    case .repair: 9
    case .repairRefused: 10
    case .nodeTrouble: 11
    case .nodeTroubleEnded: 12
    }
  }
  private static let volumePlaces = 13
  private static func place(_ event: ClusterEvent.Kind) -> Int {
    switch event {
    case .clusterStarted: 0
    case .clusterStopped: 1
    case .instanceStarted: 2
    case .instanceAdded: 3
    case .instanceRemovalBegan: 4
    case .instanceRemoved: 5
    case .instanceFailed: 6
    case .instanceRestartFailed: 7
    case .readerFollows: 8
    case .capacityChanged: 9
    case .failoverBegan: 10
    case .instanceDrained: 11
    case .failoverCompleted: 12
    case .failoverStalled: 13
    case .volumeTaken: 14
    case .storageNode: 15
    case .storageNodeNotOpened: 16
    case .volume: 17
    case .waiting: 18
    case .storage: 19
    case .waitEnded: 20
    case .backup: 21
    case .readersScaled: 22
    case .readerNotAdded: 23
    case .paused: 24
    case .resumed: 25
    case .hosts: 26
    case .other: -1
    }
  }
  private static let clusterPlaces = 27

  @Test("no event of a volume or a cluster shows people a Swift value")
  func sentences() throws {
    let group = ProtectionGroupID(3)
    let replaced = try Self.action(silent: [4])
    let lost = try Self.action(silent: [2, 5, 8])
    let volume: [VolumeEvent] =
      [
        .nodeTroubleEnded(NodeID(3)), .fenced(by: VolumeEpoch(7)), .grown(group),
        .growthStalled(group, reason: "no answer from n1"),
        .configured(try Self.configuration()), .readerAttached(.instance(5)), .readerExpired(.instance(5)),
        .readPointsExpired(below: LSN(12)), .attached(vdl: LSN(12)), .lostStream(reason: "a hole in the log"),
        .repair(replaced), .repair(lost), .repairRefused(replaced, reason: "another change is under way"),
      ] + [.diskFull, .diskFailed, .busy, .damaged, .staleVolumeEpoch].map { .nodeTrouble(NodeID(3), $0) }
    #expect(Set(volume.map(Self.place)).count == Self.volumePlaces)
    let report = try JSONDecoder().decode(
      FailoverReport.self,
      from: Data(
        """
        {"cause": "planned", "oldWriter": "a", "newWriter": "b", "oldEpoch": 1, "newEpoch": 2, "failedAt": 1, "detectedAt": 2,
         "fencedAt": 3, "promotedAt": 4, "endpointMovedAt": 5}
        """.utf8))
    let cluster: [ClusterEvent.Kind] =
      [
        .readersScaled(from: 1, to: 3), .readerNotAdded(reason: "no room"), .paused,
        .hosts("host db2 is to write", .warning), .resumed(milliseconds: 300),
        .clusterStarted, .clusterStopped, .instanceStarted("a", .writer), .instanceAdded("a", bytesCopied: 5),
        .instanceRemovalBegan("a"), .instanceRemoved("a"), .instanceFailed("a", .reader, reason: "it was killed"),
        .instanceRestartFailed("a", reason: "no port"), .readerFollows("a"),
        .capacityChanged("a", InstanceClass.localSmall.capacity), .failoverBegan(.writerEnded, from: "a"),
        .instanceDrained("a", isEmpty: true), .failoverCompleted(report), .failoverStalled(reason: "no quorum"),
        .volumeTaken,
        .storageNode("n1", isRunning: false), .waiting("a", for: "the new writer"), .waitEnded("a", for: "room"),
        .storage(.damage(NodeID(3), found: 5, repaired: 4)), .storage(.nodeFound(NodeID(3))),
        .storageNodeNotOpened("n1", reason: "its directory is gone"),
        .backup(.trouble("the bucket does not answer")), .backup(.gap(afterLSN: 7)), .backup(.copied),
      ] + volume.map { .volume($0) }
    #expect(Set(cluster.map(Self.place)).count == Self.clusterPlaces)
    for kind in cluster {
      let text = ClusterEvent(kind).description
      // "BorealisWire.RejectReason", "replace(n4, with: …)", "Optional(…)".
      #expect(!text.contains("Borealis") && !text.contains(#/[A-Za-z]\(/#) && text.contains(" "), "\(text)")
    }
    #expect("\(VolumeEvent.repair(replaced))" == "n4 is down; replacing it with n7")
    #expect(
      "\(VolumeEvent.nodeTrouble(NodeID(3), .diskFull))"
        == "the disk of n3 is full; the node rejects writes until space is freed")
    #expect("\(VolumeEvent.repair(lost))".hasPrefix("zone c is unavailable"))
    #expect(ClusterEvent(.volume(.repair(replaced))).level == .warning)
  }

  @Test func typedValuesGiveTheNameTheLevelAndTheFields() {
    let failed = ClusterEvent(.instanceFailed("a", .reader, reason: "it was killed"))
    #expect(failed.name == "instanceFailed" && failed.level == .warning)
    #expect(failed.fields == ["instance": "a", "role": "reader", "reason": "it was killed"])
    let hosts = ClusterEvent(.hosts("db2 is unreachable", .error))
    #expect(hosts.name == "hosts" && hosts.level == .error && hosts.fields == ["detail": "db2 is unreachable"])
  }

  @Test func aPostedTypeHasTheLevelOfItsDefinition() async throws {
    let cluster = try await Cluster.inMemory("orders", readers: 0)
    cluster.post(.waitingForStorageNodes, "waiting for db2", fields: [.address: "db2:7400"])
    await cluster.stop()
    let event = try #require(cluster.recentEvents.first { $0.name == "waitingForStorageNodes" })
    #expect(event.level == .warning && event.fields == ["address": "db2:7400"] && "\(event)" == "waiting for db2")
  }

  @Test func theEventsOfALaterReleaseAreRead() throws {
    let entries = ["paused", "backtracked", "moonRose"].map {
      #"{"time": 1, "level": "info", "name": "\#($0)", "text": "something has happened"}"#
    }
    let events = try ManagedEvents(["events": #"{"format": 1, "entries": [\#(entries.joined(separator: ","))]}"#])
    #expect(events.entries.map(\.type) == [.paused, nil, nil])
    #expect(events.entries.map(\.isBacktrack) == [false, true, false])
  }

  @Test("a trouble is told once, and again after it was over for a minute")
  func once() {
    let filter = RepeatFilter()
    func shouldReport(_ text: String, _ seconds: UInt64) -> Bool {
      filter.shouldReport(text, at: seconds * 1_000_000_000)
    }
    #expect(shouldReport("full", 0))
    // As long as it goes on, whatever that takes.
    for second in stride(from: UInt64(1), to: 300, by: 30) { #expect(!shouldReport("full", second)) }
    #expect(shouldReport("failed", 5))
    #expect(shouldReport("full", 400))
    // More sentences than are kept do not make old ones of those that go on.
    for i in 0..<1000 { #expect(shouldReport("\(i)", 410)) }
    #expect(!shouldReport("full", 411))
  }
}
