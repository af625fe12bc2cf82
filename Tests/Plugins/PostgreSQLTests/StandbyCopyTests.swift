import BorealisCore
import Testing

@testable import BorealisPostgreSQL

/// What a standby cluster copies, where its replay ends, and how it finds its logins, without any server.
@Suite struct StandbyCopyTests {
  private func bytes(_ value: UInt64, _ count: Int) -> [UInt8] {
    withUnsafeBytes(of: value) { Array($0.prefix(count)) }
  }

  @Test func onlyTheFoldersOfTheServerAreData() {
    for path in ["base", "base/16384", "pg_xact", "pg_multixact/members", "pg_tblspc/16385/PG_15_202209061"] {
      #expect(CopiedDirectory.isData(path.split(separator: "/"), isDirectory: true))
    }
    for path in ["pg_logs", "pg_log", "log", "base/logs", "base/1/logs", "global/logs", "pg_stat/logs"] {
      #expect(!CopiedDirectory.isData(path.split(separator: "/"), isDirectory: true))
    }
  }

  // MARK: The end of replay

  private func end(after lines: String...) -> Replay.End? {
    let replay: Replay = Replay()
    for line in lines { replay.note(line.hasPrefix("\t") ? line : "2027-01-10 12:00:00.000 UTC [7] " + line) }
    return replay.end
  }
  private let context: String = "startup CONTEXT:  WAL redo at 1/20000A0 for Heap/DELETE: off 1"

  @Test func replayEndsBeforeARecordThatFails() {
    let found: Replay.End? = end(after: "startup PANIC:  invalid lp", "startup HINT:  none", context)
    #expect(found == .init(position: 0x1_0200_00A0, reason: "a record cannot be replayed (Heap/DELETE: invalid lp)"))
  }

  @Test(arguments: [
    "startup FATAL:  could not extend file \"base/1/2\": No space left on device",
    "startup FATAL:  could not read block 3 in file \"base/1/2\": Input/output error", "startup FATAL:  out of memory",
    "startup FATAL:  recovery aborted because of insufficient parameter settings",
    "startup FATAL:  could not find free replication state, increase max_replication_slots",
    "startup LOG:  recovery still waiting after 1000 ms", "client backend FATAL:  invalid lp",
    "\t2027-01-10 12:00:00.000 UTC [7] startup PANIC:  invalid lp",
  ]) func noCommitIsGivenUpForAnotherCause(line: String) { #expect(end(after: line, context) == nil) }

  private func control(minimum: UInt64, level: UInt64, backupStart: UInt64 = 0) -> [UInt8] {
    var fields: [UInt8] = Array(repeating: 9, count: 288)
    fields.replaceSubrange(136..<144, with: bytes(minimum, 8))
    fields.replaceSubrange(152..<160, with: bytes(backupStart, 8))
    fields.replaceSubrange(172..<176, with: bytes(level, 4))
    return fields + bytes(UInt64(CRC32C.checksum(fields)), 4)
  }
  private let padding: [UInt8] = Array(repeating: 0, count: ControlFile.bytesMax - 292)

  /// Each case has the end of the previous record, and the start and the end of the one that announces the level.
  @Test(
    arguments: [
      [0x300_00A0, 0x300_00A0, 0x300_00D8], [0x300_1FC8, 0x300_1FC8, 0x300_2000], [0x300_1FF8, 0x300_1FF8, 0x300_2048],
      [0x300_2000, 0x300_2018, 0x300_2050], [0x3FF_FFF8, 0x3FF_FFF8, 0x400_0058], [0x400_0000, 0x400_0028, 0x400_0060],
    ] as [[UInt64]]) func recoveryCanStopBeforeMinimalWAL(positions: [UInt64])
  {
    let failed: [UInt8] = control(minimum: positions[2], level: 0) + padding
    #expect(ControlFile.startOfMinimalWAL(in: failed) == positions[1])
    #expect(ControlFile.stopping(failed, before: positions[1]) == control(minimum: positions[0], level: 1))
  }

  @Test func anIncompleteCopyIsNeverDeclaredConsistent() {
    let copying: [UInt8] = control(minimum: 0x300_0100, level: 1, backupStart: 0x200_0028) + padding
    #expect(ControlFile.stopping(copying, before: 0x300_00A0) == nil)
    #expect(ControlFile.startOfMinimalWAL(in: copying) == nil)
  }

  // MARK: Names

  @Test func namesAreReadFromARewrittenCatalogAndFromNoGarbage() {
    var page: [UInt8] = Array(repeating: 0, count: 8192)
    let roles: [(name: String, isSuperuser: Bool, canLogIn: Bool)] = [
      ("app", false, true), ("locked", true, false), ("Größe", true, true), ("app", false, true),
    ]
    page.replaceSubrange(12..<14, with: bytes(UInt64(24 + 4 * roles.count), 2))
    for (index, role) in roles.enumerated() {
      let row: Int = 4096 + 128 * index
      page.replaceSubrange(24 + 4 * index..<28 + 4 * index, with: bytes(UInt64(row | 1 << 15 | 112 << 17), 4))
      page.replaceSubrange(row + 36..<row + 36 + role.name.utf8.count, with: role.name.utf8)
      (page[row + 22], page[row + 100], page[row + 104]) = (32, role.isSuperuser ? 1 : 0, role.canLogIn ? 1 : 0)
    }
    var chance: DeterministicGenerator = DeterministicGenerator(seed: 1)
    let files: [String: [UInt8]] = [
      "global/pg_filenode.map": bytes(0, 8) + bytes(1260, 4) + bytes(20000, 4), "global/20000": page,
      "global/1262": (0..<20_000).map { _ in UInt8(chance.below(2)) },
    ]
    #expect(CatalogNames.roles { files[$0] ?? [] } == ["Größe", "app"])
    #expect(CatalogNames.databases { files[$0] ?? [] } == [])
    #expect(CatalogNames.roles { _ in [] } == [])
  }
}
