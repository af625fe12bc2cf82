public import Borealis
public import BorealisTCP
import BorealisLeadership
import BorealisSystem

/// Monitors the hosts of a cluster and performs automatic failover, as `borealis controller` does.
///
/// The controller assigns the writer to another host when the writer's process ends, when its host has been unreachable
/// for at least 1.2 seconds, or when its host has had no writer or no write quorum for 3 seconds.
///
/// Run one controller on each machine. The controllers need no leader, because the cluster store accepts only one
/// assignment for each term. Without a controller or without the store, the cluster keeps running, but cannot fail over
/// between hosts.
public final class FailoverController: Sendable {
  private struct State: Sendable {
    var failoverPolicy = FailoverPolicy(now: SystemClock.now)
    /// The change of the writer assignment that the policy wants, which `decide` sets and `useStore` stores.
    var proposal: FailoverPolicy.Proposal?
    /// The last proposal with which this controller has stored a new assignment, kept so that reports give its reason.
    ///
    /// A proposal that only restores an assignment that the store has lost (`.forgotten`) does not count.
    var made: FailoverPolicy.Proposal?
    var reachesStore = false
  }
  /// The intervals between decisions, between reports, and between reads of the cluster store, in milliseconds.
  private static let (decisionInterval, reportPeriod, storeReadPeriod): (UInt64, UInt64, UInt64) = (25, 500, 1000)

  private let link: NodeLink
  private let watch: HostWatch
  private let keys: ClusterKeys
  private let onEvent: @Sendable (LogLevel, String) -> Void
  private let state = Guarded(State())
  private let proposed = ThreadSignal()

  /// Starts monitoring in the background, without waiting for any connection.
  ///
  /// - Parameters:
  ///   - cluster: The cluster's name.
  ///   - nodes: The `host:port` address of every machine with storage nodes. The controller learns the hosts' addresses
  ///     from these machines.
  ///   - store: The store that all hosts and failover controllers of the cluster share.
  ///   - security: The TLS identity that this process presents to its peers.
  ///   - onEvent: Receives log messages. It is called on any thread and must not block.
  /// - Throws: `.invalidArgument` for an invalid name or address; `.network` if the bundle cannot be read.
  public init(
    _ cluster: String, nodes: [String], store: any ClusterStore, security: TCPOptions.Security = .loopback,
    onEvent: @escaping @Sendable (LogLevel, String) -> Void = { _, _ in }
  ) throws(MachinesError) {
    if let problem = IdentifierRules.problem(of: cluster) {
      throw MachinesError(.invalidArgument, "'\(cluster)' is not a valid cluster name: it \(problem)")
    }
    link = try NodeLink(cluster: cluster, nodes, security)
    link.relocate(store)
    (watch, keys, self.onEvent) = (HostWatch(link), ClusterKeys(store, cluster: cluster), onEvent)
    _ = WorkerThread("control") { [self] in decide() }
    _ = WorkerThread("control store") { [self] in useStore() }
  }
  /// Stops monitoring.
  ///
  /// A writer assignment that was already sent to the store may still take effect.
  public func stop() {
    link.rpc.close()
    proposed.raise()
  }

  private func decide() {
    var (nextReport, logged) = (Instant.zero, [String]())
    while !link.rpc.isClosed {
      let now = SystemClock.now
      let (isProposing, hosts) = state.withLock { state in
        watch.feed(&state.failoverPolicy.roll, now: now)
        state.proposal = state.failoverPolicy.decide(now: now)
        return (
          state.proposal != nil, state.failoverPolicy.roll.recentStates(now: now).filter(\.isCandidate).map(\.name)
        )
      }
      if isProposing { proposed.raise() }
      if now >= nextReport {
        nextReport = now.advanced(byMilliseconds: Self.reportPeriod)
        report()
        let refusals = link.addresses.compactMap(link.rpc.transport.connectionError).filter { $0.code == .refused }
        let lines =
          ["reachable hosts: \(hosts.isEmpty ? "none" : hosts.joined(separator: ", "))"] + refusals.map(\.description)
        for (i, line) in lines.enumerated() where !logged.contains(line) { onEvent(i == 0 ? .info : .warning, line) }
        logged = lines
      }
      ThreadSignal().wait(milliseconds: Self.decisionInterval)
    }
  }
  private func report() {
    let (assignment, made, reachesStore) = state.withLock {
      ($0.failoverPolicy.roll.appointment, $0.made, $0.reachesStore)
    }
    let reason = made?.appointment == assignment ? made?.reason.message : nil
    link.rpc.broadcast(
      .controlReport,
      ControlReport(
        appointment: assignment, reason: reason, machine: Self.machine, reachesStore: reachesStore,
        process: link.rpc.processReport))
  }
  private static let machine: String = {
    var name = [CChar](repeating: 0, count: 256)
    gethostname(&name, 255)
    return String(decoding: name.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
  }()

  /// Reads the writer assignment and stores proposals until the controller stops.
  ///
  /// This runs on its own thread, because a call to the store can block for seconds.
  private func useStore() {
    var isStoreDown = false
    while !link.rpc.isClosed {
      do throws(MetadataStoreError) {
        let stored = try keys.storedAssignment()
        if isStoreDown { onEvent(.info, "the cluster store is reachable again") }
        isStoreDown = false
        // The policy made the proposal before this read. The proposal is discarded if the stored assignment has changed
        // since.
        let proposal = state.withLock { state in
          state.failoverPolicy.read(stored.value, now: SystemClock.now)
          return state.proposal.take()
        }
        if let proposal, proposal.expected == stored.value { try storeAssignment(proposal, after: stored.text) }
      } catch {
        state.withLock { $0.failoverPolicy.loseStore() }
        if !isStoreDown { onEvent(.warning, "\(error.detail); the cluster keeps running, but failover is unavailable") }
        isStoreDown = true
      }
      state.withLock { [isStoreDown] in $0.reachesStore = !isStoreDown }
      proposed.wait(milliseconds: isStoreDown ? 100 : Self.storeReadPeriod)
    }
  }
  private func storeAssignment(_ proposal: FailoverPolicy.Proposal, after text: String?) throws(MetadataStoreError) {
    guard try keys.storeAssignment(proposal.appointment, after: text) else { return proposed.raise() }
    state.withLock { state in
      state.failoverPolicy.read(proposal.appointment, now: SystemClock.now)
      state.proposal = nil
      if proposal.reason != .forgotten { state.made = proposal }
    }
    report()
    let (host, term) = (proposal.appointment.host, proposal.appointment.term)
    onEvent(
      proposal.reason == .first ? .info : .warning,
      "assigned the writer to host \(host) for term \(term): \(proposal.reason.message)"
    )
  }
}
