/// A type of event that Borealis posts; the raw value is the event's name.
///
/// The manual's reference is generated from the cases, in this order, and from their `definition`. Operators match
/// events by their names and fields, so neither changes after a release.
package enum EventType: String, CaseIterable, Sendable {
  // The cluster and its instances.
  case clusterStarted, clusterStopped, instanceStarted, instanceAdded, instanceRebooted, instanceRemovalBegan
  case instanceRemoved, instanceFailed, instanceKilled, instanceRestartFailed, waiting, waitEnded, patched
  case engineUpgraded, indexRebuildFailed, databaseRestricted, indexesInvalid, indexesValid, proxyStarted, proxyFailed
  case proxySessionState

  // Failovers and readers.
  case failoverBegan, instanceDrained, failoverCompleted, failoverStalled, readerFollows, readerStale, readerCurrent
  case readerWarming, readerWarmed, readerReplaced, readerReplacementFailed, replicationConflict, readerDiffers
  case readerMatches, readerNotCompared

  // Capacity.
  case capacityChanged, readersScaled, scalerOutOfBounds, readerNotAdded, paused, resumed, pausePostponed
  case storageLimitReached, memoryLimitExceeded

  // Replication with other servers.
  case externalReplicationFailed, externalReplicationResumed, externalReplicationEnded, externalReplicationAdopted
  case externalReplicationFiltered, standbyCopied, standbyRestarting, standbyPromoted, standbySlotCreated
  case standbyRolesLockedOut, standbyRecoveryShortened, blueGreenProblem

  // Storage.
  case commitsWaiting, commitsContinue, volumeTaken, storageNode, storageNodeNotOpened, waitingForStorageNodes
  case storage, diskRolledBack, commitsLost, volume, pageRewritten, localCacheUnavailable, cacheDamaged

  // Backups.
  case backup, backupDamaged, backupRepaired, backupWarning, pageRestored, pageNotRestored, sourceNotHeld
  case holdNotReleased

  // Hosts and Regions.
  case hosts, hostCutOff, hostReconnected, handoverBeforeStop, writerPortUnreachable, writerPortReachable
  case etcdMemberFailed, etcdMemberRecovered, etcdAlarm, etcdAlarmCleared, primaryUnconfirmed

  // Configuration and secrets.
  case configurationWarning, sessionSetting, clusterNotStopped, parametersChanged, definitionProblem
  case definitionRecovered, passwordRotated, authorityRotated, passwordFileUpdated, passwordFileRejected
  case keyUnavailable, keyAvailable, keyRotated
}

/// The key of a value that an event carries for programs.
package enum EventField: String, Sendable {
  case address, bytes, bytesCopied, cause, detail, epoch, from, hold, instance, isEmpty, isRunning, key, memory
  case milliseconds, node, oldEpoch, oldWriter, parameters, processors, reason, role, to, who
}

extension EventType {
  /// A row of the table of events.
  package struct Definition: Sendable {
    /// The levels that the event can have; the first applies unless the poster chooses another.
    package let levels: [LogLevel]
    /// The fields that the event can have.
    package let fields: [EventField]
    /// What the event means, in Markdown whose links are relative to Documentation/Reference.
    package let meaning: String

    fileprivate init(_ levels: LogLevel..., fields: [EventField] = [], meaning: String) {
      (self.levels, self.fields, self.meaning) = (levels, fields, meaning)
    }
  }

  /// The levels, the fields and the meaning of this type.
  package var definition: Definition {
    switch self {
    case .clusterStarted: Definition(.info, meaning: "The cluster accepts connections.")
    case .clusterStopped: Definition(.info, meaning: "The cluster has stopped. This is its last event.")
    case .instanceStarted: Definition(.info, fields: [.instance, .role], meaning: "An instance accepts connections.")
    case .instanceAdded:
      Definition(
        .info, fields: [.instance, .bytesCopied],
        meaning: "An instance was added. The event gives the bytes that it read while starting.")
    case .instanceRebooted: Definition(.info, fields: [.instance], meaning: "An instance was rebooted.")
    case .instanceRemovalBegan:
      Definition(.info, fields: [.instance], meaning: "An instance that is being removed accepts no new connections.")
    case .instanceRemoved: Definition(.info, fields: [.instance], meaning: "An instance has been removed.")
    case .instanceFailed:
      Definition(
        .warning, fields: [.instance, .role, .reason], meaning: "An instance has crashed or stopped answering.")
    case .instanceKilled:
      Definition(
        .warning, fields: [.instance],
        meaning: "A writer did not shut down and was killed, which empties its unlogged tables.")
    case .instanceRestartFailed:
      Definition(
        .warning, fields: [.instance, .reason],
        meaning: "An instance could not be restarted, and the cluster keeps trying.")
    case .waiting:
      Definition(
        .info, fields: [.who, .reason], meaning: "An instance or an operation is waiting, for example for free space.")
    case .waitEnded: Definition(.info, fields: [.instance, .reason], meaning: "An instance has stopped waiting.")
    case .patched: Definition(.info, meaning: "A patch is complete.")
    case .engineUpgraded: Definition(.info, meaning: "A major upgrade is complete.")
    case .indexRebuildFailed:
      Definition(
        .warning, fields: [.instance],
        meaning: "An index [could not be rebuilt](../Operating/Upgrades.md#indexes-that-cannot-be-rebuilt) for "
          + "another glibc. Only the first 20 get an event.")
    case .databaseRestricted:
      Definition(
        .error, fields: [.instance], meaning: "A new writer has found a database that admits only the master user.")
    case .indexesInvalid:
      Definition(.warning, fields: [.instance], meaning: "A new writer has found other indexes that were not rebuilt.")
    case .indexesValid:
      Definition(.info, fields: [.instance], meaning: "The last of those indexes has been rebuilt or dropped.")
    case .proxyStarted: Definition(.info, meaning: "The proxy listens.")
    case .proxyFailed: Definition(.warning, meaning: "The proxy does not work.")
    case .proxySessionState:
      Definition(
        .warning, fields: [.role], meaning: "A custom pooler has discarded the session state of a database role.")
    case .failoverBegan: Definition(.warning, fields: [.instance, .cause], meaning: "A failover has begun.")
    case .instanceDrained:
      Definition(
        .info, fields: [.instance, .isEmpty],
        meaning: "An instance's transactions have finished, or the drain timeout has expired.")
    case .failoverCompleted:
      Definition(
        .info, fields: [.instance, .oldWriter, .cause, .oldEpoch, .epoch, .milliseconds],
        meaning: "A failover has finished. The event carries its report.")
    case .failoverStalled:
      Definition(.error, fields: [.reason], meaning: "A failover cannot finish, and the cluster keeps trying.")
    case .readerFollows: Definition(.info, fields: [.instance], meaning: "A reader has attached to the new writer.")
    case .readerStale:
      Definition(
        .info, fields: [.instance], meaning: "A reader has become [stale](../Operating/Endpoints.md#stale-readers).")
    case .readerCurrent: Definition(.info, fields: [.instance], meaning: "A reader is no longer stale.")
    case .readerWarming:
      Definition(
        .info, fields: [.instance, .bytes],
        meaning: "A reader has begun [warming](../Operating/Endpoints.md#stale-readers).")
    case .readerWarmed: Definition(.info, fields: [.instance], meaning: "A reader has ended warming.")
    case .readerReplaced:
      Definition(
        .info, .warning, fields: [.instance],
        meaning: "A MySQL or MariaDB reader has [a new server](../Guides/MySQL.md#replacement). It is a warning if "
          + "the old one was stale, so that its connections are closed.")
    case .readerReplacementFailed:
      Definition(
        .warning, fields: [.instance],
        meaning: "The new server did not start or did not catch up. The cluster tries again, or restarts a reader that "
          + "is stale.")
    case .replicationConflict:
      Definition(
        .warning, fields: [.instance],
        meaning: "A session on a MySQL or MariaDB reader was ended, because its lock had delayed replication for 5 s. "
          + "The message names the session, its user and the lock.")
    case .readerDiffers:
      Definition(
        .warning, fields: [.instance],
        meaning: "The [background comparison]"
          + "(../Operating/Monitoring.md#the-background-comparison-of-mysql-and-mariadb) has found that the named "
          + "table differs on a reader.")
    case .readerMatches: Definition(.info, fields: [.instance], meaning: "That table is equal again.")
    case .readerNotCompared:
      Definition(
        .info, .warning, fields: [.instance],
        meaning: "That comparison has repeatedly left out part of a table, or has not worked for ten minutes.")
    case .capacityChanged:
      Definition(
        .info, fields: [.instance, .memory, .processors],
        meaning: "An instance was resized. The event's `load` gives the measurement.")
    case .readersScaled:
      Definition(.info, fields: [.from, .to], meaning: "Auto scaling changed the number of readers.")
    case .scalerOutOfBounds:
      Definition(
        .warning, fields: [.instance],
        meaning: "A scaler's result was limited to its bounds. The event of the reader scaler names no instance.")
    case .readerNotAdded:
      Definition(.warning, fields: [.reason], meaning: "Auto scaling needs another reader but cannot add one.")
    case .paused: Definition(.info, meaning: "The cluster has paused.")
    case .resumed: Definition(.info, fields: [.milliseconds], meaning: "The cluster has resumed.")
    case .pausePostponed:
      Definition(
        .info, fields: [.instance],
        meaning: "The checkpoint before a pause did not finish, so the cluster keeps running.")
    case .storageLimitReached:
      Definition(.warning, meaning: "A managed cluster has reached its storage limit, so its tables cannot grow.")
    case .memoryLimitExceeded:
      Definition(
        .warning, fields: [.instance], meaning: "The kernel has killed a server process at its instance's memory limit."
      )
    case .externalReplicationFailed:
      Definition(.warning, fields: [.instance], meaning: "Replication with an outside server has failed.")
    case .externalReplicationResumed: Definition(.info, fields: [.instance], meaning: "That replication runs again.")
    case .externalReplicationEnded:
      Definition(
        .warning, .info, fields: [.instance],
        meaning: "The writer has ended the slots, subscriptions or other replication that the event names, because the "
          + "database was rewound or copied. It is no warning for a copy of PostgreSQL.")
    case .externalReplicationAdopted:
      Definition(
        .warning, fields: [.instance],
        meaning: "The first MySQL or MariaDB writer after an upgrade from 0.5.0 has continued a replication that [may "
          + "have been stopped](../Guides/MySQLMigration.md#upgrading-from-borealis-050).")
    case .externalReplicationFiltered:
      Definition(
        .info, fields: [.instance],
        meaning: "A MariaDB writer has begun to leave out the source's changes of `mysql.rds_*`.")
    case .standbyCopied:
      Definition(
        .info, fields: [.instance],
        meaning: "A [standby cluster](../Operating/StandbyCluster.md) has copied its source.")
    case .standbyRestarting:
      Definition(.info, fields: [.instance], meaning: "A standby cluster restarts with the source's higher limits.")
    case .standbyPromoted: Definition(.info, meaning: "A standby cluster was promoted.")
    case .standbySlotCreated:
      Definition(.warning, fields: [.instance], meaning: "A standby cluster has created its slot on a new primary.")
    case .standbyRolesLockedOut:
      Definition(.warning, fields: [.instance], meaning: "A standby cluster has roles that cannot log in.")
    case .standbyRecoveryShortened:
      Definition(
        .warning, fields: [.instance],
        meaning: "A copy of a standby cluster, or its forced promotion, ends before a record that cannot be replayed.")
    case .blueGreenProblem:
      Definition(.warning, meaning: "A blue/green standby does not follow production, or a switch has not finished.")
    case .commitsWaiting: Definition(.error, meaning: "Commits have waited for a write quorum for 5 s.")
    case .commitsContinue: Definition(.info, meaning: "Commits no longer wait for a write quorum.")
    case .volumeTaken:
      Definition(
        .error, meaning: "Another process has opened the volume. This cluster accepts no writes until it is restarted.")
    case .storageNode:
      Definition(.info, .warning, fields: [.node, .isRunning], meaning: "A storage node has started or stopped.")
    case .storageNodeNotOpened:
      Definition(.warning, fields: [.node, .reason], meaning: "A local storage node could not be opened at startup.")
    case .waitingForStorageNodes:
      Definition(
        .warning, fields: [.address, .reason],
        meaning: "The storage nodes of another machine were not available at startup.")
    case .storage:
      Definition(
        .info, .warning, .error, fields: [.detail],
        meaning: "A node's files were lost or found again, corruption was found, or a metadata file was lost or "
          + "recreated.")
    case .diskRolledBack:
      Definition(
        .error,
        meaning: "A node's disk was [rolled back](../Operating/HighAvailability.md#a-disk-that-was-rolled-back) to an "
          + "older copy.")
    case .commitsLost:
      Definition(
        .error,
        meaning: "A node has acknowledged commits that the database lacks. The message names the file in which it has "
          + "saved them.")
    case .volume:
      Definition(
        .info, .warning, fields: [.detail],
        meaning: "The volume has grown or cannot grow, repair has acted, a disk is full or failing, or read points "
          + "have expired.")
    case .pageRewritten:
      Definition(
        .warning,
        meaning: "The storage nodes could not produce a page, so the writer has written it again from its cache.")
    case .localCacheUnavailable:
      Definition(
        .warning,
        meaning: "The file of a [local cache](../Operating/LocalCache.md) could not be created, so instances run "
          + "without one.")
    case .cacheDamaged:
      Definition(
        .warning,
        meaning: "A cached page was [damaged in memory](../Internals/FaultModel.md#memory), and was dropped before it "
          + "was used. Test the machine's memory.")
    case .backup:
      Definition(
        .info, .warning, fields: [.detail],
        meaning: "The backup has failed, recovered, left a gap, started over or begun a new history; or a page copy or "
          + "a backtrack has finished.")
    case .backupDamaged:
      Definition(
        .warning,
        meaning: "Objects that the retention period, a snapshot or a hold needs are missing from the destination or "
          + "are unreadable.")
    case .backupRepaired: Definition(.info, meaning: "The latest commits can be restored again after such a loss.")
    case .backupWarning:
      Definition(
        .warning,
        meaning: "The destination has a property that needs attention, such as versioning; backups of the "
          + "retention period were given up for lack of space; or a graceful stop could not store the last commits.")
    case .pageRestored:
      Definition(
        .warning,
        meaning: "A page that no copy can read was taken from the backup. This is reported at most once a minute.")
    case .pageNotRestored:
      Definition(
        .warning, meaning: "Such a page could not be taken from the backup. This is reported at most once a minute.")
    case .sourceNotHeld:
      Definition(
        .warning,
        meaning: "A restore in Swift could not store a hold, because the source's destination is read-only or full.")
    case .holdNotReleased:
      Definition(
        .warning, fields: [.hold],
        meaning: "A clone in memory has stopped, but its hold could not be removed from the backup of its source.")
    case .hosts:
      Definition(
        .info, .warning, .error, fields: [.detail], meaning: "Something has changed among the hosts or Regions.")
    case .hostCutOff:
      Definition(
        .warning, meaning: "This host cannot tell where the writer is, and refuses clients of the writer endpoint.")
    case .hostReconnected: Definition(.info, meaning: "This host accepts those clients again.")
    case .handoverBeforeStop:
      Definition(.info, meaning: "This host is stopping, and first hands the writer over to another host.")
    case .writerPortUnreachable:
      Definition(.warning, meaning: "This host cannot connect to the writer's database server.")
    case .writerPortReachable: Definition(.info, meaning: "This host can connect to that server again.")
    case .etcdMemberFailed: Definition(.warning, meaning: "An etcd member has failed two consecutive probes.")
    case .etcdMemberRecovered: Definition(.info, meaning: "That member is healthy again.")
    case .etcdAlarm: Definition(.error, meaning: "etcd has raised an alarm and rejects writes.")
    case .etcdAlarmCleared: Definition(.info, meaning: "That alarm has been disarmed.")
    case .primaryUnconfirmed:
      Definition(
        .warning,
        meaning: "This primary Region has not reached a secondary since it started, or has older data than one.")
    case .configurationWarning:
      Definition(.warning, meaning: "A part of the configuration has no effect, or was replaced.")
    case .sessionSetting:
      Definition(
        .warning,
        meaning: "A [pooled call](../Guides/PooledCalls.md) in Swift has made a setting that belongs in "
          + "`with(setup:)`.")
    case .clusterNotStopped:
      Definition(.warning, meaning: "A program released its `Cluster` or `Deployment` without `stop()`.")
    case .parametersChanged:
      Definition(.info, fields: [.parameters], meaning: "A revision of the cluster definition has changed parameters.")
    case .definitionProblem: Definition(.warning, meaning: "An entry of `definitionProblems` has appeared.")
    case .definitionRecovered:
      Definition(.warning, meaning: "A new directory on existing storage nodes has taken its settings from the backup.")
    case .passwordRotated: Definition(.info, meaning: "`borealis secrets` has changed the superuser's password.")
    case .authorityRotated:
      Definition(
        .info, meaning: "`borealis secrets` has taken a step of replacing the database servers' certificate authority.")
    case .passwordFileUpdated:
      Definition(.info, meaning: "The superuser's password file received the password that the database accepts.")
    case .passwordFileRejected:
      Definition(.warning, meaning: "The database accepts neither of two password files that differ.")
    case .keyUnavailable: Definition(.error, meaning: "A check of the key has failed.")
    case .keyAvailable: Definition(.info, meaning: "The key works again.")
    case .keyRotated: Definition(.info, fields: [.key], meaning: "The data keys were wrapped again.")
    }
  }
}
