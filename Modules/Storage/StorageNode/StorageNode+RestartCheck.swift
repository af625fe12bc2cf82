import BorealisCore
import BorealisStorageBackend
import BorealisWire

extension StorageNode {
  /// Starts a second node on the files of this one, and describes what it misses or finds damaged.
  ///
  /// The result is nil if the node is whole. The second node performs no job, so the files stay unchanged. It reads
  /// everything synchronously, so use this only in tests.
  package func problemAtRestart(now: Instant) -> String? {
    // A slot with a bad first sector is released just after its chunk has been retired.
    if store.log.hasSlotToRelease { return nil }
    var settings: StorageNodeConfiguration = configuration
    (settings.limits, settings.plantedBug) = (StorageNodeLimits(), nil)
    do throws(StorageBackendError) {
      var second = try StorageNode(
        id: id, volume: volume, backend: UnsyncedBackend(base: store.log.backend.uncached), configuration: settings,
        now: now)
      // The writer sends these again after a restart. They determine which records no read needs any more.
      second.state.knownVDL = max(second.state.knownVDL, state.knownVDL)
      for segment in state.segments {
        if let i = second.state.index(of: segment.group) {
          second.state.segments[i].minReadPoint = segment.minReadPoint
        }
      }
      return second.problem(after: (store.journal.generation, store.journal.end.frames), store.log.end, now: now)
    } catch { return "it does not start: \(error)" }
  }

  private mutating func problem(after journal: (UInt64, UInt64), _ logEnd: LogEnd, now: Instant) -> String? {
    if let range = store.opening.damagedLog.first { return "chunk \(range.chunk) is damaged at \(range.range)" }
    if (store.journal.generation, store.journal.end.frames) < journal { return "its journal has lost entries" }
    if store.log.end < logEnd, store.state.lastSealed < logEnd.chunk { return "its log has lost its end" }
    requestScrub()
    repeat {
      scrubber.tick(now: now, state, &store, &reader)
      scrub(now: now)
      let isDamaged: Bool = configurations.contains { reader.damages.contains($0.group) }
      if isDamaged || damagedVersionsRead > 0 { return "it finds a damaged record or page" }
      if scrubber.hasDamageInUsedSpace { return "it finds a damaged file" }
      if store.log.rebuiltIndexes > 0 || !store.log.losses.isEmpty { return "it finds a damaged index" }
    } while scrubber.report(state, store)?.fastPercent != nil
    return nil
  }
}

/// Ignores the syncs of a start, which would make the pending writes of the running node durable.
private struct UnsyncedBackend: WrappingStorageBackend {
  let base: any StorageBackend
  func sync(_ file: StorageFile) throws(StorageBackendError) {}
  /// Leaves the repairs to the running node.
  func repairOwnData() throws(StorageBackendError) -> Int { 0 }
}
