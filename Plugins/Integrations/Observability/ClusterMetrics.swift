#if Observability
  public import BorealisCluster
  public import CoreMetrics

  /// Periodically reads a cluster's status and reports it through swift-metrics.
  ///
  ///     let metrics = ClusterMetrics(cluster)
  ///     async let reporting: Void = metrics.run()
  ///
  /// All metrics have the dimension `cluster`. Instance metrics also have `instance`, and node metrics have `node`.
  ///
  /// - counters `borealis_commits_total`, `borealis_queries_total` (instance), `borealis_failovers_total` (`cause`);
  ///   `borealis_node_damage_found_total`, `borealis_node_damage_repaired_total` (node): damaged disk locations;
  ///   `borealis_volume_write_ios_total`, `borealis_volume_read_ios_total`, `borealis_acu_seconds_total`: what is
  ///   billed
  /// - timers `borealis_commit_duration` (instance; the mean of an interval, where it had commits),
  ///   `borealis_failover_duration` (`cause`; from the writer's last heartbeat until the endpoint is switched)
  /// - gauges `borealis_connections`, `borealis_connections_max`, `borealis_reader_lag_milliseconds`,
  ///   `borealis_reader_lag_records` (0 for the writer), `borealis_instance_available`, `borealis_instance_is_writer`
  ///   (instance; 1 or 0); `borealis_node_used_bytes`, `borealis_node_lag_records`, `borealis_node_running` (node);
  ///   `borealis_volume_durable_lsn`, `borealis_volume_epoch`, `borealis_volume_groups`;
  ///   `borealis_backup_backlog_bytes`, `borealis_backup_bytes`, `borealis_backup_gaps`, `borealis_backup_troubled` (1
  ///   or 0), `borealis_backup_latest_seconds` (the latest restorable moment, since 1970);
  ///   `borealis_capacity_acu`, `borealis_processors_used`, `borealis_memory_used_bytes`, `borealis_working_set_bytes`
  ///   (instance)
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
