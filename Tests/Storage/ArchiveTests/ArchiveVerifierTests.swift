import BorealisArchive
import BorealisCore
import Testing

@Suite struct ArchiveVerifierTests {
  private static let second: UInt64 = 1_000_000_000
  private static func at(_ lsn: UInt64) -> ArchivePosition { ArchivePosition(LSN(lsn), run: lsn == 0 ? 0 : 1) }
  /// A log file of ten commits, each made at as many seconds as its LSN.
  private static func log(_ after: UInt64) -> String {
    LogLayer(
      after: at(after), through: at(after + 10), firstTime: (after + 1) * second, lastTime: (after + 10) * second
    )
    .name
  }
  private static func base(_ lsn: UInt64) -> ArchiveBase {
    ArchiveBase(begin: LSN(lsn), end: LSN(lsn), run: 1, time: lsn * second)
  }

  /// A history with log up to LSN 40 and base backups of two parts at 10 and 25, which has been verified once.
  private struct History {
    var sizes = Dictionary(uniqueKeysWithValues: [0, 10, 20, 30].map { (log($0), 100) })
    var verifier = ArchiveVerifier()

    init() {
      for base in [base(10), base(25)] {
        for name in [base.name, base.partName(0), base.partName(1)] { sizes[name] = 100 }
      }
      _ = verify()
    }
    mutating func verify(since start: UInt64 = 0) -> ArchiveVerifier.Report {
      verifier.beginListing()
      let listing = ArchiveMap(sizes)
      var list = BaseList()
      list.parts = (0..<2).map { BaseList.Part(last: PageID(object: ObjectID(1), index: $0), size: 100) }
      for name in verifier.unknownBases(in: listing) { verifier.learn(base: name, list) }
      return verifier.verify(listing, announced: [], upTo: at(40), since: start * second)
    }
  }
  private func seconds(_ report: ArchiveVerifier.Report) -> [ClosedRange<UInt64>] {
    report.windows.map { ($0.lowerBound / Self.second)...($0.upperBound / Self.second) }
  }

  @Test func theWindowBeginsWithTheRetentionPeriod() {
    var history = History()
    #expect(seconds(history.verify()) == [10...40])
    #expect(seconds(history.verify(since: 15)) == [15...40])
    #expect(!history.verify(since: 25).isBaseExpired)
    let late = history.verify(since: 100)
    #expect(seconds(late) == [100...100] && late.isBaseExpired)
  }

  @Test(arguments: [nil, 50] as [Int?]) func aMissingOrTruncatedLogFileIsReportedOnce(size: Int?) {
    var history = History()
    history.sizes[Self.log(30)] = size
    let report = history.verify()
    #expect(report.lost == [Self.log(30)] && report.plan == nil && seconds(report) == [10...30])
    let next = history.verify()
    #expect(next.lost.isEmpty && next.plan == nil)
    history.sizes[Self.log(30)] = 100
    #expect(seconds(history.verify()) == [10...40])
  }

  @Test func aBaseBackupWithoutItsLastPartDoesNotCount() {
    var history = History()
    history.sizes[Self.base(10).partName(1)] = nil
    let report = history.verify()
    #expect(report.lost == [Self.base(10).name] && seconds(report) == [25...40] && report.plan != nil)
  }

  @Test(arguments: [1, 2] as [UInt32]) func aLateBaseBackupOfAnotherRunCountsOnlyAfterTheCollection(run: UInt32) {
    var history = History()
    history.sizes[Self.base(10).name] = nil
    _ = history.verify()
    history.verifier.beginCollection(of: ArchiveMap(history.sizes), by: run)
    history.sizes[Self.base(10).name] = 100
    let report = history.verify()
    #expect(seconds(report) == [(run == 1 ? 10 : 25)...40] && report.unusable.isEmpty)
    history.verifier.endCollection()
    #expect(seconds(history.verify()) == [10...40])
  }

  @Test func aBaseBackupWithoutTheLogFileOfItsEndDoesNotCount() {
    var history = History()
    for name in [Self.log(0), Self.base(25).name] { history.sizes[name] = nil }
    let report = history.verify()
    #expect(report.plan == nil && report.windows.isEmpty)
  }

  @Test func expiredAndCollectedObjectsAreNoLoss() {
    var history = History()
    history.sizes[Self.log(0)] = nil
    #expect(history.verify(since: 30).lost.isEmpty)
    history = History()
    history.verifier.willDelete([Self.log(0)])
    history.sizes[Self.log(0)] = nil
    #expect(history.verify().lost.isEmpty)
  }

  /// The bytes are those of version 2 of the list, and never change.
  private static let incrementalList =
    "425244430200020002000000010000000000000000000000000000006400000001000000000000000100000000000000"
    + "c800000001000000010000000a000000000000000000000000000000000000000000000000000000b4745518"

  @Test func theListOfAnIncrementalBaseBackupHasAFixedFormat() throws {
    let (digits, base) = (Array(Self.incrementalList), Self.base(25))
    let bytes = stride(from: 0, to: digits.count, by: 2).compactMap { UInt8(String(digits[$0...($0 + 1)]), radix: 16) }
    let list = try BaseList(decoding: bytes)
    #expect(list.generation == 1 && list.parts.map(\.size) == [100, 200] && list.encoded == bytes)
    #expect([0, 1].map { list.name(ofPart: $0, of: base) } == [Self.base(10).partName(0), base.partName(1)])
  }

  @Test("a reused part stays, also if its list is unread or its run is forgotten", arguments: [true, false])
  func reusedParts(isListRead: Bool) {
    var (old, new, list) = (Self.base(10), Self.base(25), BaseList())
    (old.run, new.isIncremental, list.generation) = (9, true, 1)
    list.parts = (0..<2).map { BaseList.Part(last: PageID(object: ObjectID(1), index: $0), size: 100) }
    list.parts[0] = list.reusing(0, of: old)
    func deleted(_ others: [String]) -> Set<String> {
      let names = [0, 10, 20, 30].map(Self.log) + [new.name, new.partName(1), old.partName(0)] + others
      var map = ArchiveMap(Dictionary(uniqueKeysWithValues: names.map { ($0, 100) }))
      if isListRead { map.lists[new.name] = list }
      return ArchiveCollection(
        of: map, upTo: Self.at(40), keeping: .window(since: 39 * Self.second, budget: .max),
        runs: others.isEmpty ? [1, 9] : [1], inProgress: [], number: 1
      ).obsolete
    }
    #expect(deleted([]) == [Self.log(0), Self.log(10)])
    #expect(deleted([Self.base(35).name, Self.base(35).partName(0)]).contains(old.partName(0)) == isListRead)
  }

  @Test func aFullDestinationKeepsADamagedBaseBackupIfItHasNoOther() {
    func isDeleted(keeping kept: ArchiveCollection.Kept, damaged: [UInt64], expired: [String] = []) -> Bool {
      ArchiveCollection(
        of: ArchiveMap(History().sizes).without(expired), upTo: Self.at(40), keeping: kept, runs: [1], inProgress: [],
        number: 1, unusable: Set(damaged.map { Self.base($0).name })
      ).obsolete.contains(Self.base(25).partName(0))
    }
    for kept in [ArchiveCollection.Kept.window(since: 0, budget: 0), .newestBase] {
      #expect(!isDeleted(keeping: kept, damaged: [10, 25]))
      #expect(isDeleted(keeping: kept, damaged: [25]))
      #expect(!isDeleted(keeping: kept, damaged: [25], expired: [Self.log(10)]))
    }
  }

  @Test func aDamagedBaseBackupIsKeptUntilItExpiresAndReplacesNoOther() {
    func deleted(since start: UInt64, damaged: ArchiveBase) -> Set<String> {
      var collection = ArchiveCollection(
        of: ArchiveMap(History().sizes), upTo: Self.at(40), keeping: .window(since: start * Self.second, budget: .max),
        runs: [1], inProgress: [], number: 1, unusable: [damaged.name])
      while let step = collection.next() { if case .readPins = step { collection.spare([], now: 0) } }
      return collection.obsolete
    }
    #expect(deleted(since: 30, damaged: Self.base(25)).isEmpty)
    #expect(deleted(since: 20, damaged: Self.base(10)).isEmpty)
    #expect(deleted(since: 30, damaged: Self.base(10)).contains(Self.base(10).name))
  }

  @Test("a checkpoint keeps its name, and extends the window only at its own position")
  func checkpoint() {
    let name = "checkpoints/0000000000000028-0000000df8475800-0000000000000001-00004e94914f0000"
    let checkpoint = ArchiveCheckpoint(Self.at(40), time: 60 * Self.second, retention: 86_400 * Self.second)
    #expect(checkpoint.name == name && ArchiveCheckpoint.contents == [1])
    func finds(_ time: UInt64, without lost: [String] = []) -> Bool {
      let map = ArchiveMap(History().sizes.merging([name: 1]) { $1 }).without(lost)
      return CommitSearch(for: .time(time * Self.second, complete: nil), in: map, upTo: map.head).wanted != nil
    }
    #expect(finds(60) && !finds(61) && !finds(50, without: [Self.log(30)]))
  }
}
