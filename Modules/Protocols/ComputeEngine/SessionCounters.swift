import BorealisSystem

/// What a SQLite session remembers of its earlier statements; nil stands for an unknown value.
package struct SessionCounters: Hashable, Sendable {
  /// The result of `last_insert_rowid()`.
  package var lastRowID: Int64?
  /// The result of `changes()`.
  package var changes: Int64?
  /// The result of `total_changes()`.
  package var totalChanges: Int64

  package init(lastRowID: Int64? = nil, changes: Int64? = nil, totalChanges: Int64 = 0) {
    (self.lastRowID, self.changes, self.totalChanges) = (lastRowID, changes, totalChanges)
  }
}

/// The counters of the task that makes a pooled call, which the call's statements use instead of their connection's.
///
/// They are passed as a task-local value, so that they reach the engine through any wrapper of a connection.
package final class CallerCounters: Sendable {
  private static let local = TaskLocal<CallerCounters?>(wrappedValue: nil)

  private let initial: SessionCounters
  private let guarded: Guarded<SessionCounters>

  package init(_ values: SessionCounters) { (initial, guarded) = (values, Guarded(values)) }

  /// The counters of the current call, or nil outside of a pooled call.
  package static var current: CallerCounters? { local.get() }
  /// Runs `body` with `counters` as the value of `current`.
  package static func using<T, Failure>(_ counters: CallerCounters?, _ body: () async throws(Failure) -> T)
    async throws(Failure) -> T
  {
    let result: Result<T, Failure> = await local.withValue(counters) {
      do throws(Failure) { return .success(try await body()) } catch { return .failure(error) }
    }
    return try result.get()
  }

  package var values: SessionCounters {
    get { guarded.withLock { $0 } }
    set { guarded.withLock { $0 = newValue } }
  }
  /// Restores the values that the call began with, because its statements have had no effect.
  package func rewind() { values = initial }
}
