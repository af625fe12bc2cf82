import BorealisSystem
import Synchronization

/// Lets concurrent calls use a resource until `end` is called, which waits for the calls in progress to finish.
///
/// The owner of a file descriptor closes it in `end`, so that its number cannot be reused while a call still refers to
/// it. A call may enter and leave on different threads.
final class UseLock: Sendable {
  private let count = Atomic(0)
  private let isEnded = Atomic(false)
  private let isEmpty = ThreadSignal()

  /// Begins a use of the resource, or returns false if `end` has been called.
  ///
  /// If the result is true, the caller must call `leave`.
  func enter() -> Bool {
    // Sequential consistency ensures that either this call sees the flag or `end` sees the count.
    count.wrappingAdd(1, ordering: .sequentiallyConsistent)
    if !isEnded.load(ordering: .sequentiallyConsistent) { return true }
    leave()
    return false
  }
  func leave() {
    if count.wrappingSubtract(1, ordering: .sequentiallyConsistent).newValue == 0,
      isEnded.load(ordering: .sequentiallyConsistent)
    {
      isEmpty.raise()
    }
  }
  /// Rejects new calls, waits for current ones and runs `body`.
  ///
  /// Later calls of `end` do nothing.
  func end(_ body: () -> Void) {
    if isEnded.exchange(true, ordering: .sequentiallyConsistent) { return }
    while count.load(ordering: .sequentiallyConsistent) > 0 { isEmpty.wait() }
    body()
  }
}
