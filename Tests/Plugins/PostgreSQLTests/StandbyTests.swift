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

  // MARK: Following

  /// Simulates a source that writes, fails over, disappears and names its synchronous standbys, and a slow standby.
  @Test(arguments: 0..<40 as Range<UInt64>) func theWatchProtectsTheSourceAndNeverUnderstatesTheLag(seed: UInt64) {
    var chance = DeterministicGenerator(seed: seed)
    var watch = StandbyWatch(title: "source")
    var (port, names, isUp, isStuck) = (UInt16(1), "", true, false)
    var (position, replayed, seen) = (UInt64(0), UInt64(0), [(position: UInt64, second: UInt64)]())
    for second in UInt64(1)...(seed == 0 ? 6000 : 600) {
      if chance.below(50) == 0 { port += 1 }
      if chance.below(20) == 0 { names = ["", "a, b", "FIRST 1 (*)", "a,Borealis_Standby"][Int(chance.below(4))] }
      if chance.below(30) == 0 { isUp.toggle() }
      if chance.below(40) == 0 { isStuck.toggle() }
      // The first seed stays behind for longer than the watch keeps positions.
      if seed == 0 { (isUp, isStuck) = (true, true) }
      let (host, before) = (StandbySource.Host(name: "db", port: port), watch.upstream)
      let isStreaming = isUp && before == host
      if isUp { position += chance.within(seed == 0 ? 1...9 : 0...9) }
      if isStreaming, !isStuck { replayed = min(position, replayed + chance.below(30)) }
      let source = StandbyWatch.Source(host: host, position: position, synchronousNames: names)
      let state = watch.observe(
        .init(
          source: isUp ? .success(source) : .failure(SQLError(.unavailable, "down")),
          local: .init(isStreaming: isStreaming, replayed: replayed, commitAgeMilliseconds: nil)),
        at: Instant(nanoseconds: second * 1_000_000_000))
      guard isUp else {
        #expect(watch.upstream == nil && state.state == .retrying && state.lagMilliseconds == nil)
        continue
      }
      let isSafe = names.count < 5
      #expect(watch.upstream == (isSafe ? host : nil))
      #expect((state.state == .failed) == !isSafe)
      seen = seen.drop { $0.position <= replayed } + (position > replayed ? [(position, second)] : [])
      #expect(state.lagMilliseconds == Double(second - (seen.first?.second ?? second)) * 1000)
      #expect(state.lagBytes == position - replayed)
    }
  }

  @Test func aDivergedStandbyStopsUntilThePrimaryChanges() {
    var (watch, log) = (StandbyWatch(title: "source"), StandbyLog())
    func observe(port: UInt16) -> ExternalReplication {
      let source = StandbyWatch.Source(host: .init(name: "db", port: port), position: 5, synchronousNames: "")
      let local = StandbyWatch.Local(isStreaming: false, replayed: 1, commitAgeMilliseconds: 9000)
      return watch.observe(.init(source: .success(source), local: local, log: log), at: .zero)
    }
    #expect(observe(port: 1).lagMilliseconds == 9000)
    let message = "LOG:  new timeline 3 forked off current database system timeline 2 before current recovery point"
    log.note("2027-01-01 00:00:00 UTC [7] client backend ERROR:  [7] startup " + message)
    #expect(observe(port: 1).state == .retrying)
    log.note("2027-01-01 00:00:00 UTC [7] startup " + message)
    #expect(observe(port: 1).state == .failed && watch.upstream == nil)
    log = StandbyLog()
    #expect(observe(port: 1).state == .failed)
    #expect(observe(port: 2).state == .retrying && watch.upstream?.port == 2)
  }

  // MARK: Promotion

  @Test func aPromotionNeedsEveryPartOfItsProof() {
    var whole = PromotionProof()
    whole.checkpoint = .init(position: 4096, redo: 4096, length: 114, ageSeconds: 3)
    (whole.replayed, whole.known, whole.isWaitingForWAL) = (4216, 4216, true)
    #expect(whole.verdict == .proved)
    let faults: [(inout PromotionProof) -> Void] = [
      { $0.running = ["db"] }, { $0.changing = ["db"] }, { $0.failure = "diverged" }, { $0.known += 8 },
      { $0.replayed += 24 }, { $0.isWaitingForWAL = false }, { $0.checkpoint = nil }, { $0.checkpoint?.redo -= 56 },
      { $0.checkpoint?.ageSeconds = 4000 },
    ]
    for fault in faults {
      var proof = whole
      fault(&proof)
      #expect(proof.verdict != .proved)
    }
  }

  @Test(arguments: [(8072, 8192), (8080, 8224), ((16 << 20) - 8, (16 << 20) + 152)] as [(UInt64, UInt64)])
  func aCheckpointEndsAfterThePageHeaderThatItCrosses(position: UInt64, end: UInt64) {
    #expect(PromotionProof.Checkpoint(position: position, redo: position, length: 114, ageSeconds: 0).end == end)
  }
}
