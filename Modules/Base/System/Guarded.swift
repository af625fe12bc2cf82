// This import is needed because the compiler may resolve `timespec` to its declaration in CBorealisSystem.
import CBorealisSystem

/// A value that is protected by a pthread mutex, which is faster under contention than `Synchronization.Mutex`.
///
/// On Linux, `Synchronization.Mutex` uses a priority-inheriting futex. Under contention, the kernel passes the lock to
/// the thread that has waited longest, and all other threads must wait until that thread has been scheduled. With
/// thirty clients on two cores, that causes a lock convoy: a batch takes 1.7 ms to reach its quorum, compared with 0.6
/// ms for one client. A pthread mutex lets a running thread acquire the lock instead.
package final class Guarded<Value: ~Copyable & Sendable>: @unchecked Sendable {
  // @unchecked: `value` is only touched under `mutex`, which lives as long as the object.
  private let mutex: UnsafeMutablePointer<pthread_mutex_t>
  private var value: Value

  package init(_ value: consuming Value) {
    self.value = value
    mutex = .allocate(capacity: 1)
    pthread_mutex_init(mutex, nil)
  }

  deinit {
    pthread_mutex_destroy(mutex)
    mutex.deallocate()
  }

  /// Calls `body` with exclusive access to the value; the lock is not reentrant.
  package func withLock<Result: ~Copyable, Failure: Error>(
    _ body: (inout Value) throws(Failure) -> Result
  ) throws(Failure) -> Result {
    pthread_mutex_lock(mutex)
    defer { pthread_mutex_unlock(mutex) }
    return try body(&value)
  }

  /// Calls `body` under the lock, or returns nil if the lock cannot be acquired within `milliseconds`.
  package func withLock<Result>(within milliseconds: Int, _ body: (inout Value) -> Result) -> Result? {
    guard pthread_mutex_trylock(mutex) == 0 || lock(within: milliseconds) else { return nil }
    defer { pthread_mutex_unlock(mutex) }
    return body(&value)
  }
  private func lock(within milliseconds: Int) -> Bool {
    if milliseconds == 0 { return false }
    #if canImport(Darwin)
      // Darwin has no `pthread_mutex_timedlock`.
      var (pause, waited) = (UInt32(5), 0)
      while waited < milliseconds * 1000 {
        usleep(pause)
        if pthread_mutex_trylock(mutex) == 0 { return true }
        waited += Int(pause)
        pause = min(pause * 2, 1000)
      }
      return false
    #else
      var deadline = timespec()
      clock_gettime(CLOCK_REALTIME, &deadline)
      deadline.tv_sec += milliseconds / 1000
      deadline.tv_nsec += milliseconds % 1000 * 1_000_000
      if deadline.tv_nsec >= 1_000_000_000 {
        deadline.tv_sec += 1
        deadline.tv_nsec -= 1_000_000_000
      }
      return pthread_mutex_timedlock(mutex, &deadline) == 0
    #endif
  }
}
