import BorealisClusterModel
import Synchronization

/// The engine-independent logic of a connection whose statements run on a dedicated thread.
///
/// The engine defines how that thread is created, used and stopped. When a reader follows a new writer, the connection
/// survives by creating a new thread between two transactions.
///
/// An engine calls `InstanceState.admitConnection`, creates the connection, and then calls `open`. It calls `close` in
/// the connection's `deinit`.
package protocol InstanceConnection: PreparableConnection {
  associatedtype Attachment: EngineAttachment
  associatedtype Own: Sendable
  /// The engine's own connection, with the thread on which it runs.
  associatedtype Thread: ConnectionThread
  /// The handle through which statements run on that thread.
  associatedtype Session

  /// The state of the connection's instance.
  var instanceState: InstanceState<Attachment, Own> { get }
  /// The connection's own state.
  var state: ConnectionState<Thread> { get }
  /// Whether the connection holds on to its thread after `close`, so that each further `close` interrupts it again.
  ///
  /// SQLite needs the repetition, because it ignores an interrupt that arrives before a statement has started.
  static var keepsClosedThread: Bool { get }

  /// Waits until the instance's attachment is usable and returns it, or returns nil if the instance has stopped.
  func settledAttachment() async -> Attachment?
  /// Creates a thread that is connected to `attachment`.
  func makeThread(on attachment: Attachment) async throws(SQLError) -> Thread
  /// Applies a setup to the unused session of `thread`.
  func apply(_ setup: SessionSetup, to thread: Thread) async throws(SQLError)
  /// Interrupts the running statement, for engines in which `end` does not do so.
  func interrupt(_ thread: Thread)
  /// Ends a thread and its connection.
  func end(_ thread: Thread)
  /// Runs `body` on the thread that `current()` returns, between calls to `begin` and `settle`.
  func run<T: Sendable>(
    _ sql: String?, isQuery: Bool, _ body: @escaping @Sendable (Session) throws -> T
  ) async throws -> T
}

/// The mutable state of an `InstanceConnection`, which is opaque to the engine that stores it.
package final class ConnectionState<Thread: Sendable>: Sendable {
  fileprivate struct Values: Sendable {
    var thread: Thread?
    /// Identifies the attachment on which the thread was made, and counts the instance's role changes up to then.
    var generation: AttachmentGeneration?
    var isInTransaction = false
    var isLost = false
    var setup: SessionSetup?
    var hasRunStatements = false
    var isSessionExpired = false
  }
  fileprivate let values = Mutex(Values())

  /// Creates the state of a connection that is not open yet.
  package init() {}

  /// The setup that the connection has adopted.
  package var setup: SessionSetup? { values.withLock { $0.setup } }
  /// Makes the next call outside a transaction open a new session.
  package func expireSession() { values.withLock { $0.isSessionExpired = true } }
}

extension InstanceConnection {
  /// The identifier of the connection's instance.
  package var instance: InstanceIdentifier { instanceState.identifier }
  /// Whether the connection is open, and its instance is running and has not changed its role.
  package var isUsable: Bool {
    let (isLost, known) = state.values.withLock { ($0.isLost, $0.generation) }
    guard !isLost, let attachment = instanceState.attachment else { return false }
    return known == nil || known?.roleChanges == attachment.generation.roleChanges
  }
  /// Whether a statement has begun a transaction that is still open.
  package var isInTransaction: Bool { state.values.withLock { $0.isInTransaction } }

  /// Creates the first thread, and closes the connection if that fails.
  package func open() async throws(SQLError) {
    do throws(SQLError) { _ = try await attachedThread() } catch {
      close()
      throw error
    }
  }
  package func adopt(_ setup: SessionSetup) async throws(SQLError) -> Bool {
    // A wrapping engine may have prepared the connection with its own statements, which a reset would undo.
    guard !state.values.withLock({ $0.hasRunStatements }) else { return false }
    try await apply(setup, to: attachedThread())
    state.values.withLock { $0.setup = setup }
    return true
  }
  /// Closes the connection, so that it no longer counts toward the instance's connection limit.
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
    if let thread {
      if !instanceState.isTerminated { thread.interrupter.running?.detachCommit(into: instanceState.pendingCommits) }
      end(thread)
    }
    instanceState.disconnected()
  }

  /// Returns the thread for a call, which outside a transaction first waits for the instance's pending commits.
  package func current() async throws(SQLError) -> Thread {
    if state.values.withLock({ !$0.isInTransaction && !$0.isLost }) {
      try await instanceState.pendingCommits.waitUntilSettled(on: instance)
    }
    return try await attachedThread()
  }
  /// Returns the thread for the instance's current attachment, and creates it if necessary.
  private func attachedThread() async throws(SQLError) -> Thread {
    guard let attachment = await settledAttachment() else {
      close()
      throw lost("the instance has stopped; connect again")
    }
    let generation = attachment.generation
    let (known, isLost) = state.values.withLock { state -> (Thread?, Bool) in
      if let old = state.generation, old.roleChanges != generation.roleChanges { return (nil, true) }
      if state.isSessionExpired, !state.isInTransaction { return (nil, state.isLost) }
      if state.generation == generation || state.isInTransaction && attachment.keepsTransactions {
        return (state.thread, state.isLost)
      }
      // Either this is the first call, or the reader now follows a new writer. In the second case, an open transaction
      // is lost, because without `keepsTransactions` the previous attachment no longer serves it.
      return (nil, state.isLost || state.isInTransaction || state.setup?.isIrreplaceable == true)
    }
    if isLost {
      close()
      throw lost("the instance has changed its role or its writer; connect again")
    }
    if let known { return known }
    let new = try await makeThread(on: attachment)
    new.interrupter.owner = Interrupter.Owner(instance: instance.name, pending: instanceState.pendingCommits) {
      [weak self] in self?.close()
    }
    do throws(SQLError) { if let setup = state.setup { try await apply(setup, to: new) } } catch {
      end(new)
      throw error
    }
    let keepsThread = Self.keepsClosedThread
    let (unwanted, isClosed) = state.values.withLock { state -> (Thread?, Bool) in
      guard !state.isLost || keepsThread else { return (new, true) }
      defer { (state.thread, state.generation, state.isSessionExpired) = (new, generation, false) }
      return (state.thread, false)
    }
    if let unwanted { end(unwanted) }
    if isClosed { throw lost("the connection is closed") }
    return new
  }
  /// Returns the result of `current()` for a query whose start `begin` has already registered.
  ///
  /// If `current()` fails, this method calls `settle` to register the query as failed, and throws.
  package func currentForQuery(wasIn: Bool) async throws(SQLError) -> Thread {
    do throws(SQLError) { return try await current() } catch {
      settle(wasIn: wasIn, isIn: false, isQuery: true, failed: true)
      throw error
    }
  }

  /// Registers the start of an operation, or throws if the instance rejects it; `settle` must follow a success.
  ///
  /// - Parameter wasIn: Whether the connection is in a transaction.
  package func begin(_ sql: String?, wasIn: Bool) throws(SQLError) {
    guard instanceState.begin(isInTransaction: wasIn) else {
      if instanceState.isTerminated { close() }
      throw refusal(of: sql)
    }
  }
  /// Registers the end of an operation, after which `isIn` says whether a transaction remains open.
  ///
  /// - Parameter commitNanoseconds: The commit latency, for an engine that does not count its own commits.
  package func settle(wasIn: Bool, isIn: Bool, isQuery: Bool, failed: Bool, commitNanoseconds: UInt64? = nil) {
    let isOpen = state.values.withLock { state in
      guard !state.isLost else { return false }
      (state.isInTransaction, state.hasRunStatements) = (isIn, true)
      return true
    }
    // `InstanceState.end` decrements the instance's count of busy connections unless `isInTransaction` is true. If the
    // connection was closed during a transaction, `close` has already done that, and passing `wasIn` prevents a second
    // decrement.
    instanceState.end(
      isInTransaction: isOpen ? isIn : wasIn, isQuery: isQuery, failed: failed, commitNanoseconds: commitNanoseconds)
  }
  /// Runs one statement, and converts any error to an `SQLError`.
  package func runStatement<T: Sendable>(
    _ sql: String, isQuery: Bool, _ body: @escaping @Sendable (Session) throws -> T
  ) async throws(SQLError) -> T {
    do { return try await run(sql, isQuery: isQuery, body) } catch let error as SQLError { throw error } catch {
      throw SQLError(.engine, "\(error)", sql: sql, instance: instance.name)
    }
  }

  /// Returns the error for a statement that a stopped or draining instance rejects.
  package func refusal(of sql: String?) -> SQLError {
    lost("the instance has stopped or is stopping; connect again", sql)
  }
  /// The error of a connection that is lost.
  package func lost(_ why: String, _ sql: String? = nil, isOutcomeUnknown: Bool = false) -> SQLError {
    SQLError(.connectionLost, why, sql: sql, instance: instance.name, isOutcomeUnknown: isOutcomeUnknown)
  }
}
