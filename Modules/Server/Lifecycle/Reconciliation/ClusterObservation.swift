import Borealis
import BorealisClusterDirectory

/// What was seen of a cluster's directory and process at one time.
struct ClusterObservation: Sendable {
  enum Process: Sendable {
    /// No process runs the cluster.
    ///
    /// If the last process was killed, its mounts may remain, and its last commits may be missing from the backup.
    case absent(wasKilled: Bool)
    /// The process is starting or stopping.
    case changing
    /// The process does not respond.
    case unresponsive
    case running(ClusterStatus)
  }
  var process: Process
  /// When the observation began.
  var time: ContinuousClock.Instant = platform.now
  var file: ClusterFile?
  var network: ManagedNetwork?
  /// Whether no process runs the cluster, and its directory has lost `cluster.json` or its volume.
  ///
  /// In a service on several machines, it means that all of the cluster's machines have lost the volume.
  var isLost = false
  /// Whether the directory is marked as a part of a blue/green deployment.
  var isInDeployment = false
  /// The instances that have been in the state `failed` for more than a minute, or whose host reports a failure.
  var failedInstances: Set<String> = []
  /// The restorable window of a cluster that is not running, in nanoseconds since 1970.
  var storedWindow: ClosedRange<UInt64>?
  /// The start of the restorable window that a lost volume has left before `ClusterPlacement.outage`.
  var startBeforeOutage: UInt64?
  /// For how long a cluster on several machines has not responded although it should be running.
  var silence: Duration = .zero
  /// The parts of the cluster for which a reconciliation step has failed several times in a row.
  var failing: Set<ClusterStep.Subject> = []
  /// The part of the cluster that a step is modifying, and that may therefore no longer be as it was seen.
  var modifying: ClusterStep.Subject?

  var status: ClusterStatus? { if case .running(let status) = process { status } else { nil } }
  var isAbsent: Bool { if case .absent = process { true } else { false } }
  var wasKilled: Bool { if case .absent(true) = process { true } else { false } }
  /// Whether the process does not respond, or the attempts to start it keep failing.
  var isDown: Bool {
    if case .unresponsive = process { return true }
    return status == nil && !failing.isDisjoint(with: [.start, .directory])
  }
  var localRegion: ClusterStatus.Region? { status?.regions?.first(where: \.isLocal) }
  /// Whether the cluster is a primary that runs, but accepts no writes until it reaches a secondary or a user decides.
  var isWaitingPrimary: Bool { localRegion.map { $0.isPrimary && $0.state == .waiting } ?? false }
  /// The version of the writer, or of another server that runs if there is no writer.
  var engineVersion: String? {
    let available: [ClusterStatus.Instance] = status?.instances.filter(\.isAvailable) ?? []
    return (available.first(where: \.isWriter) ?? available.first)?.engineVersion
  }
  func instance(_ id: String) -> ClusterStatus.Instance? { status?.instances.first { $0.identifier == id } }
}
