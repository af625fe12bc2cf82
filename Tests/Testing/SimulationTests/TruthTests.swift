import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import Testing

@testable import BorealisSimulation

/// What the checkers are given as true.
@Suite struct TruthTests {
  private static let half: UInt64 = 32 << 10
  /// Fills one half of the log.
  private func write(_ byte: UInt8, at offset: UInt64, to disk: SimulatedDisk) throws {
    try disk.backend.perform(.write(.log, at: offset, [UInt8](repeating: byte, count: Int(Self.half))))
  }

  @Test("what a killed process had not synced can still be lost with the power")
  func killedThenWithoutPower() throws {
    let disk = SimulatedDisk(seed: 1)
    try disk.open()
    try write(1, at: 0, to: disk)
    #expect(disk.crash(powerLoss: false) == 0)
    try disk.open()
    #expect(try disk.backend.size(of: .log).value == Self.half)
    #expect(disk.crash(powerLoss: true) > 0)
  }

  @Test("a sync covers what was written before it, and not always what is written while it runs")
  func writtenDuringSync() throws {
    var early = 0
    for seed in 1...64 as ClosedRange<UInt64> {
      let disk = SimulatedDisk(seed: seed)
      try disk.open()
      try write(1, at: 0, to: disk)
      let isSynced = disk.beginSync(.log)
      try write(2, at: Self.half, to: disk)
      if !isSynced { try disk.backend.sync(.log) }
      #expect((disk.crash(powerLoss: true) > 0) == isSynced)
      try disk.open()
      var first = [UInt8](repeating: 0, count: Int(Self.half))
      let failure: StorageBackendError? = first.withUnsafeMutableBytes { raw in
        do throws(StorageBackendError) { try disk.backend.read(.log, at: 0, into: raw) } catch { return error }
        return nil
      }
      #expect(failure == nil && first.allSatisfy { $0 == 1 })
      if isSynced { early += 1 }
    }
    #expect(early > 0 && early < 64)
  }

  @Test("a group releases a node by going on without it, not by what it was before the node joined")
  func released() throws {
    let group = ProtectionGroupID(0)
    func nodes(_ numbers: ClosedRange<UInt32>) -> [NodePlacement] {
      numbers.map { NodePlacement(node: NodeID($0), zone: ZoneID(UInt8($0 % 3))) }
    }
    let policy = AuroraPolicy()
    let first = try policy.firstConfiguration(group: group, over: nodes(1...6), proposedBy: VolumeEpoch(1))
    let second = try policy.firstConfiguration(group: group, over: nodes(2...7), proposedBy: VolumeEpoch(2))
    let fleet = FleetHistory()
    for _ in 1...7 { fleet.add() }
    var (quorums, verdicts) = (QuorumChecker(), ViolationLog(ignored: []))
    quorums.seen(first, tail: .zero, fleet: fleet, &verdicts)
    quorums.seen(second, tail: .zero, fleet: fleet, &verdicts)
    #expect(quorums.hasReleased(NodeID(1), from: group))
    #expect(!quorums.hasReleased(NodeID(2), from: group))
    #expect(!quorums.hasReleased(NodeID(7), from: group))
    #expect(verdicts.isEmpty)
  }
}
