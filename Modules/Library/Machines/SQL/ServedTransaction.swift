import Borealis
import BorealisSystem

/// A transaction of the engine's own whose statements come from another host: its body waits for each next one.
///
/// So it takes its turn, commits and fails exactly as one of this process does.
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

  /// Returns when the transaction has begun, or has failed to.
  func begin(_ kind: TransactionKind, on connection: any SQLConnection) async -> SQLReply {
    await awaitingReply { state in
      state.task = Task { [self] in
        var reply = SQLReply()
        do { try await connection.transaction(kind) { [self] in try serve($0) } } catch is RolledBack {
        } catch { reply.failure = error as? SQLError ?? SQLError(.engine, "\(error)") }
        answer(reply, isLast: true)
      }
      if state.isCancelled { state.task?.cancel() }
    }
  }
  /// Runs a statement within it, or ends it.
  func perform(_ call: SQLCall) async -> SQLReply { await awaitingReply { $0.next = call } }
  /// Ends the statement under way soon, and with it the transaction.
  func cancel() {
    state.withLock { state in
      state.isCancelled = true
      return state.task
    }?.cancel()
  }
  /// Rolls it back, since nobody will say more.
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
  /// Runs on the connection's thread.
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
