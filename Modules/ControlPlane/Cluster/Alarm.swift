import BorealisCore
import BorealisSystem
import Synchronization

/// Lets one task sleep until a deadline or until an event, whichever comes first.
final class Alarm: Sendable {
  private let state = Mutex<(sleep: Task<Void, Never>?, hasRung: Bool)>((nil, false))

  /// Sleeps until `deadline` passes, the task is cancelled, or `ring` is called.
  ///
  /// It returns at once if `ring` has been called since the previous sleep ended.
  func sleep(until deadline: Instant) async {
    let time = Duration.nanoseconds(deadline.nanoseconds(since: SystemClock.now))
    let sleep = state.withLock { state in
      if !state.hasRung { state.sleep = Task { _ = try? await Task.sleep(for: time) } }
      return state.sleep
    }
    await withTaskCancellationHandler {
      await sleep?.value
    } onCancel: {
      sleep?.cancel()
    }
    state.withLock { $0 = (nil, false) }
  }
  func ring() {
    let sleep = state.withLock { state in
      state.hasRung = true
      return state.sleep
    }
    sleep?.cancel()
  }
}
