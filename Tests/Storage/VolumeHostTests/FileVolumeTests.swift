import BorealisTestSupport
import Borealis
import Foundation
import Testing

@Suite("Volume on files")
struct FileVolumeTests {
  @Test("what was durable is there after every process-wide stop, many times")
  func reopening() throws {
    let directory = try TemporaryDirectory()
    for round in 1...5 {
      let fleet = try StorageFleet.files(at: directory.path)
      let volume =
        round == 1 ? try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora)) : try Volume.open(on: fleet)
      for earlier in 1..<round { #expect(try volume.bytes(page(UInt64(earlier)))[0] == UInt8(earlier)) }
      try volume.waitUntilDurable(try volume.write { $0.write(page(UInt64(round)), at: 0, [UInt8(round)]) })
      volume.close()
      fleet.stop()
    }
  }

  @Test("the defaults create full and tail copies, and open a volume of six full copies under its own policy")
  func defaultPolicy() throws {
    for (options, name, full) in [(VolumeOptions(), "full-and-tail", 3), (VolumeOptions(policy: .aurora), "aurora", 6)]
    {
      let directory = try TemporaryDirectory()
      var small = options
      (small.extentPages, small.groupBytes) = (4, .kibibytes(64))
      let first = try StorageFleet.files(at: directory.path, policy: options.policy)
      let created = try Volume.create(on: first, options: small)
      try created.waitUntilDurable(try created.write { $0.write(page(0), at: 0, [7]) })
      created.close()
      first.stop()

      let fleet = try StorageFleet.files(at: directory.path)
      defer { fleet.stop() }
      let volume = try Volume.open(on: fleet)
      defer { volume.close() }
      #expect(try volume.bytes(page(0))[0] == 7)
      #expect(try fleet.metadataStore.load()?.policy == name)
      // The groups that the volume gains have the stored policy too.
      for index in 1..<UInt64(40) {
        try volume.waitUntilDurable(try volume.write { $0.write(page(index), at: 0, [1]) })
      }
      let groups = volume.configurations
      #expect(groups.count > 2)
      for group in groups { #expect(group.members.count { $0.kind == .full } == full) }
    }
  }

  @Test("a policy that is named does not open a volume of another policy")
  func namedPolicy() throws {
    let fleet = try StorageFleet.inMemory()
    defer { fleet.stop() }
    try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora)).close()
    let error = #expect(throws: VolumeError.self) {
      try Volume.open(on: fleet, options: VolumeOptions(policy: .fullAndTail))
    }
    #expect(error?.code == .invalidArgument)
  }

  @Test("a directory that is in use is refused")
  func locked() throws {
    let directory = try TemporaryDirectory()
    let fleet = try StorageFleet.files(at: directory.path)
    let error = #expect(throws: StorageBackendError.self) { try StorageFleet.files(at: directory.path) }
    #expect(error?.code == .locked)
    fleet.stop()
    try StorageFleet.files(at: directory.path).stop()
  }

  @Test("a volume whose metadata is gone is not made anew over its data")
  func lostMetadata() throws {
    let directory = try TemporaryDirectory()
    let fleet = try StorageFleet.files(at: directory.path)
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    try volume.waitUntilDurable(try volume.write { $0.write(page(1), at: 0, [7]) })
    volume.close()
    fleet.stop()
    let path = directory.path + "/volume.meta"
    let metadata = try Data(contentsOf: URL(fileURLWithPath: path))
    try FileManager.default.removeItem(atPath: path)
    let again = try StorageFleet.files(at: directory.path)
    defer { again.stop() }
    let error = #expect(throws: VolumeError.self) { try Volume.create(on: again) }
    #expect(error?.description.contains("volume.meta") == true && error?.isRetryable == false)
    try metadata.write(to: URL(fileURLWithPath: path))
    let found = try Volume.open(on: again)
    #expect(try found.bytes(page(1))[0] == 7)
    found.close()
  }

  @Test("only the volume's own user can take the lock that openings wait for")
  func lockOfOpenings() throws {
    let directory = try TemporaryDirectory()
    let fleet = try StorageFleet.files(at: directory.path)
    defer { fleet.stop() }
    try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora)).close()
    let path = directory.path + "/volume.lock"
    func mode() throws -> Int? {
      try FileManager.default.attributesOfItem(atPath: path)[.posixPermissions] as? Int
    }
    #expect(try mode() == 0o600)
    // As earlier versions made it.
    try FileManager.default.setAttributes([.posixPermissions: 0o644], ofItemAtPath: path)
    try Volume.open(on: fleet).close()
    #expect(try mode() == 0o600)
  }

  @Test("a lost disk is replaced by a spare and hydrated from its peers")
  func replacement() throws {
    let directory = try TemporaryDirectory()
    let fleet = try StorageFleet.files(at: directory.path, spares: 1)
    defer { fleet.stop() }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    for i in 0..<300 {
      try volume.waitUntilDurable(try volume.write { $0.write(page(UInt64(i)), at: 0, [UInt8(i % 251 + 1)]) })
    }
    let lost = fleet.topology[2]
    fleet.stop(lost.node)
    try FileManager.default.removeItem(atPath: "\(directory.path)/zone-\(lost.zone)/node-\(lost.node.value)")
    let group = ProtectionGroupID(0)
    try volume.change(group, to: .replace(lost.node, with: SegmentMember(node: NodeID(6), zone: lost.zone)))
    let done = try becomesTrue {
      try volume.waitUntilDurable(try volume.write { $0.write(page(1000), at: 0, [1]) })
      let configuration = try #require(volume.configurations.first)
      return configuration.pending == nil && configuration.index(of: lost.node) == nil
    }
    #expect(done)
    // With two old members gone the new one is needed for the write quorum: it must know everything.
    volume.close()
    for node in [0, 1] { fleet.stop(NodeID(UInt32(node))) }
    let again = try Volume.open(on: fleet)
    for i in 0..<300 { #expect(try again.bytes(page(UInt64(i)))[0] == UInt8(i % 251 + 1)) }
  }
}

extension FileVolumeTests {
  /// What can become of a node's disk.
  enum Loss: CaseIterable { case directory, contents, journal }
  @Test(
    "a node whose disk is gone, empty or unreadable is not made anew under its old number, and keeps no other from starting",
    arguments: Loss.allCases)
  func lostDisk(_ loss: Loss) throws {
    let directory = try TemporaryDirectory()
    var fleet = try StorageFleet.files(at: directory.path)
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    try volume.waitUntilDurable(try volume.write { $0.write(page(1), at: 0, [3]) })
    volume.close()
    fleet.stop()
    let node = directory.path + "/zone-a/node-0"
    switch loss {
    case .directory: try FileManager.default.removeItem(atPath: node)
    case .contents:
      // A mount point whose disk was not mounted.
      try FileManager.default.removeItem(atPath: node)
      try FileManager.default.createDirectory(atPath: node, withIntermediateDirectories: false)
    case .journal:
      for name in ["journal-a", "journal-b"] {
        let file = try #require(FileHandle(forUpdatingAtPath: node + "/" + name))
        try file.write(contentsOf: [UInt8](repeating: 0xA5, count: 8192))
      }
    }
    fleet = try StorageFleet.files(at: directory.path)
    defer { fleet.stop() }
    #expect(fleet.startFailure(of: NodeID(0))?.code == (loss == .journal ? .inputOutput : .cannotOpen))
    #expect(fleet.host(NodeID(0)) == nil)
    let again = try Volume.open(on: fleet)
    #expect(try again.bytes(page(1))[0] == 3)
  }
}

extension FileVolumeTests {
  @Test("a zone and one node more are lost for good: the volume goes on with three copies, and repairs itself to six")
  func zoneAndOneMore() throws {
    let directory = try TemporaryDirectory()
    var fleet = try StorageFleet.files(at: directory.path, spares: 6)
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    for i in 0..<100 {
      try volume.waitUntilDurable(try volume.write { $0.write(page(UInt64(i)), at: 0, [UInt8(i + 1)]) })
    }
    volume.close()
    fleet.stop()
    let lost = fleet.topology.prefix(6).filter { $0.zone == ZoneID(2) || $0.node == NodeID(1) }
    #expect(lost.count == 3)
    for node in lost {
      try FileManager.default.removeItem(atPath: "\(directory.path)/zone-\(node.zone)/node-\(node.node.value)")
    }
    fleet = try StorageFleet.files(at: directory.path, spares: 6)
    defer { fleet.stop() }
    let refusal = #expect(throws: VolumeError.self) { try Volume.open(on: fleet, timeoutMilliseconds: 500) }
    #expect(refusal?.code == .unavailable)
    let wrong = #expect(throws: VolumeError.self) { try Volume.open(on: fleet, lost: [NodeID(0)]) }
    #expect(wrong?.code == .invalidArgument)
    let again = try Volume.open(on: fleet, options: RepairTests.options(zoneLostAfter: 3000), lost: lost.map(\.node))
    // At once: repair begins soon.
    #expect(again.configurations[0].rule.members.count == 4)
    for i in 0..<100 { #expect(try again.bytes(page(UInt64(i)))[0] == UInt8(i + 1)) }
    try again.waitUntilDurable(try again.write { $0.write(page(200), at: 0, [7]) })
    let healed = try becomesTrue {
      try again.waitUntilDurable(try again.write { $0.write(page(201), at: 0, [8]) })
      let configuration = again.configurations[0]
      return configuration.pending == nil && configuration.rule.members.count == 6
        && lost.allSatisfy { configuration.index(of: $0.node) == nil }
    }
    #expect(healed, "\(again.configurations[0])")
  }
}

@Suite("Metadata stores")
struct MetadataStoreTests {
  private static let metadata = VolumeMetadata(
    volume: VolumeID(7), epoch: .zero, pageSize: 8192, extentPages: 16, groupPages: 64, policy: "aurora",
    allocationLimit: 1000)

  @Test("the epoch is a compare-and-swap and survives", arguments: [false, true])
  func compareAndSwap(onFiles: Bool) throws {
    let directory = try TemporaryDirectory()
    let metadataStore: any MetadataStore =
      onFiles ? FileMetadataStore(directory: directory.path) : InMemoryMetadataStore()
    #expect(try metadataStore.load() == nil)
    let missing = #expect(throws: MetadataStoreError.self) { try metadataStore.advanceEpoch(from: .zero) }
    #expect(missing?.code == .notFound)
    try metadataStore.create(Self.metadata)
    #expect(throws: MetadataStoreError.self) { try metadataStore.create(Self.metadata) }
    #expect(try metadataStore.advanceEpoch(from: .zero) == VolumeEpoch(1))
    let late = #expect(throws: MetadataStoreError.self) { try metadataStore.advanceEpoch(from: .zero) }
    #expect(late?.code == .conflict)
    let again: any MetadataStore = onFiles ? FileMetadataStore(directory: directory.path) : metadataStore
    #expect(try again.load()?.epoch == VolumeEpoch(1))
    #expect(try again.load()?.policy == "aurora")
  }

  @Test("a volume whose creation was not finished may be created anew, at higher epochs", arguments: [false, true])
  func unfinished(onFiles: Bool) throws {
    let directory = try TemporaryDirectory()
    let metadataStore: any MetadataStore =
      onFiles ? FileMetadataStore(directory: directory.path) : InMemoryMetadataStore()
    var metadata = Self.metadata
    metadata.isBeingCreated = true
    try metadataStore.create(metadata)
    let first = try metadataStore.advanceEpoch(from: .zero)
    metadata.extentPages = 32
    try metadataStore.create(metadata)
    let taken = try #require(try metadataStore.load())
    #expect(taken.extentPages == 32 && taken.epoch > first)
    let second = try metadataStore.advanceEpoch(from: taken.epoch)
    let late = #expect(throws: MetadataStoreError.self) { try metadataStore.finishCreation(at: first) }
    #expect(late?.code == .conflict)
    #expect(try metadataStore.load()?.isBeingCreated == true)
    try metadataStore.finishCreation(at: second)
    #expect(try metadataStore.load()?.isBeingCreated == false)
    #expect(throws: MetadataStoreError.self) { try metadataStore.create(metadata) }
  }

  @Test("damaged metadata is refused")
  func damaged() throws {
    let directory = try TemporaryDirectory()
    let metadataStore = FileMetadataStore(directory: directory.path)
    try metadataStore.create(Self.metadata)
    let path = directory.path + "/volume.meta"
    let text = try String(contentsOfFile: path, encoding: .utf8)
    try text.replacingOccurrences(of: "pageSize 8192", with: "pageSize 4096").write(
      toFile: path, atomically: true, encoding: .utf8)
    let error = #expect(throws: MetadataStoreError.self) { try metadataStore.load() }
    #expect(error?.code == .corrupt)
  }
}
