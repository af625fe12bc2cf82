import BorealisGlobal
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisMachines
@testable import BorealisStorageNode
@testable import BorealisTCP

@Suite("Format levels") struct FormatLevelTests {
  /// The source files that declare a format's `version`.
  private static let versioned: [String: Format] = [
    "Message+Coding": .envelope, "RecordHeader": .recordHeader, "RPCMessage": .rpcMessage,
    "RegionMessage": .regionMessage, "JournalCoding": .journalHeader, "FlushBlock": .flushBlock,
    "IndexBlock": .indexBlock, "PageSlot": .pageSlot, "Superblock": .superblock, "InodeRecord": .inodeRecord,
    "Layer": .layerFoot, "MirrorMark": .mirrorMark, "RegionState": .regionState, "BaseList": .baseList,
  ]

  /// Whether the decoder of a format knows a kind; nil for formats that have versions instead of kinds.
  private func decodes(_ kind: UInt8, of format: Format) -> Bool? {
    switch format {
    case .frameKind: return Frame.Kind(rawValue: kind) != nil
    case .recordKind: return RecordKind(rawValue: kind) != nil
    case .rpcKind: return RPCMessage.Kind(rawValue: kind) != nil
    case .rpcTopic: return RPCMessage.Topic(rawValue: kind) != nil
    case .sqlStep: return SQLCall.Step(rawValue: kind) != nil
    case .replicationKind: return RegionMessage([1, kind] + [UInt8](repeating: 0, count: 256)) != nil
    case .messageKind:
      let header = MessageHeader(volume: VolumeID(1), sender: .instance(1), volumeEpoch: .zero)
      var bytes = Message.begin(kind: kind, header, capacity: 0)
      Message.seal(&bytes)
      if FilteredRead.isOne(bytes) { return true }
      do { _ = try Message.decodeWithList(bytes) } catch { return "\(error.structure)" != "message.kind" }
      return true
    case .journalEntry:
      // The entry lacks its length. Only a known tag gets far enough to miss it.
      return [kind, 0, 0, 0].withUnsafeBytes { bytes in
        var reader = ByteReader(bytes, structure: "known tag")
        do throws(DecodeError) { _ = try JournalEntry.decode(from: &reader) } catch {
          return "\(error.structure)" == "known tag"
        }
        return true
      }
    default: return nil
    }
  }

  @Test("Exactly the kinds that can be decoded have a level", arguments: Format.allCases.indices)
  func everyKindHasALevel(index: Int) {
    let format = Format.allCases[index]
    guard decodes(1, of: format) != nil else {
      #expect(Self.versioned.values.contains(format), "add \(format) to `decodes` or to `versioned`")
      return
    }
    let decoded = (0...UInt8.max).filter { decodes($0, of: format) == true }
    let listed = (0...UInt8.max).filter { format.allows($0, at: FormatLevel.supported) }
    #expect(decoded == listed, "give each kind of \(format) a level in Format.level(of:)")
  }

  @Test func everyVersionHasALevel() throws {
    var found: Set<String> = []
    // No earlier release reads these bytes, and this one accepts any version of them, so they are stored at all levels.
    let unleveled = ["VolumeHost/Rewind.swift", "Global/Deliveries.swift"]
    for folder in ["Modules/Base", "Modules/Storage", "Modules/Library"] {
      let base = repositoryURL(folder)
      for name in try FileManager.default.subpathsOfDirectory(atPath: base.path) where name.hasSuffix(".swift") {
        guard !unleveled.contains(name) else { continue }
        let file = base.appending(path: name)
        let (text, stem) = (
          try String(contentsOf: file, encoding: .utf8), file.deletingPathExtension().lastPathComponent
        )
        for line in text.utf8.split(separator: 10).map({ String(decoding: $0, as: UTF8.self) }) {
          guard line.contains(" version"), let match = line.firstMatch(of: /(?:let|var) version\w*: UInt\d+ = (\d+)/)
          else { continue }
          let version = try #require(UInt8(match.output.1))
          #expect(
            Self.versioned[stem]?.allows(version, at: FormatLevel.supported) == true,
            "give version \(version) in \(name) a level in Format.level(of:)")
          found.insert(stem)
        }
      }
    }
    #expect(found == Set(Self.versioned.keys))
  }

  @Test("Level 1 is exactly what release 0.2.0 understands") func theFirstLevelIsFrozen() {
    let kinds: [Format: UInt8] = [
      .frameKind: 6, .messageKind: 34, .recordKind: 3, .rpcKind: 8, .rpcTopic: 10, .sqlStep: 15, .replicationKind: 6,
      .journalEntry: 13, .envelope: 2,
    ]
    for (format, highest) in Dictionary(uniqueKeysWithValues: Self.versioned.values.map { ($0, 1) })
      .merging(kinds, uniquingKeysWith: max)
    {
      #expect((0...UInt8.max).filter { format.allows($0, at: 1) } == Array(1...highest), "\(format)")
    }
  }

  @Test func anRPCMessageWithoutALevelIsNotAllowed() {
    func isAllowed(_ kind: RPCMessage.Kind, _ topic: RPCMessage.Topic, _ body: [UInt8]) -> Bool {
      RPCMessage(kind: kind, topic: topic, sender: .instance(1), number: 1, body: body).isAllowed(at: 1)
    }
    #expect(isAllowed(.request, .sql, [15]) && !isAllowed(.request, .sql, [16]) && isAllowed(.reply, .sql, [16]))
    #expect(isAllowed(.notice, .replication, [1, 6]))
    #expect(!isAllowed(.notice, .replication, [1, 7]) && !isAllowed(.notice, .replication, [2, 1]))
  }

  @Test("Data of a higher level is refused with that level, and is left unchanged") func higherStoredLevel() throws {
    let (path, level) = (NSTemporaryDirectory() + "borealis-\(UUID().uuidString)", FormatLevel.supported + 1)
    defer { Files.removeAll(path) }
    let node = #"{"format":\#(level),"later":true}"#
    try Files.makeDirectory(path, mode: 0o700)
    try Files.write(node, to: path + "/node.json", mode: 0o644)
    let refusal = #expect(throws: MachinesError.self) {
      try NodeServer(NodeServer.Options(path, listening: "127.0.0.1:0", zone: "a"))
    }
    #expect(refusal?.unsupportedFormatLevel == level && Files.text(of: path + "/node.json") == node)

    var metadata = VolumeMetadata(
      volume: VolumeID(1), epoch: .zero, pageSize: 8192, extentPages: 1, groupPages: 1, policy: "single",
      allocationLimit: 1)
    #expect(metadata.record.text.hasPrefix("version 1\n"))
    #expect(try VolumeMetadata(CheckedRecord(Array(metadata.record.text.utf8), at: "volume.meta")) == metadata)
    metadata.formatLevel = level
    let error = #expect(throws: MetadataStoreError.self) {
      try CheckedRecord(Array(metadata.record.text.utf8), at: "volume.meta")
    }
    #expect(error?.unsupportedFormatLevel == level && error?.description.contains("format level \(level)") == true)
  }

  @Test("A new cluster has the highest level, and an older one reaches it only with all of its machines")
  func raising() async throws {
    try await TestMachines.with { machines in
      let files = (0..<3).map { "\(machines.directory)/\($0)-first/node.json" }
      func levels() -> [Int?] { files.map { Membership(json: Files.bytes(of: $0))?.format } }
      func stopAndLower(_ machine: Int) async throws {
        await machines.stopNode(machine)
        var membership = try #require(Membership(json: Files.bytes(of: files[machine])))
        membership.format = FormatLevel.first
        try Files.write(String(decoding: membership.json, as: UTF8.self), to: files[machine], mode: 0o644)
      }
      func raise() async throws {
        try await onThread(throwing: { [nodes = machines.addresses] in
          try FormatLevel.raise(cluster: "orders", nodes: nodes, security: .loopback)
        })
      }
      let (highest, created) = ([Int?](repeating: FormatLevel.supported, count: 3), try await machines.cluster())
      try await created.makeTable()
      #expect(levels() == highest)
      await created.stop()

      for machine in 0..<3 { try await stopAndLower(machine) }
      for machine in 0..<2 { try await machines.startNode(machine) }
      #expect(await refusal { try await raise() }.contains("cannot be raised: \(machines.addresses[2])"))
      try await machines.startNode(2)
      let cluster = try await machines.cluster()
      try await cluster.insert(1)
      #expect(await cluster.status().formatLevel == 1 && levels() == [1, 1, 1])

      try await raise()
      #expect(levels() == highest)
      try await eventually("the writer has the level") { await cluster.status().formatLevel == FormatLevel.supported }

      // A machine that has missed the request takes the level from the others.
      try await stopAndLower(2)
      try await machines.startNode(2)
      try await eventually("all machines have the level") { levels() == highest }
      try await cluster.insert(2)
      #expect(try await cluster.ids() == [1, 2])
    }
  }
}
