import Borealis
import BorealisClusterDirectory
import BorealisDatabaseServer
import BorealisParsing
import BorealisPostgreSQL
import BorealisSystem
import Foundation

// Checks that the two clusters of a blue/green deployment have the same schema and settings, and copies their secrets.
// Rows are not compared here, so the duration of these checks does not depend on the size of the tables.
extension BlueGreen {
  /// Returns what would keep a switch from succeeding, or would be lost in it.
  func obstacles(_ record: Record, _ production: Side, _ standby: Side) throws -> [String] {
    let advice = "run `borealis blue-green finish`, and create a new deployment"
    let unreplicated = try production.server.obstacles(isSetUp: true)
    guard unreplicated.isEmpty else { return unreplicated }
    guard try !production.server.backlog().isBroken else {
      return ["a replication slot is missing or has lost WAL, so the standby can never catch up; \(advice)"]
    }
    // A switch reverses the replication, so the standby must also meet the requirements of a publisher.
    var found = try standby.server.obstacles(isSetUp: true).map { "on the standby: \($0)" }
    found +=
      try differencesInSettings(record, production, standby) + production.server.differences(from: standby.server)
    guard found.isEmpty else { return found }
    return try [production, standby].filter { side in
      try record.definitions?[side.directory].map { try $0 != side.server.digestOfDefinitions() } ?? false
    }.map { "DDL has bypassed the guard in \($0.directory), so the schemas may differ; \(advice)" }
  }

  private func differencesInSettings(_ record: Record, _ production: Side, _ standby: Side) throws -> [String] {
    // As in RDS, the standby of a managed cluster may deliberately have other settings.
    guard production.engine.network == nil, !production.isRemote else { return [] }
    for side in [production, standby] { try side.reload() }
    let (own, other) = (
      try production.file.comparableSettings(in: production.directory),
      try standby.file.comparableSettings(in: standby.directory)
    )
    let moved: [String] = record.movesJobs == true ? [ScheduledJobs.parameter] : []
    let names: Set<String> = Set(own.keys).union(other.keys).subtracting(moved.map { "the parameter \($0)" })
    var found = names.filter { own[$0] != other[$0] }.sorted().map {
      "\($0) differs between the two clusters; make the same change in both"
    }
    if let obstacle = try archiveObstacle(production, standby) { found.append(obstacle) }
    found += try standby.pendingChanges().subtracting(production.pendingChanges()).subtracting(moved).sorted().map {
      "the standby waits for a restart to apply \($0); run `borealis patch \(ShellWord.quoted(standby.directory))`"
    }
    let disks = (production: Self.countDisks(of: production.directory), standby: Self.countDisks(of: standby.directory))
    if disks.standby < disks.production {
      found.append(
        "the storage nodes of production are on \(disks.production) disks, and those of the standby on "
          + "\(disks.standby); stop the standby, and link the folders of its nodes to as many")
    }
    return found
  }
  /// Returns why a switch would end the archiving of production's WAL, or mix the WAL of both clusters.
  private func archiveObstacle(_ production: Side, _ standby: Side) throws -> String? {
    guard let own = try production.server.archiveSettings() else { return nil }
    let (old, new): (String, String) = (ShellWord.quoted(production.directory), ShellWord.quoted(standby.directory))
    let remedy: String =
      "give the standby its own archive with `borealis parameters \(new) set archive_mode=on archive_command=COMMAND` "
      + "and `borealis patch \(new)`"
    guard let other = try standby.server.archiveSettings() else {
      // Production need not restart, because the parameter only has to show the user's decision.
      guard production.file.engineParameters["archive_mode"] != "off" else { return nil }
      return "production archives its WAL, and the standby does not; \(remedy), or give up the archiving with "
        + "`borealis parameters \(old) set archive_mode=off`"
    }
    return own == other ? "both clusters write to the same WAL archive; \(remedy)" : nil
  }
  /// Returns the number of file systems that hold a cluster's storage nodes, whose folders may be symbolic links.
  private static func countDisks(of directory: String) -> Int {
    func folders(_ prefix: String, in path: String) -> [String] {
      Files.names(in: path).filter { $0.hasPrefix(prefix) }.map { "\(path)/\($0)" }
    }
    let devices = folders("zone-", in: directory).flatMap { folders("node-", in: $0) }.compactMap { node in
      var status = stat()
      return stat(node + "/log", &status) == 0 ? status.st_dev : nil
    }
    return Set(devices).count
  }

  // MARK: Secrets

  /// Gives the standby the certificate authority that clients trust, and waits until its writer uses it.
  func copyAuthority(from production: Side, to standby: Side) throws {
    guard !production.isRemote, try copy(["ca.key", "ca.crt"], from: production, to: standby) else { return }
    let deadline = ContinuousClock.now + .seconds(60)
    while !standby.server.client.canConnect {
      guard .now < deadline else {
        throw ControlError("the standby has no certificate from the authority of production; its status shows why")
      }
      usleep(100_000)
    }
  }
  /// Gives the standby the passwords of all roles, the superuser's password file and the schedule of its rotation.
  func copyPasswords(from production: Side, to standby: Side) throws {
    // Only a service itself uses the superuser, so the standby can keep the password that its hosts know.
    if production.isRemote {
      return try production.server.copyPasswords(to: standby.server, except: production.file.superuser ?? "")
    }
    try production.server.copyPasswords(to: standby.server)
    // A restored cluster may have no stored password. The switch still works, and the cluster's status warns about the
    // missing password file.
    if let password = try? production.engine.password(), password != (try? standby.engine.password()) {
      try standby.engine.engine.store(password: password, of: standby.file.identifier)
    }
    try copy([ServerSecrets.pendingName, ServerSecrets.rotationName], from: production, to: standby)
  }
  /// Copies files with secrets, and returns whether any differed.
  @discardableResult
  private func copy(_ names: [String], from production: Side, to standby: Side) throws -> Bool {
    let changed = try names.filter { try production.secrets.text($0) != standby.secrets.text($0) }
    for name in changed { try standby.secrets.write(production.secrets.text(name), as: name) }
    return !changed.isEmpty
  }
}

extension ClusterFile {
  /// Returns the file with absolute paths for the credentials and for a backup outside the directory.
  ///
  /// The other cluster has a different directory, but must use the same locations.
  func resolvingPaths(in directory: String) -> ClusterFile {
    var file = self
    if let path = iamCredentials, !path.hasPrefix("/") { file.iamCredentials = "\(directory)/\(path)" }
    if let path = backupTo, path.hasPrefix("../") { file.backupTo = RestoreTarget.resolved("\(directory)/\(path)") }
    return file
  }

  /// Returns the settings in which the two clusters must agree, keyed by their descriptions in messages.
  ///
  /// Every setting is included unless this function removes it, so settings that later releases add are compared too.
  fileprivate func comparableSettings(in directory: String) throws -> [String: String] {
    var file = resolvingPaths(in: directory)
    // The ports and the proxy may differ, because a switch exchanges them. `backupSources`, `otherKeys` and
    // `initialVersion` only record how a cluster was created. Parameters and instances are compared separately below.
    file.ports = nil
    file.proxy = nil
    file.backupSources = nil
    file.otherKeys = nil
    file.initialVersion = nil
    file.parameters = nil
    file.localParameters = nil
    file.instances = []
    file.endpoints.sort { $0.name < $1.name }
    file.allow?.sort()
    let object = try JSONSerialization.jsonObject(with: Data(JSONText.checked(file).utf8)) as? [String: Any] ?? [:]
    var settings: [String: String] = [:]
    for (key, value) in object {
      let data = try JSONSerialization.data(withJSONObject: [value], options: .sortedKeys)
      settings["the setting \"\(key)\""] = String(decoding: data, as: UTF8.self)
    }
    // Only the sizes and promotion tiers of the instances must agree; their names and roles may differ.
    settings["the setting \"instances\""] = instances.map { "\($0.size) \($0.tier)" }.sorted().joined(separator: ",")
    // Two servers must not write to one WAL archive, so `archiveObstacle` compares its settings.
    for (name, value) in engineParameters
    where name.prefixMatch(of: /archive_(mode|command|library)$|.*archive.*\./) == nil {
      settings["the parameter \(name)"] = value
    }
    return settings
  }
}
