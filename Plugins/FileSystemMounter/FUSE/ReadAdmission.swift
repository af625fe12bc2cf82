/// Limits the threads that serve reads, so that some always remain for writes and syncs.
///
/// The kernel limits only the reads into its cache, and not direct ones. A read beyond the limit waits without a
/// thread, and is served by the next thread that finishes a read.
struct ReadAdmission<Read: Sendable>: Sendable {
  private var freeThreads: Int
  private var waiting: ArraySlice<Read> = []

  init(threadsMax: Int) { freeThreads = max(1, threadsMax - max(1, threadsMax / 8)) }

  /// Returns true if the calling thread may serve a read, and otherwise queues the result of `postpone`.
  mutating func admit(or postpone: () -> Read) -> Bool {
    guard freeThreads > 0 else {
      waiting.append(postpone())
      return false
    }
    freeThreads -= 1
    return true
  }
  /// Returns the read that an admitted thread must serve next, or nil if the thread is done.
  mutating func next() -> Read? {
    if waiting.isEmpty { freeThreads += 1 }
    return waiting.popFirst()
  }
}
