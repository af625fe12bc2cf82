import BorealisCore
import BorealisStorageBackend

/// A node's disk: keeps its bytes through crashes of the node, loses unsynced sectors with the power, fills up, rots.
final class SimulatedDisk {
  let backend: FaultyStorageBackend<InMemoryStorageBackend>
  private var chance: DeterministicGenerator

  init(seed: UInt64) {
    chance = DeterministicGenerator(seed: seed)
    backend = FaultyStorageBackend(InMemoryStorageBackend(), seed: seed)
    backend.close()
  }
  /// A process opens it.
  func open() throws(StorageBackendError) { try backend.reopen() }
  /// The process is gone.
  func close() { backend.close() }

  /// The process is gone, perhaps with the power; returns the unsynced sectors that were lost.
  ///
  /// Without loss of power the system keeps what was not synced: the next process reads it, and it can still be lost.
  func crash(powerLoss: Bool) -> Int {
    backend.close()
    guard powerLoss else { return 0 }
    let kind: StorageCrash = chance.chance(1, in: 4) ? .dropAll : .random
    return backend.crash(using: &chance, kind).lostSectors
  }

  /// A sync begins, which takes time; true where it has taken effect at once, and nothing is left to do at its end.
  ///
  /// It need not cover what is written while it runs, and both lanes write the log. So some syncs of the log cover only
  /// what came before them; the others take effect at their end, and a crash in between finds everything unsynced.
  func beginSync(_ file: StorageFile) -> Bool {
    guard file == .log, chance.chance(1, in: 4) else { return false }
    do throws(StorageBackendError) { try backend.sync(file) } catch { return false }
    return true
  }

  /// Whether writes that need space fail.
  func setFull(_ isFull: Bool) { backend.setFull(isFull) }

  /// Flips bits that were synced; returns where.
  func rot(_ file: StorageFile, bits: Int) -> [UInt64] {
    let size = (try? backend.base.size(of: file).value) ?? 0
    return size == 0 ? [] : backend.flipBits(file, in: 0..<size, count: bits, using: &chance)
  }
}
