import BorealisSystem
import Synchronization

/// The state that is shared between the mount's watcher thread and one thread that serves FUSE requests.
///
/// The watcher checks periodically for blocked requests. It fails a read-only request whose calling process is being
/// killed, because the kernel does not let a process exit while it waits for a reply.
final class ServingThread: Sendable {
  /// A request that the watcher may interrupt if its caller is being killed.
  struct Waiting: Sendable {
    /// The address of libfuse's request.
    var request: UInt
    /// The ID of the thread whose system call caused the request.
    var caller: Int32
    /// The number of watcher checks for which the request has been blocked.
    var checks = 0
  }
  /// The request being served if it is read-only, and otherwise nil.
  ///
  /// The serving thread and the watcher may both try to set it to nil, and the one that succeeds must send the reply.
  let waiting = Guarded<Waiting?>(nil)
  /// The kernel's thread ID, or 0 before the thread has started.
  let number = Atomic<Int32>(0)
  /// A counter that is incremented before and after each request, so it is odd while one is served.
  let progress = Atomic<UInt64>(0)
  /// Wakes the thread while it is a spare.
  let resume = ThreadSignal()
}

/// The thread-local state of a serving thread, for use by the C callbacks.
final class ServingContext {
  let thread: ServingThread
  private var buffer = UnsafeMutableRawBufferPointer(start: nil, count: 0)

  init(_ thread: ServingThread) { self.thread = thread }
  deinit { buffer.deallocate() }

  /// Returns a buffer of `count` bytes, which is valid until the next call.
  func buffer(_ count: Int) -> UnsafeMutableRawBufferPointer {
    if buffer.count < count {
      buffer.deallocate()
      // Align the buffer for reads of whole volume pages.
      buffer = .allocate(byteCount: max(count, 128 << 10), alignment: 4096)
    }
    return UnsafeMutableRawBufferPointer(rebasing: buffer[..<count])
  }

  // The thread-specific data key, which is needed because libfuse passes no per-thread context to callbacks.
  private static let key: pthread_key_t = {
    var key = pthread_key_t()
    let code = pthread_key_create(&key, nil)
    precondition(code == 0, "could not create a thread-specific data key: \(code)")
    return key
  }()
  /// Runs `body` with this object as the thread's `current` context.
  func use(_ body: () -> Void) {
    withExtendedLifetime(self) {
      pthread_setspecific(ServingContext.key, Unmanaged.passUnretained(self).toOpaque())
      body()
      pthread_setspecific(ServingContext.key, nil)
    }
  }
  /// The context of the calling thread, which must be a serving thread.
  static var current: ServingContext {
    guard let found = pthread_getspecific(key) else { preconditionFailure("not a thread that serves a mount") }
    return Unmanaged<ServingContext>.fromOpaque(found).takeUnretainedValue()
  }
}

/// Reads the state of calling threads from /proc.
enum CallerState {
  private static let killBit: UInt64 = 1 << UInt64(SIGKILL - 1)

  /// Returns whether a thread has a pending SIGKILL.
  ///
  /// This also covers other signals that kill the process, because the kernel then marks SIGKILL as pending in each of
  /// its threads.
  static func isBeingKilled(_ thread: Int32) -> Bool {
    guard thread > 0 else { return false }
    for line in TextFile.lines(of: "/proc/\(thread)/status") ?? [] {
      guard line.hasPrefix("SigPnd:") || line.hasPrefix("ShdPnd:") else { continue }
      let mask = UInt64(line.dropFirst(7).trimmed, radix: 16) ?? 0
      if mask & killBit != 0 { return true }
    }
    return false
  }
}
