import BorealisStorageNode
import BorealisSystem

/// The threads that wait for a node's disk, so that nobody who asks the node has to.
///
/// They are made as jobs come, and end when they have had none for a while. No job is dropped: the node bounds their
/// number.
final class ReadThreads: Sendable {
  /// A disk has so many reads under way at most, and one that hangs keeps so many threads.
  private static let threadsMax = 16
  /// A thread ends after so long without a job.
  private static let idleMilliseconds: UInt64 = 2000

  /// A job, and what performs it and gives it back to the node.
  private typealias Work = (job: ReadJob, finish: @Sendable (ReadJob) -> Void)
  private struct State: Sendable {
    var waiting: [Work] = []
    /// What wakes each thread that has no job; the last one is woken first, so that the others can end.
    var idle: [ThreadSignal] = []
    var threads = 0
  }
  private let state = Guarded(State())

  /// Has `finish` called with the job, soon, and on another thread.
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
        // Somebody has just chosen this thread, and is about to wake it.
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

  /// Takes an idle thread off the list; false where it is not on it any more.
  private func retire(_ signal: ThreadSignal) -> Bool {
    state.withLock { state in
      guard let k = state.idle.firstIndex(where: { $0 === signal }) else { return false }
      state.idle.remove(at: k)
      state.threads -= 1
      return true
    }
  }
}
