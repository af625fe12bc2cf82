import BorealisClusterModel
import BorealisComputeEngine
import BorealisSystem
import CBorealisSQLite

// Parallel Query, machine learning functions, and the replay of tentative transactions.
extension SQLiteSession {
  private struct Undone: Error { let matches: Bool }

  func enable(_ features: EngineFeatures, counts: Guarded<ParallelQueryCounts>, isInterrupted: Guarded<Bool>) {
    guard let scope, let main = scope.handles.first else { return }
    if features.hasParallelQuery { scope.parallel = ParallelScans(handle, main, addingTo: counts) }
    if !features.models.isEmpty {
      models = ModelFunctions(handle, scope, features.models, isInterrupted: isInterrupted)
    }
  }

  /// Replays a tentative transaction, and commits it if that is requested and all results match the recorded ones.
  ///
  /// - Returns: Whether the results matched.
  func replay(_ request: [UInt8], on instance: InstanceIdentifier) throws -> Bool {
    let (replay, rowid) = (try TransactionRecord.Replay(request), sqlite3_last_insert_rowid(handle))
    do {
      try transaction {
        // The hooks refuse commits and detect rollbacks during the replay. Without them, a replayed statement could end
        // the transaction, and the following ones would then commit regardless of their results.
        let hasEnded = Guarded(false)
        sqlite3_commit_hook(handle, { _ in 1 }, nil)
        sqlite3_rollback_hook(
          handle, { $0.map { Unmanaged<Guarded<Bool>>.fromOpaque($0) }?.takeUnretainedValue().withLock { $0 = true } },
          Unmanaged.passUnretained(hasEnded).toOpaque())
        defer {
          sqlite3_commit_hook(handle, nil, nil)
          sqlite3_rollback_hook(handle, nil, nil)
        }
        let matches = try replay.run(in: EngineSession(session: self, instance: instance))
        guard matches, replay.commits, !hasEnded.withLock({ $0 }) else {
          throw Undone(matches: matches && !hasEnded.withLock { $0 })
        }
      }
    } catch let undone as Undone {
      sqlite3_set_last_insert_rowid(handle, rowid)
      return undone.matches
    }
    return true
  }
}
