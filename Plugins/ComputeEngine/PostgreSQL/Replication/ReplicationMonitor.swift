import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem

/// What is known about the replication between one server and servers outside the cluster.
final class ReplicationReport: Sendable {
  let watch: Guarded<ExternalReplicationWatch> = Guarded(ExternalReplicationWatch())
  let log: Guarded<WorkerLog> = Guarded(WorkerLog())
  let standbyLog: Guarded<StandbyLog> = Guarded(StandbyLog())
  /// The monitor of a standby cluster's server, while that runs.
  let standby: Guarded<StandbyMonitor?> = Guarded(nil)
  /// Whether `PageImages.begin` has succeeded, which runs under this lock.
  let hasPageImages: Guarded<Bool> = Guarded(false)
  let onBaseBackup: Callback<@Sendable () -> Void> = Callback()

  /// Examines a line of the server's log.
  func note(_ line: String, isStandby: Bool) {
    if PageImages.isBaseBackup(line) { onBaseBackup.take()?() }
    if isStandby { standbyLog.withLock { $0.note(line) } } else { log.withLock { $0.note(line) } }
  }
}

/// Queries a writer's replication with outside servers every few seconds, for the status and for events.
///
/// Each query has a new connection, so that the monitor occupies no connection slot and no database in between.
struct ReplicationMonitor {
  private let starter: ServerStarter
  private let files: VolumeFileSystem
  /// The OIDs of the subscriptions that a rewind has ended.
  private let ended: [Int]
  private var subscriptions: [Int: SubscriptionWatch] = [:]

  /// Monitors a writer that has just started, until it ends.
  static func start(_ starter: ServerStarter, on server: PostgreSQLServer, _ files: VolumeFileSystem, ended: [Int]) {
    // A service runs many servers.
    let pause: UInt64 = server.configuration.access.isBehindGateways ? 5000 : 2000
    _ = WorkerThread("replication") { [weak server] in
      var monitor: ReplicationMonitor = ReplicationMonitor(starter: starter, files: files, ended: ended)
      while server.map({ monitor.continues(on: $0) }) == true { ThreadSignal().wait(milliseconds: pause) }
    }
  }

  private mutating func continues(on server: PostgreSQLServer) -> Bool {
    guard server.isRunning else { return false }
    server.replication.log.withLock { $0.forgetWorkers { ProcessTree.parent(of: pid_t(clamping: $0)) == server.pid } }
    // If the queries keep failing, the status shows the states as unknown.
    guard let found = try? examine(server) else { return true }
    starter.engine.lastReplication.withLock { $0[starter.cluster] = found }
    for event in server.replication.watch.withLock({ $0.observe(found, at: SystemClock.now) }) {
      starter.onEvent(event)
    }
    return true
  }
  private mutating func examine(_ server: PostgreSQLServer) throws -> [ExternalReplication] {
    let session: PQSession = try PQSession(server.ownTarget(for: .replication))
    defer { session.close() }
    if try session.query(PageImages.query, parameters: []).first?.get(0) == true,
      try PageImages.begin(on: server, files)
    {
      // A page that has changed since the last checkpoint gets its image only after the next one.
      _ = WorkerThread { _ = try? PQSession(server.ownTarget(for: .checkpoint)).execute("CHECKPOINT", parameters: []) }
    }
    let version: Int = server.installation.version
    var found: [ExternalReplication] = try session.replicationSlots() + session.slotlessReplicas()
    let listed: [ListedSubscription] = try session.subscriptions(version: version)
    let entries: [String: WorkerLog.Entry] = server.replication.log.withLock(\.entries)
    subscriptions = subscriptions.filter { oid, _ in listed.contains { $0.oid == oid && $0.isEnabled } }
    var unwell: Set<String> = []
    for var one in listed {
      let entry: WorkerLog.Entry = entries[one.name] ?? WorkerLog.Entry()
      if version < 15 { one.sample.copyErrors = entry.copyErrors }
      found.append(describe(one, entry))
      if found.last?.state != .running { unwell.insert(one.name) }
    }
    // An old error must not be given as the reason for a later problem.
    server.replication.log.withLock { log in
      for (name, entry) in entries where !unwell.contains(name) && log.entries[name] == entry {
        log.entries[name] = listed.contains { $0.name == name } ? WorkerLog.Entry(copyErrors: entry.copyErrors) : nil
      }
    }
    return found
  }
  private mutating func describe(_ one: ListedSubscription, _ entry: WorkerLog.Entry) -> ExternalReplication {
    let reason: String = entry.error ?? "see the writer's log"
    guard one.isEnabled else {
      if !one.hasSlot, ended.contains(one.oid) {
        return one.replication(
          .failed,
          "it was ended, because the database was rewound; drop it, drop its slot on the publisher, empty its tables, "
            + "and create it again")
      }
      guard entry.isDisabledByError else { return one.replication(.stopped) }
      return one.replication(.failed, "disable_on_error has disabled it (\(reason)); correct that, and enable it")
    }
    guard one.mayRun else { return one.replication(.stopped, "max_logical_replication_workers is 0") }
    let isRunning: Bool = subscriptions[one.oid, default: SubscriptionWatch()].observe(one.sample, at: SystemClock.now)
    guard !isRunning else { return one.replication(.running) }
    return one.replication(.retrying, "it makes no progress (\(reason)); it continues once the cause is corrected")
  }
}

extension PostgreSQLEngineInstance: ExternallyReplicatingEngineInstance {
  package var externalReplication: [ExternalReplication]? {
    attachment()?.database.server.replication.watch.withLock { $0.replication(at: SystemClock.now) }
  }
}
