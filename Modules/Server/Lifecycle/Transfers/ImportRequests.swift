import Borealis
import BorealisClusterDirectory
import BorealisMySQL
import BorealisService

// Validates an import and stores it in the catalog. All calls block.
extension LifecycleService {
  /// Adds the cluster with its instances and its parameter group, and returns its resource ID.
  ///
  /// If the cluster is already being imported from the same commit, nothing is changed.
  func beginImport(_ order: ImportOrder) throws -> String {
    if let existing = try? catalog.cluster(order.identifier, in: order.region), existing.deletion == nil,
      let source = existing.imported?.source,
      (source.history, source.lsn) == (order.source.backup.history, order.source.backup.lsn),
      (existing.continuesSource == true) == (order.source.doubt == nil)
    {
      return existing.id
    }
    _ = try catalog.unusedClusterIdentifier(order.identifier, in: order.region)
    guard IdentifierRules.problem(of: order.region) == nil else {
      throw ControlError("'\(order.region.prefix(64))' is not a Region; specify a name such as eu-west-1")
    }
    let engine: InstalledEngine = try order.source.installedEngine()
    let (master, parameters): (String, [String: String]) = (
      try order.master(), try order.parameters(for: engine, allowing: catalog.furtherExtensions)
    )
    try Catalog.check(password: order.password, engine: engine.engine)
    try Catalog.check(order.instances, in: 1...16, as: "The number of instances")
    try checkMachinesRead(order.source.backup)

    var id: String = ""
    try supervisor.change { catalog in
      var cluster: ClusterRecord = try newCluster(for: order, engine, parameters: parameters, in: &catalog)
      (cluster.masterUsername, cluster.pendingPassword) = (master, order.password)
      for index in 0..<order.instances {
        var instance = InstanceRecord(
          id: Catalog.newID(for: cluster.identifier),
          identifier: try unusedInstanceIdentifier("\(cluster.identifier)-\(index + 1)", in: order.region),
          created: cluster.created, host: ManagedNetwork.instanceHosts.lowerBound + index,
          instanceClass: order.instanceClass, zone: ["a", "b", "c"][(catalog.clusters.count + index) % 3])
        instance.memoryLimit = try memoryLimit(of: instance, in: cluster, catalog: catalog)
        cluster.instances.append(instance)
        catalog.update(cluster: cluster.id) { $0 = cluster }
      }
      id = cluster.id
    }
    return id
  }

  private func newCluster(
    for order: ImportOrder, _ engine: InstalledEngine, parameters: [String: String], in catalog: inout Catalog
  ) throws -> ClusterRecord {
    var settings = ClusterSettings(port: order.port, backupRetentionDays: order.source.backupDays)
    settings.securityGroups = order.securityGroups
    settings.keyName = order.keyName ?? (order.source.isEncrypted ? Options.defaultKey : nil)
    if order.keyName == "none" { settings.keyName = nil }
    if order.keyName == nil, settings.keyName != nil, options.keys.isEmpty {
      throw ControlError("the source is encrypted, but the service has no key; give it one, or specify --key none")
    }
    var cluster: ClusterRecord = try newCluster(
      order.identifier, in: order.region, engine: engine.engine, version: engine.version,
      port: settings.checkedPort() ?? engine.defaultPort, catalog: catalog)
    try settings.apply(to: &cluster, in: catalog)
    var group = ParameterGroupRecord(
      region: order.region, kind: .cluster, name: cluster.id, family: engine.family,
      description: "The parameters with which \(cluster.identifier) was imported")
    group.parameters = parameters
    catalog.parameterGroups.append(group)
    (cluster.parameterGroup, cluster.databaseName) = (group.name, order.source.database)
    cluster.continuesSource = order.source.doubt == nil ? true : nil
    catalog.add(&cluster, importing: order.source.backup, disablesSuperusers: order.disablesSuperusers)
    return cluster
  }

  /// Throws unless every machine can read the source, and would continue the import as the leader.
  private func checkMachinesRead(_ source: ForeignBackup) throws {
    let advice: String = "make the backup and its key available to the service under the same names, and try again"
    guard let driver = supervisor.driver else {
      do { return try source.check() } catch {
        throw ControlError("the service cannot read the source: \(error); \(advice)")
      }
    }
    let status: ServiceStatus = driver.status(of: catalog, countsClusters: false)
    try status.checkAllRunThisRelease()
    for machine in status.machines.map(\.record.name) {
      do { try driver.fleet.reports.ask(machine, .checkSource(source)) } catch {
        throw ControlError("not every machine can read the source: \(error); \(advice)")
      }
    }
  }
}

extension Catalog {
  /// Adds a new cluster that gets its data from a backup outside the service.
  mutating func add(_ cluster: inout ClusterRecord, importing source: ForeignBackup, disablesSuperusers: Bool) {
    // The origin names no backup of the service, so nothing that follows origins ever opens or changes the source.
    cluster.origin = .init(
      cluster: "", backupLocation: cluster.backupLocation, point: .lsn(source.lsn), isCopied: false)
    cluster.imported = ImportRecord(source: source, disablesSuperusers: disablesSuperusers)
    clusters.append(cluster)
    importHolds = (importHolds ?? []) + [ImportHold(cluster: cluster.id, source: source)]
  }
}

extension ImportSource {
  /// Returns the engine of the service that runs the database, or throws if none is installed.
  func installedEngine() throws -> InstalledEngine {
    let (name, title): (String, String) = (InstalledEngine.rdsName(of: engine), try EngineKind.named(engine).title)
    let major: String? =
      engine == "postgresql" || engine == "mysql" && ["8.0", "8.4"].contains(version) ? version : nil
    guard let found = try? InstalledEngine.find(rdsEngine: name, version: major) else {
      throw ControlError("the source needs \(title) \(version), which is not installed; install it on all machines")
    }
    guard found.engine == engine else {
      throw ControlError(
        "the source needs \(title) \(version), but the service runs \(name) on \(found.server); use a service that "
          + "has only \(title), or move the data with a dump")
    }
    #if MySQL
      if case .mySQL(let installation) = found.installation {
        _ = try MySQLInstallation.find(installation.flavor, series: version)
      }
    #endif
    return found
  }
}

extension ImportOrder {
  /// Returns the name of the master user.
  func master() throws -> String {
    let isPostgreSQL: Bool = source.engine == "postgresql"
    let former: String = source.superuser ?? (isPostgreSQL ? "postgres" : "admin")
    guard masterUsername != nil || former != "rdsadmin" else {
      throw ControlError("the source belonged to a service; specify the name of its master user with --master-username")
    }
    guard isPostgreSQL || masterUsername ?? former == former else {
      throw ControlError("the source's master user is \(former), and cannot be renamed; omit --master-username")
    }
    try Catalog.check(masterUsername: masterUsername ?? former, engine: source.engine)
    return masterUsername ?? former
  }

  /// Returns the values of the cluster's parameter group, or throws if a group could not have them.
  func parameters(for engine: InstalledEngine, allowing further: AllowedExtensions? = nil) throws -> [String: String] {
    let omitted: [String] = omittedParameters.map { $0.lowercased() } + [AllowedExtensions.serverParameter]
    // A copy gets these values from the service, and must not get others, with which it would act for its source.
    let ofCopies: [String: String] = try EngineKind.named(source.engine).copyParameters
    let values: [String: String] = EngineKind.withoutLiveCopyParameter(source.parameters).filter { name, value in
      guard let usual = ofCopies[name] else { return !omitted.contains(name) }
      return !omitted.contains(name) && source.doubt == nil && (value != usual || engine.allows(name, value, further))
    }
    let refusals: [String] =
      values.filter { !engine.allows($0.key, $0.value, further) }.keys.sorted()
      + source.unreadableParameters.filter { !omitted.contains($0) }
    guard refusals.isEmpty else {
      throw ControlError(
        "a parameter group cannot have the source's values of \(refusals.joined(separator: ", ")), or the backup has "
          + "them only in encrypted form; to import the cluster without them, specify "
          + refusals.map { "--omit-parameter \($0)" }.joined(separator: " "))
    }
    return values
  }
}
