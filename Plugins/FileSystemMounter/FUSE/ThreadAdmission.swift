/// Limits the threads that serve one kind of request, so that some always remain for the others.
///
/// A request beyond the limit waits without a thread, and is served by the next thread that finishes one of its kind.
struct ThreadAdmission<Request: Sendable>: Sendable {
  private var freeThreads: Int
  private var waiting: ArraySlice<Request> = []

  init(limit: Int) { freeThreads = max(1, limit) }
  /// Creates the limit for reads; the kernel limits only the reads into its cache, and not direct ones.
  init(forReadsAmong threadsMax: Int) { self.init(limit: threadsMax - max(1, threadsMax / 8)) }

  /// Returns true if the calling thread may serve a request, and otherwise queues the result of `postpone`.
  mutating func admit(or postpone: () -> Request) -> Bool {
    guard freeThreads > 0 else {
      waiting.append(postpone())
      return false
    }
    freeThreads -= 1
    return true
  }
  /// Returns the request that an admitted thread must serve next, or nil if the thread is done.
  mutating func next() -> Request? {
    if waiting.isEmpty { freeThreads += 1 }
    return waiting.popFirst()
  }
}
