public import Borealis
public import BorealisTCP
import BorealisLeadership
import BorealisSystem

/// Watches the hosts of a cluster, and appoints another one when the writer's is lost: what `borealis control` does.
///
/// Run one on each machine. They need not agree or elect one of them: the store lets one appointment through for each
/// term. Without any, or without the store, everything that runs goes on, and only failovers between hosts wait.
public final class FailoverController: Sendable {
  private struct State: Sendable {
    var arbiter = FailoverPolicy(now: SystemClock.now)
    var proposal: FailoverPolicy.Proposal?
    /// The last appointment that this control has made.
    var made: FailoverPolicy.Proposal?
  }
  /// Time between two decisions, two reports, and two reads of the store, in milliseconds.
  private static let (deciding, reporting, reading): (UInt64, UInt64, UInt64) = (25, 500, 1000)

  private let link: NodeLink
  private let watch: HostWatch
  private let keys: ClusterKeys
  private let onEvent: @Sendable (LogLevel, String) -> Void
  private let state = Guarded(State())
  private let proposed = ThreadSignal()

  /// Begins to watch; it waits for nobody.
  ///
  /// - Parameters:
  ///   - cluster: the cluster's name.
  ///   - nodes: the machines of its storage nodes, which know the hosts.
  ///   - store: the one that all hosts and controls of the cluster use.
  ///   - security: who this process is to the others.
  ///   - onEvent: takes what happens, for people; called on any thread, and must not block.
  /// - Throws: `.invalidArgument`, `.network` for a bundle that cannot be read.
  public init(
    _ cluster: String, nodes: [String], store: any ClusterStore, security: TCPOptions.Security = .loopback,
    onEvent: @escaping @Sendable (LogLevel, String) -> Void = { _, _ in }
  ) throws(MachinesError) {
    if let problem = IdentifierRules.problem(of: cluster) {
      throw MachinesError(.invalidArgument, "'\(cluster)' is no name of a cluster: \(problem)")
    }
    link = try NodeLink(cluster: cluster, nodes, security)
    (watch, keys, self.onEvent) = (HostWatch(link), ClusterKeys(store, cluster: cluster), onEvent)
    _ = WorkerThread("control") { [self] in decide() }
    _ = WorkerThread("control store") { [self] in useStore() }
  }
  /// Ends it; an appointment that is on its way to the store may still arrive.
  public func stop() {
    link.desk.close()
    proposed.raise()
  }

  private func decide() {
    var (nextReport, told) = (Instant.zero, [String]())
    while !link.desk.isClosed {
      let now = SystemClock.now
      let (isProposing, hosts) = state.withLock { state in
        watch.feed(&state.arbiter.roll, now: now)
        state.proposal = state.arbiter.decide(now: now)
        return (state.proposal != nil, state.arbiter.roll.heard(now: now).filter(\.isCandidate).map(\.name))
      }
      if isProposing { proposed.raise() }
      if now >= nextReport {
        nextReport = now.advanced(byMilliseconds: Self.reporting)
        report()
        let refusals = link.addresses.compactMap(link.desk.transport.trouble).filter { $0.code == .refused }
        let lines =
          ["it hears \(hosts.isEmpty ? "no host" : hosts.joined(separator: ", "))"] + refusals.map(\.description)
        for (i, line) in lines.enumerated() where !told.contains(line) { onEvent(i == 0 ? .info : .warning, line) }
        told = lines
      }
      ThreadSignal().wait(milliseconds: Self.deciding)
    }
  }
  private func report() {
    let (appointment, made) = state.withLock { ($0.arbiter.roll.appointment, $0.made) }
    let reason = made?.appointment == appointment ? made?.reason.rawValue : nil
    link.desk.tell(.controlReport, ControlReport(appointment: appointment, reason: reason))
  }

  /// The store has a thread of its own, since it may not answer for seconds.
  private func useStore() {
    var isAway = false
    while !link.desk.isClosed {
      do throws(MetadataStoreError) {
        let stored = try keys.appointment()
        if isAway { onEvent(.info, "the store answers again") }
        isAway = false
        // A proposal counts only where it was made in the knowledge of what the store has.
        let proposal = state.withLock { state in
          state.arbiter.read(stored.value, now: SystemClock.now)
          return state.proposal.take()
        }
        if let proposal, proposal.expected == stored.value { try appoint(proposal, after: stored.text) }
      } catch {
        state.withLock { $0.arbiter.loseStore() }
        if !isAway { onEvent(.warning, "\(error.detail): the cluster goes on; failovers wait") }
        isAway = true
      }
      proposed.wait(milliseconds: isAway ? 100 : Self.reading)
    }
  }
  private func appoint(_ proposal: FailoverPolicy.Proposal, after text: String?) throws(MetadataStoreError) {
    guard try keys.appoint(proposal.appointment, after: text) else { return proposed.raise() }
    state.withLock { state in
      state.arbiter.read(proposal.appointment, now: SystemClock.now)
      state.proposal = nil
      if proposal.reason != .forgotten { state.made = proposal }
    }
    report()
    let (host, term) = (proposal.appointment.host, proposal.appointment.term)
    onEvent(
      proposal.reason == .first ? .info : .warning, "\(host) is appointed for term \(term): \(proposal.reason.rawValue)"
    )
  }
}

/// The former name of `FailoverController`.
@available(*, deprecated, renamed: "FailoverController")
public typealias ClusterControl = FailoverController
