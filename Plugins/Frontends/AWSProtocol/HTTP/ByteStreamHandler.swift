#if API
  import NIOCore

  /// Decrypts and encrypts a connection's bytes if it uses TLS, and reports the size of its input to `HTTPConnection`.
  ///
  /// The report precedes parsing, so that the connection's limits on the size of a request also cover the bytes that
  /// the HTTP parser buffers.
  final class ByteStreamHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private let connection: HTTPConnection
    private let tls: (any TLSFilter)?

    init(_ connection: HTTPConnection, tls: (any TLSFilter)?) { (self.connection, self.tls) = (connection, tls) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      guard connection.acceptsInput else { return }
      var buffer = unwrapInboundIn(data)
      let count = buffer.readableBytes
      if let tls {
        let plain = tls.decrypt(Array(buffer.readableBytesView))
        // Encrypting no bytes returns the handshake messages that are waiting to be sent.
        let reply = tls.encrypt([])
        if !reply.isEmpty { context.writeAndFlush(NIOAny(ByteBuffer(bytes: reply)), promise: nil) }
        guard let plain else { return context.close(promise: nil) }
        buffer = ByteBuffer(bytes: plain)
      }
      connection.willParse(bytes: count)
      if buffer.readableBytes > 0 { context.fireChannelRead(NIOAny(buffer)) }
      connection.didParse()
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
      guard let tls else { return context.write(data, promise: promise) }
      let encrypted = tls.encrypt(Array(unwrapOutboundIn(data).readableBytesView))
      context.write(NIOAny(ByteBuffer(bytes: encrypted)), promise: promise)
    }
  }
#endif
