import Borealis
import BorealisSystem

/// A local transaction whose body waits for each statement to arrive from another host.
///
/// It uses the engine's ordinary transaction API, so it queues, commits and fails exactly like any other transaction.
final class ServedTransaction: Sendable {
  private struct State: Sendable {
    var task: Task<Void, Never>?
    var next: SQLCall?
    var waiting: CheckedContinuation<SQLReply, Never>?
    var isCancelled = false
    var isAborted = false
    var isOver = false
  }
  private struct RolledBack: Error {}

  private let state = Guarded(State())
  private let signal = ThreadSignal()

  /// Starts the transaction, and returns once it is ready for statements or has failed to start.
  func begin(_ kind: TransactionKind, on connection: any SQLConnection) async -> SQLReply {
    await awaitingReply { state in
      state.task = Task { [self] in
        var reply = SQLReply()
        do { try await connection.transaction(kind) { [self] in try serve($0) } } catch is RolledBack {
        } catch { reply.failure = error as? SQLError ?? SQLError(.engine, "\(error)") }
        answer(reply, isLast: true)
        // The body of an abandoned transaction is still running, and must not wait for another statement.
        abort()
      }
      if state.isCancelled { state.task?.cancel() }
    }
  }
  /// Runs a statement in the transaction, or commits it or rolls it back.
  func perform(_ call: SQLCall) async -> SQLReply { await awaitingReply { $0.next = call } }
  /// Interrupts the current statement, which also ends the transaction.
  func cancel() {
    state.withLock { state in
      state.isCancelled = true
      return state.task
    }?.cancel()
  }
  /// Rolls the transaction back because its session has been closed.
  func abort() {
    state.withLock { $0.isAborted = true }
    signal.raise()
  }

  private func awaitingReply(to step: (inout State) -> Void) async -> SQLReply {
    await withCheckedContinuation { continuation in
      let isTaken = state.withLock { state in
        guard !state.isOver, state.waiting == nil else { return false }
        state.waiting = continuation
        step(&state)
        return true
      }
      signal.raise()
      if !isTaken {
        continuation.resume(returning: SQLReply(failure: SQLError(.connectionLost, "the transaction has ended")))
      }
    }
  }
  private func answer(_ reply: SQLReply, isLast: Bool = false) {
    let waiting = state.withLock { state in
      if isLast { (state.isOver, state.task) = (true, nil) }
      return state.waiting.take()
    }
    waiting?.resume(returning: reply)
  }
  /// The body of the transaction, which blocks the connection's thread and runs statements until the caller ends it.
  private func serve(_ session: any SQLSession) throws {
    answer(SQLReply())
    while true {
      let (next, isAborted) = state.withLock { ($0.next.take(), $0.isAborted) }
      if isAborted { throw SQLError(.connectionLost, "the connection was closed") }
      guard let call = next else {
        signal.wait()
        continue
      }
      let sql = call.texts.first ?? ""
      do throws(SQLError) {
        switch call.step {
        case .execute: answer(SQLReply(count: try session.execute(sql, parameters: call.values)))
        case .rows: answer(SQLReply(rows: try session.query(sql, parameters: call.values)))
        case .commit: return
        default: break
        }
      } catch { answer(SQLReply(failure: error)) }
      if call.step != .execute, call.step != .rows { throw RolledBack() }
    }
  }
}
