import BorealisCore
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisWire

/// Sends one scan's requests for filtered pages, which are spread over all copies and bypass the cache.
///
/// Storage nodes apply a `PageFilter` to the pages, so that they return only the data that the scan needs. Each request
/// covers a *run* of consecutive pages. The requests are best-effort. If no node returns a run, the caller falls back
/// to ordinary reads, which also report any error. Only one thread may use this object, and that thread must keep the
/// read point open.
package final class FilteredReads {
  /// A run that has been requested.
  package final class Request {
    /// The number of pages that it covers, which is less than was asked for if the extent ends earlier.
    package var count: Int { route.count }
    fileprivate let first: PageID
    fileprivate let wanted: UInt64
    fileprivate var route: PageRoute
    fileprivate var attempt: (number: UInt64, node: NodeID, at: Instant)?
    fileprivate var tried: [NodeID] = []

    fileprivate init(_ first: PageID, wanted: UInt64, _ route: PageRoute) {
      (self.first, self.wanted, self.route) = (first, wanted, route)
    }
  }
  private final class Replies: MessageReceiver {
    struct State: Sendable {
      /// The node to which each unanswered request was sent, by request number.
      ///
      /// When a reply arrives, its entry is removed and its pages are stored in `runs`. A rejection is stored there as
      /// an empty run.
      var awaited: [UInt64: NodeID] = [:]
      var runs: [UInt64: PageRun] = [:]
      var respondedAt: [NodeID: Instant] = [:]
    }
    let state = Guarded(State())
    let signal = ThreadSignal()

    func receive(_ bytes: [UInt8]) {
      let (number, run): (UInt64, PageRun)
      switch try? Message.decode(bytes).message {
      case .pageRun(let request, let pages)?: (number, run) = (request, pages)
      case .reject(let request, _, _)?: (number, run) = (request, PageRun([]))
      default: return
      }
      state.withLock { state in
        guard let node = state.awaited.removeValue(forKey: number) else { return }
        (state.runs[number], state.respondedAt[node]) = (run, SystemClock.now)
      }
      signal.raise()
    }
  }
  /// The time without a response after which a node gets no more requests from this scan.
  private static let silenceMilliseconds: UInt64 = 1000

  private let access: VolumeAccess
  private let peer: PeerID
  private let readPoint: LSN
  private let filter: FilteredRead
  private let route: (_ first: PageID, _ count: Int) -> PageRoute?
  private let replies = Replies()
  private var silent: Set<NodeID> = []
  private var lastNumber: UInt64 = 0

  init?(
    _ access: VolumeAccess, at readPoint: LSN, _ filter: some PageFilter, route: @escaping (PageID, Int) -> PageRoute?
  ) {
    let level = access.transport.activeFormatLevel ?? FormatLevel.supported
    self.filter = FilteredRead(filter, wanted: 0)
    guard Format.messageKind.allows(FilteredRead.messageKind, at: level),
      self.filter.filter.count <= FilteredRead.filterBytesMax
    else { return nil }
    (self.access, peer, self.readPoint, self.route) = (access, access.peers.next(), readPoint, route)
    access.transport.register(peer, replies)
  }
  deinit { access.transport.unregister(peer) }

  /// Requests page `first + i` for each set bit i of `wanted`, or returns nil if the caller must use ordinary reads.
  package func request(from first: PageID, wanted: UInt64) -> Request? {
    guard let route = route(first, 64 - wanted.leadingZeroBitCount) else { return nil }
    let request = Request(first, wanted: wanted, route)
    request.route.header.sender = peer
    send(request)
    return request
  }
  /// Sends a request to the responsive node with the fewest unanswered requests, but never twice to the same node.
  private func send(_ request: Request) {
    lastNumber += 1
    let nodes = request.route.nodes.filter {
      !request.tried.contains($0) && !silent.contains($0) && access.transport.isListening(.node($0))
    }
    let shift = nodes.isEmpty ? 0 : Int(lastNumber) % nodes.count
    let chosen = replies.state.withLock { state in
      if let old = request.attempt { (state.awaited[old.number], state.runs[old.number]) = (nil, nil) }
      let loads = (nodes[shift...] + nodes[..<shift]).map { node in (node, state.awaited.values.count { $0 == node }) }
      state.awaited[lastNumber] = loads.min { $0.1 < $1.1 }?.0
      return state.awaited[lastNumber]
    }
    request.attempt = chosen.map { (lastNumber, $0, SystemClock.now) }
    guard let chosen else { return }
    request.tried.append(chosen)
    let read = Message.readPages(
      request: lastNumber, page: request.first, count: UInt32(request.count), readPoint: readPoint,
      requiredSCL: request.route.requiredSCL)
    var filtered = filter
    filtered.wanted = request.wanted
    access.transport.send([Outgoing(to: .node(chosen), bytes: filtered.encoded(read, request.route.header))])
  }

  /// Waits for a response, which may hold only a prefix of the run, and returns nil if all nodes have failed.
  package func wait(for request: Request) -> PageRun? {
    while let (number, node, sentAt) = request.attempt {
      let (run, respondedAt) = replies.state.withLock { ($0.runs.removeValue(forKey: number), $0.respondedAt[node]) }
      if let run {
        var isValid = (1...request.count).contains(run.count)
        run.forEach { _, lsn, image in isValid = isValid && lsn <= readPoint && image.count <= access.limits.pageSize }
        if isValid { return run }
      } else if !silent.contains(node), access.transport.isListening(.node(node)) {
        guard SystemClock.now >= max(sentAt, respondedAt ?? sentAt).advanced(byMilliseconds: Self.silenceMilliseconds)
        else {
          replies.signal.wait(milliseconds: 20)
          continue
        }
        silent.insert(node)
      }
      send(request)
    }
    return nil
  }
}

extension VolumeWriterHost {
  /// Creates the `FilteredReads` for a scan at an open read point, or nil if the nodes cannot filter its pages.
  ///
  /// The nodes cannot do so while the volume inherits pages from a backup. Unless `evenIfCached` is set, a run whose
  /// pages are mostly cached is left to ordinary reads.
  package func filteredReads(at readPoint: LSN, _ filter: some PageFilter, evenIfCached: Bool) -> FilteredReads? {
    guard inheritedSlot.active(at: readPoint) == nil else { return nil }
    return FilteredReads(access, at: readPoint, filter) { [self] first, count in
      driver.withWriter { $0.route(from: first, count: count, at: readPoint, evenIfCached: evenIfCached) }
    }
  }
}
