package import BorealisClusterModel
import Synchronization

/// A connection to an instance of an engine, whose statements run on a thread of its own.
///
/// The engine says how such a thread is made, used and ended; the rest is the same for all engines. The connection
/// outlasts a change of the writer that a reader follows, by making a new thread between two transactions. An engine
/// calls `InstanceState.admitConnection` before it makes one, `open` after that, and `close` in its `deinit`.
package protocol InstanceConnection: SQLConnection {
  associatedtype Attachment: EngineAttachment
  associatedtype Own: Sendable
  /// The engine's own connection, with the thread on which it runs.
  associatedtype Thread: Sendable
  /// What statements are given on that thread.
  associatedtype Session

  /// The state of the instance that the connection leads to.
  var instanceState: InstanceState<Attachment, Own> { get }
  /// The connection's own state.
  var state: ConnectionState<Thread> { get }
  /// Whether the connection holds on to its thread after `close`, so that each further `close` interrupts it again.
  static var keepsClosedThread: Bool { get }

  /// Returns what the instance works on, once that can be used; nil when the instance has ended.
  func settledAttachment() async -> Attachment?
  /// Connects to what the instance works on.
  func makeThread(on attachment: Attachment) async throws(SQLError) -> Thread
  /// Ends the statement that runs on a thread, where `end` does not do that.
  func interrupt(_ thread: Thread)
  /// Ends a thread and its connection.
  func end(_ thread: Thread)
  /// Runs `body` on the `current` thread, between `begin` and `settle`.
  func run<T: Sendable>(
    _ sql: String?, isQuery: Bool, _ body: @escaping @Sendable (Session) throws -> T
  ) async throws -> T
}

/// What an `InstanceConnection` remembers; the engine only holds it.
package final class ConnectionState<Thread: Sendable>: Sendable {
  fileprivate struct Values: Sendable {
    var thread: Thread?
    /// The generation of the attachment on which the thread was made.
    var generation: AttachmentGeneration?
    var isInTransaction = false
    var isLost = false
  }
  fileprivate let values = Mutex(Values())

  /// Makes the state of a connection that is not open yet.
  package init() {}
}

extension InstanceConnection {
  /// The instance that the connection leads to.
  package var instance: InstanceIdentifier { instanceState.identifier }
  /// Whether the instance is still there, in the role that it had when the connection was made.
  package var isUsable: Bool {
    let (isLost, known) = state.values.withLock { ($0.isLost, $0.generation) }
    guard !isLost, let attachment = instanceState.attachment else { return false }
    return known == nil || known?.roleChanges == attachment.generation.roleChanges
  }
  /// Whether a statement has begun a transaction that is still open.
  package var isInTransaction: Bool { state.values.withLock { $0.isInTransaction } }

  /// Makes the first thread, and closes the connection where that fails.
  package func open() async throws(SQLError) {
    do throws(SQLError) { _ = try await current() } catch {
      close()
      throw error
    }
  }
  /// Ends the connection, and gives its place back to the instance.
  package func close() {
    let keepsThread = Self.keepsClosedThread
    let (thread, wasLost, wasBusy) = state.values.withLock { state in
      defer {
        state.isLost = true
        state.isInTransaction = false
        if !keepsThread { state.thread = nil }
      }
      return (state.thread, state.isLost, state.isInTransaction)
    }
    if let thread { interrupt(thread) }
    guard !wasLost else { return }
    if wasBusy { instanceState.end(isInTransaction: false, isQuery: false, failed: true, commitNanoseconds: nil) }
    if let thread { end(thread) }
    instanceState.disconnected()
  }

  /// Returns the thread that is connected to what the instance works on now, and makes it where there is none.
  package func current() async throws(SQLError) -> Thread {
    guard let attachment = await settledAttachment() else {
      close()
      throw lost("the instance has stopped; connect again")
    }
    let generation = attachment.generation
    let (known, isLost) = state.values.withLock { state -> (Thread?, Bool) in
      if let old = state.generation, old.roleChanges != generation.roleChanges { return (nil, true) }
      if state.generation == generation || state.isInTransaction && attachment.keepsTransactions {
        return (state.thread, state.isLost)
      }
      // The reader follows a new writer: a transaction saw the old one's state and cannot go on.
      return (nil, state.isLost || state.isInTransaction)
    }
    if isLost {
      close()
      throw lost("the instance has changed its role or its writer; connect again")
    }
    if let known { return known }
    let new = try await makeThread(on: attachment)
    let keepsThread = Self.keepsClosedThread
    let (unwanted, isClosed) = state.values.withLock { state -> (Thread?, Bool) in
      guard !state.isLost || keepsThread else { return (new, true) }
      defer { (state.thread, state.generation) = (new, generation) }
      return (state.thread, false)
    }
    if let unwanted { end(unwanted) }
    if isClosed { throw lost("the connection is closed") }
    return new
  }
  /// Returns the `current` thread for a query that has begun, and settles the query as failed where there is none.
  package func currentForQuery(wasIn: Bool) async throws(SQLError) -> Thread {
    do throws(SQLError) { return try await current() } catch {
      settle(wasIn: wasIn, isIn: false, isQuery: true, failed: true)
      throw error
    }
  }

  /// Asks the instance for leave to run something; `settle` has to follow.
  ///
  /// - Parameter wasIn: whether the connection is in a transaction.
  package func begin(_ sql: String?, wasIn: Bool) throws(SQLError) {
    guard instanceState.begin(isInTransaction: wasIn) else {
      if instanceState.isTerminated { close() }
      throw refusal(of: sql)
    }
  }
  /// Tells the instance that what was begun is over, and notes whether a transaction stays open (`isIn`).
  ///
  /// - Parameter commitNanoseconds: how long a commit took, from an engine that does not count its commits itself.
  package func settle(wasIn: Bool, isIn: Bool, isQuery: Bool, failed: Bool, commitNanoseconds: UInt64? = nil) {
    let isOpen = state.values.withLock { state in
      guard !state.isLost else { return false }
      state.isInTransaction = isIn
      return true
    }
    // Where the connection was closed meanwhile, `close` has ended the transaction that was open before.
    instanceState.end(
      isInTransaction: isOpen ? isIn : wasIn, isQuery: isQuery, failed: failed, commitNanoseconds: commitNanoseconds)
  }
  /// Runs one statement, and makes an `SQLError` of any other error.
  package func runStatement<T: Sendable>(
    _ sql: String, isQuery: Bool, _ body: @escaping @Sendable (Session) throws -> T
  ) async throws(SQLError) -> T {
    do { return try await run(sql, isQuery: isQuery, body) } catch let error as SQLError { throw error } catch {
      throw SQLError(.engine, "\(error)", sql: sql, instance: instance.name)
    }
  }

  /// The error of a statement that the instance does not let begin.
  package func refusal(of sql: String?) -> SQLError {
    lost("the instance has stopped or is stopping; connect again", sql)
  }
  /// The error of a connection that is lost.
  package func lost(_ why: String, _ sql: String? = nil, isOutcomeUnknown: Bool = false) -> SQLError {
    SQLError(.connectionLost, why, sql: sql, instance: instance.name, isOutcomeUnknown: isOutcomeUnknown)
  }
}
