#if Router
  import BorealisComputeEngine
  import CBorealisSocketLookup
  import Foundation

  /// Linux's choice of the listening socket for new connections: which servers the clients of an address go to.
  ///
  /// It ends with the process, also with one that is killed.
  struct SocketLookup: ~Copyable {
    /// Addresses and servers are numbered, below this.
    static let numbers = 0..<UInt32(BOREALIS_LOOKUP_ENTRIES)
    /// The most servers that the clients of one address take turns at.
    static let serversMax = Int(BOREALIS_LOOKUP_SERVERS)
    private var lookup = borealis_lookup()

    /// A choice that changes nothing yet.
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

    /// Has the clients of an address go to these servers in turn; to whoever listens there where there are none.
    func lead(_ address: IPv4Address, counter: UInt32, to servers: [UInt32]) throws(RouterError) {
      var lookup = lookup
      let count = UInt32(servers.count)
      let result = servers.withUnsafeBufferPointer {
        borealis_lookup_lead(&lookup, address.host, address.port, counter, $0.baseAddress, count)
      }
      guard result == 0 else { throw Self.cannot("could not register an address (\(Self.reason))") }
    }
    /// Has `number` stand for a listening socket until that is closed; then clients go to whoever listens at their
    /// address.
    func add(_ number: UInt32, _ socket: Int32) throws(RouterError) {
      var lookup = lookup
      guard borealis_lookup_add(&lookup, number, socket) == 0 else {
        throw Self.cannot("could not register a server's socket (\(Self.reason))")
      }
    }
    /// Clients led on so far, by the number of their address's counter.
    func count(_ counter: UInt32) -> UInt64 {
      var (lookup, count) = (lookup, UInt64(0))
      return borealis_lookup_count(&lookup, counter, &count) == 0 ? count : 0
    }
    /// Begins a counter again.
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

  /// An address as the kernel has it: the host in network order, 0 for any.
  struct IPv4Address: Hashable {
    var host: UInt32
    var port: UInt16

    /// nil where the host is no IPv4 address in figures.
    init?(_ address: EngineAddress) {
      // Not `in_addr`: which module its members belong to differs between debug and release builds.
      var host: UInt32 = 0
      guard inet_pton(AF_INET, address.host, &host) == 1 else { return nil }
      (self.host, port) = (host, address.port)
    }
    init(host: UInt32, port: UInt16) { (self.host, self.port) = (host, port) }
  }
#endif
