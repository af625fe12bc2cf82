import BorealisComputeEngine
import BorealisCore
import BorealisSystem
import CBorealisSQLite
import Synchronization

/// The current statement and wait event of a connection, which its thread sets and Performance Insights samples.
final class ConnectionActivity: Sendable {
  enum Wait: UInt8 {
    case none, pageRead, commit, writeLock, client, model
  }
  private let wait = Atomic(Wait.none.rawValue)
  private let statement = Mutex<String?>(nil)

  /// Sets the statement that is running, or nil if there is none.
  func publish(_ sql: String?) { statement.withLock { $0 = sql } }
  /// Reports a wait event while `body` runs.
  func waiting<Value, Failure>(for event: Wait, _ body: () throws(Failure) -> Value) throws(Failure) -> Value {
    let outer = wait.load(ordering: .relaxed)
    wait.store(event.rawValue, ordering: .relaxed)
    defer { wait.store(outer, ordering: .relaxed) }
    return try body()
  }

  /// The connection as a session, or nil if it is not running a statement.
  var session: ActiveSession? {
    guard let sql = statement.withLock({ $0 }) else { return nil }
    let (type, event) =
      switch Wait(rawValue: wait.load(ordering: .relaxed)) ?? .none {
      case .none: (ActiveSession.cpu, ActiveSession.cpu)
      case .pageRead: ("IO", "PageRead")
      case .commit: ("IO", "Commit")
      case .writeLock: ("Lock", "WriteLock")
      case .client: ("Client", "ClientWrite")
      case .model: ("Extension", "Model")
      }
    return ActiveSession(waitType: type, waitEvent: event, statement: sql.reported)
  }
}

/// Collects the slow and the failed statements of an instance between two samples of Performance Insights.
final class StatementLog: Sendable {
  private static let entriesMax = 100

  /// The minimum duration of a slow statement; until the first call of `take`, it is `.max` and nothing is collected.
  private let slowNanoseconds = Atomic(UInt64.max)
  private let pending = Mutex(EngineActivity())

  /// Receives each statement that can change the database, at the start of its execution.
  let audit = Callback<@Sendable (String) -> Void>()

  /// Passes the statements of a connection to `audit`, if that is set; this log must outlive the connection.
  func trace(_ connection: OpaquePointer?) {
    guard audit.current != nil else { return }
    sqlite3_trace_v2(
      connection, UInt32(SQLITE_TRACE_STMT),
      { _, context, statement, text in
        // SQLite also calls this for each trigger. Those calls are skipped, and are recognized by a `text` that is not
        // the statement's own SQL.
        guard let context, case let statement = OpaquePointer(statement), sqlite3_stmt_readonly(statement) == 0,
          let sql = sqlite3_sql(statement), UnsafeRawPointer(sql) == UnsafeRawPointer(text)
        else { return 0 }
        let start = UnsafeRawBufferPointer(start: sql, count: strnlen(sql, 16 << 10))
        let audit = Unmanaged<StatementLog>.fromOpaque(context).takeUnretainedValue().audit.current
        audit?(String(decoding: start, as: UTF8.self))
        return 0
      }, Unmanaged.passUnretained(self).toOpaque())
  }
  func add(_ sql: String, nanoseconds: UInt64, error: String?) {
    let limit = slowNanoseconds.load(ordering: .relaxed)
    guard limit != .max, error != nil || nanoseconds >= limit else { return }
    pending.withLock { pending in
      guard pending.log.count < Self.entriesMax else { return pending.omittedStatements += 1 }
      pending.log.append(
        .init(time: SystemClock.wallClock, nanoseconds: nanoseconds, statement: sql.reported, error: error?.reported))
    }
  }
  /// Returns the collected statements as a sample without active sessions, and empties the log.
  func take(slowQueryTime: Duration) -> EngineActivity {
    slowNanoseconds.store(UInt64(slowQueryTime / .nanoseconds(1)), ordering: .relaxed)
    return pending.withLock { exchange(&$0, with: EngineActivity()) }
  }
}

extension String {
  /// The first 4 KiB of the text, because a whole statement can have hundreds of megabytes.
  fileprivate var reported: String { String(decoding: utf8.prefix(4096), as: UTF8.self) }
}
