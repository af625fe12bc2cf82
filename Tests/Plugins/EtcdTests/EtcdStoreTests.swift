#if Etcd
  import BorealisConformance
  import BorealisEtcd
  import BorealisMetadataStore
  import BorealisSystem
  import Foundation
  import Testing

  private func failure<T>(of call: () throws -> T) -> MetadataStoreError? {
    guard case .failure(let error) = Result(catching: call) else { return nil }
    return error as? MetadataStoreError
  }

  /// Repeats a call for which a crowded machine has left etcd no time.
  private func patiently<T>(_ call: () throws -> T) throws -> T {
    for _ in 0..<30 {
      do { return try call() } catch let error as MetadataStoreError where error.detail.hasPrefix("no etcd member") {}
    }
    return try call()
  }
  private func refusal<T>(of call: () throws -> T) -> String { failure { try patiently(call) }?.detail ?? "none" }

  /// Runs `body` for all indexes at once, each on a thread of its own.
  private func together<T: Sendable>(_ count: Int, _ body: @escaping @Sendable (Int) -> T) -> [T] {
    let results = Guarded<[Int: T]>([:])
    let threads = (0..<count).map { index in
      WorkerThread {
        let result = body(index)
        results.withLock { $0[index] = result }
      }
    }
    for thread in threads { thread.join() }
    return results.withLock { results in (0..<count).compactMap { results[$0] } }
  }

  @Suite struct EtcdStoreTests {
    @Test func threeMembersConform() async throws {
      try await inFolder { folder in
        try EtcdServers.with(3, in: folder) { servers in
          let (endpoints, openings) = (servers.endpoints, Guarded(0))
          // Each opening begins at another member, so that reads have to show what other members were told.
          @Sendable func open(_ prefix: String) throws -> PrefixedStore {
            let first = openings.withLock { count in
              count += 1
              return count % 3
            }
            return PrefixedStore(
              base: try EtcdStore(endpoints: Array(endpoints[first...] + endpoints[..<first])), prefix: prefix)
          }
          for check in ClusterStoreConformance.checks { try check.run { try open(check.name) } }
          for check in MetadataStoreConformance.checks {
            try check.run { KeyedMetadataStore(try open(check.name), key: "volume") }
          }
          // The threads of a check may also share one store.
          for check in ClusterStoreConformance.checks {
            let shared = try open("shared " + check.name)
            try check.run { shared }
          }
        }
      }
    }

    @Test func oddKeysAndValues() async throws {
      try await inFolder { folder in
        try EtcdServers.with(1, in: folder) { servers in
          let (endpoint, large) = (servers.endpoints[0], String(repeating: "x", count: 600_000))
          let store = try EtcdStore(endpoints: ["http://" + endpoint])
          for text in ["\0", "a\0b", "/../?#", "\"}]\\", "\r\n", "???>>>", large] {
            let key = String(text.prefix(1000))
            // A swap that is repeated says false, so the values tell what has happened.
            for (old, new) in [(nil, text), (text, text + "!")] {
              _ = try patiently { try store.replace(key, expecting: old, with: new) }
              let isKept = try patiently { try store.value(of: key) } == new
              #expect(isKept, "\(key.prefix(10).debugDescription)")
            }
          }
          #expect(refusal { try store.value(of: "") }.contains("rejected the request"))
          #expect(refusal { try store.replace("k", expecting: nil, with: large + large + large) }.contains("too large"))

          try Data([0xFF, 0xFE]).write(to: URL(filePath: folder + "/bytes"))
          let put = "etcdctl --endpoints \(endpoint) put"
          var shell = Program(path: "/bin/sh", arguments: ["-ec", "\(put) bytes <bytes; \(put) empty ''"])
          shell.directory = folder
          shell.environment = ["PATH=" + (ProcessInfo.processInfo.environment["PATH"] ?? "")]
          _ = try ChildProcess.run(shell, milliseconds: 60_000, failing: SystemError.self)
          #expect(failure { try store.value(of: "bytes") }?.code == .corrupt)
          #expect(try store.value(of: "empty") == "")
          #expect(try store.replace("empty", expecting: "", with: "filled"))
        }
      }
    }

    @Test(arguments: [true, false])
    func aCallOutlivesTheLeader(isTheLeaderAsked: Bool) async throws {
      try await inFolder { folder in
        try EtcdServers.with(3, in: folder) { servers in
          let leader = try servers.leader()
          let order = (0..<3).map { servers.endpoints[(leader + $0 + (isTheLeaderAsked ? 0 : 1)) % 3] }
          let store = try EtcdStore(endpoints: order)
          #expect(try store.replace("key", expecting: nil, with: "before"))
          servers.freeze(leader)
          // The swap may say false, and votes may be split for longer than a call waits.
          let began = ContinuousClock.now
          for _ in 0..<4 {
            if failure(of: { try store.replace("key", expecting: "before", with: "after") }) == nil { break }
          }
          print("a swap after the stop of etcd's leader took \(began.duration(to: .now))")
          #expect(try store.value(of: "key") == "after")
          // Later calls go to the member that answered, and not to the stopped one first.
          #expect(order[store.preferredMember] != servers.endpoints[leader])
        }
      }
    }

    @Test func membersDieUntilNoneServes() async throws {
      try await inFolder { folder in
        try EtcdServers.with(3, in: folder) { servers in
          let leader = try servers.leader()
          let order = (1...3).map { (leader + $0) % 3 }
          let store = try EtcdStore(endpoints: order.map { servers.endpoints[$0] })
          #expect(try store.replace("key", expecting: nil, with: "1"))
          servers.kill(order[0])
          #expect(try store.replace("key", expecting: "1", with: "2"))
          servers.freeze(order[1])
          servers.kill(order[2])
          let began = ContinuousClock.now
          let error = try #require(failure { try store.replace("key", expecting: "2", with: "3") })
          // A slow machine only lengthens the call, so the lower bound holds everywhere.
          #expect(began.duration(to: .now) >= .seconds(4))
          #expect(
            error.code == .unavailable && servers.endpoints.allSatisfy { error.detail.contains("http://\($0): ") })
          #expect(error.detail.contains("timed out") && error.detail.contains("connect"))
        }
      }
    }

    @Test func bothSidesShowCertificates() async throws {
      try await inFolder { folder in
        let certificates = Certificates(folder: folder)
        for name in ["authority", "other"] { try certificates.make(name) }
        for name in ["server", "client"] { try certificates.make(name, signer: "authority") }
        try certificates.make("stranger", signer: "other")
        let bundle = try certificates.bundle("client", trusting: "authority")
        try EtcdServers.with(1, in: folder, bundle: bundle) { servers in
          let endpoint = servers.endpoints[0]
          let store = try EtcdStore(endpoints: [endpoint], bundle: bundle)
          #expect(try store.replace("key", expecting: nil, with: "text"))
          #expect(try store.value(of: "key") == "text")
          let refused: [(endpoint: String, bundle: String?, reason: String)] = [
            (endpoint, try certificates.bundle("stranger", trusting: "authority"), "https://"),
            (endpoint, try certificates.bundle("client", trusting: "other"), "certificate problem"),
            // The certificate that a client shows is no authority, even where the server shows the same.
            (endpoint, try certificates.bundle("server", trusting: "other"), "certificate problem"),
            (endpoint.replacing("127.0.0.1", with: "localhost"), bundle, "subject name"),
            ("https://" + endpoint, nil, "https://"),
          ]
          let errors = together(refused.count) { index in
            failure {
              try EtcdStore(endpoints: [refused[index].endpoint], bundle: refused[index].bundle).value(of: "key")
            }
          }
          for (error, expected) in zip(errors, refused) { #expect(error?.detail.contains(expected.reason) == true) }
        }
        for file in ["missing", "client.key", "client.crt"] {
          #expect(failure { try EtcdStore(endpoints: ["127.0.0.1:1"], bundle: "\(folder)/\(file)") } != nil)
        }
      }
    }

    @Test func aSwapWhoseAnswerIsLostSaysFalse() async throws {
      try await inFolder { folder in
        try EtcdServers.with(1, in: folder) { servers in
          let direct = try EtcdStore(endpoints: servers.endpoints)
          let lossy = try ScriptedServer { request in
            if request.contains("/txn") { _ = try? direct.replace("key", expecting: nil, with: "same") }
            return nil
          }
          defer { lossy.stop() }
          let store = try EtcdStore(endpoints: [lossy.endpoint] + servers.endpoints)
          #expect(try !store.replace("key", expecting: nil, with: "same"))
          #expect(try store.value(of: "key") == "same")
        }
      }
    }

    @Test func oneConnectionServesManyCalls() async throws {
      try await offThePool {
        let server = try ScriptedServer { _ in ScriptedServer.answer(200, #"{"header":{"revision":"1"}}"#) }
        defer { server.stop() }
        let store = try EtcdStore(endpoints: [server.endpoint])
        #expect(server.connections.withLock { $0 } == 0)
        for _ in 0..<20 { #expect(try store.value(of: "key") == nil) }
        // A crowded machine may let a try run out of time.
        #expect(server.connections.withLock { $0 } < 5)
      }
    }

    @Test func aBusyMemberGetsMoreTimeAfterACallHasFailed() async throws {
      try await offThePool {
        let server = try ScriptedServer { _ in
          usleep(900_000)
          return ScriptedServer.answer(200, #"{"header":{"revision":"1"}}"#)
        }
        defer { server.stop() }
        let store = try EtcdStore(endpoints: [server.endpoint])
        #expect((0..<5).contains { _ in failure { try store.value(of: "key") } == nil })
      }
    }

    @Test func aMemberThatServesReadsGetsTimeForASlowSwap() async throws {
      try await offThePool {
        let server = try ScriptedServer { request in
          if request.contains("/txn") { usleep(900_000) }
          return ScriptedServer.answer(200, #"{"header":{"revision":"1"},"succeeded":true}"#)
        }
        defer { server.stop() }
        // Each store makes one call, since the call after a failed one is patient anyhow.
        let isServed = (0..<10).contains { _ in
          (try? EtcdStore(endpoints: [server.endpoint]).replace("key", expecting: nil, with: "text")) == true
        }
        #expect(isServed)
      }
    }

    @Test func answersThatAreNotEtcdsCountForNothing() async throws {
      try await offThePool {
        let target = try ScriptedServer { _ in nil }
        let answers = [
          ScriptedServer.answer(307, "", header: "Location: http://\(target.endpoint)/"),
          ScriptedServer.answer(200, "{}"), ScriptedServer.answer(200, String(repeating: " ", count: 5 << 20)),
        ]
        let servers = try answers.map { answer in try ScriptedServer { _ in answer } }
        defer { for server in servers + [target] { server.stop() } }
        let error = try #require(failure { try EtcdStore(endpoints: servers.map(\.endpoint)).value(of: "key") })
        for reason in ["status 307", "status 200: '{}'", "larger than 4 MiB"] { #expect(error.detail.contains(reason)) }
        #expect(target.connections.withLock { $0 } == 0)
      }
    }

    @Test func endpointsAreChecked() {
      let bad = [
        "", "host", "host:", ":1", "host:0", "host:65536", "host:+1", "ftp://host:1", "http://host", "http://host:1/v3",
        "user@host:1", "a b:1", "host:1\n", "::1:1", "[:]:1", "hö:1", "a:1,b:1",
      ]
      for endpoint in bad { #expect(failure { try EtcdStore(endpoints: ["good:1", endpoint]) } != nil, "\(endpoint)") }
      #expect(failure { try EtcdStore(endpoints: []) } != nil)
      #expect(failure { try EtcdStore(endpoints: ["etcd-1.test:2379", "https://[::1]:1", "http://a:65535"]) } == nil)
    }
  }
#endif
