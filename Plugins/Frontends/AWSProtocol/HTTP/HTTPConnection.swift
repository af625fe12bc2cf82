#if API
  import NIOCore
  import NIOHTTP1
  import Synchronization

  /// Receives the requests of one connection, and answers them one at a time.
  final class HTTPConnection: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart

    private enum State {
      case idle, head, body
      /// Nothing is read from the socket until the response has been sent.
      case responding
      /// The final response is being sent or has been sent, and the connection is about to be closed.
      ///
      /// Input is still read and discarded for a short time. Closing a socket with unread input resets the connection,
      /// which could make the client lose the response.
      case closing
    }

    private let shared: HTTPServer.Shared
    /// Whether this connection exceeds the server's limit on connections, so that its first request is refused.
    private let isBeyondLimit: Bool
    private var context: ChannelHandlerContext?
    private var state = State.idle
    private var request: HTTPRequest?
    /// The parts of pipelined requests, which wait here until the previous response has been sent.
    private var backlog = CircularBuffer<Result<HTTPServerRequestPart, AWSError>>()
    private var timer: Scheduled<Void>?
    /// The bytes that have arrived since the last response, including the framing.
    private var receivedBytes = 0
    /// The bytes that this connection has added to `Shared.bodyBytes`, the total of all request bodies in memory.
    private var reservedBytes = 0

    init(_ shared: HTTPServer.Shared, isBeyondLimit: Bool) {
      (self.shared, self.isBeyondLimit) = (shared, isBeyondLimit)
    }

    // MARK: Events from ByteStreamHandler

    var acceptsInput: Bool { state != .closing }

    func willParse(bytes: Int) {
      receivedBytes += bytes
      if state == .idle { enter(.head, for: transferTime) }
    }
    func didParse() {
      if state == .head, receivedBytes > shared.limits.headBytes { refuse(headTooLarge) }
      if state == .body, receivedBytes > 2 * shared.limits.bodyBytes { refuse(bodyTooLarge) }
    }

    // MARK: Events from the channel

    func handlerAdded(context: ChannelHandlerContext) {
      self.context = context
      enter(.idle, for: transferTime)
    }
    func handlerRemoved(context: ChannelHandlerContext) {
      enter(.closing, for: nil)
      releaseBody()
      self.context = nil
    }
    func read(context: ChannelHandlerContext) { if state != .responding { context.read() } }
    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      backlog.append(.success(unwrapInboundIn(data)))
      processBacklog()
    }
    func errorCaught(context: ChannelHandlerContext, error: any Error) {
      guard let error = error as? HTTPParserError else { return context.close(promise: nil) }
      let malformed = AWSError("MalformedHttpRequestException", "The request is not valid HTTP/1.1.")
      backlog.append(.failure(error == .headerOverflow ? headTooLarge : malformed))
      processBacklog()
    }

    // MARK: Requests

    private func processBacklog() {
      while state != .responding, state != .closing, let next = backlog.popFirst() {
        switch next {
        case .success(.head(let head)): begin(head)
        case .success(.body(let buffer)): append(buffer)
        case .success(.end): dispatch()
        case .failure(let error): refuse(error)
        }
      }
    }

    private func begin(_ head: HTTPRequestHead) {
      request = HTTPRequest(head: head)
      if let address = context?.remoteAddress?.ipAddress { request?.client = address }
      if state == .idle { enter(.body, for: transferTime) } else { state = .body }
      let size = head.headers.reduce(head.uri.utf8.count) { $0 + $1.name.utf8.count + $1.value.utf8.count + 4 }
      guard size <= shared.limits.headBytes else { return refuse(headTooLarge) }
      guard !isBeyondLimit else { return refuse(Self.busy("\(shared.limits.connections) connections")) }
      let length = head.headers.first(name: "content-length").map { Int($0) ?? .max } ?? 0
      guard length <= shared.limits.bodyBytes else { return refuse(bodyTooLarge) }
      if head.version == .http1_1, head.headers.first(name: "expect")?.lowercased() == "100-continue" {
        let interim = HTTPResponseHead(version: .http1_1, status: .continue)
        context?.writeAndFlush(NIOAny(HTTPServerResponsePart.head(interim)), promise: nil)
      }
    }

    private func append(_ buffer: ByteBuffer) {
      reservedBytes += buffer.readableBytes
      let total = shared.bodyBytes.add(buffer.readableBytes, ordering: .relaxed).newValue
      guard reservedBytes <= shared.limits.bodyBytes else { return refuse(bodyTooLarge) }
      // A small body, no larger than the limit on headers, is exempt from the limit on the total of all bodies, so that
      // large requests cannot block small ones.
      guard total <= shared.limits.totalBodyBytes || reservedBytes <= shared.limits.headBytes else {
        return refuse(Self.busy("\(shared.limits.totalBodyBytes >> 20) MiB of requests in progress"))
      }
      buffer.withUnsafeReadableBytes { request?.body.append(contentsOf: $0) }
    }

    private func dispatch() {
      guard let request, let loop = context?.eventLoop else { return }
      enter(.responding, for: nil)
      // The task takes over `reservedBytes`, because it keeps the body in memory even if the client disconnects.
      let (shared, bytes, this) = (shared, reservedBytes, NIOLoopBound(self, eventLoop: loop))
      reservedBytes = 0
      shared.runningHandlers.add(1, ordering: .relaxed)
      Task {
        let response = await shared.handler(request)
        shared.bodyBytes.subtract(bytes, ordering: .relaxed)
        loop.execute {
          this.value.send(response, keepsAlive: request.head.isKeepAlive)
          shared.runningHandlers.subtract(1, ordering: .relaxed)
        }
      }
    }

    private func releaseBody() {
      shared.bodyBytes.subtract(reservedBytes, ordering: .relaxed)
      (request, reservedBytes, receivedBytes) = (nil, 0, 0)
    }

    // MARK: Responses

    private func refuse(_ error: AWSError) {
      send(WireProtocol(request?.head.headers ?? [:]).response(error), keepsAlive: false)
    }

    private func send(_ response: HTTPResponse, keepsAlive: Bool) {
      guard let context, state != .closing else { return }
      var head = HTTPResponseHead(version: .http1_1, status: .init(statusCode: response.status))
      head.headers = response.headers
      head.headers.add(name: "Content-Length", value: String(response.body.count))
      head.headers.add(name: "Connection", value: keepsAlive ? "keep-alive" : "close")
      let body = ByteBuffer(bytes: request?.head.method == .HEAD ? [] : response.body)
      releaseBody()
      enter(keepsAlive ? .responding : .closing, for: shared.limits.transferTime)
      context.write(NIOAny(HTTPServerResponsePart.head(head)), promise: nil)
      context.write(NIOAny(HTTPServerResponsePart.body(.byteBuffer(body))), promise: nil)
      let this = NIOLoopBound(self, eventLoop: context.eventLoop)
      context.writeAndFlush(NIOAny(HTTPServerResponsePart.end(nil))).whenComplete { _ in this.value.didSend() }
    }

    private func didSend() {
      guard let context else { return }
      if state == .closing {
        enter(.closing, for: .seconds(2))
        context.close(mode: .output, promise: nil)
      } else {
        enter(.idle, for: shared.limits.idleTime)
        processBacklog()
      }
      read(context: context)
    }

    // MARK: Limits

    private var transferTime: TimeAmount { isBeyondLimit ? .seconds(2) : shared.limits.transferTime }

    /// Changes the state, which may last for `time` at most.
    private func enter(_ state: State, for time: TimeAmount?) {
      self.state = state
      timer?.cancel()
      timer = nil
      guard let time, let loop = context?.eventLoop else { return }
      let this = NIOLoopBound(self, eventLoop: loop)
      timer = loop.scheduleTask(in: time) { this.value.timeOut() }
    }
    private func timeOut() {
      guard state == .head || state == .body else {
        context?.close(promise: nil)
        return
      }
      refuse(AWSError("RequestTimeout", "The request was not received completely in time. Send it again.", status: 408))
    }

    private var headTooLarge: AWSError {
      let message = "The request's headers exceed the limit of \(shared.limits.headBytes) bytes."
      return AWSError("RequestHeaderSectionTooLarge", message, status: 431)
    }
    private var bodyTooLarge: AWSError {
      let message = "The request's body exceeds the limit of \(shared.limits.bodyBytes) bytes. Send less at a time."
      return AWSError("RequestEntityTooLarge", message, status: 413)
    }
    private static func busy(_ limit: String) -> AWSError {
      AWSError("Throttling", "The server has reached its limit of \(limit). Try again later.", status: 429)
    }
  }
#endif
