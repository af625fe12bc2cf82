import BorealisClusterDirectory
import BorealisSystem

/// Tells a cluster that is starting or resuming, and may be slow, from one that has lost its writer.
///
/// The leader and each gateway have one. A cluster that already runs when it is first seen does not count as starting.
struct ClusterStarts: Sendable {
  private enum Phase: Sendable {
    case stopped
    case started(at: ContinuousClock.Instant, hasServed: Bool)
  }
  /// The time after which a start counts as failed.
  static let timeout: Duration = .seconds(120)

  private var phases: [String: Phase] = [:]

  /// Notes which clusters are meant to run, and forgets the clusters that are not listed.
  mutating func update(isRunning clusters: [String: Bool], now: ContinuousClock.Instant) {
    var new: [String: Phase] = [:]
    for (cluster, isRunning) in clusters {
      switch (isRunning, phases[cluster]) {
      case (false, _): new[cluster] = .stopped
      case (true, .stopped): new[cluster] = .started(at: now, hasServed: false)
      case (true, let phase): new[cluster] = phase
      }
    }
    phases = new
  }
  /// Notes that a cluster accepts clients.
  mutating func noteServing(_ cluster: String) {
    if case .started(let time, _) = phases[cluster] { phases[cluster] = .started(at: time, hasServed: true) }
  }

  /// Returns whether a cluster has started less than `timeout` ago, so that its readers may still be starting.
  func isRecent(_ cluster: String, now: ContinuousClock.Instant) -> Bool {
    if case .started(let time, _) = phases[cluster] { now - time < Self.timeout } else { false }
  }
  /// Returns whether a cluster has started less than `timeout` ago, and has not accepted clients since.
  func isStarting(_ cluster: String, now: ContinuousClock.Instant) -> Bool {
    if case .started(_, false) = phases[cluster] { isRecent(cluster, now: now) } else { false }
  }
}

// A gateway knows clusters by their networks.
extension ClusterStarts {
  mutating func update(routes: [MachineOrders.Route], now: ContinuousClock.Instant) {
    update(isRunning: Dictionary(routes.map { ($0.network, !$0.isPaused) }) { $0 && $1 }, now: now)
  }
  /// Notes the clusters that have a writer, and the members of global clusters that have any instance.
  mutating func noteServing(among machines: [MachineReport]) {
    for host in machines.lazy.flatMap(\.hosts) {
      guard let ports = host.ports, ports.writer != nil || ports.region != nil && ports.hasInstance else { continue }
      noteServing(host.network)
    }
  }
}
