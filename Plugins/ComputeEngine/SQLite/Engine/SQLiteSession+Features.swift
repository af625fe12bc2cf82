import BorealisClusterModel
import BorealisComputeEngine
import BorealisSystem
import CBorealisSQLite

// The optional features of a connection of the engine.
extension SQLiteSession {
  private struct Undone: Error { let matches: Bool }

  func enable(_ features: EngineFeatures, counts: Guarded<ParallelQueryCounts>, isInterrupted: Guarded<Bool>) {
    guard let scope, let main = scope.handles.first else { return }
    if features.hasParallelQuery { scope.parallel = ParallelScans(handle, main, addingTo: counts) }
    if !features.models.isEmpty {
      models = ModelFunctions(handle, scope, features.models, isInterrupted: isInterrupted)
    }
  }

  /// Runs the statements of a tentative transaction, and commits them only if all their results are the same.
  ///
  /// - Returns: Whether they were the same.
  func replay(_ request: [UInt8], on instance: InstanceIdentifier) throws -> Bool {
    let (replay, rowid) = (try TransactionRecord.Replay(request), sqlite3_last_insert_rowid(handle))
    do {
      try transaction {
        // A statement that ends the transaction would let the others commit without the comparison.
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
