#if API
  import NIOCore
  import NIOHTTP1
  import NIOPosix
  import Synchronization

  /// The server's end of a TLS connection, which performs no I/O: the caller moves the bytes.
  package protocol TLSFilter: AnyObject {
    /// Consumes bytes from the client and returns their plaintext, or nil if TLS has failed.
    func decrypt(_ bytes: [UInt8]) -> [UInt8]?
    /// Returns the bytes to send to the client: any pending handshake messages, followed by `bytes` encrypted.
    func encrypt(_ bytes: [UInt8]) -> [UInt8]
  }

  /// An HTTP/1.1 server that passes requests to a handler, and limits the memory and connections that clients use.
  package final class HTTPServer: Sendable {
    package typealias Handler = @Sendable (HTTPRequest) async -> HTTPResponse
    package struct Limits: Sendable {
      var headBytes = 32 << 10
      /// The maximum body size, which fits the RDS Data API's request limit of 4 MiB after Base64 encoding and
      /// escaping.
      var bodyBytes = 6 << 20
      /// The maximum total size of the bodies of all requests that are being received or handled.
      var totalBodyBytes = 128 << 20
      var connections = 512
      var idleTime = TimeAmount.seconds(120)
      /// The timeout that applies separately to a new connection's first byte, the rest of a request, and a response.
      var transferTime = TimeAmount.seconds(20)

      package init() {}
    }
    /// What all connections of a server share.
    final class Shared: Sendable {
      let handler: Handler
      let limits: Limits
      let connections = Atomic(0)
      let bodyBytes = Atomic(0)
      let runningHandlers = Atomic(0)

      init(_ handler: @escaping Handler, _ limits: Limits) { (self.handler, self.limits) = (handler, limits) }
    }

    private let listener: any Channel
    private let shared: Shared
    package var port: Int { listener.localAddress?.port ?? 0 }

    /// Returns whether a numeric address is on the loopback interface, or nil if the text is not a numeric address.
    package static func isLoopback(_ address: String) -> Bool? {
      guard let text = (try? SocketAddress(ipAddress: address, port: 0))?.ipAddress else { return nil }
      return text.hasPrefix("127.") || text == "::1"
    }

    /// Starts to listen at a numeric address; `tls` creates each connection's session, or returns nil if it cannot.
    package init(
      address: String, port: Int, limits: Limits = Limits(), tls: (@Sendable () -> (any TLSFilter)?)? = nil,
      handler: @escaping Handler
    ) async throws {
      let shared = Shared(handler, limits)
      self.shared = shared
      listener = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
        .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
        .serverChannelOption(.backlog, value: 512)
        .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
        .childChannelInitializer { channel in
          channel.eventLoop.makeCompletedFuture { try Self.configure(channel, shared, tls) }
        }
        .bind(to: SocketAddress(ipAddress: address, port: port)).get()
    }

    /// Stops accepting connections, and waits up to two seconds for the requests in progress.
    package func close() async {
      try? await listener.close()
      for _ in 0..<100 where shared.runningHandlers.load(ordering: .relaxed) > 0 {
        try? await Task.sleep(for: .milliseconds(20))
      }
    }

    private static func configure(_ channel: any Channel, _ shared: Shared, _ tls: (() -> (any TLSFilter)?)?) throws {
      let count = shared.connections.add(1, ordering: .relaxed).newValue
      channel.closeFuture.whenComplete { _ in shared.connections.subtract(1, ordering: .relaxed) }
      // Up to 64 connections beyond the limit are accepted to receive an error message. Further ones are closed at
      // once.
      guard count <= shared.limits.connections + 64 else { throw ChannelError.operationUnsupported }
      let session = tls?()
      guard tls == nil || session != nil else { throw ChannelError.operationUnsupported }
      let connection = HTTPConnection(shared, isBeyondLimit: count > shared.limits.connections)
      try channel.pipeline.syncOperations.addHandlers(
        ByteStreamHandler(connection, tls: session), HTTPResponseEncoder(), ByteToMessageHandler(HTTPRequestDecoder()),
        connection)
    }
  }
#endif
