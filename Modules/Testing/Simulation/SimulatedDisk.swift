import BorealisCore
import BorealisStorageBackend

/// A node's disk, which survives process crashes and can lose unsynced sectors, fill up or suffer bit rot.
final class SimulatedDisk {
  let backend: FaultyStorageBackend<SimulatedMedium>
  /// The files as the node's process sees them.
  let device: SimulatedDevice
  private var chance: DeterministicGenerator

  init(seed: UInt64, medium: SimulatedMedium = SimulatedMedium()) {
    chance = DeterministicGenerator(seed: seed)
    backend = FaultyStorageBackend(medium, seed: seed)
    backend.close()
    device = SimulatedDevice(backend)
  }
  func open() throws(StorageBackendError) {
    device.dropCache(using: &chance)
    try backend.reopen()
  }
  func close() { backend.close() }

  /// Simulates a process crash or a power loss, and returns the number of unsynced sectors that were lost.
  ///
  /// After a process crash, unsynced data stays in the page cache. The next process reads it, but it can still be lost.
  func crash(powerLoss: Bool) -> Int {
    backend.close()
    guard powerLoss else { return 0 }
    let kind: StorageCrash = chance.chance(1, in: 4) ? .dropAll : .random
    return backend.crash(using: &chance, kind).lostSectors
  }

  /// Begins a sync, and returns whether it has taken effect immediately instead of at its completion.
  ///
  /// A real sync need not cover writes that are made while it runs. That matters for the log file, which both the log
  /// lane and the background lane write. Some syncs of the log therefore take effect when they begin, and cover only
  /// earlier writes. The others take effect at completion, so a crash before then leaves everything unsynced.
  func beginSync(_ file: StorageFile) -> Bool {
    guard file == .log, chance.chance(1, in: 4) else { return false }
    do throws(StorageBackendError) { try device.sync(file) } catch {
      // The caller syncs again at completion, and then receives the error.
      device.pendingLogFailure = error
      return false
    }
    return true
  }

  /// Sets whether writes that need new space fail.
  func setFull(_ isFull: Bool) { backend.setFull(isFull) }

  /// Flips bits in synced data, and returns their positions.
  func rot(_ file: StorageFile, bits: Int) -> [UInt64] {
    let size = (try? backend.base.size(of: file).value) ?? 0
    return size == 0 ? [] : backend.flipBits(file, in: 0..<size, count: bits, using: &chance)
  }
}
