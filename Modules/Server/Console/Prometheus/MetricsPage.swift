#if API
  import Borealis
  import BorealisLifecycle
  import BorealisMachines
  import BorealisMetrics
  import BorealisService
  import BorealisSystem
  import Foundation

  /// Metrics in the text format of Prometheus.
  struct MetricsPage: Sendable {
    /// The name, the type and the description of a metric.
    struct Family: Hashable, Sendable {
      let name: String
      var kind = ClusterMetric.Kind.gauge
      let help: String
    }
    typealias Labels = [String: String]

    private var lines: [Family: [String]] = [:]

    var text: String {
      lines.sorted { $0.key.name < $1.key.name }.flatMap { family, lines in
        ["# HELP \(family.name) \(family.help)", "# TYPE \(family.name) \(family.kind.rawValue)"] + lines.sorted()
      }.map { $0 + "\n" }.joined()
    }

    mutating func append(_ other: MetricsPage) {
      for (family, more) in other.lines { lines[family, default: []] += more }
    }

    /// Adds a sample, unless its value is unknown.
    mutating func add(_ family: Family, _ value: Double?, _ labels: Labels, suffix: String = "") {
      guard let value else { return }
      let pairs = labels.sorted { $0.key < $1.key }.map { name, text in
        let escaped = text.unicodeScalars.map { ["\\": "\\\\", "\"": "\\\"", "\n": "\\n"][$0] ?? String($0) }
        return "\(name)=\"\(escaped.joined())\""
      }
      lines[family, default: []].append("\(family.name)\(suffix){\(pairs.joined(separator: ","))} \(value)")
    }
    mutating func add(_ family: Family, _ value: (some BinaryInteger)?, _ labels: Labels) {
      add(family, value.map { Double($0) }, labels)
    }
    mutating func add(_ family: Family, _ value: Bool, _ labels: Labels) { add(family, value ? 1.0 : 0, labels) }
    mutating func add(_ findings: [HealthCheck.Finding], _ labels: Labels) {
      for (reason, found) in Dictionary(grouping: findings, by: \.reason) {
        add(.findings, found.count, labels + ["reason": reason, "severity": found[0].severity.rawValue])
      }
    }
  }

  extension MetricsPage.Family {
    init(_ metric: ClusterMetric) {
      self.init(name: metric.prometheus.name, kind: metric.prometheus.kind, help: metric.summary)
    }

    // The following metrics describe the current status. Unlike a `ClusterMetric`, they are not recorded for
    // CloudWatch.
    static let up = Self(name: "borealis_cluster_up", help: "Whether the cluster has answered the scrape.")
    static let status = Self(name: "borealis_cluster_status", help: "Is 1 for the status that the RDS API reports.")
    static let paused = Self(name: "borealis_cluster_paused", help: "Whether the cluster is paused.")
    static let findings = Self(name: "borealis_check_findings", help: "The findings of `borealis check` with a reason.")
    static let failovers = Self(
      name: "borealis_failovers_total", kind: .counter, help: "The failovers since the process started.")
    static let copies = Self(
      name: "borealis_copies_available", help: "The copies that accept writes and are not unverified.")
    static let requiredCopies = Self(name: "borealis_copies_required", help: "The copies that the policy requires.")
    static let fullCopies = Self(name: "borealis_full_copies_whole", help: "The full copies without known damage.")
    static let requiredFullCopies = Self(
      name: "borealis_full_copies_required", help: "The full copies that the policy requires.")
    static let restorable = Self(
      name: "borealis_backup_latest_timestamp_seconds", help: "The latest time that can be restored.")
    static let backlog = Self(name: "borealis_backup_backlog_bytes", help: "The log that is not in the backup yet.")
    static let available = Self(name: "borealis_instance_available", help: "Whether the instance accepts connections.")
    static let writer = Self(name: "borealis_instance_is_writer", help: "Whether the instance is the writer.")
    static let connectionsMax = Self(name: "borealis_connections_max", help: "The connection limit of the instance.")
    static let nodeRunning = Self(name: "borealis_node_running", help: "Whether the storage node is running.")
    static let nodeUsed = Self(name: "borealis_node_used_bytes", help: "The size of the storage node's pages and log.")
    static let nodeDiskUsed = Self(
      name: "borealis_node_disk_used_bytes", help: "The disk space that the storage node's files take.")
    static let nodeUncoalesced = Self(
      name: "borealis_node_uncoalesced_bytes", help: "The log that the storage node has not coalesced into pages yet.")
    static let nodeFree = Self(
      name: "borealis_node_disk_free_bytes", help: "The free space on the storage node's disk.")
    static let nodeLag = Self(name: "borealis_node_lag_seconds", help: "How long the storage node has lacked records.")
    static let damageFound = Self(
      name: "borealis_node_damage_found_total", kind: .counter, help: "The corruptions found on the node's disk.")
    static let damageRepaired = Self(
      name: "borealis_node_damage_repaired_total", kind: .counter, help: "The corruptions that were repaired.")
    static let nodeUnverified = Self(
      name: "borealis_node_unverified",
      help: "Whether the node has found damage, and no scrub has found it whole since.")
    static let nodeFlushes = Self(
      name: "borealis_node_flush_latency_seconds", kind: .summary, help: "The time of a flush of the node's log.")
    static let pagesServed = Self(
      name: "borealis_node_pages_served_total", kind: .counter, help: "The pages that the storage node has served.")
  }

  extension MetricsPage {
    /// Collects the metrics of a cluster within about five seconds, without resuming it if it is paused.
    init(of cluster: MonitoredCluster) async {
      var labels = ["cluster": cluster.name]
      labels["region"] = cluster.record?.region
      if let status = cluster.state?.status { add(.status, true, labels + ["status": status.rawValue]) }
      guard cluster.isMeantToRun else {
        if cluster.isPaused { add(.paused, true, labels) }
        add(cluster.volumeFindings, labels)
        if let backup = cluster.backup { addWithFindings(backup, labels) }
        return
      }
      let (seen, findings) = await cluster.check()
      if let backup = cluster.backup ?? seen?.status.backup.flatMap(BackupCondition.init) { add(backup, labels) }
      add(.up, seen != nil, labels)
      // If the cluster has not responded, most rules of the health check could not be evaluated. Rules without findings
      // are then omitted, because a count of 0 would claim that they have passed.
      for rule in HealthCheck.rules {
        // The absence of a known difference does not show that the readers have been compared.
        let isChecked: Bool = seen != nil && rule.reason != HealthCheck.readerDiffers.reason
        guard isChecked || findings.contains(where: { $0.reason == rule.reason }) else { continue }
        let count = findings.count { $0.reason == rule.reason }
        add(.findings, count, labels + ["reason": rule.reason, "severity": rule.severity.rawValue])
      }
      guard let status = seen?.status else { return }
      add(status, of: cluster, labels)
      addDatabases(in: status, of: cluster, labels)
      for sample in await cluster.currentMetrics() {
        guard let metric = ClusterMetric(rawValue: sample.metric) else { continue }
        // Skip removed instances, whose counters the cluster keeps reporting for a while.
        if let name = sample.instance, !status.instances.contains(where: { $0.identifier == name }) { continue }
        let own = labels + (sample.instance.map { ["db_instance": cluster.name(ofInstance: $0)] } ?? [:])
        let isSummary = metric.prometheus.kind == .summary
        add(Family(metric), sample.value, own, suffix: isSummary ? "_sum" : "")
        if isSummary { add(Family(metric), sample.count, own, suffix: "_count") }
      }
    }
    private mutating func add(_ status: ClusterStatus, of cluster: MonitoredCluster, _ labels: Labels) {
      add(.paused, status.isPaused == true, labels)
      add(.failovers, status.failovers.count, labels)
      add(.copies, status.redundancy?.availableCopies, labels)
      add(.requiredCopies, status.redundancy?.requiredCopies, labels)
      add(.fullCopies, status.redundancy?.wholeFullCopies, labels)
      add(.requiredFullCopies, status.redundancy?.requiredFullCopies, labels)
      add(.restorable, status.backup?.latest.map { Double($0) / 1e9 }, labels)
      add(.backlog, status.backup?.backlogBytes, labels)
      for instance in status.instances {
        let own = labels + ["db_instance": cluster.name(ofInstance: instance.identifier)]
        add(.available, instance.isAvailable, own)
        add(.writer, instance.isWriter, own)
        add(.connectionsMax, instance.connectionsMax, own)
        if let cache = instance.load?.localCache { add(cache, own) }
      }
      for node in status.nodes {
        let own = labels + ["node": node.identifier, "zone": node.zone]
        add(.nodeRunning, node.isRunning, own)
        guard node.isRunning else { continue }
        add(.nodeUsed, node.usedBytes, own)
        add(.nodeDiskUsed, node.diskUsedBytes, own)
        add(.nodeUncoalesced, node.uncoalescedBytes, own)
        add(.nodeFree, node.diskFreeBytes, own)
        add(.nodeLag, Double(node.lagMilliseconds ?? 0) / 1000, own)
        add(.damageFound, node.damageFound, own)
        add(.damageRepaired, node.damageRepaired, own)
        if let isUnverified = node.isUnverified { add(.nodeUnverified, isUnverified, own) }
      }
    }

    /// Collects the metrics of a machine's storage nodes; blocks.
    init(of server: NodeServer) {
      let (zone, freeBytes, nodes) = server.measurements
      for (name, statistics) in nodes {
        let labels = ["cluster": server.cluster ?? "", "node": name, "zone": zone]
        add(.nodeRunning, statistics != nil, labels)
        guard let statistics else { continue }
        add(.nodeUsed, statistics.pageBytes + statistics.logBytes, labels)
        add(.nodeDiskUsed, statistics.diskBytes, labels)
        add(.nodeUncoalesced, statistics.uncoalescedBytes, labels)
        add(.nodeFree, freeBytes, labels)
        add(.damageFound, statistics.damageFound, labels)
        add(.damageRepaired, statistics.damageRepaired, labels)
        if let isUnverified = statistics.scrub?.isUnverified { add(.nodeUnverified, isUnverified, labels) }
        add(.pagesServed, statistics.pagesServed, labels)
        add(.nodeFlushes, Double(statistics.flushNanoseconds) / 1e9, labels, suffix: "_sum")
        add(.nodeFlushes, Double(statistics.flushes), labels, suffix: "_count")
      }
    }
  }

  func + (labels: MetricsPage.Labels, more: MetricsPage.Labels) -> MetricsPage.Labels {
    labels.merging(more) { $1 }
  }
#endif
