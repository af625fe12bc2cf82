import BorealisSystem
import Synchronization

/// Carries rows from a connection's thread to one task, some at a time, and holds the thread up while nobody asks.
///
/// Where something else is asked of the connection meanwhile, within the loop over the rows for instance, all rows are
/// taken into memory: it would wait for them, and they for it.
package final class RowFeed<Row: Sendable, Failure: Error>: Sendable {
  /// The thread's side: rows on their way.
  package struct Sink {
    /// Rows that were not handed over yet.
    package var rows: [Row] = []
    private let batch: Int
    private let hand: ([Row]) -> Bool

    init(_ batch: Int, _ hand: @escaping ([Row]) -> Bool) { (self.batch, self.hand) = (batch, hand) }

    /// Hands over what has come to a batch; false where nobody asks any more.
    package mutating func handOverBatch() -> Bool { rows.count < batch || handOver() }
    mutating func handOver() -> Bool {
      if rows.isEmpty { return true }
      defer { rows = [] }
      return hand(rows)
    }
  }
  private enum Answer: Sendable {
    case rows([Row])
    case end
    case failure(Failure)
  }
  private struct State: Sendable {
    /// One, unless all are taken into memory.
    var ready: [Answer] = []
    var waiting: CheckedContinuation<Answer, Never>?
    var isOver = false
  }
  private let state = Mutex(State())
  private let wanted = ThreadSignal()
  private let interruption: Interruption
  /// How often a thread that is held up looks whether something else is asked of it.
  private static var lookMilliseconds: UInt64 { 20 }

  /// Has a statement run on the connection's thread.
  ///
  /// - Parameters:
  ///   - batch: rows handed over together: a switch of threads costs as much as some tens of rows.
  ///   - closed: the error where the connection was closed.
  ///   - cancelled: the error where the task is cancelled before the statement's turn.
  ///   - interruption: ends the statement when the task that asks for rows is cancelled.
  ///   - produce: runs the statement; what it leaves in the sink is handed over after it.
  ///   - finished: called once, on the connection's thread and before the last answer, with the session (nil: closed)
  ///     and the error where the statement failed; gives the error that the task shall see.
  package init<Session>(
    _ queue: SessionQueue<Session>, batch: Int, closed: Failure, cancelled: Failure, _ interruption: Interruption,
    produce: @escaping @Sendable (Session, inout Sink) throws(Failure) -> Void,
    finished: @escaping @Sendable (Session?, Failure?) -> Failure?
  ) {
    self.interruption = interruption
    // The thread must not keep this alive: when nobody can ask any more, it is over.
    queue.add { [weak self, weak queue, wanted] session in
      let isWanted = interruption.begin()
      defer { interruption.end() }
      guard let session, isWanted else {
        let error = isWanted ? closed : cancelled
        self?.put(.failure(finished(session, error) ?? error))
        return
      }
      var isHurried = false
      var sink = Sink(batch) { rows in
        guard self?.put(.rows(rows)) != nil else { return false }
        while !isHurried, !wanted.wait(milliseconds: Self.lookMilliseconds) { isHurried = queue?.isAwaited != false }
        return self != nil
      }
      var failure: Failure?
      do throws(Failure) { try produce(session, &sink) } catch { failure = error }
      if failure == nil { _ = sink.handOver() }
      let error = finished(session, failure)
      self?.put(error.map { .failure($0) } ?? .end)
    }
  }
  deinit { wanted.raise() }

  /// Gives the task an answer.
  private func put(_ answer: Answer) {
    let waiting = state.withLock { state in
      if state.waiting == nil { state.ready.append(answer) }
      defer { state.waiting = nil }
      return state.waiting
    }
    waiting?.resume(returning: answer)
  }
  /// The next rows; none after the last.
  package func next() async throws(Failure) -> [Row] {
    if state.withLock({ $0.isOver }) { return [] }
    let answer: Answer = await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        let ready = state.withLock { state -> Answer? in
          if !state.ready.isEmpty { return state.ready.removeFirst() }
          state.waiting = continuation
          return nil
        }
        if let ready { continuation.resume(returning: ready) }
      }
    } onCancel: {
      interruption.cancel()
      // It may be held up because nobody has asked for more.
      wanted.raise()
    }
    switch answer {
    case .rows(let rows):
      wanted.raise()
      return rows
    case .end:
      state.withLock { $0.isOver = true }
      return []
    case .failure(let error):
      state.withLock { $0.isOver = true }
      throw error
    }
  }
}
