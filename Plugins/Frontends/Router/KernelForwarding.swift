#if Router
  import BorealisCluster
  import BorealisComputeEngine
  import BorealisSystem
  import CBorealisSocketLookup
  import Foundation
  import Synchronization

  /// Has the kernel hand clients to instances.
  ///
  /// It chooses the server's own socket for a new connection to an endpoint's address. From then on that is a
  /// connection like any other, and costs no more.
  ///
  /// The relay listens as without it, and takes whom the kernel has nobody for: all clients while there is no instance,
  /// or while it has just ended, and those of endpoints with several where they are not balanced in turn. When the
  /// cluster changes, the connections are cut whose instance is no longer what it was, as the relay does with its own.
  final class KernelForwarding: Sendable {
    /// nil when it is over.
    ///
    /// Held while it is changed: it is always that of the cluster's latest change.
    private let leads: Mutex<KernelLeads?>
    private let cut: CutSockets
    /// Whether there are connections that should have been cut, and could not be.
    let owesCuts = Atomic(false)

    /// Leads nobody yet; blocks for some milliseconds.
    ///
    /// - Throws: `.cannotForward` where this process may not, or the kernel cannot.
    init(
      balancesInTurn: Bool, take: @escaping TakeSocket, cut: @escaping CutSockets = KernelForwarding.kill
    ) throws(RouterError) {
      leads = Mutex(try KernelLeads(balancesInTurn: balancesInTurn, take: take))
      self.cut = cut
      try checkCutting()
    }

    /// Leads clients to the instances of now; blocks for some milliseconds.
    ///
    /// Connections that could not be cut are cut by the next call.
    func follow(_ routes: () -> [Route]) throws(RouterError) {
      try leads.withLock { leads throws(RouterError) in
        guard leads != nil else { return }
        let trouble = leads?.follow(routes())
        // After that: nobody is led there any more.
        let stale = leads?.stale ?? []
        owesCuts.store(!stale.isEmpty, ordering: .relaxed)
        try cut(stale)
        owesCuts.store(false, ordering: .relaxed)
        leads?.staleWereCut()
        if let trouble { throw trouble }
      }
    }
    /// Leads nobody any more, and cuts all; blocks.
    func end() {
      leads.withLock { leads in
        let all = leads?.all ?? []
        leads = nil
        // What fails here has nobody to be told.
        try? cut(all)
      }
    }
    /// Clients of an endpoint's address who were led to an instance so far.
    func count(of address: EngineAddress) -> UInt64 { leads.withLock { $0?.count(of: address) ?? 0 } }

    // MARK: Cutting

    /// Connections to an address that were handed to one server.
    struct Connections: Hashable {
      var address: IPv4Address
      /// The server's: its connections inherit it.
      var mark: UInt32
      /// As ss(8) wants it said.
      var filter: String {
        let host = withUnsafeBytes(of: address.host) { $0.map(String.init).joined(separator: ".") }
        let place = address.host == 0 ? "sport = :\(address.port)" : "src \(host):\(address.port)"
        return "( \(place) and fwmark = \(mark) )"
      }
    }
    /// Ends connections on the server's side: the client hears of it as of a server that has ended.
    private func cut(_ connections: [Connections]) throws(RouterError) {
      if !connections.isEmpty { try cut(connections.map(\.filter).joined(separator: " or ")) }
    }
    /// Ends the connections that a filter of ss(8) finds.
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
    /// Cuts a connection of its own: a kernel that cannot says nothing of it, and clients would stay with a writer that
    /// was replaced.
    private func checkCutting() throws(RouterError) {
      var ends: [Int32] = [-1, -1]
      var place = IPv4Address(host: 0, port: 0)
      let mark = KernelLeads.marks.lowerBound
      guard borealis_connect_marked(&ends, mark, &place.host, &place.port) == 0 else { throw SocketLookup.cannotMark() }
      defer { for end in ends { close(end) } }
      try cut([Connections(address: place, mark: mark)])
      guard borealis_is_connected(ends[1]) == 0 else {
        throw SocketLookup.cannot("this kernel cannot terminate connections (it lacks CONFIG_INET_DIAG_DESTROY)")
      }
    }
  }
#endif
