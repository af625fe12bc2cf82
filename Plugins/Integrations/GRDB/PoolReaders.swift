#if GRDB
  import Dispatch
  import GRDB
  import Synchronization

  /// One of the read connections of a `VolumeDatabasePool`.
  final class PoolReader: Sendable {
    let number: Int
    let queue: DatabaseQueue
    private let schemaVersion = Atomic<Int>(-1)

    init(number: Int, queue: DatabaseQueue) {
      self.number = number
      self.queue = queue
    }
    /// Clears GRDB's schema cache if another connection has changed the schema.
    ///
    /// As the first read of a transaction, this call also determines which state of the database the transaction sees.
    func refresh(_ db: Database) throws {
      let version = try Int.fetchOne(db, sql: "PRAGMA schema_version") ?? 0
      guard schemaVersion.load(ordering: .relaxed) != version else { return }
      // This query makes SQLite reload the schema now. It would otherwise do so only while it executes the caller's
      // statement, after GRDB has read that statement's outdated column list.
      _ = try Row.fetchOne(db, sql: "SELECT 1 FROM sqlite_master LIMIT 1")
      db.clearSchemaCache()
      // The version is stored last, so that the next read retries after a failure.
      schemaVersion.store(version, ordering: .relaxed)
    }
  }

  extension Result where Success == Database, Failure == any Error {
    /// Returns the same connection after refreshing its schema cache.
    func refreshed(_ reader: PoolReader) -> Self {
      flatMap { db in
        Result {
          try reader.refresh(db)
          return db
        }
      }
    }
  }

  /// Lends a pool's read connections to callers in FIFO order.
  final class PoolReaders: Sendable {
    private struct Waiter: Sendable {
      let count: Int
      let take: @Sendable ([PoolReader]) -> Void
    }
    private struct State: Sendable {
      var free: [PoolReader]
      var waiters: [Waiter] = []
    }
    let all: [PoolReader]
    private let isClosed = Atomic(false)
    private let state: Mutex<State>

    init(_ readers: [PoolReader]) {
      all = readers
      state = Mutex(State(free: readers))
    }

    /// Rejects all further reads; the caller must hold all connections.
    func close() { isClosed.store(true, ordering: .relaxed) }
    /// Throws if the pool is closed, which GRDB does not check before it reads; the caller must hold a connection.
    func requireOpen() throws {
      if isClosed.load(ordering: .relaxed) {
        throw DatabaseError(resultCode: .SQLITE_MISUSE, message: "Connection is closed")
      }
    }

    /// Calls `body` with `count` connections as soon as they are free and all earlier requests have been served.
    private func take(_ count: Int, _ body: @escaping @Sendable ([PoolReader]) -> Void) {
      state.withLock { $0.waiters.append(Waiter(count: count, take: body)) }
      serve()
    }
    func release(_ readers: [PoolReader]) {
      state.withLock { $0.free.append(contentsOf: readers) }
      serve()
    }
    private func serve() {
      while true {
        let next: (waiter: Waiter, readers: [PoolReader])? = state.withLock { state in
          guard let first = state.waiters.first, first.count <= state.free.count else { return nil }
          state.waiters.removeFirst()
          let readers = Array(state.free.suffix(first.count))
          state.free.removeLast(first.count)
          return (first, readers)
        }
        guard let next else { return }
        next.waiter.take(next.readers)
      }
    }

    func take(_ body: @escaping @Sendable (PoolReader) -> Void) { take(1) { body($0[0]) } }
    func takeAll(_ body: @escaping @Sendable ([PoolReader]) -> Void) { take(all.count, body) }
    @_disfavoredOverload func take() -> PoolReader { blockingTake(1)[0] }
    @_disfavoredOverload func takeAll() -> [PoolReader] { blockingTake(all.count) }
    func take() async -> PoolReader {
      await withCheckedContinuation { continuation in take { continuation.resume(returning: $0) } }
    }
    func takeAll() async -> [PoolReader] {
      await withCheckedContinuation { continuation in takeAll { continuation.resume(returning: $0) } }
    }
    private func blockingTake(_ count: Int) -> [PoolReader] {
      let answer = Answer()
      take(count) { readers in
        answer.readers.withLock { $0 = readers }
        answer.semaphore.signal()
      }
      answer.semaphore.wait()
      return answer.readers.withLock { $0 }
    }
    private final class Answer: Sendable {
      let readers = Mutex<[PoolReader]>([])
      let semaphore = DispatchSemaphore(value: 0)
    }
  }
#endif
