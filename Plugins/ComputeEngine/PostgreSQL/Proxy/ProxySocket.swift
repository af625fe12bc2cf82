#if Router
  import BorealisCrypto
  import NIOCore

  /// A client or server connection of the connection proxy, with its buffers and its TLS state.
  ///
  /// A subclass consumes `input` only while it can pass the bytes on, and reading stops when `input` is full.
  class ProxySocket: ChannelDuplexHandler, @unchecked Sendable {
    // @unchecked: all objects of a pooler are used only on its event loop.
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private static let readAhead = 64 << 10

    final var input = ByteBuffer()
    final var output = ByteBuffer()
    /// The length of a message that has to arrive completely before it is processed.
    final var awaitedBytes = 0
    private(set) final var isClosed = false
    private(set) final var isWritable = true
    private final var context: ChannelHandlerContext?
    private final var tls: TLSStream?
    private final var isReadDeferred = false
    private final var isProcessing = false
    private final var needsAnotherPass = false

    final var isEncrypted: Bool { tls != nil }
    final var hasAgreedOnProtocol: Bool { tls?.hasAgreedOnProtocol == true }
    final var peerAddress: String { context?.remoteAddress?.ipAddress ?? "" }

    /// Consumes as much of `input` as it can.
    func consume() {}
    /// Called when the peer accepts more output.
    func becameWritable() {}
    /// Called once, when either end has closed the connection.
    func didClose() {}

    /// Calls `consume` and sends the output.
    ///
    /// A nested call, made while `consume` is running, only makes the outer call run `consume` once more.
    final func process() {
      needsAnotherPass = true
      guard !isProcessing else { return }
      isProcessing = true
      while needsAnotherPass, !isClosed {
        needsAnotherPass = false
        consume()
        flush()
      }
      isProcessing = false
      if input.readableBytes == 0 { input = ByteBuffer() }
      if isReadDeferred, hasInputSpace {
        isReadDeferred = false
        context?.read()
      }
    }
    private var hasInputSpace: Bool { input.readableBytes < max(Self.readAhead, awaitedBytes) }

    /// Returns whether `input` has at least `count` bytes.
    ///
    /// If it has fewer, later reads may fill `input` beyond its usual limit, until those bytes have arrived.
    final func hasReceived(_ count: Int) -> Bool {
      awaitedBytes = input.readableBytes < count ? count : 0
      return awaitedBytes == 0
    }
    /// Moves up to `count` bytes of `input` to `other`, or drops them if `other` is nil.
    ///
    /// It returns how many of the `count` bytes have not arrived yet.
    final func pass(_ count: Int, to other: ProxySocket?) -> Int {
      let available = min(count, input.readableBytes)
      input.withUnsafeReadableBytes { _ = other?.output.writeBytes(UnsafeRawBufferPointer(rebasing: $0[..<available])) }
      input.moveReaderIndex(forwardBy: available)
      return count - available
    }
    final func flush() {
      guard let context, output.readableBytes > 0, tls?.isEstablished != false else { return }
      var sent = output
      output = ByteBuffer()
      if let tls { sent = ByteBuffer(bytes: tls.encrypt(Array(sent.readableBytesView))) }
      context.writeAndFlush(wrapOutboundOut(sent), promise: nil)
    }
    /// Sends the current output in plaintext, and uses TLS in both directions from then on.
    final func startTLS(_ settings: TLSStream.Context) {
      flush()
      // Close the connection if `input` still has bytes. They arrived in plaintext, but would otherwise be treated as
      // if TLS had protected them.
      guard input.readableBytes == 0, let stream = TLSStream(settings) else { return close() }
      tls = stream
      decrypt([], stream)
    }
    /// Treats `input` as the beginning of a TLS handshake, and uses TLS in both directions from then on.
    final func acceptDirectTLS(_ settings: TLSStream.Context) {
      let handshake = exchange(&input, with: ByteBuffer())
      startTLS(settings)
      if let tls { decrypt(Array(handshake.readableBytesView), tls) }
    }
    private func decrypt(_ bytes: [UInt8], _ tls: TLSStream) {
      let (plain, reply) = (tls.decrypt(bytes), tls.encrypt([]))
      if !reply.isEmpty { context?.writeAndFlush(wrapOutboundOut(ByteBuffer(bytes: reply)), promise: nil) }
      guard let plain else { return close() }
      input.writeBytes(plain)
    }
    /// Closes the connection after the output has been sent, or after ten seconds if the peer does not read it.
    final func close() {
      guard !isClosed else { return }
      isClosed = true
      flush()
      if let channel = context?.channel {
        let timeout = channel.eventLoop.scheduleTask(in: .seconds(10)) { channel.close(promise: nil) }
        channel.writeAndFlush(ByteBuffer()).whenComplete { _ in
          timeout.cancel()
          channel.close(promise: nil)
        }
      }
      didClose()
    }

    final func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    final func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }
    final func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      guard !isClosed else { return }
      let bytes = unwrapInboundIn(data)
      if input.readerIndex > input.readableBytes { input.discardReadBytes() }
      if let tls {
        decrypt(Array(bytes.readableBytesView), tls)
      } else if input.readableBytes == 0 {
        input = bytes
      } else {
        input.writeImmutableBuffer(bytes)
      }
      process()
    }
    final func read(context: ChannelHandlerContext) {
      if hasInputSpace { context.read() } else { isReadDeferred = true }
    }
    final func channelWritabilityChanged(context: ChannelHandlerContext) {
      isWritable = context.channel.isWritable
      if isWritable { becameWritable() }
    }
    final func channelInactive(context: ChannelHandlerContext) { close() }
    final func errorCaught(context: ChannelHandlerContext, error: any Error) { close() }
  }
#endif
