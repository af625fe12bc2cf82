import BorealisSystem
import CBorealisTCP

/// The sending half of a connection, through which any thread can write to the socket without blocking.
///
/// Frames wait in a queue, and are encrypted into a small outbox only as fast as the socket accepts them. If a flush
/// leaves output pending, the connection's thread is woken to send it.
final class Outlet: Sendable {
  private struct State: Sendable {
    /// The socket's descriptor, which `close` sets to -1 so that no thread writes to a file that reuses the number.
    var socket: Int32
    var queue = SendQueue()
    /// The next bytes for the socket, which precede those of the queue.
    var outbox: [UInt8] = []
    /// The number of bytes of the outbox that have been written to the socket.
    var sent = 0
    /// Whether the connection's thread has been notified of pending output.
    var isWatched = false
    /// The thread that is in `gathering`, or 0.
    var gatherer: UInt = 0

    var pendingBytes: Int { queue.count + outbox.count - sent }

    /// Moves bytes from the queue to the outbox, and discards the queue if the TLS session has failed.
    mutating func fillOutbox(_ tls: TLSSession?) {
      while queue.count > 0, outbox.count < Outlet.writeBytes {
        if let tls {
          if !queue.removeNext({ tls.encrypt($0, into: &outbox) }) { queue = SendQueue() }
        } else {
          queue.removeNext { outbox += $0 }
        }
      }
    }
    /// Writes the outbox to the socket, and returns whether it is empty afterward.
    mutating func writeOutbox() -> Bool {
      let count = outbox.withUnsafeBytes {
        borealis_tcp_send(socket, $0.baseAddress?.advanced(by: sent), $0.count - sent)
      }
      // After a send error, the output is discarded. The connection's thread detects the failure when it reads.
      if count < 0 { (queue, sent) = (SendQueue(), outbox.count) } else { sent += count }
      guard sent == outbox.count else { return false }
      outbox.removeAll(keepingCapacity: true)
      sent = 0
      return true
    }
  }
  /// The size at which the outbox is written, which is small enough for it to stay in the processor's cache.
  private static let writeBytes = 256 << 10
  /// The most writes of one flush, so that the sender of a small message does not encrypt a long backlog.
  private static let writesMax = 8

  let tls: TLSSession?
  /// The read end of a pipe that becomes readable when a flush leaves output pending.
  let alarm: Int32
  private let wakeWriteEnd: Int32
  /// The number of unsent bytes beyond which messages are dropped; an empty outlet also accepts a larger message.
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

  /// Queues a frame, or returns false if the frame was dropped, as when the outlet is full or closed.
  @discardableResult
  func add(_ frame: Frame) -> Bool { add(CollectionOfOne(frame)) == 0 }
  /// Queues frames for the next flush, and returns how many were dropped.
  ///
  /// A message for several peers is preceded by `recipient` frames that name the additional peers. Those frames are
  /// added or dropped together with the message.
  func add(_ frames: some Collection<Frame>) -> Int {
    state.withLock { state in
      guard state.socket >= 0 else { return frames.count }
      var (first, dropped) = (frames.startIndex, 0)
      for i in frames.indices where frames[i].kind != .recipient {
        let (queued, size) = (state.pendingBytes, frames[i].body.count)
        // Frames other than messages, such as heartbeats, are exempt from the limit, because they are small and rare,
        // and must not be lost.
        if size > Frame.bodyMax || frames[i].kind == .message && queued > 0 && queued + size > limit {
          dropped += frames[first...i].count
        } else {
          for frame in frames[first...i] { state.queue.append(frame) }
        }
        first = frames.index(after: i)
      }
      return dropped
    }
  }

  /// Runs `body`, and sends what this thread adds meanwhile with one system call afterward.
  func gathering(_ body: () -> Void) {
    state.withLock { $0.gatherer = currentThreadID }
    body()
    state.withLock { $0.gatherer = 0 }
    flush()
  }

  /// Writes pending output without blocking, and returns whether output remains.
  @discardableResult
  func flush() -> Bool {
    state.withLock { state in
      guard state.socket >= 0, state.pendingBytes > 0 else { return false }
      if state.gatherer != 0, state.gatherer == currentThreadID { return true }
      for _ in 0..<Self.writesMax {
        state.fillOutbox(tls)
        guard state.writeOutbox() else { break }
        if state.queue.count == 0 {
          state.isWatched = false
          return false
        }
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
