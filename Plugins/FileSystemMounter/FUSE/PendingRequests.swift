import BorealisSystem
import Synchronization

/// Requests that no thread waits with: whoever learns that a change is durable answers them.
final class PendingRequests: Sendable {
  private struct Entry: Sendable {
    let ticket: UInt64
    let request: FUSERequest
    let caller: Int32
    /// Bytes that it has written; nil for one that only syncs.
    let written: Int?
    /// Times that the watcher has seen it.
    var looks = 0
  }
  private struct State: Sendable {
    var entries: [Entry] = []
    var tickets: UInt64 = 0
    /// Requests that were taken out and are being answered.
    var answering = 0
    var isEmpty: Bool { entries.isEmpty && answering == 0 }
  }
  private let state = Mutex(State())
  private let isEmpty = ThreadSignal()

  /// Enters a request; its ticket ends it.
  func add(_ request: FUSERequest, written: Int? = nil) -> UInt64 {
    let caller = request.caller
    return state.withLock { state in
      state.tickets += 1
      state.entries.append(Entry(ticket: state.tickets, request: request, caller: caller, written: written))
      return state.tickets
    }
  }
  /// Has a request answered; does nothing where its caller was let go.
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
  /// Somebody answers a request that is not entered here; `endAnswer` follows.
  func beginAnswer() { state.withLock { $0.answering += 1 } }
  func endAnswer() {
    let isLast = state.withLock { state in
      state.answering -= 1
      return state.isEmpty
    }
    if isLast { isEmpty.raise() }
  }
  /// Answers those whose callers are being killed, of those that the watcher has seen often enough.
  ///
  /// With EINTR; a write has happened, and is told so, or the kernel would not know how long the file is.
  func letGo(after looks: Int, _ caching: KernelCaching) {
    let old = state.withLock { state in
      for i in state.entries.indices { state.entries[i].looks += 1 }
      return state.entries.filter { $0.looks >= looks }
    }
    for entry in old where CallerState.isBeingKilled(entry.caller) {
      end(entry.ticket) { request in
        if let written = entry.written { request.send(.written(written), caching) } else { request.fail(EINTR) }
      }
    }
  }
  /// Whether any request waits for its answer.
  var hasEntries: Bool { state.withLock { !$0.isEmpty } }
  /// Blocks until all are answered.
  func waitUntilEmpty() {
    while !state.withLock({ $0.isEmpty }) { isEmpty.wait() }
  }
}
