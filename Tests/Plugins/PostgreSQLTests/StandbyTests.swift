import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import Testing

@testable import BorealisPostgreSQL

/// The decisions of a standby cluster, without any server.
@Suite struct StandbyTests {
  // MARK: Starts

  @Test func theFirstFormatOfTheRecordIsRead() throws {
    let files = try VolumeFileSystem.format(on: InMemoryPageSpace())
    for (text, record) in zip(["1 following\nadmin", "1 promoted\nadmin", "1 forced\nadmin"], StandbyRecord.allCases) {
      try files.replaceRootFile("standby", with: text, through: "next")
      #expect(try #require(try StandbyRecord.read(from: files)) == (record, "admin"))
    }
  }

  @Test func noStartMakesAnUnwantedPrimaryOrReplacesOne() {
    for record in [nil] + StandbyRecord.allCases {
      for bits in 0..<32 {
        let flag = (0..<5).map { bits >> $0 & 1 == 1 }
        let facts = StandbyRecord.Facts(
          record: record, hasSource: flag[0], wantsCopy: flag[1], hasDatabase: flag[2], hasSignal: flag[3],
          isRewound: flag[4])
        switch StandbyRecord.plan(facts) {
        case .serve: #expect(record == nil && !facts.hasSource)
        case .follow: #expect(facts.hasSource && facts.hasDatabase && record != nil && !facts.wantsCopy)
        case .copy: #expect(facts.hasSource && (!facts.hasDatabase || record != nil && facts.wantsCopy))
        case .endRecovery(let isRewound):
          #expect(!facts.hasSource && facts.hasDatabase)
          #expect(record != .following || facts.isRewound || !facts.hasSignal)
          #expect(record != .forced || isRewound || facts.isRewound)
        case .refuse: #expect(facts.hasSource ? record == nil : !facts.hasDatabase || record == .following)
        }
      }
    }
  }

  @Test func onlyHistoriesWithoutWALAreRemoved() {
    let names = ["000000010000000000000003", "000000020000000000000003", "00000002.history", "0000000A.history", "x"]
    #expect(StandbyRecord.unfollowedHistories(among: names) == ["0000000A.history"])
  }

  // MARK: The copy

  private func entry(_ name: String, _ contents: [UInt8] = [], type: Unicode.Scalar = "0") -> [UInt8] {
    var header = [UInt8](repeating: 0, count: 512)
    func put(_ text: String, at offset: Int) {
      header.replaceSubrange(offset..<offset + text.utf8.count, with: text.utf8)
    }
    put(name, at: 0)
    put(String(contents.count, radix: 8), at: 124)
    header[156] = UInt8(ascii: type)
    put(String(header.reduce(256) { $0 + Int($1) }, radix: 8), at: 148)
    return header + contents + [UInt8](repeating: 0, count: -contents.count & 511)
  }

  @Test(arguments: [1, 511, 4097, 1 << 20]) func aSecondCopyWritesOnlyWhatDiffers(messageBytes: Int) throws {
    let files = try VolumeFileSystem.format(on: InMemoryPageSpace())
    func copy(_ archive: [UInt8]) throws -> CopiedDirectory {
      var (reader, target) = (TarReader(), try CopiedDirectory(on: files, owner: .file))
      for start in stride(from: 0, to: archive.count, by: messageBytes) {
        for part in try reader.read(archive[start...].prefix(messageBytes)) { try target.add(part) }
      }
      #expect(reader.isBetweenEntries)
      try target.finish()
      return target
    }
    var table = (0..<40_000).map { UInt8(truncatingIfNeeded: $0 * 7 / 3) }
    let common = entry("./base/", type: "5") + entry("base/empty") + entry("postgresql.auto.conf", [1, 2, 3])
    #expect(try copy(common + entry("base/1", table) + entry("base/2", [5])).omitted == ["postgresql.auto.conf"])
    table[9000] += 1
    table.removeLast(5000)
    #expect(try copy(common + entry("base/1", table)).reusedBytes == 35_000 - 8192)
    #expect(try files.read(files.file(at: "/pgdata.copy/base/1"), at: 0, count: 50_000) == table)
    for (path, exists) in [("base/empty", true), ("base/2", false), ("postgresql.auto.conf", false)] {
      #expect(try files.has("/pgdata.copy/" + path) == exists)
    }
  }

  @Test func anArchiveCannotLeaveItsFolder() {
    for archive in [entry("base/../../standby"), entry("pg_tblspc/1", type: "2"), [1] + entry("base/1")] {
      var reader = TarReader()
      #expect(throws: ServerError.self) { try reader.read(archive[...]) }
    }
  }

  // MARK: Promotion

  @Test(arguments: [(8072, 8192), (8080, 8224), ((16 << 20) - 8, (16 << 20) + 152)] as [(UInt64, UInt64)])
  func aCheckpointEndsAfterThePageHeaderThatItCrosses(position: UInt64, end: UInt64) {
    let checkpoint = PromotionProof.Checkpoint(
      timeline: 1, position: position, redo: position, length: 114, ageSeconds: 0)
    #expect(checkpoint.end == end)
  }
}
