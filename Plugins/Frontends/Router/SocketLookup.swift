#if Router
  import BorealisComputeEngine
  import CBorealisSocketLookup
  import Foundation

  /// A BPF socket lookup program, which selects the listening socket for each new connection to an address.
  ///
  /// The kernel detaches the program when the process exits, even if it is killed.
  struct SocketLookup: ~Copyable {
    /// The valid indexes of the program's two tables, which hold a counter per address and a socket per server.
    static let numbers = 0..<UInt32(BOREALIS_LOOKUP_ENTRIES)
    /// The maximum number of servers among which one address is balanced.
    static let serversMax = Int(BOREALIS_LOOKUP_SERVERS)
    private var lookup = borealis_lookup()

    /// Loads the program with no addresses registered.
    init() throws(RouterError) {
      guard borealis_lookup_open(&lookup) == 0 else {
        throw Self.cannot(
          "could not load the BPF socket lookup program (\(Self.reason)), which requires Linux 5.12 or later "
            + "and root privileges")
      }
    }
    deinit {
      var lookup = lookup
      borealis_lookup_close(&lookup)
    }

    /// Forwards an address's new connections to `servers` in round-robin order.
    ///
    /// Each server is the `number` under which `add` has registered its socket. If `servers` is empty, the connections
    /// go to the socket that listens on the address itself.
    func forward(_ address: IPv4Address, counter: UInt32, to servers: [UInt32]) throws(RouterError) {
      var lookup = lookup
      let count = UInt32(servers.count)
      let result = servers.withUnsafeBufferPointer {
        borealis_lookup_forward(&lookup, address.host, address.port, counter, $0.baseAddress, count)
      }
      guard result == 0 else { throw Self.cannot("could not register an address (\(Self.reason))") }
    }
    /// Registers a listening socket under `number`.
    ///
    /// After the socket is closed, the connections that it would have received are not forwarded. They go to the socket
    /// that listens on their destination address.
    func add(_ number: UInt32, _ socket: Int32) throws(RouterError) {
      var lookup = lookup
      guard borealis_lookup_add(&lookup, number, socket) == 0 else {
        throw Self.cannot("could not register a server's socket (\(Self.reason))")
      }
    }
    /// Returns the number of forwarded connections that an address's counter has recorded.
    func count(_ counter: UInt32) -> UInt64 {
      var (lookup, count) = (lookup, UInt64(0))
      return borealis_lookup_count(&lookup, counter, &count) == 0 ? count : 0
    }
    func reset(_ counter: UInt32) {
      var lookup = lookup
      _ = borealis_lookup_reset(&lookup, counter)
    }

    static func cannotMark() -> RouterError {
      cannot("could not mark connections (\(reason)), which requires root privileges")
    }
    static var reason: String { String(cString: strerror(errno)) }
    static func cannot(_ detail: String) -> RouterError { RouterError(.cannotForward, "socket lookup", detail) }
  }

  /// An IPv4 address and port; `host` is in network byte order, and is 0 for the wildcard address.
  struct IPv4Address: Hashable {
    var host: UInt32
    var port: UInt16

    /// Returns nil unless the host is a numeric IPv4 address.
    init?(_ address: EngineAddress) {
      // `in_addr` is avoided, because Swift attributes its fields to different modules in debug and release builds, so
      // that no one import suits both.
      var host: UInt32 = 0
      guard inet_pton(AF_INET, address.host, &host) == 1 else { return nil }
      (self.host, port) = (host, address.port)
    }
    init(host: UInt32, port: UInt16) { (self.host, self.port) = (host, port) }
  }
#endif
