/// A metric that the history records.
///
/// The raw values are stored in the history, so they must never be changed or reused.
package enum ClusterMetric: UInt8, CaseIterable, Sendable {
  case cpuUtilization = 1
  case capacity, capacityUtilization, freeableMemory, connections, uptime
  case replicaLag, replicaLagMaximum, replicaLagMinimum
  case commitThroughput, commitLatency, readIOPS, writeIOPS, writeThroughput, writeLatency
  case volumeBytes, volumeReads, volumeWrites, backupBytes, globalLag

  /// The units, whose raw values are those of CloudWatch.
  package enum Unit: String, Sendable {
    case percent = "Percent"
    case count = "Count"
    case bytes = "Bytes"
    case seconds = "Seconds"
    case milliseconds = "Milliseconds"
    case countPerSecond = "Count/Second"
    case bytesPerSecond = "Bytes/Second"
  }
  /// What a metric is measured for.
  package enum Scope: Sendable {
    case instance, cluster
  }

  /// The name in CloudWatch's namespace `AWS/RDS`.
  package var name: String { row.name }
  package var unit: Unit { row.unit }
  package var scope: Scope { row.scope }
  /// One sentence that says what is measured.
  package var summary: String { row.summary }
  /// Whether the samples are increments, which are reported as one total for each five minutes.
  package var isTotal: Bool { self == .volumeReads || self == .volumeWrites }

  private var row: (name: String, unit: Unit, scope: Scope, summary: String) {
    switch self {
    case .cpuUtilization:
      ("CPUUtilization", .percent, .instance, "The CPU usage, relative to the CPUs of the instance's maximum size.")
    case .capacity:
      ("ServerlessDatabaseCapacity", .count, .instance, "The capacity of a serverless instance in ACU.")
    case .capacityUtilization:
      ("ACUUtilization", .percent, .instance, "The capacity of a serverless instance, relative to its maximum.")
    case .freeableMemory:
      ("FreeableMemory", .bytes, .instance, "The memory of the instance's maximum size, less the memory in use.")
    case .connections: ("DatabaseConnections", .count, .instance, "The open connections of all clients.")
    case .uptime: ("EngineUptime", .seconds, .instance, "The time since the instance last became available.")
    case .replicaLag: ("AuroraReplicaLag", .milliseconds, .instance, "The replica lag of a reader.")
    case .replicaLagMaximum:
      ("AuroraReplicaLagMaximum", .milliseconds, .instance, "The largest lag of the readers, reported by the writer.")
    case .replicaLagMinimum:
      ("AuroraReplicaLagMinimum", .milliseconds, .instance, "The smallest lag of the readers, reported by the writer.")
    case .commitThroughput: ("CommitThroughput", .countPerSecond, .instance, "The rate of commits.")
    case .commitLatency: ("CommitLatency", .milliseconds, .instance, "The mean time to make a commit durable.")
    case .readIOPS: ("ReadIOPS", .countPerSecond, .instance, "The rate of page reads from the storage nodes.")
    case .writeIOPS: ("WriteIOPS", .countPerSecond, .instance, "The writer's rate of log writes, in units of 4 KiB.")
    case .writeThroughput:
      ("WriteThroughput", .bytesPerSecond, .instance, "The writer's rate of log records, counting one copy.")
    case .writeLatency: ("WriteLatency", .seconds, .instance, "The mean time until a log write reaches its quorum.")
    case .volumeBytes: ("VolumeBytesUsed", .bytes, .cluster, "The size of one copy of the volume's pages.")
    case .volumeReads: ("VolumeReadIOPs", .count, .cluster, "The billable read I/Os in five minutes.")
    case .volumeWrites: ("VolumeWriteIOPs", .count, .cluster, "The billable write I/Os in five minutes.")
    case .backupBytes: ("BackupRetentionPeriodStorageUsed", .bytes, .cluster, "The size of the continuous backup.")
    case .globalLag:
      ("AuroraGlobalDBReplicationLag", .milliseconds, .cluster, "The replication lag of a secondary Region.")
    }
  }
}
