import Borealis
import BorealisArchive
import BorealisSystem
import BorealisTestSupport
import Testing

@testable import BorealisBackup

/// A real volume and its archiver, with one base backup of one part, and the snapshot `first`.
private final class RepairTrial {
  static let pages = PageSpan(first: PageID(object: ObjectID(1), index: 0), count: 40).pages
  let sink: DamageableSink
  private let fleet: StorageFleet
  private let volume: Volume
  private(set) var archiver: LogArchiverHost
  private var number: UInt64 = 0
  private(set) var part = ""
  private var original: [UInt8]?

  /// The history as a new process sees it.
  var history: BackupHistory { BackupHistory(number, in: sink.destination) }
  var isPartIntact: Bool { sink[part] == original }

  static func run(compresses: Bool = false, _ body: (RepairTrial) async throws -> Void) async throws {
    let trial = try await RepairTrial(compresses: compresses)
    do { try await body(trial) } catch { Issue.record(error) }
    await trial.archiver.stop(isOrderly: false)
    trial.volume.close()
    await onThread { [fleet = trial.fleet] in fleet.stop() }
  }
  private init(compresses: Bool) async throws {
    let (fleet, volume) = try await onThread(throwing: { () throws -> (StorageFleet, Volume) in
      var options = VolumeOptions()
      options.policy = SingleCopyPolicy()
      let fleet = try StorageFleet.inMemory(policy: options.policy)
      let volume = try Volume.create(on: fleet, options: options)
      let lsn = try volume.write { for page in Self.pages { $0.write(page, at: 0, Self.contents(of: page)) } }
      try volume.waitUntilDurable(lsn)
      return (fleet, volume)
    })
    let sink = DamageableSink()
    (self.sink, self.fleet, self.volume) = (sink, fleet, volume)
    archiver = await Self.startArchiver(of: volume, to: sink.destination, compresses: compresses)
    number = try await archiver.flush().history.number
    try await snapshot("first")
    part = try #require(sink.names("/pages/").first)
    original = sink[part]
  }
  private static func contents(of page: PageID) -> [UInt8] {
    var chance = DeterministicGenerator(seed: page.index)
    return (0..<4096).map { _ in UInt8(chance.within(1...16)) }
  }
  private static func startArchiver(of volume: Volume, to place: BackupDestination, compresses: Bool) async
    -> LogArchiverHost
  {
    var settings = ArchiverSettings(
      place: place, places: KnownPlaces([place]), cluster: "test", engine: "none", window: .days(1),
      interval: .milliseconds(10))
    (settings.collectionInterval, settings.compresses) = (.milliseconds(50), compresses)
    let archiver = LogArchiverHost(volume, settings) { _ in }
    await archiver.start()
    return archiver
  }
  func stop() async { await archiver.stop(isOrderly: true) }
  func start() async throws {
    archiver = await Self.startArchiver(of: volume, to: sink.destination, compresses: false)
    _ = try await archiver.flush()
  }
  func snapshot(_ name: String) async throws {
    let head = try await archiver.flush().head
    let point = ArchivedPoint(commit: ArchivedCommit(lsn: head.lsn, time: SystemClock.wallClock), run: head.run)
    try await history.makeSnapshot(name, at: point, KnownPlaces([]))
  }
  /// Changes or discards the first page, and archives that commit.
  func changeFirstPage(discards: Bool = false) async throws {
    try await onThread(throwing: { [volume] () throws in
      let page = Self.pages[0]
      try volume.waitUntilDurable(
        volume.write { if discards { $0.discard(page) } else { $0.write(page, at: 0, [99]) } })
    })
    _ = try await archiver.flush()
  }
  func scrubAndRepair() async throws {
    try await history.scrub(since: SystemClock.wallClock)
    try await archiver.repair()
  }
  /// Reads a snapshot, which must have the original pages.
  func read(_ snapshot: String = "first") async throws {
    let past = try await PastPages(history, at: history.snapshot(snapshot).position)
    let wrong = try await onThread(throwing: { () throws -> [PageID] in
      try Self.pages.filter { try past.page($0)?.starts(with: Self.contents(of: $0)) != true }
    })
    #expect(wrong.isEmpty)
  }
}

/// How the damage of a backup is found, remembered and repaired.
@Suite struct BackupRepairTests {
  @Test(arguments: DamageableSink.Damage.allCases, [true, false])
  func aRepairHealsASnapshot(damage: DamageableSink.Damage, compresses: Bool) async throws {
    try await RepairTrial.run(compresses: compresses) { trial in
      // With the part's index, a repair needs only the pages near the damage.
      if damage == .flippedBit { try await trial.changeFirstPage() }
      trial.sink.damage(trial.part, damage)
      try await trial.scrubAndRepair()
      #expect(trial.isPartIntact && trial.archiver.status.damage == nil)
      #expect(trial.sink.names("/damaged/").isEmpty && trial.sink.names("/repairs/").isEmpty)
      try await trial.read()
    }
  }

  @Test(arguments: DamageableSink.Damage.allCases, [true, false])
  func aChangedOrDiscardedPagePreventsARepair(damage: DamageableSink.Damage, discards: Bool) async throws {
    try await RepairTrial.run { trial in
      try await trial.changeFirstPage(discards: discards)
      trial.sink.damage(trial.part, damage, at: 100)
      let damaged = trial.sink[trial.part]
      try await trial.scrubAndRepair()
      let isUntouched = trial.sink[trial.part] == damaged
      #expect(isUntouched && trial.archiver.status.damage?.snapshots == ["first"])
      await #expect(throws: BackupError.self) { try await trial.read() }
      try await trial.snapshot("later")
    }
  }

  @Test func damageThatAnotherProcessHasReadSurvivesRestarts() async throws {
    try await RepairTrial.run { trial in
      try await trial.changeFirstPage()
      trial.sink.damage(trial.part, at: 100)
      await #expect(throws: BackupError.self) { try await trial.read() }
      let record = trial.part.replacing("/pages/", with: "/damaged/pages/")
      #expect(trial.sink[record] == [1])
      for _ in 0..<2 {
        await trial.stop()
        let summary = try await trial.history.summary()
        try await trial.start()
        #expect(summary.damage?.snapshots == ["first"])
        #expect(trial.archiver.status.damage?.snapshots == ["first"])
      }
    }
  }

  @Test func everyPeriodLeavesTimeToFinishAScrub() {
    #expect(
      ScrubSchedule.standard.interval == ArchiveScrub.interval && Backup().scrubDays == ScrubSchedule.standard.days)
    #expect(ScrubSchedule(days: 90).interval == 88 * ArchiveScrub.day)
    for schedule in [Int.min, 0, 1, 6, 365, Int.max].map({ ScrubSchedule(days: $0) }) {
      #expect(0 < schedule.interval && schedule.interval < schedule.lateInterval)
      #expect(schedule.lateInterval < schedule.period && schedule.period < SystemClock.wallClock)
    }
  }

  @Test func anIdleArchiverScrubsAndRepairs() async throws {
    try await RepairTrial.run { trial in
      let (now, recent) = (SystemClock.wallClock, trial.sink.names("/verified/"))
      trial.sink.damage(trial.part)
      await trial.history.record(ArchiveScrub.completion(at: now - ArchiveScrub.interval - 1))
      for name in recent { trial.sink[name] = nil }
      try await eventually("the scrub has led to a repair") {
        let status = trial.archiver.status
        return trial.isPartIntact && status.damage == nil && status.contentsVerifiedAt ?? 0 >= now
      }
    }
  }

  @Test func anInterruptedRepairIsReadableAndCompleted() async throws {
    try await RepairTrial.run { trial in
      try await trial.changeFirstPage()
      await trial.stop()
      trial.sink[trial.part.replacing("/pages/", with: "/repairs/pages/")] = trial.sink[trial.part]
      trial.sink[trial.part] = nil
      try await trial.read()
      #expect(try await trial.history.lastPoint() != nil)
      try await trial.start()
      try await trial.archiver.repair()
      #expect(trial.isPartIntact && trial.sink.names("/repairs/").isEmpty)
    }
  }

  @Test func eachPageIsReadFromABaseBackupThatStillHasIt() async throws {
    try await RepairTrial.run { trial in
      try await trial.archiver.writeBase(isFull: true)
      try await trial.snapshot("second")
      await trial.stop()
      for name in trial.sink.names("/pages/") where name.hasSuffix("0") {
        trial.sink.damage(name, at: name == trial.part ? 100 : nil)
      }
      try await trial.history.scrub(since: SystemClock.wallClock)
      #expect(trial.sink.names("/damaged/").count == 2)
      try await trial.read("second")
    }
  }

  @Test func aSnapshotInTheMissingLastLogFileIsReported() async throws {
    try await RepairTrial.run { trial in
      try await trial.changeFirstPage()
      try await trial.snapshot("last")
      await trial.stop()
      trial.sink.damage(try #require(trial.sink.names("/log/").last), .loss)
      let summary = try await trial.history.summary()
      #expect(summary.damage?.snapshots == ["last"])
    }
  }

  @Test func aScrubReadsObjectsThatAreAnnouncedForDeletion() async throws {
    try await RepairTrial.run { trial in
      await trial.stop()
      try await trial.history.write("trash/1-0", TrashList([String(trial.part.dropFirst(17))]).encoded)
      trial.sink.damage(trial.part)
      try await trial.history.scrub(since: SystemClock.wallClock)
      #expect(trial.sink.names("/damaged/").count == 1)
    }
  }

  @Test func aDamagedAnnouncementAndManifestAreReplaced() async throws {
    try await RepairTrial.run { trial in
      await trial.stop()
      try await trial.history.write("trash/1-0", [1, 2, 3])
      try await trial.read()
      trial.sink.damage("histories/" + trial.history.identifier)
      await #expect(throws: BackupError.self) { try await trial.history.verify() }
      try await trial.start()
      try await eventually("the announcement is deleted") { trial.sink.names("/trash/").isEmpty }
      let problems = try await trial.history.verify()
      #expect(problems.isEmpty)
    }
  }

  @Test func aDamagedSnapshotObjectIsReportedAndCanBeDeleted() async throws {
    try await RepairTrial.run { trial in
      trial.sink.damage(trial.history.identifier + "/snapshots/first")
      let (summary, problems) = (try await trial.history.summary(), try await trial.history.verify())
      #expect(summary.damage?.snapshots == ["first"] && problems == ["snapshots/first is itself damaged"])
      try await eventually("the archiver reports it") { trial.archiver.status.damage?.snapshots == ["first"] }
      try await trial.history.deleteSnapshot("first")
      try await eventually("the report ends") { trial.archiver.status.damage == nil }
    }
  }
}
