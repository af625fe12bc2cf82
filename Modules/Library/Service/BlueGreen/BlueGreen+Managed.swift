import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisPostgreSQL
import BorealisSystem

/// The steps of a blue/green deployment between two managed clusters; all calls block and can be repeated.
///
/// The API service itself creates green, exchanges the addresses of the endpoints, and records which cluster is
/// production. As in RDS, replication ends with the switch. Until then, an event trigger, the *DDL guard*, rejects
/// schema changes, which logical replication would not copy.
package struct ManagedBlueGreen {
  /// The prefix of the status message that reports stalled replication.
  package static let stalled = "the green cluster does not follow the blue one"

  private let steps = BlueGreen { _ in }
  private let blue: String
  private let green: String
  private let machines: Machines?

  /// The parts of a deployment that a service on several machines supplies.
  package struct Machines {
    /// The path of the servers' CA certificate.
    let authority: String
    /// The results of `publish` and `follow`.
    let digests: [String]
    /// Makes the gateways disconnect and hold back the clients of both clusters, or admit them again.
    let setClosed: (Bool) throws -> Void

    package init(authority: String, digests: [String], setClosed: @escaping (Bool) throws -> Void) {
      (self.authority, self.digests, self.setClosed) = (authority, digests, setClosed)
    }
  }

  /// Names the directories of the two clusters; that of green need not exist yet.
  package init(blue: String, green: String, on machines: Machines?) {
    (self.blue, self.green, self.machines) = (RestoreTarget.resolved(blue), RestoreTarget.resolved(green), machines)
  }

  /// Returns whether a directory has the record of a deployment, which stays until `leave` is called.
  package static func isJoined(_ directory: String) -> Bool { BlueGreen.Record.exists(in: directory) }
  /// Removes the replication, the DDL guard and the read-only default from a running cluster.
  package static func leave(_ directory: String, authority: String?) throws {
    let side = try BlueGreen.Side(directory, isManaged: true, authority: authority)
    // An interrupted call may have removed everything but the read-only default.
    if try !BlueGreenServer.removeRemains(side.server.client) { try side.server.setReadOnly(false) }
    BlueGreen.Record.remove(in: directory)
  }

  /// Creates the publication and the replication slots on blue, so that green, which is copied later, can subscribe.
  ///
  /// The result is the digest of blue's schema.
  package func publish(upgradingTo version: Int?) throws -> String {
    if machines != nil || Self.isJoined(blue) { try Self.leave(blue, authority: machines?.authority) }
    let production = try side(blue)
    let obstacles = try production.server.obstacles(isSetUp: false)
    guard obstacles.isEmpty else { throw ControlError(obstacles.joined(separator: "\n")) }
    if let version { try production.perform(EngineOperation.checkUpgrade(to: version)) }
    var record = BlueGreen.Record(production: blue, standby: green)
    try save(&record)
    try production.server.publish()
    let digest: String = try production.server.digestOfDefinitions()
    record.definitions = [blue: digest]
    try save(&record)
    try production.server.createSlots()
    return digest
  }
  /// Writes the deployment's record to green's directory; call it before green's first start.
  ///
  /// Green is a copy of blue, so it contains the publication and the DDL guard. A cluster that starts without the
  /// record removes both, as leftovers of another cluster's deployment.
  package func enrollGreen() throws {
    var record = try record()
    try save(&record)
  }
  /// Makes green read-only, and returns the position in the WAL of blue up to which green has all changes.
  package func detachGreen() throws -> String {
    let standby = try side(green)
    try standby.server.dropSlots()
    try standby.server.setReadOnly(true)
    return try standby.server.endOfRecovery()
  }
  /// Upgrades green unless it has that major version, and subscribes it to the writer endpoint of blue.
  ///
  /// The result is the digest of green's schema.
  package func follow(_ endpoint: EngineAddress, after position: String, version: Int) throws -> String {
    do {
      let standby = try side(green)
      if try standby.server.client.majorVersion() < version {
        try standby.perform(EngineOperation.upgrade(to: version, snapshot: nil))
      }
    }
    let (production, standby) = try sides()
    try standby.server.client.installAuroraObjects()
    try standby.server.subscribeWithoutPrivileges(to: production.server, at: endpoint, after: position)
    let digest = try standby.server.digestOfDefinitions()
    var record = try record()
    record.definitions?[green] = digest
    record.isReady = true
    try save(&record)
    return digest
  }

  /// Closes both clusters to clients, and calls `commit` when green durably has all that blue has.
  ///
  /// After an error or a crash before `commit` has returned, the caller must call `reopen`.
  package func switchOver(timeout: Duration, commit: () throws -> Void) throws {
    let (old, new) = try sides()
    let record = try record()
    let comparison = try steps.prepareSwitch(record, old, new, timeout: timeout)
    do {
      // A checkpoint now shortens the one below, for which clients wait.
      try new.server.checkpoint()
      try machines?.setClosed(true)
      for side in [new, old] where machines == nil { try side.perform(BlueGreen.Listeners.closing) }
      try steps.handOver(record, from: old, to: new, comparison)
      // The subscription commits asynchronously, so this checkpoint makes the replicated changes durable.
      try new.server.checkpoint()
      try commit()
    } catch {
      // The error of the switch is reported instead of an error of this cleanup.
      try? comparison.stopWatching()
      throw error
    }
  }
  /// Makes blue writable and open to clients again, after a `switchOver` whose `commit` has not succeeded.
  package func reopen() throws {
    let production = try side(blue)
    try production.server.setReadOnly(false)
    if let machines { return try machines.setClosed(false) }
    try production.perform(BlueGreen.Listeners(production.file).opening)
    // Errors of green are ignored, because clients need only blue. Green opens its endpoints at its next start.
    guard let standby = try? side(green) else { return }
    _ = try? standby.perform(BlueGreen.Listeners(standby.file).opening)
  }

  private func sides() throws -> (BlueGreen.Side, BlueGreen.Side) {
    (try side(blue), try side(green))
  }
  private func side(_ directory: String) throws -> BlueGreen.Side {
    try BlueGreen.Side(directory, isManaged: true, authority: machines?.authority)
  }
  private func save(_ record: inout BlueGreen.Record) throws { if machines == nil { try record.save() } }
  private func record() throws -> BlueGreen.Record {
    if let machines {
      var record = BlueGreen.Record(production: blue, standby: green)
      record.definitions = Dictionary(zip([blue, green], machines.digests)) { $1 }
      return record
    }
    guard let record = try BlueGreen.Record.load(from: blue), record.standby == green else {
      throw ControlError(
        "the blue cluster no longer publishes its changes; delete the deployment, and create a new one")
    }
    return record
  }
}
