import BorealisSystem
import Synchronization

/// Streams batches of rows from a connection's thread to one task, with backpressure.
///
/// The connection's thread runs one job, such as a statement, at a time. If another job is queued while the thread
/// waits for the consumer, all remaining rows are buffered in memory. Without that buffering, a task that runs a second
/// statement inside its loop over the rows would deadlock.
package final class RowFeed<Row: Sendable, Failure: Error>: Sendable {
  /// The buffer in which the connection's thread collects rows.
  package struct Sink {
    /// Rows that were not handed over yet.
    package var rows: [Row] = []
    private let batch: Int
    private let hand: ([Row]) -> Bool

    init(_ batch: Int, _ hand: @escaping ([Row]) -> Bool) { (self.batch, self.hand) = (batch, hand) }

    /// Delivers the rows if they fill a batch, and returns false if the consumer no longer exists.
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
    /// The undelivered results, of which there is normally at most one unless all rows are being buffered.
    var ready: [Answer] = []
    var waiting: CheckedContinuation<Answer, Never>?
    var isOver = false
  }
  private let state = Mutex(State())
  private let wanted = ThreadSignal()
  private let interruption: Interruption
  /// The interval at which a blocked producer checks for other jobs on the connection.
  private static var pollMilliseconds: UInt64 { 20 }

  /// Queues a statement on the connection's thread.
  ///
  /// Rows are delivered `batch` at a time, because a thread switch costs as much as tens of rows. The statement fails
  /// with `closed` if the connection is closed, and with `cancelled` if the consuming task is cancelled before the
  /// statement starts. If the task is cancelled later, `interruption` stops the statement, or abandons it with an
  /// error that `abandoned` converts.
  ///
  /// `produce` runs the statement, and the rows that it leaves in the sink are delivered afterwards. `finished` is
  /// called once on the connection's thread before the last result, with the session (nil if closed) and the
  /// statement's error, if any. It returns the error that the task receives.
  package init<Session>(
    _ queue: SessionQueue<Session>, batch: Int, closed: Failure, cancelled: Failure, _ interruption: Interruption,
    abandoned: @escaping @Sendable (SQLError) -> Failure,
    produce: @escaping @Sendable (Session, inout Sink) throws(Failure) -> Void,
    finished: @escaping @Sendable (Session?, Failure?) -> Failure?
  ) {
    self.interruption = interruption
    // The references are weak so that the statement ends when the consumer releases the feed.
    _ = interruption.wait { [weak self] (error: SQLError?) in self?.put(.failure(error.map(abandoned) ?? cancelled)) }
    queue.add { [weak self, weak queue, wanted] session in
      let last: Answer? = interruption.run { () -> Answer in
        guard let session else { return .failure(finished(nil, closed) ?? closed) }
        var buffersAll = false
        var sink = Sink(batch) { rows in
          guard self?.put(.rows(rows)) != nil else { return false }
          while !buffersAll, !wanted.wait(milliseconds: Self.pollMilliseconds) {
            buffersAll = queue?.isAwaited != false || Interruption.isCancelled
          }
          return self != nil
        }
        var failure: Failure?
        do throws(Failure) { try produce(session, &sink) } catch { failure = error }
        if failure == nil { _ = sink.handOver() }
        return finished(session, failure).map { .failure($0) } ?? .end
      }
      if let last { self?.put(last) }
      // The task of a statement that was cancelled in the queue already has its error.
      if !interruption.hasStarted { _ = finished(session, cancelled) }
    }
  }
  deinit { wanted.raise() }

  /// Passes a result to the waiting task, or buffers it.
  private func put(_ answer: Answer) {
    let waiting = state.withLock { state in
      if state.waiting == nil { state.ready.append(answer) }
      defer { state.waiting = nil }
      return state.waiting
    }
    waiting?.resume(returning: answer)
  }
  /// Returns the next batch, which is empty after the last row.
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
      // The producer may be blocked, waiting for the consumer.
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
