# The first three rules cover every reason that `borealis check` reports, with one alert for each reason.
# To ignore a reason, add a matcher such as reason!="backup-disabled".
groups:
  - name: borealis
    rules:
      - alert: BorealisCritical
        expr: max by (cluster, region, reason) (borealis_check_findings{severity="critical"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Cluster {{ $labels.cluster }}: {{ $labels.reason }}"
          description: Data are unavailable or at risk. Run `borealis check` for the details.

      - alert: BorealisDegraded
        expr: max by (cluster, region, reason) (borealis_check_findings{severity="warning"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ $labels.cluster }}: {{ $labels.reason }}"
          description: The redundancy or the backup is degraded. Run `borealis check` for the details.

      - alert: BorealisUnchecked
        expr: max by (cluster, region, reason) (borealis_check_findings{severity="unknown"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ $labels.cluster }}: {{ $labels.reason }}"
          description: A part of the cluster could not be checked. Run `borealis check` for the details.

      - alert: BorealisScrapeFailed
        expr: up{job=~"borealis.*"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not serve its metrics"
          description: The process is not running or cannot be reached, so its other alerts cannot fire.

      - alert: BorealisClusterFailed
        expr: borealis_cluster_status{status=~"failed|incompatible-parameters"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Cluster {{ $labels.cluster }} has the status {{ $labels.status }}"
          description: Run `aws rds describe-events` for the cause.

      - alert: BorealisMachineLost
        expr: max by (machine) (borealis_machine_up) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Machine {{ $labels.machine }} of the service does not respond"
          description: One more failure can stop all clusters. Run `borealis check` for the details.

      - alert: BorealisZoneLost
        expr: max by (cluster, region, zone) (borealis_node_running) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Cluster {{ $labels.cluster }} has lost zone {{ $labels.zone }}"
          description: No storage node of the zone is running. One more failure can stop all writes.

      - alert: BorealisLastFullCopy
        expr: borealis_full_copies_whole < clamp_max(borealis_full_copies_required, 2)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Whole full copies of cluster {{ $labels.cluster }}: {{ $value }}"
          description: One more fault can lose pages. Run `borealis check` to see which nodes are down or damaged.

      - alert: BorealisFailover
        expr: increase(borealis_failovers_total[10m]) > 0
        labels: { severity: info }
        annotations:
          summary: "Cluster {{ $labels.cluster }} has failed over"
          description: Run `borealis events` for the cause.

      - alert: BorealisReplicaLag
        expr: borealis_replica_lag_seconds > 30
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Reader {{ $labels.db_instance }} is {{ $value | humanizeDuration }} behind"
          description: Clients of the reader endpoint see old data. Run `borealis top` to see what the reader is doing.

      - alert: BorealisConnectionsNearLimit
        expr: borealis_connections / borealis_connections_max > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Instance {{ $labels.db_instance }} uses {{ $value | humanizePercentage }} of its connections"
          description: Close idle connections, or choose a larger instance class.

      - alert: BorealisWraparound
        expr: max by (cluster, region) ({__name__=~"borealis_transaction_id_age|borealis_multixact_id_age"}) > 1e9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ $labels.cluster }} has IDs of the age {{ $value | humanize }} that are not frozen"
          description: PostgreSQL refuses writes near 2.1 billion. Run `borealis check` for the database and the remedy.

      - alert: BorealisSlotRetainsWAL
        expr: max by (cluster, region, slot) (borealis_replication_slot_retained_bytes) > 10 * 2^30
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Slot {{ $labels.slot }} of cluster {{ $labels.cluster }} retains {{ $value | humanize1024 }}B of WAL"
          description: Let its consumer catch up, or drop the slot.

      - alert: BorealisOldTransaction
        expr: max by (cluster, region, db_instance) (borealis_oldest_transaction_seconds) > 6 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A transaction on {{ $labels.db_instance }} has been open for {{ $value | humanizeDuration }}"
          description: Old rows cannot be removed meanwhile. Run `borealis check` for the session and the remedy.

      - alert: BorealisSnapshotDamaged
        expr: max by (cluster, region, kind, name) (borealis_backup_unrestorable) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.name }} of cluster {{ $labels.cluster }} cannot be restored"
          description: Keep the damaged objects. Start the cluster if it is stopped, and run `borealis backups repair`.

      - alert: BorealisRestorableTimeLost
        expr: min by (cluster, region) (borealis_backup_lost_from_timestamp_seconds)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cluster {{ $labels.cluster }} has unrestorable times after {{ $value | humanizeTimestamp }}"
          description: Run `borealis backups` for the times, and `borealis backups repair` to repair the backup.
