#if GRDB
  import Dispatch
  import GRDB
  import Synchronization

  /// Polls for commits of other connections, including those of other instances, and notifies GRDB's observations.
  final class ChangeWatch: Sendable {
    private final class DataVersion: Sendable {
      let value = Mutex<Int?>(nil)
    }
    private struct State: Sendable {
      var observations: [PoolObservation] = []
      /// The number of the current polling loop; loops with a lower number stop.
      var generation = 0
    }
    private let queue: DatabaseQueue
    private let state = Mutex(State())
    /// The last result of `PRAGMA data_version`.
    private let dataVersion = DataVersion()

    init(_ queue: DatabaseQueue) {
      self.queue = queue
      // The version is read before any observation starts, so that the first poll reports only new changes.
      queue.asyncWriteWithoutTransaction { [dataVersion] db in
        let version = try? Int.fetchOne(db, sql: "PRAGMA data_version")
        dataVersion.value.withLock { $0 = version }
      }
    }

    /// Registers an observation, and starts polling if it is the only one.
    func begin(_ observation: PoolObservation) {
      let generation: Int? = state.withLock { state in
        state.observations.append(observation)
        guard state.observations.count == 1 else { return nil }
        state.generation += 1
        return state.generation
      }
      if let generation { poll(generation) }
    }
    /// Unregisters an observation; polling stops after the last one.
    func leave(_ observation: PoolObservation) { state.withLock { $0.observations.removeAll { $0 === observation } } }
    /// Stops polling before the connection is closed.
    func end() { state.withLock { $0.generation += 1 } }

    private func poll(_ generation: Int) {
      guard state.withLock({ $0.generation == generation && !$0.observations.isEmpty }) else { return }
      queue.asyncWriteWithoutTransaction { [weak self] db in
        guard let self else { return }
        do {
          try notify(db)
        } catch DatabaseError.SQLITE_BUSY, DatabaseError.SQLITE_INTERRUPT, DatabaseError.SQLITE_ABORT {
          // These errors are transient, and the next poll tries again.
        } catch {
          // After a failover, for example, every read fails, and the observations must end with that error.
          for observation in state.withLock({ $0.observations }) {
            if observation.hasEnded { leave(observation) } else { observation.restart() }
          }
        }
        let later = DispatchTime.now() + .milliseconds(VolumeDatabasePool.observationIntervalMilliseconds)
        DispatchQueue.global().asyncAfter(deadline: later) { [weak self] in self?.poll(generation) }
      }
    }
    private func notify(_ db: Database) throws {
      let version = try Int.fetchOne(db, sql: "PRAGMA data_version")
      guard dataVersion.value.withLock({ $0 }) != version else { return }
      // The commit may have changed the schema, which this query makes SQLite reload.
      _ = try Row.fetchOne(db, sql: "SELECT 1 FROM sqlite_master LIMIT 1")
      db.clearSchemaCache()
      // GRDB notifies observers at the end of a transaction, even an empty one.
      try db.inTransaction(.deferred) {
        try db.notifyChanges(in: .fullDatabase)
        return .commit
      }
      // The version is stored last, so that the next poll retries after a failure.
      dataVersion.value.withLock { $0 = version }
    }
  }
#endif
