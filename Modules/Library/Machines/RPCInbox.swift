import BorealisSystem

/// Handles the RPC messages of the express connections on a thread of its own, in the order of their arrival.
///
/// Decoding a JSON report takes longer than a commit, and the thread of an express connection also handles log records
/// and their acknowledgements. Reports cannot use the bulk connection instead, because they are heartbeats and must not
/// wait behind pages. Calls pass through the same queue, so that a reply does not overtake an older report.
final class RPCInbox: Sendable {
  /// The number of waiting messages above which further ones are dropped, as a full connection would drop them.
  private static let messagesMax = 4096

  /// The waiting messages, or nil once the inbox is closed.
  private let waiting = Guarded<[RPCMessage]?>([])
  private let arrived = ThreadSignal()

  /// Starts the thread, which passes each message to `handle` until `close` is called.
  func start(_ handle: @escaping @Sendable (RPCMessage) -> Void) {
    _ = WorkerThread("rpc inbox") { [self] in
      while let messages = take() {
        for message in messages { handle(message) }
        arrived.wait()
      }
    }
  }
  private func take() -> [RPCMessage]? {
    waiting.withLock { waiting in
      defer { waiting? = [] }
      return waiting
    }
  }
  func add(_ message: RPCMessage) {
    waiting.withLock { if let count = $0?.count, count < Self.messagesMax { $0?.append(message) } }
    arrived.raise()
  }
  func close() {
    waiting.withLock { $0 = nil }
    arrived.raise()
  }
}
