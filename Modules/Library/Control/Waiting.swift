import Borealis
import BorealisClusterDirectory
import BorealisComputeEngine
import BorealisSystem
import Dispatch
import Foundation
import Synchronization

extension LineSocket {
  /// Sends the past events, and then new ones for as long as the client is connected.
  ///
  /// The caller subscribes to `stream` before it reads `past`, so an event can be in both. Such an event is sent only
  /// once.
  func write(_ past: [ClusterEvent], then stream: AsyncStream<ClusterEvent>?) throws {
    for event in past { try write(event: event) }
    guard let stream else { return }
    let iterator = EventIterator(stream)
    while let event = try whileOpen(nil, { await iterator.next() }) {
      if !past.contains(where: { $0.time == event.time && $0.description == event.description }) {
        try write(event: event)
      }
    }
  }
  /// Reports a statement's progress; a write error is ignored, because it recurs when the result is sent.
  func write(progress text: String) {
    try? write(ControlReply.event(time: SystemClock.wallClock, level: "info", text: text))
  }
  private func write(event: ClusterEvent) throws(ControlError) {
    try write(ControlReply.event(time: event.time, level: event.level.rawValue, text: event.description))
  }
  /// Blocks until `body` has finished; if the client disconnects, it cancels `body` and closes `connection`.
  ///
  /// If the client asks to cancel its statement, only `body` is canceled.
  func whileOpen<T: Sendable>(
    _ connection: (any SQLConnection)?, _ body: @escaping @Sendable () async throws -> T
  ) throws -> T {
    let work = Work(body)
    // A long result arrives through many short calls, none of which would enter the loop.
    if isCancellationRequested { work.cancel() }
    while !work.isOver(within: .milliseconds(200)) {
      if isCancellationRequested { work.cancel() }
      if let text = (connection as? any SQLBatchConnection)?.takeProgress() { write(progress: text) }
      guard isAbandoned else { continue }
      // These calls are repeated until `body` ends, because they do not interrupt a statement that has not begun yet.
      work.cancel()
      connection?.close()
    }
    return try work.result()
  }
}

/// A `Sendable` wrapper of an event stream's iterator, which only one task may use at a time.
private final class EventIterator: @unchecked Sendable {
  // @unchecked: the thread that serves the client waits for each `next` before it calls again.
  private var iterator: AsyncStream<ClusterEvent>.Iterator
  init(_ stream: AsyncStream<ClusterEvent>) { iterator = stream.makeAsyncIterator() }
  func next() async -> ClusterEvent? { await iterator.next() }
}

/// Runs `body` as a task and blocks until it ends; the thread must not belong to Swift's cooperative thread pool.
package func wait<T: Sendable>(_ body: @escaping @Sendable () async throws -> T) throws -> T {
  try Work(body).result()
}

/// A task that a thread waits for.
final class Work<T: Sendable>: Sendable {
  private let outcome = Mutex<Result<T, any Error>?>(nil)
  private let task = Mutex<Task<Void, Never>?>(nil)
  private let done = DispatchSemaphore(value: 0)

  init(_ body: @escaping @Sendable () async throws -> T) {
    let new = Task { [self] in
      let result: Result<T, any Error>
      do { result = .success(try await body()) } catch { result = .failure(error) }
      outcome.withLock { $0 = result }
      done.signal()
    }
    task.withLock { $0 = new }
  }
  func cancel() { task.withLock { $0 }?.cancel() }
  func isOver(within time: DispatchTimeInterval) -> Bool {
    guard done.wait(timeout: .now() + time) == .success else { return false }
    done.signal()
    return true
  }
  func result() throws -> T {
    done.wait()
    guard let result = outcome.withLock({ $0 }) else { throw ControlError("a task has ended without a result") }
    return try result.get()
  }
}
