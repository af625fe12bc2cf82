import BorealisStorageNode
import BorealisSystem

/// A thread pool for a node's blocking disk reads, so that the threads that deliver messages never wait for them.
///
/// Threads are created on demand and exit when idle. The queue needs no size limit, because the node limits the number
/// of its read jobs.
final class ReadThreads: Sendable {
  /// The maximum number of concurrent reads, and therefore of threads that a hanging disk can block.
  private static let threadsMax = 16
  /// The idle time after which a thread exits.
  private static let idleMilliseconds: UInt64 = 2000

  /// A job, and the function that performs it and returns it to the node.
  private typealias Work = (job: ReadJob, finish: @Sendable (ReadJob) -> Void)
  private struct State: Sendable {
    var waiting: [Work] = []
    /// The signals of the idle threads; the most recent one is woken first, so that the others can time out.
    var idle: [ThreadSignal] = []
    var threads = 0
  }
  private let state = Guarded(State())

  /// Schedules a call of `finish` with the job on a thread of the pool.
  func add(_ job: ReadJob, _ finish: @escaping @Sendable (ReadJob) -> Void) {
    let (idle, needsThread) = state.withLock { state -> (ThreadSignal?, Bool) in
      state.waiting.append((job, finish))
      if let signal = state.idle.popLast() { return (signal, false) }
      guard state.threads < Self.threadsMax else { return (nil, false) }
      state.threads += 1
      return (nil, true)
    }
    idle?.raise()
    if needsThread { _ = WorkerThread("disk reads") { [self] in run() } }
  }

  private func run() {
    let signal = ThreadSignal()
    while true {
      if let work = nextWork(orSleepOn: signal) {
        work.finish(work.job)
      } else if !signal.wait(milliseconds: Self.idleMilliseconds) {
        if retire(signal) { return }
        // `add` has just selected this thread and is about to signal it.
        signal.wait()
      }
    }
  }

  private func nextWork(orSleepOn signal: ThreadSignal) -> Work? {
    state.withLock { state in
      guard state.waiting.isEmpty else { return state.waiting.removeFirst() }
      state.idle.append(signal)
      return nil
    }
  }

  /// Removes an idle thread from the pool, or returns false if it has been selected for a job meanwhile.
  private func retire(_ signal: ThreadSignal) -> Bool {
    state.withLock { state in
      guard let k = state.idle.firstIndex(where: { $0 === signal }) else { return false }
      state.idle.remove(at: k)
      state.threads -= 1
      return true
    }
  }
}
