import BorealisCore
import BorealisSystem
import BorealisWire

/// What tells a `readPage` from another one, and is the same when it is repeated.
struct ReadQuestion: Hashable, Sendable {
  private var sender: UInt64
  private(set) var request: UInt64

  /// nil for other messages.
  init?(_ message: [UInt8]) {
    guard Message.isRead(message), message.count >= MessageHeader.encodedSize + 8 else { return nil }
    (sender, request) = message.withUnsafeBytes {
      (
        $0.loadUnaligned(fromByteOffset: 24, as: UInt64.self),
        $0.loadUnaligned(fromByteOffset: MessageHeader.encodedSize, as: UInt64.self)
      )
    }
  }
}

/// Messages for which a node reads its disk, and which have come on a thread that must not wait for one.
///
/// They are handled one after the other, on a thread that lives as long as there are any.
final class HandedReads: Sendable {
  /// What comes beyond these is lost, as on any network: who needs an answer asks again.
  private static let waitingMax = 256
  private struct State: Sendable {
    var waiting: [[UInt8]] = []
    /// The read that is being answered.
    var current: ReadQuestion?
    var isWorkedOff = false
  }
  private let state = Guarded(State())

  /// Whether a question waits to be answered, or is being answered.
  func holds(_ question: ReadQuestion) -> Bool {
    state.withLock { $0.current == question || $0.waiting.contains { ReadQuestion($0) == question } }
  }

  /// Has `body` called with a message, soon, and on another thread.
  func add(_ message: [UInt8], _ body: @escaping @Sendable ([UInt8]) -> Void) {
    let needsThread = state.withLock { state in
      guard state.waiting.count < Self.waitingMax else { return false }
      state.waiting.append(message)
      defer { state.isWorkedOff = true }
      return !state.isWorkedOff
    }
    guard needsThread else { return }
    _ = WorkerThread("handed reads") { [self] in
      // An answer may lead to a question to another node, whose disk hangs.
      WorkerThread.serveOthers()
      while let message = next() { body(message) }
    }
  }
  private func next() -> [UInt8]? {
    state.withLock { state in
      state.current = state.waiting.first.flatMap { ReadQuestion($0) }
      guard state.waiting.isEmpty else { return state.waiting.removeFirst() }
      state.isWorkedOff = false
      return nil
    }
  }
}
