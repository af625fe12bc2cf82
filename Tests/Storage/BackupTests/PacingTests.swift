import Borealis
import BorealisArchive
import BorealisBackupSimulation
import BorealisSystem
import BorealisTestSupport
import Testing

@testable import BorealisBackup

/// A sink that takes three seconds for the first large part of a base backup, and counts those parts.
private struct SlowPartSink: BackupSink {
  let base: InMemoryBackupSink = InMemoryBackupSink()
  let parts: Guarded<Int> = Guarded(0)

  func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
    if name.contains("pages/"), bytes.count > 1 << 20 {
      if parts.withLock({ $0 }) == 0 { try? await Task.sleep(for: .seconds(3)) }
      parts.withLock { $0 += 1 }
    }
    try await base.write(name, bytes)
  }
  func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    try await base.read(name, range)
  }
  func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    try await base.list(prefix, after: after, limit: limit)
  }
  func delete(_ name: String) async throws(BackupSinkError) { try await base.delete(name) }
}

@Suite(.serialized) struct PacingTests {
  @Test("base backups and scrubs meet their deadlines under a load that never ends")
  func simulation() async {
    for seed in 1...UInt64(300) {
      let violation: String? = await onThread { PacingSimulation.run(seed: seed) }
      #expect(violation == nil, "seed \(seed)")
    }
  }

  @Test(arguments: BackupPace.Bug.allCases) func plantedBugIsFound(bug: BackupPace.Bug) async {
    let found: String? = await onThread {
      (1...UInt64(300)).lazy.compactMap { PacingSimulation.run(seed: $0, bug: bug) }.first
    }
    #expect(found?.contains(bug == .pacesExemptWork ? "exempt work pauses" : "missed its deadline") == true)
  }

  @Test("a scheduled base backup pauses for clients that read from the cache, until a command waits for it")
  func commandEndsPause() async throws {
    let sink: SlowPartSink = SlowPartSink()
    let place: BackupDestination = BackupDestination("memory", sink: sink)
    var settings: ArchiverSettings = ArchiverSettings(
      place: place, places: KnownPlaces([place]), cluster: "paced", engine: "none", window: .days(1),
      interval: .milliseconds(10))
    (settings.baseInterval, settings.logBytesMin, settings.compresses) = (.milliseconds(1), 18 << 20, false)
    let (fleet, volume) = try await onThread(throwing: { () throws -> (StorageFleet, Volume) in
      var options: VolumeOptions = VolumeOptions()
      options.policy = SingleCopyPolicy()
      let fleet: StorageFleet = try StorageFleet.inMemory(policy: options.policy)
      return (fleet, try Volume.create(on: fleet, options: options))
    })
    let archiver: LogArchiverHost = LogArchiverHost(volume, settings) { _ in }
    await archiver.start()
    _ = try await archiver.flush()
    try await onThread(throwing: { try Self.load(volume, pages: 2500) })
    let clients: Task<Void, any Error> = Task {
      while true {
        try await onThread(throwing: { try Self.read(volume, times: 500) })
        try await Task.sleep(for: .milliseconds(50))
      }
    }
    try await eventually("the first part is written", seconds: 120) { sink.parts.withLock { $0 } > 0 }
    try await Task.sleep(for: .seconds(1))
    #expect(sink.parts.withLock { $0 } == 1)
    // The pause would last for 27 s.
    let command: Task<Void, any Error> = Task { try await archiver.writeBase(isFull: false) }
    try await eventually("the base backup continues", seconds: 20) { sink.parts.withLock { $0 } > 1 }
    try await command.value
    clients.cancel()
    _ = await clients.result
    #expect(try await archiver.flush().history.verify() == [])
    await archiver.stop(isOrderly: false)
    volume.close()
    await onThread { fleet.stop() }
  }
  private static func load(_ volume: Volume, pages: UInt64) throws {
    var chance: DeterministicGenerator = DeterministicGenerator(seed: 1)
    let data: [UInt8] = (0..<volume.pageSize).map { _ in UInt8(truncatingIfNeeded: chance.next()) }
    for first in stride(from: 0, to: pages, by: 100) {
      let lsn: LSN = try volume.write { transaction in
        for index in first..<(first + 100) { transaction.write(PageID(object: ObjectID(1), index: index), at: 0, data) }
      }
      try volume.waitUntilDurable(lsn)
    }
  }
  private static func read(_ volume: Volume, times: Int) throws {
    var page: [UInt8] = [UInt8](repeating: 0, count: volume.pageSize)
    for _ in 0..<times {
      _ = try page.withUnsafeMutableBytes { try volume.read(PageID(object: ObjectID(1), index: 0), into: $0) }
    }
  }

  @Test("the few operations of an idle database do not count as clients")
  func idleDatabase() {
    var (activity, now) = (ClientActivity(operations: 0, now: .zero), Instant.zero)
    var total: UInt64 = 0
    let states: [Bool] = [20, 20, 500, 0, 0, 0, 20].map { (operations: UInt64) in
      (now, total) = (now.advanced(byMilliseconds: 1000), total + operations)
      _ = activity.observe(operations: total, now: now)
      return activity.isActive(now: now)
    }
    #expect(states == [false, false, true, true, true, false, false])
  }
}
