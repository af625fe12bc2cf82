#if Router
  import BorealisCluster
  import BorealisComputeEngine
  import BorealisSystem
  import CBorealisSocketLookup
  import Foundation
  import Synchronization

  /// Configures the kernel to pass new connections directly to instances.
  ///
  /// For a new connection to an endpoint's address, the kernel selects the server's own listening socket. The result is
  /// an ordinary connection with no forwarding overhead.
  ///
  /// The router's user-space relay keeps listening, and receives the clients that the kernel does not forward. The
  /// kernel does not forward a client if the endpoint has no instance, if the endpoint's instance has just exited, or
  /// if the endpoint has several instances and selects among them by a method other than round robin. A connection is
  /// *stale*, and is terminated, once its instance has failed or changed its role.
  final class KernelForwarding: Sendable {
    /// The forwarding table, or nil after `end()`.
    ///
    /// The lock is held for a whole update, so that an older cluster state never overwrites a newer one.
    private let table: Mutex<ForwardingTable?>
    private let terminate: TerminateConnections
    /// Whether stale connections remain, because their termination is in progress or has failed.
    let hasStale = Atomic(false)

    /// Sets up forwarding without any routes; blocks for a few milliseconds.
    ///
    /// - Throws: `.cannotForward` if the process lacks the privileges or the kernel lacks support.
    init(
      usesRoundRobin: Bool, duplicate: @escaping DuplicateSocket,
      terminate: @escaping TerminateConnections = KernelForwarding.kill
    ) throws(RouterError) {
      table = Mutex(try ForwardingTable(usesRoundRobin: usesRoundRobin, duplicate: duplicate))
      self.terminate = terminate
      try checkTermination()
    }

    /// Forwards new clients to the current instances and terminates stale connections; blocks for a few milliseconds.
    ///
    /// If the termination fails, the next call retries it.
    func follow(_ routes: () -> [Route]) throws(RouterError) {
      try table.withLock { table throws(RouterError) in
        guard table != nil else { return }
        let lastError = table?.follow(routes())
        // The table is updated first, so that no new connection reaches a failed or changed instance after its stale
        // connections have been terminated.
        let stale = table?.stale ?? []
        hasStale.store(!stale.isEmpty, ordering: .relaxed)
        try terminate(stale)
        hasStale.store(false, ordering: .relaxed)
        table?.clearStale()
        if let lastError { throw lastError }
      }
    }
    /// Stops forwarding and terminates all forwarded connections; blocks.
    func end() throws(RouterError) {
      try table.withLock { table throws(RouterError) in
        let all = table?.all ?? []
        table = nil
        try terminate(all)
      }
    }
    /// Returns the number of connections to an endpoint's address that the kernel has forwarded.
    func count(of address: EngineAddress) -> UInt64 { table.withLock { $0?.count(of: address) ?? 0 } }

    // MARK: Terminating connections

    /// Connections to an address that were handed to one server.
    struct Connections: Hashable {
      var address: IPv4Address
      /// The firewall mark of the server's listening socket, which its connections inherit.
      var mark: UInt32
      /// The ss(8) filter that matches these connections.
      var filter: String {
        let host = withUnsafeBytes(of: address.host) { $0.map(String.init).joined(separator: ".") }
        let place = address.host == 0 ? "sport = :\(address.port)" : "src \(host):\(address.port)"
        return "( \(place) and fwmark = \(mark) )"
      }
    }
    /// Terminates connections on the server's side, which appears to clients as if the server had exited.
    private func terminate(_ connections: [Connections]) throws(RouterError) {
      if !connections.isEmpty { try terminate(connections.map(\.filter).joined(separator: " or ")) }
    }
    /// Terminates the connections that match an ss(8) filter.
    static func kill(_ filter: String) throws(RouterError) {
      let places = ["/usr/bin/ss", "/bin/ss", "/usr/sbin/ss", "/sbin/ss"]
      guard let path = places.first(where: { FileManager.default.isExecutableFile(atPath: $0) }) else {
        throw SocketLookup.cannot("the program ss was not found (run `apt-get install iproute2`)")
      }
      let program = Program(path: path, arguments: ["-K", "-t", "-n", "-H", filter])
      do { _ = try ChildProcess.run(program, milliseconds: 60_000, failing: SystemError.self) } catch {
        throw SocketLookup.cannot("\(error)")
      }
    }
    /// Verifies with a test connection that the kernel can terminate connections.
    ///
    /// A kernel without that support ignores the request without an error, so clients would stay connected to a
    /// replaced writer.
    private func checkTermination() throws(RouterError) {
      var ends: [Int32] = [-1, -1]
      var place = IPv4Address(host: 0, port: 0)
      let mark = ForwardingTable.marks.lowerBound
      guard borealis_connect_marked(&ends, mark, &place.host, &place.port) == 0 else { throw SocketLookup.cannotMark() }
      defer { for end in ends { close(end) } }
      try terminate([Connections(address: place, mark: mark)])
      guard borealis_is_connected(ends[1]) == 0 else {
        throw SocketLookup.cannot("this kernel cannot terminate connections (it lacks CONFIG_INET_DIAG_DESTROY)")
      }
    }
  }
#endif
