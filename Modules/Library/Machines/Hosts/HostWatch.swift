import Borealis
import BorealisLeadership
import BorealisSystem
import BorealisTCP

/// Keeps the latest report of each host of a cluster.
///
/// It learns the hosts' addresses from the storage machines, and connects to them.
final class HostWatch: Sendable {
  struct Received: Sendable {
    let peer: PeerID
    let report: HostReport
    let at: Instant
    /// Whether the report has been passed to the failure detector.
    fileprivate var isDelivered = false
  }
  /// The longest time for which a host without reports is remembered, in milliseconds.
  ///
  /// The host that is assigned the writer is never forgotten.
  private static let retention: UInt64 = 600_000
  private static let hostsMax = 1024

  private let link: NodeLink
  private let reports = Guarded<[PeerID: Received]>([:])
  private let dialed = Guarded<Set<TCPAddress>>([])

  /// Starts collecting reports.
  ///
  /// `onReport` receives the sender, the report, and whether roles, routing or the writer's VDL have changed. It must
  /// not block.
  init(_ link: NodeLink, onReport: @escaping @Sendable (PeerID, HostReport, Bool) -> Void = { _, _, _ in }) {
    self.link = link
    link.rpc.listen(to: .hostReport) { [reports] (sender, report: HostReport) in
      let hasChanged = reports.withLock { reports in
        let old = reports[sender]?.report
        guard old.map({ $0.number < report.number }) ?? (reports.count < Self.hostsMax) else { return false }
        reports[sender] = Received(peer: sender, report: report, at: SystemClock.now)
        // A new VDL also counts as a change, because the local readers measure their replica lag against it.
        return old.map { report.changesRoles(since: $0) || (report.writer, report.replica) != ($0.writer, $0.replica) }
          ?? true
      }
      onReport(sender, report, hasChanged)
    }
  }

  /// The last report of each host, sorted by name.
  ///
  /// Of several processes with the same name, it uses the reachable one that started first, or else the one that
  /// reported last.
  var hosts: [Received] {
    let now = SystemClock.now
    func rank(_ one: Received) -> (Int, UInt64) {
      let isAlive =
        now.nanoseconds(since: one.at) < FailureDetector.silence && link.rpc.transport.isListening(one.peer)
      return isAlive ? (0, one.report.startedAt) : (1, .max - one.at.nanoseconds)
    }
    return Dictionary(grouping: reports.withLock { $0.values }, by: \.report.state.name).values
      .compactMap { $0.min { rank($0) < rank($1) } }.sorted { $0.report.state.name < $1.report.state.name }
  }

  /// The entries of `hosts`, except for hosts that have stopped because their machine was removed.
  var expectedHosts: [Received] {
    hosts.filter { !link.hasRemoved($0.report.address) || link.rpc.transport.isListening($0.peer) }
  }

  /// Forgets the disconnected hosts whose names satisfy `isGone`, except the host that is assigned the writer.
  ///
  /// It also stops connecting to the addresses that neither the storage machines nor the remaining reports list.
  func forget(_ detector: inout FailureDetector, where isGone: (String) -> Bool) {
    let gone = reports.withLock { $0.values }.filter { one in
      let name = one.report.state.name
      return isGone(name) && name != detector.appointment?.host && !link.rpc.transport.isListening(one.peer)
    }
    for one in gone {
      detector.forget(one.report.state.name)
      reports.withLock { $0[one.peer] = nil }
    }
    let known =
      link.hosts + reports.withLock { $0.values }.compactMap { $0.report.address.flatMap { try? TCPAddress($0) } }
    dialed.withLock { dialed in
      for address in dialed.subtracting(known) { link.rpc.transport.hangUp(address) }
      dialed.formIntersection(known)
    }
  }

  /// Connects to new hosts, and passes the reports received since the last call to a failure detector.
  func feed(_ detector: inout FailureDetector, except own: String? = nil, now: Instant) {
    let addresses = link.hosts
    dialed.withLock { $0.formUnion(addresses) }
    for address in addresses { link.rpc.transport.dial(address) }
    let hosts = hosts.filter { $0.report.state.name != own }
    for host in hosts {
      let (name, address) = (host.report.state.name, host.report.address.flatMap { try? TCPAddress($0) })
      if !host.isDelivered { detector.hear(host.report.state, now: host.at) }
      guard !link.rpc.transport.isListening(host.peer) else { continue }
      if address.flatMap(link.rpc.transport.connectionError)?.code == .nobodyListens { detector.noteEnd(of: name) }
      if now > host.at.advanced(byMilliseconds: Self.retention) { detector.forget(name) }
    }
    let assignedHost = detector.appointment?.host
    reports.withLock { reports in
      for host in hosts where reports[host.peer]?.at == host.at { reports[host.peer]?.isDelivered = true }
      reports = reports.filter { _, one in
        let isLast = hosts.contains { $0.peer == one.peer }
        // An unreachable host is remembered for ten minutes, so that the status reports it as missing. Applications,
        // hosts of removed machines and processes that another of the same name has replaced are not expected back, and
        // are forgotten after 10 s.
        let isExpected = one.report.state.isCandidate && !link.hasRemoved(one.report.address)
        let retention = isLast && isExpected ? Self.retention : 10_000
        return now < one.at.advanced(byMilliseconds: retention) || isLast && one.report.state.name == assignedHost
      }
    }
  }
}
