import BorealisSystem

/// Holds FUSE requests that wait without occupying a thread, and ensures that each gets one reply.
final class PendingRequests: Sendable {
  private struct Entry: Sendable {
    let ticket: UInt64
    let request: FUSERequest
    let caller: Int32
    /// The byte count of a synchronous write, or nil for a sync.
    let written: Int?
    /// The number of periodic calls of `interruptIfKilled` that have found the request pending.
    var checks = 0
  }
  private struct State: Sendable {
    var entries: [Entry] = []
    var tickets: UInt64 = 0
    /// The number of replies that are being sent, for requests that are not in `entries`.
    var answering = 0
    var isEmpty: Bool { entries.isEmpty && answering == 0 }
  }
  private let state = Guarded(State())
  private let isEmpty = ThreadSignal()

  /// Registers a request, and returns the ticket to pass to `end`.
  func add(_ request: FUSERequest, written: Int? = nil) -> UInt64 {
    let caller = request.caller
    return state.withLock { state in
      state.tickets += 1
      state.entries.append(Entry(ticket: state.tickets, request: request, caller: caller, written: written))
      return state.tickets
    }
  }
  /// Replies to a request unless it was already interrupted.
  func end(_ ticket: UInt64, _ answer: (FUSERequest) -> Void) {
    let found = state.withLock { state -> FUSERequest? in
      guard let i = state.entries.firstIndex(where: { $0.ticket == ticket }) else { return nil }
      state.answering += 1
      return state.entries.remove(at: i).request
    }
    guard let found else { return }
    answer(found)
    endAnswer()
  }
  /// Makes `waitUntilEmpty` also wait for a reply to a request that was never passed to `add`.
  ///
  /// Call `endAnswer` after that reply has been sent.
  func beginAnswer() { state.withLock { $0.answering += 1 } }
  func endAnswer() {
    let isLast = state.withLock { state in
      state.answering -= 1
      return state.isEmpty
    }
    if isLast { isEmpty.raise() }
  }
  /// Replies early to each request that has been pending for `checks` calls and whose process is being killed.
  ///
  /// The kernel does not end a process that waits for a FUSE reply, even on SIGKILL.
  ///
  /// A sync fails with EINTR. A synchronous write has been applied but may not be durable. It reports success, which
  /// the killed process cannot act on. After an error, the kernel would keep the old size of a file that may have
  /// grown.
  func interruptIfKilled(after checks: Int, _ caching: KernelCaching) {
    let old = state.withLock { state in
      for i in state.entries.indices { state.entries[i].checks += 1 }
      return state.entries.filter { $0.checks >= checks }
    }
    for entry in old where CallerState.isBeingKilled(entry.caller) {
      end(entry.ticket) { request in
        if let written = entry.written { request.send(.written(written), caching) } else { request.fail(EINTR) }
      }
    }
  }
  /// The number of requests whose reply has not been started.
  var count: Int { state.withLock { $0.entries.count } }
  /// Whether any request waits for its answer.
  var hasEntries: Bool { state.withLock { !$0.isEmpty } }
  /// Blocks until every request has had its reply, after which the FUSE session can be destroyed.
  func waitUntilEmpty() {
    while !state.withLock({ $0.isEmpty }) { isEmpty.wait() }
  }
}
