import Borealis
import BorealisLeadership
import BorealisSystem

/// Decides to which other hosts a host with a newer minor version of the engine may leave the writer.
struct HostVersions {
  /// The time without a writer after which any version is better than none, in milliseconds.
  private static let timeout: UInt64 = 60_000

  private var lastWriterAt: Instant

  init(now: Instant) { lastWriterAt = now }

  /// Returns the hosts that could take the writer, or nil if this host must start it whatever they have.
  ///
  /// - Parameters:
  ///   - reports: The last reports of the other hosts that are reachable.
  ///   - hasWriter: Whether any host runs the writer, or replicates in its place.
  ///   - isSuccessor: Whether this host is taking over in a handover, whose predecessor has compared the hosts.
  mutating func others(_ reports: [HostReport], hasWriter: Bool, isSuccessor: Bool, now: Instant) -> [WriterSite]? {
    if hasWriter { lastWriterAt = now }
    guard !isSuccessor, now < lastWriterAt.advanced(byMilliseconds: Self.timeout) else { return nil }
    return reports.filter { $0.state.isCandidate && $0.state.reachesQuorum && $0.writerObstacle == nil }.map {
      WriterSite(zone: $0.instances.first.map { "\($0.zone)" }, versions: $0.engineVersions)
    }
  }
}

extension Cluster {
  nonisolated var versionedEngine: (any MinorVersionedEngine)? {
    configuration.engine?.unwrapped(as: (any MinorVersionedEngine).self)
  }
}

extension RoleDriver {
  /// Puts this machine's versions into the next reports, and tells the engine those of the other hosts.
  func shareVersions(among others: [HostWatch.Received], _ inputs: RoleController.Inputs, _ now: Instant) {
    guard let engine = cluster.versionedEngine else { return }
    let installed: [String] = engine.installedVersions
    region?.state.withLock { $0.report.engineVersions = installed }
    guard let host else { return }
    host.state.withLock { $0.report.engineVersions = installed }
    let reports: [HostReport] = others.filter {
      now.nanoseconds(since: $0.at) < FailureDetector.silence && host.link.rpc.transport.isListening($0.peer)
    }.map(\.report)
    let hasWriter: Bool = controller.duty == .writes || reports.contains { $0.state.duty == .writes }
    let isSuccessor: Bool =
      inputs.assignment?.host == host.name && inputs.assignment?.predecessor != nil && controller.state != .writing
    engine.setOtherHosts(
      versions.others(reports, hasWriter: hasWriter, isSuccessor: isSuccessor, now: now),
      ownZone: cluster.offered.first.map { "\($0.member.zone.value)" })
  }
}

extension RegionHost {
  /// Throws if no host of a Region has a version of the engine that may write to the database.
  func checkEngineVersions(in region: String) throws(ManagementError) {
    guard let engine = cluster.versionedEngine else { return }
    let hosts: [[String]?] =
      watch.present.filter { $0.report.name == region }.map(\.report.engineVersions)
      + (region == name ? [engine.installedVersions] : [])
    let obstacles: [String] = hosts.compactMap { versions in
      versions.flatMap { engine.writerObstacle(of: cluster.configuration.identifier, withVersions: $0) }
    }
    guard let obstacle = obstacles.first, obstacles.count == hosts.count else { return }
    throw ManagementError(.refused, "\(region) cannot become the primary: \(obstacle) there")
  }
}
