import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem

/// What an engine knows about the minor versions of its volumes, of this machine and of the other machines.
struct KnownVersions: Sendable {
  /// The oldest version that may write, as of the last start of a server, by cluster.
  var required: [String: MinorVersion] = [:]
  var installed: [String] = []
  /// When `installed` is due to be read again.
  var nextSurvey: Instant = .zero
  /// The other hosts of the cluster, or nil if this host must start the writer whatever they have.
  var otherHosts: [WriterSite]?
  var ownZone: String?
  /// The machines of a service, which replace the hosts because an instance can move to any of them.
  var machines: [WriterSite]?

  func reasonToYield(_ own: MinorVersion, required: MinorVersion) -> String? {
    guard let otherHosts,
      own.isHeldBack(
        required: required, among: machines ?? otherHosts + [WriterSite(zone: ownZone, versions: ["\(own)"])])
    else { return nil }
    return "after a writer of PostgreSQL \(own), only version \(own.floor) or later could take over, which no second "
      + "zone is known to have; install such a version in another zone"
  }
}

extension PostgreSQLEngine: MinorVersionedEngine {
  private static let surveyMilliseconds: UInt64 = 2000

  package var installedVersions: [String] {
    let now: Instant = SystemClock.now
    let (installed, isDue): ([String], Bool) = versions.withLock { known in
      let isDue: Bool = now >= known.nextSurvey
      if isDue { known.nextSurvey = now.advanced(byMilliseconds: Self.surveyMilliseconds) }
      return (known.installed, isDue)
    }
    if isDue { _ = WorkerThread { surveyVersions() } }
    return installed
  }
  package func setOtherHosts(_ hosts: [WriterSite]?, ownZone: String?) {
    versions.withLock { ($0.otherHosts, $0.ownZone) = (hosts, ownZone) }
  }
  /// Sets the machines of the cluster's service, or none if all their versions are beyond the boundaries.
  package func setMachines(_ machines: [WriterSite]) { versions.withLock { $0.machines = machines } }

  package func reasonToYieldWriter(of cluster: String) -> String? {
    guard let required = requiredVersion(of: cluster),
      let own = MinorVersion(of: required.major, among: installedVersions)
    else { return nil }
    return versions.withLock { $0.reasonToYield(own, required: required) }
  }
  /// Returns why this machine should not create a database with an installation, or upgrade one to it.
  package func reasonToYield(newDatabaseOf installation: PostgreSQLInstallation) -> String? {
    versions.withLock { $0.reasonToYield(installation.release, required: MinorVersion(installation.version, 0)) }
  }
  package func writerObstacle(of cluster: String, withVersions versions: [String]) -> String? {
    requiredVersion(of: cluster).flatMap { MinorVersion(of: $0.major, among: versions)?.obstacle(required: $0) }
  }
  /// Returns the oldest version that may write, or nil if no server has tried to start.
  package func requiredVersion(of cluster: String) -> MinorVersion? { versions.withLock { $0.required[cluster] } }

  /// Returns why a writer would not start here with the version that is installed now; blocks.
  package func versionProblem(of cluster: String) -> String? {
    writerObstacle(of: cluster, withVersions: surveyVersions()) ?? reasonToYieldWriter(of: cluster)
  }
  package func obstacleToRestart(of cluster: String) -> String? {
    // A standby only replays what its source has written.
    standby.withLock { $0 == nil } ? versionProblem(of: cluster) : nil
  }
  @discardableResult
  fileprivate func surveyVersions() -> [String] {
    let all: [PostgreSQLInstallation] = PostgreSQLInstallation.all(in: options.places)
    let newest: [String] = all.filter { one in all.first { $0.version == one.version } == one }.map(\.fullVersion)
    versions.withLock { $0.installed = newest }
    return newest
  }

  /// Records the version of a standby cluster's source, before any of its WAL is received; blocks.
  func noteSource(_ version: MinorVersion, of cluster: String) throws {
    guard let required = requiredVersion(of: cluster), required.major == version.major, required < version.floor,
      let files = standby.withLock({ $0?.files })
    else { return }
    try VersionRecord.raise(to: version, on: files)
    versions.withLock { $0.required[cluster] = version.floor }
  }
}

extension ServerStarter {
  /// Throws if the installed version must not write to the volume, and otherwise records it.
  ///
  /// - Parameter writes: False for a reader and for a standby, which only replay what another server has written.
  func checkVersion(_ files: VolumeFileSystem, writes: Bool) throws {
    guard let required = try VersionRecord.required(on: files) else { return }
    engine.versions.withLock { $0.required[cluster] = required }
    engine.surveyVersions()
    guard writes else { return }
    let own: MinorVersion = try PostgreSQLInstallation.find(version: required.major, in: engine.options.places).release
    if let reason = own.obstacle(required: required)
      ?? engine.versions.withLock({ $0.reasonToYield(own, required: required) })
    {
      throw ServerError(.notInstalled, "the writer of \(cluster)", reason)
    }
    try VersionRecord.raise(to: own, on: files)
    engine.versions.withLock { $0.required[cluster] = max(required, own.floor) }
  }
}
