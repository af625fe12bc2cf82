#if Etcd
  import BorealisEtcd
  import BorealisMetadataStore
  import BorealisSystem
  import Foundation
  import Testing

  /// Runs `body` off Swift's pool, with a folder that is removed afterwards.
  func inFolder(_ body: @escaping @Sendable (String) throws -> Void) async throws {
    try await offThePool {
      let folder = FileManager.default.temporaryDirectory.appending(path: "borealis-etcd-\(UUID())").path
      try Files.makeDirectory(folder, mode: 0o700)
      defer { Files.removeAll(folder) }
      try body(folder)
    }
  }

  /// A program on the PATH, with arguments that have no blanks.
  func program(_ name: String, _ arguments: String, in folder: String) throws -> Program {
    let places = (ProcessInfo.processInfo.environment["PATH"] ?? "").split(separator: ":").map { "\($0)/\(name)" }
    let found = places.first(where: Files.isExecutable)
    let path = try #require(found, "\(name) is not installed, and the tests of etcd need it: run 'make setup-etcd'")
    // etcd 3.4 starts on such processors only where it is told to.
    #if arch(arm64)
      let environment = ["ETCD_UNSUPPORTED_ARCH=arm64"]
    #else
      let environment: [String] = []
    #endif
    return Program(
      path: path, arguments: arguments.split(separator: " ").map(String.init), directory: folder,
      environment: environment)
  }

  /// Runs such a program to its end, and gives what it has written.
  @discardableResult func run(_ name: String, _ arguments: String, in folder: String) throws -> [String] {
    try ChildProcess.run(try program(name, arguments, in: folder), milliseconds: 60_000, failing: SystemError.self)
  }

  /// Keys and certificates in a folder, as `NAME.key` and `NAME.crt`.
  struct Certificates {
    let folder: String

    /// Makes an authority, or with `signer` a certificate for 127.0.0.1 that serves servers and clients.
    func make(_ name: String, signer: String? = nil) throws {
      let signing = signer.map {
        "-CA \($0).crt -CAkey \($0).key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1 "
          + "-addext extendedKeyUsage=serverAuth,clientAuth"
      }
      try run(
        "openssl",
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 1 -subj /CN=\(name) "
          + "-keyout \(name).key -out \(name).crt \(signing ?? "")", in: folder)
    }

    /// Writes a bundle, and gives its path.
    func bundle(_ name: String, trusting authority: String) throws -> String {
      let text = ["\(name).key", "\(name).crt", "\(authority).crt"].compactMap { Files.text(of: "\(folder)/\($0)") }
      let path = "\(folder)/\(name)-\(authority).pem"
      try Files.write(text.joined(), to: path, mode: 0o600)
      return path
    }
  }

  /// Members of a real etcd on free ports of 127.0.0.1.
  final class EtcdServers {
    /// Each is `127.0.0.1:port`.
    private(set) var endpoints: [String] = []
    private(set) var members: [ChildProcess] = []
    private let folder: String
    private let output = Guarded<[String]>([])

    private init(folder: String) { self.folder = folder }

    /// Runs `body` once all members serve, and ends them afterwards.
    ///
    /// With a bundle they take `server.key` and `server.crt` from the folder, and let in whom `authority.crt` signs.
    static func with(
      _ count: Int, in folder: String, bundle: String? = nil, _ body: (EtcdServers) throws -> Void
    ) throws {
      let servers = EtcdServers(folder: folder)
      defer { servers.end() }
      // Another test may take a port between its choice and its use.
      for attempt in 1...3 {
        try servers.start(count, hasTLS: bundle != nil, attempt: attempt)
        if try servers.awaitService(bundle: bundle) { return try body(servers) }
        servers.end()
      }
      Issue.record("etcd does not start; it says \(servers.output.withLock { $0.suffix(20) })")
    }

    private func start(_ count: Int, hasTLS: Bool, attempt: Int) throws {
      var ports: Set<UInt16> = []
      while ports.count < 2 * count { ports.insert(try #require(ListeningAddress.freePort(on: "127.0.0.1"))) }
      let addresses = ports.map { "127.0.0.1:\($0)" }
      endpoints = Array(addresses[..<count])
      let peers = addresses[count...].map { "http://\($0)" }
      let all = peers.enumerated().map { "m\($0)=\($1)" }.joined(separator: ",")
      let tls = "--cert-file server.crt --key-file server.key --client-cert-auth --trusted-ca-file authority.crt"
      for (index, peer) in peers.enumerated() {
        let url = "\(hasTLS ? "https" : "http")://\(endpoints[index])"
        // A flush of a crowded disk can outlast a try, and the checks of conformance allow for no lost answer.
        let arguments =
          "--name m\(index) --data-dir m\(index)-\(attempt) --unsafe-no-fsync --initial-cluster \(all) "
          + "--listen-peer-urls \(peer) --initial-advertise-peer-urls \(peer) "
          + "--listen-client-urls \(url) --advertise-client-urls \(url) \(hasTLS ? tls : "")"
        members.append(
          try ChildProcess(
            try program("etcd", arguments, in: folder), failing: SystemError.self,
            onLine: { [output] line in output.withLock { $0.append(line) } }))
      }
    }

    private func awaitService(bundle: String?) throws -> Bool {
      let deadline = ContinuousClock.now + .seconds(30)
      for endpoint in endpoints {
        let store = try EtcdStore(endpoints: [endpoint], bundle: bundle)
        while case .failure = Result(catching: { try store.value(of: "start") }) {
          guard members.allSatisfy({ $0.ending == nil }), ContinuousClock.now < deadline else { return false }
        }
      }
      return true
    }

    private func end() {
      for index in members.indices { kill(index) }
      members = []
    }

    func kill(_ index: Int) {
      members[index].signal(SIGKILL)
      _ = members[index].waitForEnd(milliseconds: 60_000)
    }

    /// Lets a member vanish without a word, and returns once all its threads stand still.
    func freeze(_ index: Int) {
      var info = siginfo_t()
      guard members[index].signal(SIGSTOP) else { return }
      while waitid(P_PID, id_t(members[index].pid), &info, WSTOPPED | WEXITED | WNOWAIT) != 0, errno == EINTR {}
    }

    /// The index of the member that leads.
    func leader() throws -> Int {
      let lines = try run("etcdctl", "--endpoints \(endpoints.joined(separator: ",")) endpoint status", in: folder)
      let line = try #require(lines.first { $0.contains(", true, ") }, "nobody leads: \(lines)")
      return try #require(endpoints.firstIndex { line.hasPrefix($0 + ",") })
    }
  }

  /// A part of a store that nobody else uses.
  struct PrefixedStore: ClusterStore {
    let base: EtcdStore
    let prefix: String
    func value(of key: String) throws(MetadataStoreError) -> String? { try base.value(of: prefix + key) }
    func replace(_ key: String, expecting old: String?, with new: String) throws(MetadataStoreError) -> Bool {
      try base.replace(prefix + key, expecting: old, with: new)
    }
  }

  /// A server on 127.0.0.1 for what a real etcd cannot be made to do.
  final class ScriptedServer: Sendable {
    let endpoint: String
    let connections: Guarded<Int>
    private let listener: Int32

    /// Makes the bytes of an answer.
    static func answer(_ status: Int, _ body: String, header: String = "Server: scripted") -> String {
      "HTTP/1.1 \(status) Status\r\n\(header)\r\nContent-Length: \(body.utf8.count)\r\n\r\n\(body)"
    }

    /// `script` gives the answer to a request, or nil to have the connection closed without one.
    init(_ script: @escaping @Sendable (String) -> String?) throws {
      #if canImport(Glibc)
        let listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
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
      (self.listener, endpoint) = (listener, "127.0.0.1:\(UInt16(bigEndian: address.sin_port))")
      connections = Guarded(0)
      _ = WorkerThread { [connections] in
        while case let socket = accept(listener, nil, nil), socket >= 0 || errno == EINTR {
          guard socket >= 0 else { continue }
          connections.withLock { $0 += 1 }
          _ = WorkerThread { Self.serve(socket, script) }
        }
        close(listener)
      }
    }

    func stop() { shutDownSocket(listener) }

    private static func serve(_ socket: Int32, _ script: (String) -> String?) {
      defer { close(socket) }
      var (request, bytes) = ("", [UInt8](repeating: 0, count: 4096))
      while case let count = recv(socket, &bytes, bytes.count, 0), count > 0 {
        request += String(decoding: bytes[..<count], as: UTF8.self)
        guard request.hasSuffix("}") else { continue }
        guard let answer = script(request) else { return }
        _ = send(socket, answer, answer.utf8.count, Int32(MSG_NOSIGNAL))
        request = ""
      }
    }
  }
#endif
