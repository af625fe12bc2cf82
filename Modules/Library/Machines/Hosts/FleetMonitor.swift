import Borealis
import BorealisSystem
import BorealisTCP

/// Probes the components that send no reports: each member of etcd, and the port of the writer's database server.
///
/// Its results appear in the status and as events. No decision about roles depends on them.
final class FleetMonitor: Sendable {
  /// Posts an event.
  typealias Announce = @Sendable (EventType, String) -> Void

  private struct EtcdProbe: Sendable {
    let members: [StoreMemberHealth]
    let finishedAt: Instant
    /// Whether a member timed out, in which case the next probe is likely to be slow as well.
    let hasTimedOut: Bool
  }
  private struct PortProbe: Sendable {
    let address: TCPAddress
    let problem: String?
    /// The number of consecutive failures.
    let failures: Int
    let finishedAt: Instant
  }
  private struct State: Sendable {
    var etcd: EtcdProbe?
    var isProbingEtcd = false
    var port: PortProbe?
    /// The problems that have been announced, and have not ended since.
    var announcedMembers: Set<String> = []
    var announcedAlarms: Set<String> = []
    var hasAnnouncedPort = false
  }
  /// The intervals between probes, and the age at which a result is no longer reported, in milliseconds.
  private static let (etcdInterval, portInterval, validity): (UInt64, UInt64, UInt64) = (10_000, 5000, 15_000)

  private let store: (any ReplicatedClusterStore)?
  private let announce: Announce
  private let state = Guarded(State())

  init(_ store: (any ClusterStore)?, announce: @escaping Announce) {
    (self.store, self.announce) = (store as? any ReplicatedClusterStore, announce)
  }

  /// Runs the probes that are due; the caller repeats this once a second.
  func tick(writer: TCPAddress?) async {
    probeEtcd(ifOlderThan: Self.etcdInterval)
    await probePort(writer)
  }
  private static func age(_ time: Instant) -> UInt64 { SystemClock.now.nanoseconds(since: time) / 1_000_000 }

  // MARK: etcd

  /// Returns the health of the members of etcd, or nil if there is no recent result.
  ///
  /// If the last result is a second old, the call starts a probe and waits up to 2.5 seconds for it.
  ///
  /// While a member times out, the call returns the last result instead of waiting for that member each time, and
  /// probes less often, because the member may be overloaded.
  func etcdMembers() async -> [StoreMemberHealth]? {
    let age: UInt64 = state.withLock { $0.etcd?.hasTimedOut } == true ? 5000 : 1000
    probeEtcd(ifOlderThan: age)
    let start = SystemClock.now
    while true {
      let (last, isProbing) = state.withLock { ($0.etcd, $0.isProbingEtcd) }
      let recent = last.flatMap { Self.age($0.finishedAt) < Self.validity ? $0 : nil }
      guard isProbing, recent?.hasTimedOut != true, (recent?.finishedAt ?? .zero) < start, Self.age(start) < 2500,
        (try? await Task.sleep(for: .milliseconds(5))) != nil
      else { return recent?.members }
    }
  }
  private func probeEtcd(ifOlderThan milliseconds: UInt64) {
    guard let store else { return }
    let isDue = state.withLock { state in
      guard !state.isProbingEtcd, state.etcd.map({ Self.age($0.finishedAt) >= milliseconds }) ?? true else {
        return false
      }
      state.isProbingEtcd = true
      return true
    }
    guard isDue else { return }
    _ = WorkerThread("etcd probe") { [self] in
      let start = SystemClock.now
      let members = store.probeMembers()
      let hasTimedOut = Self.age(start) > 1500 && members.contains { $0.isHealthy == false }
      announceChanges(members)
      let probe = EtcdProbe(members: members, finishedAt: SystemClock.now, hasTimedOut: hasTimedOut)
      state.withLock { ($0.etcd, $0.isProbingEtcd) = (probe, false) }
    }
  }
  /// Posts events for changes in the health and the alarms of etcd members.
  ///
  /// A member counts as failed after two consecutive failed probes, because a healthy member can fail one probe during
  /// a leader election.
  private func announceChanges(_ members: [StoreMemberHealth]) {
    var (before, failed, alarms) = state.withLock { ($0.etcd?.members ?? [], $0.announcedMembers, $0.announcedAlarms) }
    before.removeAll { $0.isHealthy != false }
    for member in members {
      let address = member.address
      if member.isHealthy == true, failed.remove(address) != nil {
        announce(.etcdMemberRecovered, "etcd member \(address) is healthy again")
      } else if member.isHealthy == false, before.contains(where: { $0.address == address }),
        failed.insert(address).inserted
      {
        announce(.etcdMemberFailed, "etcd member \(address) is not healthy: \(member.problem ?? "")")
      }
    }
    // The alarms are known only if a member has responded, which is shown by its reporting a version.
    if members.contains(where: { $0.version != nil }) {
      let active = Set(members.flatMap(\.alarms))
      for alarm in active.subtracting(alarms).sorted() {
        announce(.etcdAlarm, "etcd has the alarm \(alarm) and rejects writes, so failover is unavailable")
      }
      for alarm in alarms.subtracting(active).sorted() {
        announce(.etcdAlarmCleared, "etcd no longer has the alarm \(alarm)")
      }
      alarms = active
    }
    state.withLock { [failed, alarms] in ($0.announcedMembers, $0.announcedAlarms) = (failed, alarms) }
  }

  // MARK: The writer's port

  /// Whether the writer's port accepted a connection recently, and if it did not, the reason.
  ///
  /// A single failure is reported as unknown, because it also occurs when the writer has just stopped.
  var writerPort: (isReachable: Bool?, problem: String?) {
    guard let probe = state.withLock({ $0.port }), Self.age(probe.finishedAt) < Self.validity, probe.failures != 1
    else { return (nil, nil) }
    return (probe.problem == nil, probe.problem)
  }
  private func probePort(_ address: TCPAddress?) async {
    guard let address else { return state.withLock { $0.port = nil } }
    let last = state.withLock { state in
      if state.port?.address != address { state.port = nil }
      return state.port
    }
    if let last, last.failures != 1, Self.age(last.finishedAt) < Self.portInterval { return }
    let problem = await onThread { address.connectionProblem() }
    let failures = problem == nil ? 0 : (last?.failures ?? 0) + 1
    let hasChanged = state.withLock { state in
      state.port = PortProbe(address: address, problem: problem, failures: failures, finishedAt: SystemClock.now)
      guard failures != 1, state.hasAnnouncedPort != (failures > 0) else { return false }
      state.hasAnnouncedPort.toggle()
      return true
    }
    guard hasChanged else { return }
    if let problem {
      announce(.writerPortUnreachable, "this host cannot connect to the writer's port, \(problem); check the firewall")
    } else {
      announce(.writerPortReachable, "this host can connect to the writer's port again, at \(address)")
    }
  }
}
