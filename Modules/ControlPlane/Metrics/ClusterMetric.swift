/// A metric of a cluster or an instance, with its names in CloudWatch and Prometheus.
///
/// `MetricHistory` stores the raw values in its files, so they must never be changed or reused.
package enum ClusterMetric: UInt8, CaseIterable, Sendable {
  case cpuUtilization = 1
  case capacity, capacityUtilization, freeableMemory, connections, uptime
  case replicaLag, replicaLagMaximum, replicaLagMinimum
  case commitThroughput, commitLatency, readIOPS, writeIOPS, writeThroughput, writeLatency
  case volumeBytes, volumeReads, volumeWrites, backupBytes, globalLag
  case load, loadCPU, loadNonCPU
  case pagesPruned, bytesSaved
  case externalReplicationFailures, standbyLag

  /// The units, whose raw values are those of CloudWatch.
  package enum Unit: String, Sendable {
    case percent = "Percent"
    case count = "Count"
    case bytes = "Bytes"
    case seconds = "Seconds"
    case milliseconds = "Milliseconds"
    case countPerSecond = "Count/Second"
    case bytesPerSecond = "Bytes/Second"
    case none = "None"

    /// The factor that converts a value for Prometheus: a percentage to a ratio, and milliseconds to seconds.
    var baseUnits: Double { self == .percent ? 0.01 : self == .milliseconds ? 0.001 : 1 }
  }
  /// The metric types of Prometheus.
  package enum Kind: String, Sendable {
    case gauge, counter, summary
  }
  /// Whether a metric is measured for each instance or for the whole cluster.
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

  /// The name and the type in Prometheus, where a rate is exported as a counter and a mean latency as a summary.
  package var prometheus: (name: String, kind: Kind) {
    switch self {
    case .cpuUtilization: ("borealis_cpu_utilization_ratio", .gauge)
    case .capacity: ("borealis_capacity_acu", .gauge)
    case .capacityUtilization: ("borealis_capacity_utilization_ratio", .gauge)
    case .freeableMemory: ("borealis_freeable_memory_bytes", .gauge)
    case .connections: ("borealis_connections", .gauge)
    case .uptime: ("borealis_engine_uptime_seconds", .gauge)
    case .replicaLag: ("borealis_replica_lag_seconds", .gauge)
    case .replicaLagMaximum: ("borealis_replica_lag_maximum_seconds", .gauge)
    case .replicaLagMinimum: ("borealis_replica_lag_minimum_seconds", .gauge)
    case .commitThroughput: ("borealis_commits_total", .counter)
    case .commitLatency: ("borealis_commit_latency_seconds", .summary)
    case .readIOPS: ("borealis_read_ios_total", .counter)
    case .writeIOPS: ("borealis_write_ios_total", .counter)
    case .writeThroughput: ("borealis_written_bytes_total", .counter)
    case .writeLatency: ("borealis_write_latency_seconds", .summary)
    case .volumeBytes: ("borealis_volume_used_bytes", .gauge)
    case .volumeReads: ("borealis_volume_read_ios_total", .counter)
    case .volumeWrites: ("borealis_volume_write_ios_total", .counter)
    case .backupBytes: ("borealis_backup_bytes", .gauge)
    case .globalLag: ("borealis_global_replication_lag_seconds", .gauge)
    case .load: ("borealis_active_sessions", .gauge)
    case .loadCPU: ("borealis_active_sessions_on_cpu", .gauge)
    case .loadNonCPU: ("borealis_active_sessions_waiting", .gauge)
    case .pagesPruned: ("borealis_parallel_query_pruned_pages_total", .counter)
    case .bytesSaved: ("borealis_parallel_query_saved_bytes_total", .counter)
    case .externalReplicationFailures: ("borealis_external_replication_failures", .gauge)
    case .standbyLag: ("borealis_standby_lag_seconds", .gauge)
    }
  }

  private var row: (name: String, unit: Unit, scope: Scope, summary: String) {
    switch self {
    case .cpuUtilization:
      ("CPUUtilization", .percent, .instance, "The CPU usage, relative to the CPUs of the instance's maximum size.")
    case .capacity:
      ("ServerlessDatabaseCapacity", .count, .instance, "The capacity of a serverless instance in ACU.")
    case .capacityUtilization:
      ("ACUUtilization", .percent, .instance, "The capacity of a serverless instance, relative to its maximum.")
    case .freeableMemory:
      ("FreeableMemory", .bytes, .instance, "The instance's maximum memory less its use outside the page cache.")
    case .connections: ("DatabaseConnections", .count, .instance, "The open connections of all clients.")
    case .uptime: ("EngineUptime", .seconds, .instance, "The time since the instance last became available.")
    case .replicaLag: ("AuroraReplicaLag", .milliseconds, .instance, "The replica lag of a reader.")
    case .replicaLagMaximum:
      ("AuroraReplicaLagMaximum", .milliseconds, .instance, "The largest lag of the readers, reported by the writer.")
    case .replicaLagMinimum:
      ("AuroraReplicaLagMinimum", .milliseconds, .instance, "The smallest lag of the readers, reported by the writer.")
    case .commitThroughput: ("CommitThroughput", .countPerSecond, .instance, "The commits.")
    case .commitLatency: ("CommitLatency", .milliseconds, .instance, "The time to make a commit durable.")
    case .readIOPS: ("ReadIOPS", .countPerSecond, .instance, "The page reads from the storage nodes.")
    case .writeIOPS: ("WriteIOPS", .countPerSecond, .instance, "The writer's log writes, in units of 4 KiB.")
    case .writeThroughput:
      ("WriteThroughput", .bytesPerSecond, .instance, "The size of the writer's log records, counting one copy.")
    case .writeLatency: ("WriteLatency", .seconds, .instance, "The time until a log write reaches its quorum.")
    case .volumeBytes: ("VolumeBytesUsed", .bytes, .cluster, "The size of one copy of the volume's pages.")
    case .volumeReads: ("VolumeReadIOPs", .count, .cluster, "The billable read I/Os.")
    case .volumeWrites: ("VolumeWriteIOPs", .count, .cluster, "The billable write I/Os.")
    case .backupBytes: ("BackupRetentionPeriodStorageUsed", .bytes, .cluster, "The size of the continuous backup.")
    case .globalLag:
      ("AuroraGlobalDBReplicationLag", .milliseconds, .cluster, "The replication lag of a secondary Region.")
    case .load: ("DBLoad", .none, .instance, "The number of active sessions.")
    case .loadCPU: ("DBLoadCPU", .none, .instance, "The number of active sessions that are not waiting.")
    case .loadNonCPU: ("DBLoadNonCPU", .none, .instance, "The number of active sessions that are waiting.")
    case .pagesPruned:
      ("ParallelQueryPagesPruned", .countPerSecond, .cluster, "The pages that the storage nodes have filtered.")
    case .bytesSaved:
      ("ParallelQueryBytesSaved", .bytesPerSecond, .cluster, "The bytes of filtered pages that were not transferred.")
    case .externalReplicationFailures:
      ("ExternalReplicationFailures", .count, .cluster, "The slots, subscriptions and sources that have failed.")
    case .standbyLag: ("ReplicaLag", .seconds, .cluster, "The replication lag of a standby cluster.")
    }
  }
}
