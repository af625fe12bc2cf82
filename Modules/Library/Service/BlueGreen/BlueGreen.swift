import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisDatabaseServer
import BorealisPostgreSQL
import BorealisSystem

/// A blue/green deployment: two PostgreSQL clusters on one machine, of which one follows the other; all calls block.
///
/// Production takes the writes and has the ports that clients know. The standby is read-only, and follows through
/// logical replication. A switch exchanges the roles, and never lets both clusters take writes. Every step can be
/// repeated, so the next command completes or undoes one that was interrupted.
package struct BlueGreen {
  /// The result of checking whether a switch is possible.
  package struct Status {
    package let record: Record
    /// The major versions of production and of the standby.
    package let versions: (production: Int, standby: Int)
    /// The time that a commit took to reach the standby, or nil if it timed out or `obstacles` prevented measuring it.
    package let lag: Duration?
    /// What would keep a switch from succeeding.
    package let obstacles: [String]
  }
  /// The longest wait for the standby to catch up once clients are disconnected, after which the switch is undone.
  private static let catchUpTimeout = Duration.seconds(5)

  let onProgress: (String) -> Void

  package init(onProgress: @escaping (String) -> Void) { self.onProgress = onProgress }

  private func record(in directory: String) throws -> Record {
    guard let record = try Record.load(from: directory) else {
      throw ControlError("\(directory) is not part of a blue/green deployment; `borealis blue-green create` makes one")
    }
    return record
  }
  /// Locks both clusters, and returns them with the deployment's record as it is under those locks.
  private func open(_ directory: String) throws -> (Record, production: Side, standby: Side) {
    let first = try record(in: directory)
    guard first.isReady else {
      throw ControlError(
        "the creation of this deployment has not finished; if it was interrupted, run `borealis blue-green finish`")
    }
    let sides = (try Side(first.production), try Side(first.standby))
    let record = try record(in: directory)
    return record.production == first.production ? (record, sides.0, sides.1) : (record, sides.1, sides.0)
  }

  package func status(of directory: String) throws -> Status {
    let (record, production, standby) = try open(directory)
    let versions = (try production.server.client.majorVersion(), try standby.server.client.majorVersion())
    guard record.unfinished == nil else {
      let obstacle = "a switch was interrupted; run `borealis blue-green switch` again to put both clusters in order"
      return Status(record: record, versions: versions, lag: nil, obstacles: [obstacle])
    }
    var obstacles = try obstacles(record, production, standby)
    var lag: Duration?
    if obstacles.isEmpty {
      let begin = ContinuousClock.now
      if try production.server.isFollowed(by: standby.server, within: .seconds(10)) {
        lag = .now - begin
        obstacles = try RowComparison(production.server, standby.server)
          .differencesInRows(timeout: .seconds(60), onProgress: onProgress)
      } else {
        obstacles = [try lagMessage(production, standby)]
      }
    }
    return Status(record: record, versions: versions, lag: lag, obstacles: obstacles)
  }
  private func lagMessage(_ production: Side, _ standby: Side) throws -> String {
    "the standby is \(ByteCount(try production.server.backlog().bytes)) of WAL behind; if it does not catch up, "
      + "`borealis logs \(ShellWord.quoted(standby.directory))` shows why"
  }

  // MARK: The switch

  /// Exchanges the roles, and returns the time for which clients could not connect.
  ///
  /// After an interrupted switch, it only puts both clusters into the roles that are recorded, and returns nil.
  package func switchOver(_ directory: String, timeout: Duration) throws -> (Record, downtime: Duration?) {
    var (record, old, new) = try open(directory)
    guard record.unfinished == nil else {
      try settle(&record, production: old, standby: new)
      return (record, nil)
    }
    let comparison = try prepareSwitch(record, old, new, timeout: timeout)
    record.unfinished = Record.Switch(production: Listeners(old.file), standby: Listeners(new.file))
    try record.save()
    let begin: ContinuousClock.Instant
    do {
      // The check of a changed parameter takes seconds, for which clients need not wait.
      if record.movesJobs == true { for side in [old, new] { try side.requestJobs(side === new) } }
      try new.perform(Listeners.closing)
      begin = .now
      try old.perform(Listeners.closing)
      try handOver(record, from: old, to: new, comparison)
    } catch {
      // The switch must be undone even if this cleanup fails.
      try? comparison.stopWatching()
      try settle(&record, production: old, standby: new)
      throw ControlError("the switch was undone, and \(record.production) is still production: \(error)")
    }
    (record.production, record.standby) = (record.standby, record.production)
    try record.save()
    let downtime = try settle(&record, production: new, standby: old) - begin
    return (record, downtime)
  }
  /// Makes production read-only, and waits until the standby has all its changes; both must have closed their ports.
  func handOver(_ record: Record, from old: Side, to new: Side, _ comparison: RowComparison) throws {
    try old.server.setReadOnly(true)
    try old.server.disconnectClients()
    guard try old.server.isFollowed(by: new.server, within: Self.catchUpTimeout) else {
      throw ControlError(try lagMessage(old, new))
    }
    try new.server.disconnectClients()
    // No client can change either cluster now. Check for changes that clients have made since `prepareSwitch` compared
    // the clusters.
    if let obstacle = try (comparison.breaches() + obstacles(record, old, new)).first { throw ControlError(obstacle) }
    try comparison.stopWatching()
    try copyAuthority(from: old, to: new)
    try copyPasswords(from: old, to: new)
    try old.server.copySequences(to: new.server)
  }
  /// Compares the clusters while clients keep working, and returns when the standby is less than a second behind.
  func prepareSwitch(_ record: Record, _ production: Side, _ standby: Side, timeout: Duration) throws
    -> RowComparison
  {
    func refuse(_ found: [String]) throws {
      guard found.isEmpty else { throw ControlError("nothing was switched:\n  " + found.joined(separator: "\n  ")) }
    }
    func catchUp() throws {
      let deadline = ContinuousClock.now + timeout
      while try !production.server.isFollowed(by: standby.server, within: .seconds(1)) {
        let message = try lagMessage(production, standby)
        guard .now < deadline else { throw ControlError("nothing was switched, because \(message)") }
        onProgress("waiting: " + message.prefix { $0 != ";" })
      }
    }
    try refuse(obstacles(record, production, standby))
    try awaitPages(of: standby, timeout: timeout)
    try catchUp()
    let comparison = try RowComparison(production.server, standby.server)
    try comparison.startWatching()
    try refuse(comparison.differencesInRows(timeout: timeout, onProgress: onProgress))
    // `breaches` scans the WAL since its previous call for changes that invalidate the comparison. The first call
    // covers the WAL written during the comparison, and the second covers the WAL written during the first. Little is
    // then left to scan during the switch, while clients wait.
    try refuse(comparison.breaches() + obstacles(record, production, standby))
    try refuse(comparison.breaches())
    try copyAuthority(from: production, to: standby)
    try catchUp()
    return comparison
  }
  /// Waits until the standby has copied its pages, so that damage in the backup cannot affect it as production.
  private func awaitPages(of standby: Side, timeout: Duration) throws {
    let deadline = ContinuousClock.now + timeout
    while let state = try standby.unfinishedCopy() {
      guard .now < deadline else {
        throw ControlError(
          "nothing was switched, because the standby \(state); try again later, and repair that backup if it is damaged"
        )
      }
      onProgress("waiting: the standby \(state)")
      ThreadSignal().wait(milliseconds: 1000)
    }
  }
  /// Puts both clusters into their recorded roles, and returns the time at which production began to accept clients.
  @discardableResult
  private func settle(_ record: inout Record, production: Side, standby: Side) throws -> ContinuousClock.Instant {
    guard let listeners = record.unfinished, let port = listeners.production.ports["cluster"] else { return .now }
    do {
      // The replication slots for the standby are created after production has stopped subscribing and before it
      // accepts writes. They therefore contain every new change, and none that came from the other cluster.
      try production.server.unsubscribe()
      try production.server.createSlots()
      try production.perform(Listeners.closing)
      if record.movesJobs == true { try standby.setJobs(false) }
      try standby.perform(listeners.standby.opening)
      try production.server.setReadOnly(false)
      if record.movesJobs == true { try production.setJobs(true) }
      try production.perform(listeners.production.opening)
      let opened = ContinuousClock.now
      try standby.server.dropSlots()
      let host = production.engine.listenNames.first ?? production.engine.endpointHost
      try standby.server.subscribe(to: EngineAddress(host: host, port: port))
      record.unfinished = nil
      try record.save()
      return opened
    } catch {
      throw ControlError(
        "the switch is incomplete, and clients may be unable to write; run `borealis blue-green switch` again, with "
          + "both clusters running: \(error)")
    }
  }

  // MARK: Ending a deployment

  /// Ends the replication and allows DDL in production again; the standby stays read-only.
  ///
  /// If the cluster belongs to no deployment but still has replication objects of an earlier one, the call removes
  /// those objects and returns nil.
  package func finish(_ directory: String) throws -> Record? {
    // `Side` locks the cluster. The record is checked again under that lock, because another command may have created a
    // deployment in the meantime.
    if !Record.exists(in: directory), let side = try? Side(directory), !Record.exists(in: directory),
      try BlueGreenServer.removeRemains(side.server.client)
    {
      return nil
    }
    let production = try Side(record(in: directory).production)
    var record = try record(in: directory)
    guard record.production == production.directory else { throw ControlError("the roles have changed; try again") }
    let standby = ControlClient.isRunning(record.standby) ? try Side(record.standby) : nil
    if let listeners = record.unfinished {
      if let standby {
        try settle(&record, production: production, standby: standby)
      } else {
        try production.server.setReadOnly(false)
        if record.movesJobs == true { try production.setJobs(true) }
        try production.perform(listeners.production.opening)
      }
    }
    try keepSources(of: production)
    try standby?.server.tearDown()
    if standby == nil, var file = try? ClusterFile.load(from: record.standby) {
      // The standby is stopped. Its next start removes the deployment's read-only setting from its database, so a
      // server parameter must keep the standby read-only instead.
      file.set(ClusterFile.key(ofParameter: Self.readOnlyParameter), to: "on")
      try file.save(in: record.standby)
    } else if standby == nil, Files.exists(ClusterFile.path(in: record.standby)) {
      onProgress("warning: cluster.json in \(record.standby) cannot be read, so that cluster will not stay read-only")
    }
    try production.server.tearDown()
    record.remove()
    return record
  }
  /// Makes the backup of production independent of the other cluster's directory.
  ///
  /// Migration: only a cluster that release 0.6.0 or earlier has created can still depend on it.
  private func keepSources(of production: Side) throws {
    guard production.file.backupTo == nil else { return }
    do {
      try BackupSource(production.directory, named: nil).keepSources(in: production.directory)
    } catch let error as BackupError where error.code == .damaged || error.code == .notFound {
      onProgress("warning: the first commits of \(production.directory) cannot be restored: \(error)")
    }
  }
}
