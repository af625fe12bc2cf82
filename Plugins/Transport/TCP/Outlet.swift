import BorealisSystem
import CBorealisTCP

/// The sending half of a connection: any thread writes to the socket itself, and none waits for it.
///
/// What the socket does not take stays in the outbox, and the connection's own thread is woken for it.
final class Outlet: Sendable {
  private struct State: Sendable {
    /// -1 once it is closed: its number may be another file's by then.
    var socket: Int32
    var outbox: [UInt8] = []
    /// Bytes of the outbox that the socket has taken.
    var sent = 0
    /// A frame before it is encrypted.
    var plain: [UInt8] = []
    /// Whether the connection's thread knows that bytes wait.
    var isWatched = false
    /// The thread that is in `gathering`, or 0.
    var gatherer: UInt = 0
  }
  /// Bytes of a buffer that are kept for the next frame.
  private static let keptBytes = 1 << 20

  let tls: TLSSession?
  /// Becomes readable when bytes begin to wait.
  let alarm: Int32
  private let bell: Int32
  private let limit: Int
  private let state: Guarded<State>

  /// Takes the socket over; nil where this process has no open files left.
  init?(_ socket: Int32, tls: TLSSession?, limit: Int) {
    var ends: [Int32] = [-1, -1]
    guard pipe(&ends) == 0 else { return nil }
    for end in ends { borealis_tcp_detach(end) }
    (alarm, bell, self.tls, self.limit) = (ends[0], ends[1], tls, limit)
    state = Guarded(State(socket: socket))
  }

  /// Adds a frame to the outbox; false where a message finds no room, or the connection is over.
  @discardableResult
  func add(_ frame: Frame) -> Bool { add(CollectionOfOne(frame)) == 0 }
  /// Adds frames to the outbox and encrypts them together; returns how many were dropped.
  ///
  /// A message and the frames of its further recipients are added or dropped as a whole.
  func add(_ frames: some Collection<Frame>) -> Int {
    state.withLock { state in
      guard state.socket >= 0 else { return frames.count }
      let (isPlain, waiting) = (tls == nil, state.outbox.count - state.sent)
      var bytes: [UInt8] = []
      if isPlain { swap(&bytes, &state.outbox) } else { swap(&bytes, &state.plain) }
      var (first, dropped) = (frames.startIndex, 0)
      let start = bytes.count
      for i in frames.indices where frames[i].kind != .recipient {
        let (queued, size) = (waiting + bytes.count - start, frames[i].body.count)
        // Other frames are small and few, and the other end could not do without them.
        if size > Frame.bodyMax || frames[i].kind == .message && queued > 0 && queued + size > limit {
          dropped += frames[first...i].count
        } else {
          for frame in frames[first...i] { frame.encode(into: &bytes) }
        }
        first = frames.index(after: i)
      }
      guard let tls else {
        swap(&bytes, &state.outbox)
        return dropped
      }
      let isEncrypted = bytes.withUnsafeBytes { tls.encrypt($0, into: &state.outbox) }
      bytes.removeAll(keepingCapacity: bytes.capacity <= Self.keptBytes)
      state.plain = bytes
      return isEncrypted ? dropped : frames.count
    }
  }

  /// Runs `body`, and sends what this thread adds meanwhile with one system call afterward.
  func gathering(_ body: () -> Void) {
    state.withLock { $0.gatherer = currentThreadID }
    body()
    state.withLock { $0.gatherer = 0 }
    flush()
  }

  /// Gives the socket what it takes now; whether bytes are left.
  @discardableResult
  func flush() -> Bool {
    state.withLock { state in
      guard state.socket >= 0, state.sent < state.outbox.count else { return false }
      if state.gatherer != 0, state.gatherer == currentThreadID { return true }
      let (socket, from) = (state.socket, state.sent)
      let count = state.outbox.withUnsafeBytes {
        borealis_tcp_send(socket, $0.baseAddress?.advanced(by: from), $0.count - from)
      }
      // Where the connection is broken, its thread finds that out by reading.
      state.sent = count < 0 ? state.outbox.count : from + count
      guard state.sent < state.outbox.count else {
        state.outbox.removeAll(keepingCapacity: state.outbox.capacity <= Self.keptBytes)
        (state.sent, state.isWatched) = (0, false)
        return false
      }
      if state.sent > state.outbox.count / 2 {
        state.outbox.removeFirst(state.sent)
        state.sent = 0
      }
      if !state.isWatched { _ = write(bell, "!", 1) }
      state.isWatched = true
      return true
    }
  }
  func send(_ frame: Frame) { if add(frame) { flush() } }

  /// Gives a reader what has come on the socket; the name in the other end's certificate, once that is known.
  func take(_ bytes: UnsafeRawBufferPointer, into reader: inout FrameReader, naming: Bool) throws(FrameError)
    -> CertificateName?
  {
    guard let tls else {
      reader.add(bytes)
      return nil
    }
    return try state.withLock { state throws(FrameError) in
      try tls.decrypt(bytes, into: &reader, outbox: &state.outbox)
      return naming ? tls.peerName : nil
    }
  }

  /// Has the connection's thread end it; from any thread.
  func cut() { state.withLock { if $0.socket >= 0 { shutDownSocket($0.socket) } } }
  /// For the connection's own thread, once.
  func close() {
    state.withLock { state in
      for descriptor in [state.socket, alarm, bell] { closeDescriptor(descriptor) }
      state = State(socket: -1)
    }
  }
}

private func closeDescriptor(_ descriptor: Int32) { close(descriptor) }
