#if Router
  import BorealisTestSupport
  import Borealis
  import BorealisSystem
  import CNIOLinux
  import Foundation
  import Synchronization
  import Testing

  @testable import BorealisRouter

  /// Whether this process may have the kernel lead clients to instances, by its rights alone: where it may, that has to
  /// work.
  private let canForward: Bool = {
    // proc(5), capabilities(7): CAP_NET_ADMIN, CAP_SYS_PTRACE and CAP_BPF by their numbers.
    let status = (try? String(contentsOfFile: "/proc/self/status", encoding: .utf8)) ?? ""
    let line = status.split(separator: "\n").first { $0.hasPrefix("CapEff:") }
    let rights = line?.split(whereSeparator: \.isWhitespace).last.flatMap { UInt64($0, radix: 16) } ?? 0
    return [12, 19, 39].allSatisfy { (number: UInt64) in rights >> number & 1 == 1 }
  }()

  @Suite("Router: the kernel leads clients to instances", .serialized)
  struct KernelForwardingTests {
    private static let fail: @Sendable (RouterError) -> Void = { Issue.record($0) }
    private func forwarded(
      readers: Int, limits: RouterLimits = RouterLimits(), routesReaders: Bool = true,
      onError: @escaping @Sendable (RouterError) -> Void = KernelForwardingTests.fail,
      _ body: @Sendable (Cluster, EndpointRouter) async throws -> Void
    ) async throws {
      let cluster = try await Cluster.start(
        ClusterConfiguration("orders") {
          Engine(EchoEngine())
          Writer()
          Readers(readers)
        })
      do {
        let router = try await EndpointRouter.start(
          cluster, [Route(cluster.writer)] + (routesReaders ? [Route(cluster.reader)] : []), forwarding: .kernel,
          limits: limits,
          onError: onError)
        do { try await body(cluster, router) } catch {
          await router.stop()
          throw error
        }
        await router.stop()
      } catch {
        await cluster.stop()
        throw error
      }
      await cluster.stop()
    }
    private func line(_ router: EndpointRouter, _ route: Int) -> String? {
      LineClient(router.routes[route].address)?.line()
    }

    @Test(
      "clients reach the writer and the readers in turn past the relay; a failover moves the endpoint and cuts who is left",
      .enabled(if: canForward, "needs root, Linux 5.9 and iproute2"))
    func failover() async throws {
      try await forwarded(readers: 2) { cluster, router in
        let old = try #require(LineClient(router.routes[0].address))
        #expect(old.line() == "orders-1 writer")
        #expect(Set([line(router, 1), line(router, 1)]) == ["orders-2 reader", "orders-3 reader"])
        #expect(await router.forwarded(router.routes[0]) == 1)
        #expect(await router.forwarded(router.routes[1]) == 2)
        #expect(router.statistics.allSatisfy { $0.accepted == 0 }, "the relay has seen nobody")
        let connections = await router.connections()
        #expect(connections.map(\.accepted) == [1, 2] && connections.allSatisfy { $0.open == nil })
        let reader = try #require(LineClient(router.routes[1].address))
        #expect(reader.line() == "orders-2 reader")
        // Its server takes no notice of its end, and would go on talking.
        try await cluster.chaos.killWriter()
        try await waitUntil("the endpoint leads to the new writer") { line(router, 0) == "orders-2 writer" }
        #expect(old.isCut)
        #expect(reader.isCut, "it writes now")
      }
    }
    @Test(
      "clients of a server that has ended get to the relay, before anybody was told",
      .enabled(if: canForward, "needs root, Linux 5.9 and iproute2"))
    func ended() throws {
      let (relay, server) = (try Listener(), try Listener())
      let lookup = try SocketLookup()
      try lookup.add(3, server.socket)
      try lookup.forward(relay.address, counter: 5, to: [3])
      let address = EngineAddress(host: "127.0.0.1", port: relay.address.port)
      let clients = (0..<3).map { _ in LineClient(address) }
      #expect(clients.allSatisfy { $0 != nil } && lookup.count(5) == 3)
      server.end()
      #expect(LineClient(address) != nil && lookup.count(5) == 3)
    }
    private final class Listener {
      let socket = Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
      let address: IPv4Address
      init() throws {
        let made = socket
        try #require(listen(made, 8) == 0)
        var name = sockaddr_in()
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        _ = withUnsafeMutablePointer(to: &name) {
          $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(made, $0, &size) }
        }
        address = IPv4Address(host: inet_addr("127.0.0.1"), port: UInt16(bigEndian: name.sin_port))
      }
      func end() { shutdown(socket, Int32(SHUT_RDWR)) }
      deinit { close(socket) }
    }
    @Test(
      "while there is no instance clients wait at the relay",
      .enabled(if: canForward, "needs root, Linux 5.9 and iproute2"))
    func nobody() async throws {
      try await forwarded(readers: 0) { cluster, router in
        try await cluster.setEndpoint(CustomEndpoint("late", .reader, .allExcept([])))
        let route = try await router.open(Route(try cluster.endpoint("late"), waitMilliseconds: 120_000))
        let client = try #require(LineClient(route.address))
        try await waitUntil("it waits") { router.statistics[2].waiting == 1 }
        try await cluster.addReader()
        #expect(client.line() == "orders-2 reader")
        try await waitUntil("the next one needs no relay") {
          let isServed = LineClient(route.address)?.line() == "orders-2 reader"
          let count = await router.forwarded(route)
          return isServed && count > 0
        }
        await router.close("late")
        #expect(LineClient(route.address) == nil)
      }
    }
    @Test(
      "two routers lead to one server: the end of one cuts its own clients alone",
      .enabled(if: canForward, "needs root, Linux 5.9 and iproute2"))
    func two() async throws {
      try await forwarded(readers: 0) { cluster, router in
        let other = try await EndpointRouter.start(cluster, [Route(cluster.writer)], forwarding: .kernel)
        let (one, two) = (LineClient(router.routes[0].address), LineClient(other.routes[0].address))
        #expect(one?.line() == "orders-1 writer" && two?.line() == "orders-1 writer")
        await other.stop()
        #expect(two?.isCut == true)
        #expect(one?.send([65, 10]) == true && one?.line() == "A")
      }
    }

    @Test(
      "clients go through the relay where a server's socket cannot be had, and never to the writer of before",
      .enabled(if: canForward, "needs root, Linux 5.9 and iproute2"))
    func withoutSocket() async throws {
      let isRefused = Mutex(false)
      let errors = Mutex(0)
      var limits = RouterLimits()
      limits.duplicate = { (socket) throws(RouterError) in
        if isRefused.withLock({ $0 }) { throw SocketLookup.cannot("as a test wants it") }
        return try socket.open()
      }
      try await forwarded(
        readers: 1, limits: limits, routesReaders: false, onError: { _ in errors.withLock { $0 += 1 } }
      ) {
        cluster, router in
        #expect(line(router, 0) == "orders-1 writer")
        #expect(await router.forwarded(router.routes[0]) == 1)
        #expect(router.statistics[0].accepted == 0)
        isRefused.withLock { $0 = true }
        // The old one's server goes on, and takes whoever is led there.
        try await cluster.chaos.killWriter()
        try await waitUntil("a failover") { await cluster.failoverReports.count == 1 }
        try await waitUntil("somebody is told") { errors.withLock { $0 } > 0 }
        try await waitUntil("the endpoint leads to the new writer") { line(router, 0) == "orders-2 writer" }
        #expect(router.statistics[0].accepted > 0, "the relay has seen nobody")
      }
    }

    @Test(.enabled(if: canForward, "needs root, Linux 5.9 and iproute2"))
    func aFailedTerminationAtStopIsReported() async throws {
      let isRefused = Mutex(false)
      let errors = Mutex(0)
      var limits = RouterLimits()
      limits.terminate = { (filter) throws(RouterError) in
        if isRefused.withLock({ $0 }) { throw SocketLookup.cannot("injected failure") }
        try KernelForwarding.kill(filter)
      }
      try await forwarded(readers: 1, limits: limits, onError: { _ in errors.withLock { $0 += 1 } }) { _, _ in
        isRefused.withLock { $0 = true }
      }
      #expect(errors.withLock { $0 } > 0)
    }

    @Test(
      "clients of a writer that was replaced are cut as soon as that can be done, without another event",
      .enabled(if: canForward, "needs root, Linux 5.9 and iproute2"))
    func cutLate() async throws {
      let isRefused = Mutex(false)
      let refusals = Mutex(0)
      var limits = RouterLimits()
      limits.terminate = { (filter) throws(RouterError) in
        if isRefused.withLock({ $0 }) {
          refusals.withLock { $0 += 1 }
          throw SocketLookup.cannot("as a test wants it")
        }
        try KernelForwarding.kill(filter)
      }
      try await forwarded(readers: 1, limits: limits, routesReaders: false, onError: { _ in }) { cluster, router in
        let old = try #require(LineClient(router.routes[0].address))
        #expect(old.line() == "orders-1 writer")
        // The cluster forgets it, and it would end.
        let server = cluster.writer.currentEngine
        isRefused.withLock { $0 = true }
        try await cluster.chaos.killWriter()
        try await waitUntil("the endpoint leads to the new writer") { line(router, 0) == "orders-2 writer" }
        // All events of the failover have passed by then.
        let count = refusals.withLock { $0 }
        try await waitUntil("it is tried again and again") { refusals.withLock { $0 } > count + 2 }
        #expect(old.send([65, 10]) && old.line() == "A", "its server goes on")
        isRefused.withLock { $0 = false }
        try await waitUntil("it is cut") { old.isCut }
        withExtendedLifetime(server) {}
      }
    }

    @Test("what the kernel tells of sockets that listen")
    func listening() {
      let table = """
          sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
           0: 0900007F:1538 00000000:0000 0A 00000000:00000000 00:00000000 00000000   101        0 18417 1 0000000000000000 100 0
           1: 0100007F:A455 0100007F:1538 01 00000000:00000000 00:00000000 00000000     0        0 18420 1 0000000000000000 20 4
           2: 00000000:0016 00000000:0000 0A
        """
      let address = IPv4Address(EngineAddress(host: "127.0.0.9", port: 5432))
      #expect(ListeningSocket.parse(table) == [address: ListeningSocket(inode: 18417)])
    }
    /// A router that nobody has told how to lead clients, and one client of it; how many the kernel has led.
    private static func forwardedByItself() async throws -> UInt64 {
      let cluster = try await Cluster.start(
        ClusterConfiguration("orders") {
          Engine(EchoEngine())
          Writer()
        })
      let router = try await EndpointRouter.start(cluster, [Route(cluster.writer)], onTrouble: { Issue.record($0) })
      #expect(LineClient(router.routes[0].address)?.line() == "orders-1 writer")
      let count = await router.forwarded(router.routes[0])
      await router.stop()
      await cluster.stop()
      return count
    }
    @Test(
      "without being asked the kernel does it where it can",
      .enabled(if: canForward, "needs root, Linux 5.9 and iproute2"))
    func byItself() async throws { #expect(try await Self.forwardedByItself() == 1) }
    @Test("without the rights the relay does it, and nobody has to ask for that")
    func withoutRights() async {
      // In a process of its own: it gives its rights up.
      await #expect(processExitsWith: .success) {
        if geteuid() == 0 { try #require(setuid(65_534) == 0) }
        try #require(try await KernelForwardingTests.forwardedByItself() == 0)
      }
    }
    @Test(
      "a new server gets no clients of one that has ended, while addresses are led anew",
      .enabled(if: canForward, "needs root, Linux 5.9 and iproute2"))
    func numbersOfEndedServers() async throws {
      let cluster = try await Cluster.start(
        ClusterConfiguration("orders") {
          Engine(EchoEngine())
          Writer()
          Readers(2)
        })
      // It only listens: who is led by nobody gets there.
      let router = try await EndpointRouter.start(
        cluster, ["orders-1", "orders-3", "orders-2"].map { Route(cluster.instance($0)) }, forwarding: .relay)
      let routes = router.routes
      let last = routes[2]
      let kernel = try KernelForwarding(usesRoundRobin: true) { (socket) throws(RouterError) in
        // Whenever a server is about to be made known, somebody asks for orders-2.
        _ = LineClient(last.address)
        return try socket.open()
      }
      try kernel.follow { [last] }
      let place = try #require(last.endpoint.target()?.address.flatMap { IPv4Address($0) })
      let server = try #require(try ListeningSocket.all()[place]?.open())
      shutdown(server, Int32(SHUT_RDWR))
      close(server)
      try kernel.follow { routes }
      #expect(kernel.count(of: last.address) == 0, "somebody was led to another server")
      // Its address is another's later, and counts from 0.
      try kernel.follow { [routes[0]] }
      _ = LineClient(routes[0].address)?.line()
      #expect(kernel.count(of: routes[0].address) == 1)
      try kernel.follow { [] }
      try kernel.follow { [routes[0]] }
      #expect(kernel.count(of: routes[0].address) == 0)
      try kernel.end()
      await router.stop()
      await cluster.stop()
    }
    @Test("who may not is told what to do", .enabled(if: !canForward, "this process may forward"))
    func refused() async throws {
      let cluster = try await Cluster.inMemory("orders")
      await #expect(throws: RouterError.self) { try await EndpointRouter.start(cluster, [], forwarding: .kernel) }
      await cluster.stop()
    }
  }
#endif
