import BorealisComputeEngine
import BorealisSystem

/// Returns a task's number, which is never reused, unlike the address that `UnsafeCurrentTask` compares.
///
/// The function is part of the concurrency runtime's ABI, and has no declaration in the standard library's interface.
@_silgen_name("swift_task_getJobTaskId")
private func runtimeNumber(of task: UnsafeRawPointer) -> UInt64

/// The `SessionCounters` of the tasks that have recently changed rows through the endpoints of a cluster.
///
/// The end of a task cannot be observed, so the table forgets a task after many others have changed rows.
final class TaskCounters: Sendable {
  private struct State: Sendable {
    var recent: [UInt64: SessionCounters] = [:]
    var older: [UInt64: SessionCounters] = [:]
  }
  /// The number of other tasks after which a task can be forgotten.
  private static let generationSize: Int = 16_384

  private let state = Guarded(State())

  /// The counters of the calling task.
  var current: SessionCounters {
    get {
      guard let task = Self.task else { return SessionCounters() }
      return state.withLock { $0.recent[task] ?? $0.older[task] } ?? SessionCounters()
    }
    set {
      guard let task = Self.task else { return }
      state.withLock { state in
        state.recent[task] = newValue
        if state.recent.count >= Self.generationSize { state = State(older: state.recent) }
      }
    }
  }
  private static var task: UInt64? {
    withUnsafeCurrentTask { task in
      task.map { task in withUnsafeBytes(of: task) { runtimeNumber(of: $0.load(as: UnsafeRawPointer.self)) } }
    }
  }
}
