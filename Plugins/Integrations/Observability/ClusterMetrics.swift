#if Observability
  public import BorealisCluster
  public import CoreMetrics

  /// Periodically reads a cluster's status and reports it through swift-metrics.
  ///
  ///     let metrics = ClusterMetrics(cluster)
  ///     async let reporting: Void = metrics.run()
  ///
  /// All metrics have the dimension `cluster`. Their names begin with `borealis_`, which the table omits.
  ///
  /// | Name | Type | Further dimension | Notes |
  /// |---|---|---|---|
  /// | `commits_total`, `queries_total` | counter | `instance` | |
  /// | `failovers_total` | counter | `cause` | |
  /// | `node_damage_found_total`, `node_damage_repaired_total` | counter | `node` | Corrupt locations on disk |
  /// | `volume_write_ios_total`, `volume_read_ios_total`, `acu_seconds_total` | counter | | What Aurora would bill |
  /// | `commit_duration` | timer | `instance` | The mean since the previous poll; skipped if there was no commit |
  /// | `failover_duration` | timer | `cause` | From the old writer's last heartbeat until the endpoint is switched |
  /// | `connections`, `connections_max` | gauge | `instance` | |
  /// | `reader_lag_milliseconds`, `reader_lag_records` | gauge | `instance` | 0 for the writer |
  /// | `instance_available`, `instance_is_writer` | gauge | `instance` | 1 or 0 |
  /// | `capacity_acu`, `processors_used`, `memory_used_bytes`, `working_set_bytes` | gauge | `instance` | |
  /// | `node_used_bytes`, `node_lag_records`, `node_running` | gauge | `node` | |
  /// | `volume_durable_lsn`, `volume_epoch`, `volume_groups` | gauge | | |
  /// | `backup_backlog_bytes`, `backup_bytes`, `backup_gaps` | gauge | | |
  /// | `backup_troubled` | gauge | | 1 while the backup reports a problem, and otherwise 0 |
  /// | `backup_latest_seconds` | gauge | | The latest restorable time, in seconds since 1970 |
  public struct ClusterMetrics: Sendable {
    private let cluster: Cluster
    private let interval: Duration
    private let factory: any MetricsFactory

    /// Creates a reporter that sends metrics to `factory`, or by default to the process's metrics backend.
    public init(_ cluster: Cluster, interval: Duration = .seconds(1), factory: (any MetricsFactory)? = nil) {
      self.cluster = cluster
      self.interval = interval
      self.factory = factory ?? MetricsSystem.factory
    }

    /// Reports until the task is cancelled or the cluster stops, and then destroys the metrics.
    public func run() async {
      var series = MetricSeries(cluster: cluster.identifier, factory: factory)
      while !Task.isCancelled {
        let status = await cluster.status()
        // A stopped cluster reports no instances.
        if status.instances.isEmpty { break }
        series.update(status)
        do { try await Task.sleep(for: interval) } catch { break }
      }
      series.removeAll()
    }
  }
#else
  /// A placeholder for the type that the package trait `Observability` enables.
  @available(*, unavailable, message: "add traits: [\"Observability\"] to the .package line of borealis")
  public enum ClusterMetrics {}
#endif
