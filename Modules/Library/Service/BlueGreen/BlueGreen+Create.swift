import Borealis
import BorealisArchive
import BorealisClusterDirectory
import BorealisControl
import BorealisPostgreSQL
import BorealisSystem

extension BlueGreen {
  /// The parameter that keeps green from writing, for example in a scheduled job.
  ///
  /// It is set in `cluster.json` so that it applies from green's first start. That entry is reverted once `setReadOnly`
  /// has set the parameter with `ALTER SYSTEM`.
  static let readOnlyParameter = "default_transaction_read_only"

  /// Creates green as a copy of blue, upgrades it, and has it follow blue.
  ///
  /// - Parameters:
  ///   - blue: The directory of the running cluster.
  ///   - green: An empty directory, or a path that does not exist.
  ///   - version: The major version of green, or nil for that of blue.
  ///   - start: Starts the cluster in a directory in the background, and returns when it takes requests.
  package func create(from blue: String, in green: String, version: Int?, start: (String) throws -> Void) throws
    -> Record
  {
    var record = Record(production: RestoreTarget.resolved(blue), standby: RestoreTarget.resolved(green))
    let production = try Side(record.production)
    guard try Record.load(from: blue) == nil else {
      throw ControlError("\(blue) is already part of a deployment; run `borealis blue-green finish` first")
    }
    try RestoreTarget.checkIsEmpty(record.standby)
    let obstacles = try production.server.obstacles(isSetUp: false)
    guard obstacles.isEmpty else {
      throw ControlError("nothing was created:\n  " + obstacles.joined(separator: "\n  "))
    }
    let target = try version == production.server.client.majorVersion() ? nil : version
    if let target { try production.perform(EngineOperation.checkUpgrade(to: target)) }
    record.movesJobs = try production.server.mayRunJobs()
    try record.save()
    var hold: (source: BackupSource, name: String)?
    do {
      try production.server.publish()
      record.definitions = [record.production: try production.server.digestOfDefinitions()]
      onProgress("creating replication slots, which waits for the transactions that are writing")
      try production.server.createSlots()
      onProgress("cloning \(blue)")
      hold = try clone(production, to: record.standby)
      try record.save()
      try start(record.standby)
      let digest = try follow(production, from: record.standby, upgradingTo: target)
      record.definitions?[record.standby] = digest
      record.isReady = true
      try record.save()
      return record
    } catch {
      onProgress("removing what was created")
      if hold != nil { discard(record.standby) }
      if let hold { hold.source.release(hold: hold.name) }
      try production.server.tearDown()
      record.remove()
      throw error
    }
  }

  /// Creates a cluster with the name, the passwords and the certificate authority of blue, but with other ports.
  ///
  /// The result identifies the hold that keeps the clone's initial state in blue's backup.
  private func clone(_ blue: Side, to directory: String) throws -> (source: BackupSource, name: String) {
    let source = try BackupSource(blue.directory, named: nil, for: .latest)
    guard let definition = try source.definition() else { throw ControlError("\(blue.directory) has no definition") }
    var file = blue.file.resolvingPaths(in: blue.directory)
    (file.ports, file.proxy, file.key, file.otherKeys) = (nil, nil, try source.inheritedKey(), nil)
    file.parameters = blue.file.engineParameters
    file.localParameters = nil
    var parameters = file.parameters ?? [:]
    if try blue.server.archiveSettings() != nil || blue.file.engineParameters["archive_mode"] != nil {
      parameters["archive_mode"] = "off"
    }
    if try blue.server.mayRunJobs() { parameters[ScheduledJobs.parameter] = "off" }
    parameters[Self.readOnlyParameter] = "on"
    file.parameters = parameters
    let point = try source.resolve(.latest)
    return (
      source, try source.makeCluster(file, in: directory, at: point, isCopied: true, replacing: definition).origin.hold
    )
  }

  /// Upgrades green if there is a `version`, and subscribes it to blue.
  ///
  /// The result is a digest of green's schema, with which later DDL is detected.
  private func follow(_ blue: Side, from directory: String, upgradingTo version: Int?) throws -> String {
    let position: String
    do {
      let green = try Side(directory)
      position = try green.server.endOfRecovery()
      try green.server.dropSlots()
      try green.server.setReadOnly(true)
      let own = blue.file.engineParameters[Self.readOnlyParameter]
      try green.perform(ParameterReport.operation(changing: [Self.readOnlyParameter: own]))
      if let version {
        onProgress("upgrading the clone to PostgreSQL \(version)")
        let results = try green.perform(EngineOperation.upgrade(to: version, snapshot: nil), onProgress: onProgress)
        if let warning = results["warning"] { onProgress("warning: \(warning)") }
      }
    }
    guard let port = blue.file.ports?["cluster"] else { throw ControlError("\(blue.directory) has no endpoints") }
    let green = try Side(directory)
    try green.server.subscribe(
      to: EngineAddress(host: blue.engine.listenNames.first ?? blue.engine.endpointHost, port: port), after: position)
    return try green.server.digestOfDefinitions()
  }

  /// Stops and removes a cluster that this command has created.
  private func discard(_ directory: String) {
    if let client = try? ControlClient(directory: directory, duringStart: true) {
      // The process may exit before it replies.
      _ = try? client.ask(ControlRequest(.stop))
      guard client.waitForEnd(seconds: 300) else { return }
    }
    for name in Files.names(in: directory) where name != "lost+found" { Files.removeAll("\(directory)/\(name)") }
  }
}
