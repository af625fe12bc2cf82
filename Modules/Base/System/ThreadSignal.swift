// This import is needed because the compiler may resolve `timespec` to its declaration in CBorealisSystem.
import CBorealisSystem

/// An auto-reset event that wakes one waiting thread.
///
/// The signal stays raised until a thread waits, so a wake-up is never lost. Repeated signals count as one.
package final class ThreadSignal: @unchecked Sendable {
  // @unchecked: `raised` is only touched under `mutex`; both live as long as the object.
  private let mutex: UnsafeMutablePointer<pthread_mutex_t>
  private let condition: UnsafeMutablePointer<pthread_cond_t>
  private var raised = false

  package init() {
    mutex = .allocate(capacity: 1)
    condition = .allocate(capacity: 1)
    pthread_mutex_init(mutex, nil)
    #if canImport(Darwin)
      pthread_cond_init(condition, nil)
    #else
      var attributes = pthread_condattr_t()
      pthread_condattr_init(&attributes)
      pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
      pthread_cond_init(condition, &attributes)
      pthread_condattr_destroy(&attributes)
    #endif
  }

  deinit {
    pthread_cond_destroy(condition)
    pthread_mutex_destroy(mutex)
    condition.deallocate()
    mutex.deallocate()
  }

  /// Wakes the waiting thread, or the next one that waits.
  package func raise() {
    pthread_mutex_lock(mutex)
    let wasRaised = raised
    raised = true
    pthread_mutex_unlock(mutex)
    if !wasRaised { pthread_cond_signal(condition) }
  }

  /// Blocks until the signal is raised, and resets it.
  package func wait() {
    pthread_mutex_lock(mutex)
    while !raised { pthread_cond_wait(condition, mutex) }
    raised = false
    pthread_mutex_unlock(mutex)
  }

  /// Blocks until the signal is raised or the timeout expires, resets it, and returns whether it was raised.
  @discardableResult
  package func wait(milliseconds: UInt64) -> Bool {
    wait(untilMonotonic: SystemClock.monotonic(after: milliseconds))
  }

  /// Blocks until the signal is raised or the monotonic time `end`, resets it, and returns whether it was raised.
  @discardableResult
  package func wait(untilMonotonic end: UInt64) -> Bool {
    var nanoseconds = end
    #if canImport(Darwin)
      // On Darwin, the deadline of a condition variable is a wall-clock time.
      let now = SystemClock.monotonic
      nanoseconds = SystemClock.wallClock + (nanoseconds > now ? nanoseconds - now : 0)
    #endif
    var deadline = timespec()
    deadline.tv_sec = Int(nanoseconds / 1_000_000_000)
    deadline.tv_nsec = Int(nanoseconds % 1_000_000_000)
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    while !raised {
      if pthread_cond_timedwait(condition, mutex, &deadline) == ETIMEDOUT { break }
    }
    let result = raised
    raised = false
    return result
  }
}
