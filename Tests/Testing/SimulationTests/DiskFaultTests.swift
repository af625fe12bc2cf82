import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import Testing

@testable import BorealisSimulation

@Suite struct DiskFaultTests {
  /// Each kind of fault, and the words with which a run's trace shows that it has had its effect.
  static let effects: [(fault: String, words: String)] = [
    ("failed-write", "is restarted because its disk has failed"),
    ("failed-sync", "unsynced writes are lost"),
    ("start-read-error", "does not start"),
    ("bad-sector", "unreadable sectors"),
    ("block-damage", "has a flipped bit"),
    ("journal-damage", "the journal is damaged"),
    ("lost-write", "has lost its write"),
    ("misdirected-write", "has its write for"),
    ("two-logs", "sectors at"),
    ("recurring-damage", "is damaged"),
    ("rollback", "records after"),
  ]

  @Test("each fault of a disk has its effect, and the volume survives it", arguments: effects.indices)
  func isSurvived(kind: Int) {
    let (fault, words): (String, String) = Self.effects[kind]
    let seed: UInt64? = stride(from: UInt64(2), to: 60, by: 2).first { seed in
      var options: SimulationOptions = SimulationOptions(worldSeed: seed)
      (options.policy, options.faults, options.isBackedUp) = (AuroraPolicy(), [], false)
      (options.readers, options.isVerbose) = (0, true)
      options.world?.faults = [fault]
      options.world?.damageBegins = .zero
      let report: SimulationReport = Simulation.run(options)
      #expect(report.passed, "\(fault): \(report)")
      return report.story.contains { $0.contains(words) }
    }
    #expect(seed != nil, "\(fault) has no effect")
  }

  @Test func aBadSectorFailsUntilItIsWritten() throws {
    let disk: SimulatedDisk = SimulatedDisk(seed: 1)
    try disk.open()
    try disk.device.perform(.write(.log, at: 0, [UInt8](repeating: 7, count: 1024)))
    disk.device.inflict(.unreadable, on: SimulatedDevice.Sector(file: .log, number: 1))
    #expect(try read(disk, at: 511) == 7)
    #expect(throws: StorageBackendError.self) { try read(disk, at: 512) }
    try disk.device.perform(.write(.log, at: 512, [9]))
    #expect(try [read(disk, at: 512), read(disk, at: 513)] == [9, 0])
  }

  @Test func theDataOfAFailedSyncIsReadableOnlyUntilTheNextStart() throws {
    let results: [UInt8] = try (UInt64(1)...8).map { seed in
      let disk: SimulatedDisk = SimulatedDisk(seed: seed)
      try disk.open()
      try disk.device.perform(.write(.log, at: 0, [7]))
      disk.backend.inject(StorageFault("sync", file: .log, operation: .sync, effect: .failAndForget))
      #expect(throws: StorageBackendError.self) { try disk.device.sync(.log) }
      #expect(throws: StorageBackendError.self) { try disk.device.perform(.write(.log, at: 0, [8])) }
      #expect(try read(disk, at: 0) == 7)
      _ = disk.crash(powerLoss: false)
      try disk.open()
      return try read(disk, at: 0)
    }
    #expect(results.contains(0))
  }

  private func read(_ disk: SimulatedDisk, at offset: UInt64) throws -> UInt8 {
    var byte: UInt8 = 0
    try withUnsafeMutableBytes(of: &byte) { try disk.device.read(.log, at: offset, into: $0) }
    return byte
  }
}
