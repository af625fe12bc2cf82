#if S3
  import BorealisBackupSink
  import BorealisS3
  import BorealisSystem
  import BorealisTestSupport
  import Foundation
  import Testing

  /// MinIO on a free port of 127.0.0.1: a real store, which checks signatures and checksums.
  final class S3Server: Sendable {
    static let (accessKey, secretKey) = ("borealis-test", "a/secret+of=the-test")
    @TaskLocal static var shared: S3Server?

    let scratch = Scratch()
    let port: UInt16
    let endpoint: String
    private let process: ChildProcess
    private let output = Guarded<[String]>([])

    private static func program(_ name: String) throws -> String {
      let own = repositoryURL(".build-s3/bin").path
      let folders = [own] + (ProcessInfo.processInfo.environment["PATH"] ?? "").split(separator: ":").map(String.init)
      let found = folders.map { "\($0)/\(name)" }.first(where: Files.isExecutable)
      return try #require(found, "\(name) is not installed, and the tests of S3 need it: run 'make setup-s3'")
    }

    private init(hasTLS: Bool) throws {
      let minio = try Self.program("minio")
      try Files.makeDirectory(scratch.path + "/certs", mode: 0o700)
      if hasTLS {
        let order =
          "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 1 -subj /CN=test "
          + "-addext subjectAltName=IP:127.0.0.1 -keyout certs/private.key -out certs/public.crt"
        let openssl = Program(
          path: try Self.program("openssl"), arguments: order.split(separator: " ").map(String.init),
          directory: scratch.path)
        _ = try ChildProcess.run(openssl, milliseconds: 60_000, failing: SystemError.self)
      }
      port = try #require(ListeningAddress.freePort(on: "127.0.0.1"))
      endpoint = "\(hasTLS ? "https" : "http")://127.0.0.1:\(port)"
      // It must neither look for updates nor open a port for its console.
      let environment = [
        "MINIO_ROOT_USER=\(Self.accessKey)", "MINIO_ROOT_PASSWORD=\(Self.secretKey)", "MINIO_UPDATE=off",
        "MINIO_BROWSER=off", "MINIO_DOMAIN=s3.test", "MINIO_SITE_REGION=eu-test-1", "HOME=\(scratch.path)",
      ]
      let arguments = ["server", "--quiet", "--address", "127.0.0.1:\(port)", "--certs-dir", "certs", "data"]
      process = try ChildProcess(
        Program(path: minio, arguments: arguments, directory: scratch.path, environment: environment),
        failing: SystemError.self, onLine: { [output] line in output.withLock { $0.append(line) } })
    }

    /// Runs `body` with a server that has the bucket `backups`, and ends the server afterwards.
    static func with(hasTLS: Bool = false, _ body: (S3Server) async throws -> Void) async throws {
      let server = try await onThread { Result { try S3Server(hasTLS: hasTLS) } }.get()
      var thrown: (any Error)?
      do {
        try await server.makeBucket()
        try await body(server)
      } catch { thrown = error }
      _ = server.process.signal(SIGKILL)
      _ = await onThread { server.process.waitForEnd(milliseconds: 60_000) }
      // The process may end before the last reference to the server does.
      await onThread { Files.removeAll(server.scratch.path) }
      if let thrown { throw thrown }
    }

    private func makeBucket() async throws {
      var options = options()
      options.attempts = 1
      let client = try S3Client(options)
      let deadline = ContinuousClock.now + .seconds(120)
      while let error = await failure({ try await client.send(.init("PUT", body: []), for: "") { _ in } }) {
        let isStarting = error.code == .unavailable && process.ending == nil && ContinuousClock.now < deadline
        try #require(isStarting, "MinIO does not start: \(error); it says \(output.withLock { $0 })")
        try await Task.sleep(for: .milliseconds(100))
      }
    }

    /// Options for a folder of the bucket that nobody has used.
    func options() -> S3BackupSink.Options {
      var options = S3BackupSink.Options(
        bucket: "backups", prefix: UUID().uuidString,
        credentials: .init(accessKey: Self.accessKey, secretKey: Self.secretKey), region: "eu-test-1",
        endpoint: endpoint)
      if endpoint.hasPrefix("https") { options.certificateAuthorities = scratch.path + "/certs/public.crt" }
      // The machine that runs the tests may be crowded.
      options.silenceLimit = .seconds(120)
      return options
    }
  }

  /// Gives the tests of a suite one server.
  struct WithS3Server: SuiteTrait, TestScoping {
    func provideScope(
      for test: Test, testCase: Test.Case?, performing function: @Sendable @concurrent () async throws -> Void
    ) async throws {
      try await S3Server.with { server in try await S3Server.$shared.withValue(server) { try await function() } }
    }
  }

  /// A server on 127.0.0.1 that gives prepared answers, for what a real one cannot be made to do.
  final class ScriptedServer: Sendable {
    enum Answer {
      case status(Int, String = "", headers: [String] = [])
      /// These bytes, after which the connection is closed.
      case broken(String)
      case silence

      static func error(_ status: Int, _ code: String, _ message: String = "", headers: [String] = []) -> Answer {
        .status(status, "<Error><Code>\(code)</Code><Message>\(message)</Message></Error>", headers: headers)
      }
    }
    private struct State {
      var answers: [Answer]
      var requests: [String] = []
      var connections = 0
    }
    private let state: Guarded<State>
    private let listener: Int32
    private let port: UInt16

    var endpoint: String { "http://127.0.0.1:\(port)" }
    /// The requests so far, with their bodies.
    var requests: [String] { state.withLock { $0.requests } }
    var connections: Int { state.withLock { $0.connections } }

    init(_ answers: [Answer]) throws {
      #if canImport(Glibc)
        let listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
      #else
        let listener = socket(AF_INET, SOCK_STREAM, 0)
      #endif
      var (address, size) = (sockaddr_in(), socklen_t(MemoryLayout<sockaddr_in>.size))
      (address.sin_family, address.sin_addr.s_addr) = (sa_family_t(AF_INET), inet_addr("127.0.0.1"))
      let isListening = withUnsafeMutablePointer(to: &address) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
          bind(listener, $0, size) == 0 && listen(listener, 16) == 0 && getsockname(listener, $0, &size) == 0
        }
      }
      try #require(isListening)
      (self.listener, port, state) = (listener, UInt16(bigEndian: address.sin_port), Guarded(State(answers: answers)))
      _ = WorkerThread { [state] in
        while case let socket = accept(listener, nil, nil), socket >= 0 || errno == EINTR {
          if socket >= 0 { _ = WorkerThread { Self.serve(socket, state) } }
        }
        close(listener)
      }
    }

    deinit { shutDownSocket(listener) }

    private static func serve(_ socket: Int32, _ state: Guarded<State>) {
      defer { close(socket) }
      state.withLock { $0.connections += 1 }
      var (head, byte) = ([UInt8](), UInt8(0))
      while recv(socket, &byte, 1, 0) == 1 {
        head.append(byte)
        guard head.suffix(4) == [13, 10, 13, 10] else { continue }
        var text = String(decoding: head, as: UTF8.self)
        head = []
        for _ in 0..<(text.firstMatch(of: /Content-Length: (\d+)/).flatMap { Int($0.1) } ?? 0) {
          recv(socket, &byte, 1, 0)
          text.unicodeScalars.append(UnicodeScalar(byte))
        }
        let answer = state.withLock { state in
          state.requests.append(text)
          return state.answers.isEmpty ? .error(400, "NoMoreAnswers") : state.answers.removeFirst()
        }
        switch answer {
        case .silence: continue
        case .broken(let bytes):
          send(socket, bytes, bytes.utf8.count, Int32(MSG_NOSIGNAL))
          return
        case .status(let status, let body, let headers):
          let lines = ["HTTP/1.1 \(status) X", "Content-Length: \(body.utf8.count)"] + headers + ["", body]
          let bytes = lines.joined(separator: "\r\n")
          send(socket, bytes, bytes.utf8.count, Int32(MSG_NOSIGNAL))
        }
      }
    }

    func sink(_ change: (inout S3BackupSink.Options) -> Void = { _ in }) throws -> S3BackupSink {
      var options = S3BackupSink.Options(
        bucket: "b", prefix: "p", credentials: .init(accessKey: "id", secretKey: "SECRET", sessionToken: "TOKEN"),
        region: "eu-test-1", endpoint: endpoint)
      options.firstPause = .milliseconds(1)
      change(&options)
      return try S3BackupSink(options)
    }
  }
#endif
