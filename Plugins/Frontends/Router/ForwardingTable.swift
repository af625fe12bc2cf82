#if Router
  import BorealisCluster
  import BorealisComputeEngine
  import CBorealisSocketLookup
  import Foundation
  import Synchronization

  /// Tracks the servers to which the kernel forwards each endpoint address, and those that may still have clients.
  ///
  /// The kernel's BPF program (`SocketLookup`) identifies each server's listening socket by a *number*. The socket also
  /// has a firewall *mark* (`SO_MARK`), which its connections inherit, so that they can be found and terminated.
  struct ForwardingTable: ~Copyable {
    /// The firewall marks that identify the connections of each server.
    ///
    /// They do not conflict with the routing rules of Kubernetes, Cilium, Calico and Tailscale, which use higher bits.
    static let marks = UInt32(0x80)...0xff
    /// The counter from which new marks are derived.
    ///
    /// Several routers can forward to the same server, and all of them use the mark that the first one gave to its
    /// socket. All routers of the process therefore share the counter, so that they do not choose the same mark for
    /// different servers.
    private static let nextMark = Atomic<UInt32>(0)

    /// A server's listening socket.
    private struct Server {
      var socket: ListeningSocket
      var number: UInt32
      var mark: UInt32
    }
    private struct Entry {
      let address: IPv4Address
      /// The index of the BPF program's counter of the connections that were forwarded from this address.
      let counter: UInt32
      var endpoint: ClusterEndpoint
      /// The instances to which this address has been forwarded, and which may still have connections.
      var targets: [(target: EndpointTarget, mark: UInt32)] = []
    }
    private let lookup: SocketLookup
    private let usesRoundRobin: Bool
    private let duplicate: DuplicateSocket
    private var entries: [Entry] = []
    /// The connections that must be terminated, because their instance has failed or changed its role.
    private(set) var stale: [KernelForwarding.Connections] = []
    private var servers: [IPv4Address: Server] = [:]
    /// The most recently assigned server number.
    private var lastNumber: UInt32 = 0

    init(usesRoundRobin: Bool, duplicate: @escaping DuplicateSocket) throws(RouterError) {
      lookup = try SocketLookup()
      self.usesRoundRobin = usesRoundRobin
      self.duplicate = duplicate
    }

    /// All connections that may have been forwarded.
    var all: [KernelForwarding.Connections] {
      stale
        + entries.flatMap { entry in
          entry.targets.map { KernelForwarding.Connections(address: entry.address, mark: $0.mark) }
        }
    }
    /// Records that the stale connections were terminated, which allows their marks to be reused.
    mutating func clearStale() { stale = [] }
    func count(of address: EngineAddress) -> UInt64 {
      let address = IPv4Address(address)
      return entries.first { $0.address == address }.map { lookup.count($0.counter) } ?? 0
    }

    /// Forwards each route to its current instances if possible, and otherwise leaves its clients to the relay.
    ///
    /// - Returns: The reason why some clients cannot be forwarded, or nil.
    mutating func follow(_ routes: [Route]) -> RouterError? {
      for i in entries.indices {
        let entry = entries[i]
        // Each instance is checked only once, because its role can change concurrently and it must end up in either
        // `targets` or `stale`, but not both. The next update checks again.
        let isCurrent = entry.targets.map { entry.endpoint.isCurrent($0.target) }
        entries[i].targets = zip(entry.targets, isCurrent).filter { $1 }.map(\.0)
        stale += zip(entry.targets, isCurrent).filter { !$1 }
          .map { KernelForwarding.Connections(address: entry.address, mark: $0.0.mark) }
      }
      var lastError: RouterError?
      var listening: [IPv4Address: ListeningSocket] = [:]
      do throws(RouterError) { listening = try ListeningSocket.all() } catch { lastError = error }
      servers = servers.filter { listening[$0.key] == $0.value.socket }
      var open: Set<IPv4Address> = []
      for route in routes {
        guard let address = IPv4Address(route.address) else { continue }
        open.insert(address)
        do throws(RouterError) { try forward(address, to: route.endpoint, listening) } catch {
          lastError = error
          // The address's previous entry in the kernel must be deleted, because it may point to a former writer.
          // Deleting from a BPF hash map allocates nothing, and a missing entry counts as success, so no error is
          // expected here.
          try? lookup.forward(address, counter: 0, to: [])
        }
      }
      for entry in entries where !open.contains(entry.address) {
        do throws(RouterError) { try lookup.forward(entry.address, counter: entry.counter, to: []) } catch {
          lastError = error
        }
        // Reset the connection counter, because the address may be opened again for another endpoint.
        lookup.reset(entry.counter)
      }
      entries.removeAll { !open.contains($0.address) && $0.targets.isEmpty }
      return lastError
    }

    private mutating func forward(
      _ address: IPv4Address, to endpoint: ClusterEndpoint, _ listening: [IPv4Address: ListeningSocket]
    ) throws(RouterError) {
      let targets = endpoint.targets
      var chosen: [Server] = []
      for target in targets {
        // If any server's socket is unavailable, the relay handles all clients, so that they remain balanced.
        guard let serverAddress = target.address.flatMap({ IPv4Address($0) }), let socket = listening[serverAddress],
          let server = try server(at: serverAddress, socket)
        else { break }
        chosen.append(server)
      }
      // The kernel can choose among several servers only in turn, so any other balancing also needs the relay.
      if chosen.count != targets.count || chosen.count > SocketLookup.serversMax || chosen.count > 1 && !usesRoundRobin
      {
        chosen = []
      }
      let i = try index(of: address, endpoint)
      entries[i].endpoint = endpoint
      for (target, server) in zip(targets, chosen) where !entries[i].targets.contains(where: { $0.mark == server.mark })
      {
        entries[i].targets.append((target, server.mark))
      }
      try lookup.forward(address, counter: entries[i].counter, to: chosen.map(\.number))
    }
    private mutating func index(of address: IPv4Address, _ endpoint: ClusterEndpoint) throws(RouterError) -> Int {
      if let i = entries.firstIndex(where: { $0.address == address }) { return i }
      let taken = Set(entries.map(\.counter))
      guard let counter = SocketLookup.numbers.first(where: { !taken.contains($0) }) else {
        throw SocketLookup.cannot("the limit of \(SocketLookup.numbers.count) addresses is exceeded")
      }
      lookup.reset(counter)
      entries.append(Entry(address: address, counter: counter, endpoint: endpoint))
      return entries.count - 1
    }
    /// Returns a mark that this table does not use, or a used one if none is free.
    private func newMark() -> UInt32 {
      let taken = Set(servers.values.map(\.mark) + all.map(\.mark))
      var mark = Self.marks.lowerBound
      for _ in Self.marks {
        let next = Self.nextMark.wrappingAdd(1, ordering: .relaxed).oldValue
        mark = Self.marks.lowerBound + next % UInt32(Self.marks.count)
        if !taken.contains(mark) { break }
      }
      return mark
    }
    /// Returns the server at an address, registering it with the kernel if necessary, or nil if it has just exited.
    private mutating func server(at address: IPv4Address, _ socket: ListeningSocket) throws(RouterError) -> Server? {
      if let known = servers[address] { return known }
      // Numbers are assigned cyclically to delay their reuse. An address that has not been updated yet may still refer
      // to a number that was just freed, and must not reach another server through it.
      let (all, taken) = (SocketLookup.numbers, Set(servers.values.map(\.number)))
      guard let number = [lastNumber + 1..<all.upperBound, all].joined().first(where: { !taken.contains($0) }) else {
        throw SocketLookup.cannot("the limit of \(SocketLookup.numbers.count) servers is exceeded")
      }
      guard let descriptor = try duplicate(socket) else { return nil }
      defer { close(descriptor) }
      var mark = newMark()
      guard borealis_mark(descriptor, &mark) == 0 else { throw SocketLookup.cannotMark() }
      try lookup.add(number, descriptor)
      lastNumber = number
      let server = Server(socket: socket, number: number, mark: mark)
      servers[address] = server
      return server
    }
  }
#endif
