import BorealisCore
import BorealisStorageNode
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

  /// The question that a job reads for; nil for other jobs.
  init?(_ job: ReadJob) {
    guard case .answer(let message) = job.purpose else { return nil }
    self.init(message)
  }
}

/// Work for which a node's disk is read, left by a thread that must not wait for that disk.
///
/// It is done in order, on a thread that lives as long as there is any.
final class HandedReads: Sendable {
  enum Work: Sendable {
    /// A message that the node has not seen yet.
    case message([UInt8])
    /// A job that the node waits for.
    case job(ReadJob)

    var question: ReadQuestion? {
      switch self {
      case .message(let bytes): ReadQuestion(bytes)
      case .job(let job): ReadQuestion(job)
      }
    }
  }

  /// Messages beyond these are lost, as on any network: who needs an answer asks again.
  ///
  /// A job is never lost. The node bounds their number.
  private static let waitingMax = 256
  private struct State: Sendable {
    var waiting: [Work] = []
    /// The read that is being answered.
    var current: ReadQuestion?
    var isWorkedOff = false
  }
  private let state = Guarded(State())

  /// Whether a question waits to be answered, or is being answered.
  func holds(_ question: ReadQuestion) -> Bool {
    state.withLock { $0.current == question || $0.waiting.contains { $0.question == question } }
  }

  /// Has `body` called with the work, soon, and on another thread.
  func add(_ work: Work, _ body: @escaping @Sendable (Work) -> Void) {
    let needsThread = state.withLock { state in
      if case .message = work, state.waiting.count >= Self.waitingMax { return false }
      state.waiting.append(work)
      defer { state.isWorkedOff = true }
      return !state.isWorkedOff
    }
    guard needsThread else { return }
    _ = WorkerThread("handed reads") { [self] in
      // An answer may lead to a question to another node, whose disk hangs.
      WorkerThread.serveOthers()
      while let work = next() { body(work) }
    }
  }
  private func next() -> Work? {
    state.withLock { state in
      state.current = state.waiting.first?.question
      guard state.waiting.isEmpty else { return state.waiting.removeFirst() }
      state.isWorkedOff = false
      return nil
    }
  }
}
