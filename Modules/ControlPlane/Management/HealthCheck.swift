import BorealisCluster

/// Decides from a cluster's status whether its durability, its redundancy or its backup is degraded.
///
/// The evaluation is a pure function. If the status lacks a value that a check needs, the result is a finding with the
/// severity `unknown`.
package struct HealthCheck: Sendable, Codable {
  /// The severity of a finding, in ascending order.
  package enum Severity: String, CaseIterable, Comparable, Sendable, Codable {
    case ok, unknown, warning, critical

    /// The exit code that Nagios, Icinga and compatible systems expect.
    package var exitCode: Int32 {
      switch self {
      case .ok: 0
      case .warning: 1
      case .critical: 2
      case .unknown: 3
      }
    }
    package static func < (left: Severity, right: Severity) -> Bool {
      left != right && allCases.first { $0 == left || $0 == right } == left
    }
  }
  /// One reason why a cluster is not healthy.
  package struct Finding: Hashable, Sendable, Codable {
    /// The stable name of the `Rule` that has produced the finding.
    package let reason: String
    package let severity: Severity
    /// The node, instance, host, Region or etcd member that is affected, or nil for the whole cluster.
    package let subject: String?
    package let message: String

    /// Returns the finding as a part of the findings of a service.
    package func of(cluster: String) -> Finding {
      Finding(reason: reason, severity: severity, subject: cluster, message: "cluster \(cluster): \(message)")
    }
  }
  /// A problem that a rule has found.
  typealias Problem = (subject: String?, message: String)
  /// A condition that is checked.
  package struct Rule: Sendable {
    /// The stable name, which scripts and alert rules rely on.
    package let reason: String
    package let severity: Severity
    let problems: @Sendable (HealthCheck, Observation) -> [Problem]

    init(
      _ reason: String, _ severity: Severity,
      _ problems: @escaping @Sendable (HealthCheck, Observation) -> [Problem] = { _, _ in [] }
    ) {
      (self.reason, self.severity, self.problems) = (reason, severity, problems)
    }
    /// Creates a finding of this rule.
    package func finding(_ message: String, subject: String? = nil) -> Finding {
      Finding(reason: reason, severity: severity, subject: subject, message: message)
    }
  }
  /// Everything that is known about a cluster at one moment.
  package struct Observation: Sendable {
    package var status: ClusterStatus
    /// The status of the global database, or nil if the cluster is not part of one.
    package var global: GlobalStatus?
    /// The reason why `cluster.json`, the configuration file in the cluster directory, cannot be read, or nil if it
    /// can.
    package var clusterFileProblem: String?
    /// The current time in nanoseconds since 1970.
    package var now: UInt64
    /// Whether the cluster belongs to a service on several machines, which replaces lost hosts and monitors etcd.
    package var isInService = false

    /// What the cluster would lack after the loss of a machine.
    var nextFailure: [FleetStatus.Reason] {
      (status.fleet?.nextFailure.reasons ?? []).filter { !isInService || $0.component == "storage" }
    }

    package init(_ status: ClusterStatus, now: UInt64) { (self.status, self.now) = (status, now) }
  }
  /// The free space below which a disk is nearly full.
  package enum FreeSpace: Sendable, Codable {
    case percent(Double)
    case bytes(UInt64)

    package func exceeds(_ free: UInt64, of total: UInt64) -> Bool {
      switch self {
      case .bytes(let least): free < least
      case .percent(let least): Double(free) < Double(total) * least / 100
      }
    }
  }

  /// The longest acceptable time since the end of the restorable window.
  package var maxBackupAge = Duration.seconds(300)
  /// The longest acceptable time since the contents of the backup destination were last checked.
  package var maxVerificationAge = Duration.seconds(900)
  /// The longest acceptable lag of a reader, a storage node or a secondary Region.
  package var maxLag = Duration.seconds(30)
  package var minFreeSpace = FreeSpace.percent(10)
  /// The minimum number of hosts that a multi-host cluster must have.
  package var minHosts = 2
  /// The longest acceptable age of a transaction, or nil for six hours.
  package var maxTransactionAge: Duration?

  package init() {}

  /// Returns the findings of all rules, the most severe first.
  package func findings(in observation: Observation) -> [Finding] {
    Self.rules.sorted { $0.severity > $1.severity }.flatMap { rule in
      rule.problems(self, observation).map { rule.finding($0.message, subject: $0.subject) }
    }
  }
}
