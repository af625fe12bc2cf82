import BorealisSystem
import CBorealisTCP

/// The sending half of a connection, through which any thread can write to the socket without blocking.
///
/// Data that does not fit in the socket's buffer stays in the outbox, and the connection's thread is woken to send it.
final class Outlet: Sendable {
  private struct State: Sendable {
    /// The socket's descriptor, which `close` sets to -1 so that no thread writes to a file that reuses the number.
    var socket: Int32
    var outbox: [UInt8] = []
    /// The number of bytes of the outbox that have been written to the socket.
    var sent = 0
    /// A reusable buffer for frames before encryption.
    var plain: [UInt8] = []
    /// Whether the connection's thread has been notified of pending output.
    var isWatched = false
    /// The thread that is in `gathering`, or 0.
    var gatherer: UInt = 0
  }
  /// The largest buffer capacity that is kept for reuse.
  private static let keptBytes = 1 << 20

  let tls: TLSSession?
  /// The read end of a pipe that becomes readable when a flush leaves output pending.
  let alarm: Int32
  private let wakeWriteEnd: Int32
  /// The number of unsent bytes beyond which messages are dropped; an empty outbox also accepts a larger message.
  private let limit: Int
  private let state: Guarded<State>

  /// Takes ownership of the socket, or returns nil if the process is out of file descriptors.
  init?(_ socket: Int32, tls: TLSSession?, limit: Int) {
    var ends: [Int32] = [-1, -1]
    guard pipe(&ends) == 0 else { return nil }
    for end in ends { borealis_tcp_detach(end) }
    (alarm, wakeWriteEnd, self.tls, self.limit) = (ends[0], ends[1], tls, limit)
    state = Guarded(State(socket: socket))
  }

  /// Adds a frame to the outbox, or returns false if the frame was dropped, as when the outbox is full or closed.
  @discardableResult
  func add(_ frame: Frame) -> Bool { add(CollectionOfOne(frame)) == 0 }
  /// Adds frames to the outbox and encrypts them together; returns how many were dropped.
  ///
  /// A message for several peers is preceded by `recipient` frames that name the additional peers. Those frames are
  /// added or dropped together with the message.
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
        // Frames other than messages, such as heartbeats, are exempt from the limit, because they are small and rare,
        // and must not be lost.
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

  /// Writes as much as the socket accepts without blocking, and returns whether output remains.
  @discardableResult
  func flush() -> Bool {
    state.withLock { state in
      guard state.socket >= 0, state.sent < state.outbox.count else { return false }
      if state.gatherer != 0, state.gatherer == currentThreadID { return true }
      let (socket, from) = (state.socket, state.sent)
      let count = state.outbox.withUnsafeBytes {
        borealis_tcp_send(socket, $0.baseAddress?.advanced(by: from), $0.count - from)
      }
      // After a send error, the output is discarded. The connection's thread detects the failure when it reads.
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
      if !state.isWatched { _ = write(wakeWriteEnd, "!", 1) }
      state.isWatched = true
      return true
    }
  }
  func send(_ frame: Frame) { if add(frame) { flush() } }

  /// Passes received bytes to `reader`, after decrypting them if TLS is used.
  ///
  /// Decryption belongs to the sending half because both directions share one TLS session, and because it can produce
  /// output, such as handshake replies.
  ///
  /// - Returns: The name in the other end's certificate, if `naming` is set and the TLS handshake is complete.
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

  /// Shuts down the socket, which makes the connection's thread exit; any thread may call it.
  func cut() { state.withLock { if $0.socket >= 0 { shutDownSocket($0.socket) } } }
  /// Closes the descriptors; only the connection's thread may call it, and only once.
  func close() {
    state.withLock { state in
      for descriptor in [state.socket, alarm, wakeWriteEnd] { closeDescriptor(descriptor) }
      state = State(socket: -1)
    }
  }
}

private func closeDescriptor(_ descriptor: Int32) { close(descriptor) }
