#if Router
  import NIOCore
  import Synchronization

  /// A thread-safe count of the bytes relayed in one direction.
  final class ByteCounter: Sendable {
    private let count = Atomic<UInt64>(0)
    var value: UInt64 { count.load(ordering: .relaxed) }
    func add(_ bytes: Int) { count.wrappingAdd(UInt64(bytes), ordering: .relaxed) }
  }

  /// Relays the input of its channel to a partner channel on the same event loop.
  ///
  /// It reads only while the partner is writable, so the channels' buffers bound the data in flight. Input that arrives
  /// before there is a partner is buffered, because a client may send a whole request and close while it waits for a
  /// server, as a query cancellation does. When one side closes, all of its data is delivered before the other side is
  /// closed.
  final class RelayHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The kind of peer at the other end of the channel.
    enum Side { case client, server }

    private let side: Side
    private let counter: ByteCounter
    /// The inactivity timeout of a connection whose server has finished sending, or of which one side is closed.
    private let linger: TimeAmount
    private var partner: RelayHandler?
    private var context: ChannelHandlerContext?
    private var isReadWanted = false
    /// The input that arrived before there was a partner, or while `isHeld` returned true.
    ///
    /// Reading pauses meanwhile, so the size of this buffer is bounded by what the socket had buffered.
    private var buffered: [NIOAny] = []
    private var hasInputEnded = false
    /// Whether nothing more will be written to this channel.
    private var isOutputEnding = false
    /// Whether the final output has been flushed.
    private var hasOutputEnded = false
    /// Whether the channel is closed in both directions.
    private var isClosed = false
    private var isWatched = false
    private var received = 0
    private var written = 0
    /// Sends an error in the database's protocol to a client for which no server is available.
    private var refusal: (any RefusalDialogue)?
    /// Called once, when the channel has become active.
    var onActive: ((RelayHandler) -> Void)?
    /// Whether incoming bytes must wait in `buffered`, because the server may no longer be the writer.
    ///
    /// This is the case on a connection to the writer while the host's writer lease has expired.
    var isHeld: () -> Bool = { false }

    init(_ side: Side, _ counter: ByteCounter, linger: TimeAmount) {
      self.side = side
      self.counter = counter
      self.linger = linger
    }

    /// Starts relaying between two handlers, or closes both channels if either is already closed.
    func join(_ other: RelayHandler) {
      guard !isClosed, !other.isClosed else {
        context?.close(promise: nil)
        other.context?.close(promise: nil)
        return
      }
      partner = other
      other.partner = self
      forwardBuffered()
      other.forwardBuffered()
      readIfWanted()
      other.readIfWanted()
    }
    /// Refuses the client with `dialogue`, and closes the channel after ten seconds at most.
    func refuse(with dialogue: any RefusalDialogue) {
      guard let context, !isClosed else { return }
      refusal = dialogue
      let timeout = context.eventLoop.scheduleTask(in: .seconds(10)) { [channel = context.channel] in
        channel.close(promise: nil)
      }
      context.channel.closeFuture.whenComplete { _ in timeout.cancel() }
      let bytes = buffered.flatMap { Array(unwrapInboundIn($0).readableBytesView) }
      buffered = []
      answer(bytes, with: dialogue)
      readIfWanted()
    }
    private func answer(_ bytes: [UInt8], with dialogue: any RefusalDialogue) {
      guard let context, !isOutputEnding else { return }
      let (reply, isLast) = dialogue.answer(bytes)
      isOutputEnding = isLast || hasInputEnded
      let sent = context.writeAndFlush(wrapOutboundOut(ByteBuffer(bytes: reply)))
      if isOutputEnding { sent.whenComplete { [channel = context.channel] _ in channel.close(promise: nil) } }
    }
    private func forwardBuffered() {
      guard buffered.isEmpty || !isHeld() else {
        context?.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(5)) { [weak self] in
          guard let self, !isClosed else { return }
          forwardBuffered()
          if buffered.isEmpty { readIfWanted() }
        }
        return
      }
      for data in buffered { partner?.write(data) }
      buffered = []
      partner?.context?.flush()
      if hasInputEnded { partner?.endOutput() }
    }

    // MARK: This channel

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    func handlerRemoved(context: ChannelHandlerContext) {
      self.context = nil
      partner = nil
    }
    func channelActive(context: ChannelHandlerContext) {
      onActive?(self)
      onActive = nil
      context.fireChannelActive()
    }
    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      let bytes = unwrapInboundIn(data).readableBytes
      received += bytes
      counter.add(bytes)
      if let refusal { return answer(Array(unwrapInboundIn(data).readableBytesView), with: refusal) }
      if let partner, buffered.isEmpty, !isHeld() { return partner.write(data) }
      buffered.append(data)
      if partner != nil, buffered.count == 1 { forwardBuffered() }
    }
    func channelReadComplete(context: ChannelHandlerContext) { partner?.context?.flush() }
    func read(context: ChannelHandlerContext) {
      let isWanted = refusal != nil || buffered.isEmpty && partner?.context?.channel.isWritable == true
      if isWanted { context.read() } else { isReadWanted = true }
    }
    func channelWritabilityChanged(context: ChannelHandlerContext) {
      if context.channel.isWritable { partner?.readIfWanted() }
    }
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
      // The peer has finished sending, but may still be reading.
      if let event = event as? ChannelEvent, event == .inputClosed {
        hasInputEnded = true
        if let partner {
          if buffered.isEmpty { partner.endOutput() }
        } else if buffered.isEmpty {
          // There is no partner and no buffered input, so there is nothing to relay.
          context.close(promise: nil)
        }
      }
      context.fireUserInboundEventTriggered(event)
    }
    func channelInactive(context: ChannelHandlerContext) {
      isClosed = true
      partner?.end()
      context.fireChannelInactive()
    }
    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    // MARK: Calls from the partner

    private func write(_ data: NIOAny) {
      written += unwrapInboundIn(data).readableBytes
      context?.write(data, promise: nil)
    }
    private func readIfWanted() {
      guard isReadWanted, let context else { return }
      isReadWanted = false
      context.read()
    }
    /// Closes this channel's output after all pending data has been written.
    private func endOutput() {
      guard !isOutputEnding, !isClosed, let context else { return }
      isOutputEnding = true
      // An empty write completes after all earlier writes. The close waits for that: if the input is already closed,
      // closing the output closes the whole channel, which drops pending data.
      let flushed = context.eventLoop.makePromise(of: Void.self)
      flushed.futureResult.assumeIsolated().whenSuccess { [self] in
        hasOutputEnded = true
        self.context?.close(mode: partner?.isClosed ?? true ? .all : .output, promise: nil)
      }
      context.writeAndFlush(wrapOutboundOut(ByteBuffer()), promise: flushed)
      // A client that has finished sending may wait any length of time for its response, so the inactivity timeout
      // starts here only on the client's channel, whose output ends when the server has finished sending.
      if side == .client { watch() }
    }
    /// Closes this channel after its pending output, because the partner's channel is fully closed.
    private func end() {
      guard !isClosed else { return }
      if hasOutputEnded {
        context?.close(promise: nil)
      } else {
        endOutput()
        watch()
      }
    }

    // MARK: Inactivity timeout

    private var progress: Int {
      let waiting = try? context?.channel.syncOptions?.getOption(.bufferedWritableBytes)
      return received + written - (waiting ?? 0)
    }
    /// Closes the channel, and thereby its partner, once no data has been transferred for `linger`.
    private func watch() {
      guard !isWatched else { return }
      isWatched = true
      scheduleIdleCheck(progress)
    }
    private func scheduleIdleCheck(_ before: Int) {
      guard let context else { return }
      context.eventLoop.assumeIsolated().scheduleTask(in: linger) { [weak self] in
        guard let self, !isClosed else { return }
        let now = progress
        if now == before { self.context?.close(promise: nil) } else { scheduleIdleCheck(now) }
      }
    }
  }
#endif
