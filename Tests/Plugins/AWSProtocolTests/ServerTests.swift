#if API
  import NIOCore
  import NIOPosix
  import Testing

  @testable import BorealisAWSProtocol

  /// Sends raw bytes to a server on the loopback interface.
  @Suite struct ServerTests {
    private static let last = "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"

    private func withServer(_ limits: HTTPServer.Limits = .init(), _ body: (Int) async throws -> Void) async throws {
      let dispatcher = Fixture.dispatcher()
      let server = try await HTTPServer(
        address: "127.0.0.1", port: 0, limits: limits, handler: { await dispatcher.respond(to: $0) })
      try await body(server.port)
      await server.close()
    }

    /// Returns all that the server sends until it closes the connection.
    private func exchange(_ bytes: some Sequence<UInt8>, _ port: Int) async throws -> String {
      let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
        .connect(host: "127.0.0.1", port: port) { channel in
          channel.eventLoop.makeCompletedFuture {
            try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
          }
        }
      let buffer = ByteBuffer(bytes: bytes)
      return try await channel.executeThenClose { input, output in
        try? await output.write(buffer)
        var text = ""
        for try await part in input { text += String(buffer: part) }
        return text
      }
    }
    private func statuses(_ text: String, _ port: Int) async throws -> [Int] {
      try await exchange(text.utf8, port).split(separator: "HTTP/1.1 ").compactMap { Int($0.prefix(3)) }
    }

    @Test func pipelinedRequestsAreAnsweredInOrder() async throws {
      try await withServer { port async throws in
        let first = "POST / HTTP/1.1\r\nAuthorization: x\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\nx"
        #expect(try await statuses(first + "GET / HTTP/1.1\r\n\r\nnonsense\r\n", port) == [100, 400, 403, 400])
        #expect(try await statuses(Self.last + Self.last, port) == [403])
      }
    }

    @Test func largeRequestsAreRefused() async throws {
      var limits = HTTPServer.Limits()
      limits.bodyBytes = 1000
      try await withServer(limits) { port async throws in
        let headers = String(repeating: "A: b\r\n", count: 20_000)
        #expect(try await statuses("GET / HTTP/1.1\r\n" + headers, port) == [431])
        #expect(try await statuses("POST / HTTP/1.1\r\nContent-Length: 1001\r\n\r\n", port) == [413])
        let chunks = String(repeating: "1\r\nx\r\n", count: 1001)
        #expect(try await statuses("POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n" + chunks, port) == [413])
      }
    }

    @Test func slowAndIdleConnectionsAreClosed() async throws {
      var limits = HTTPServer.Limits()
      limits.transferTime = .milliseconds(200)
      try await withServer(limits) { port async throws in
        // On a busy machine, the timeout can close a connection before the client has sent anything.
        var found: [Int] = []
        for _ in 0..<100 where found.isEmpty {
          found = (try? await statuses("POST / HTTP/1.1\r\nContent-Length: 2\r\n\r\nx", port)) ?? []
        }
        #expect(found == [408])
      }
      (limits.idleTime, limits.transferTime) = (.milliseconds(100), .hours(1))
      try await withServer(limits) { port async throws in
        #expect(try await statuses("GET / HTTP/1.1\r\n\r\n", port) == [403])
      }
    }

    @Test func aConnectionBeyondTheLimitIsRefused() async throws {
      var limits = HTTPServer.Limits()
      limits.connections = 0
      try await withServer(limits) { port async throws in #expect(try await statuses(Self.last, port) == [429]) }
    }

    @Test func changedRequestsDoNotStopTheServer() async throws {
      var limits = HTTPServer.Limits()
      (limits.idleTime, limits.transferTime) = (.milliseconds(10), .milliseconds(10))
      let text = "POST /?a=b HTTP/1.1\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n"
      try await withServer(limits) { port async throws in
        var mutator = Mutator(state: 4)
        for _ in 0..<200 {
          // The short timeouts can reset a connection before the client has read from it.
          let response = (try? await exchange(mutator.mutate((text + Self.last).utf8), port)) ?? ""
          #expect(!response.contains("HTTP/1.1 5"))
        }
      }
    }
  }
#endif
