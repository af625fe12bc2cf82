@_exported public import BorealisClusterDirectory
import BorealisEncryption
@_exported public import BorealisMachines
import BorealisRouter
import BorealisSystem
import Foundation

/// Runs a cluster in a directory, as `borealis up` does, so that it has every feature and every command works on it.
///
///     let shop = try await Deployment.start(
///       ClusterConfiguration("shop") {
///         Directory("/srv/shop", engine: "postgresql")
///         Readers(2)
///         Setting(\.listen, "10.0.0.1")
///         Setting(\.allow, ["10.0.1.0/24"])
///       })
///     try await shop.change { $0.backupDays = 7 }
///
/// The first start writes the configuration to `cluster.json`. A later start applies the settings that the program has
/// changed since its previous start, and keeps the changes that were made while the cluster ran. The volume is in the
/// directory unless `Storage` or a setting names another persistent location. Warnings are written to standard error.
public struct Directory: DeploymentStarter {
  let path: String
  private let engine: String?

  /// Describes the directory, and for a new cluster its engine: `sqlite`, `postgresql`, `mysql` or `mariadb`.
  public init(_ path: String, engine: String? = nil) {
    self.path = URL(fileURLWithPath: path).standardizedFileURL.path
    self.engine = engine
  }
  /// Makes `Deployment.start` use the directory.
  public func add(to configuration: inout ClusterConfiguration) { configuration.deploymentParts.append(self) }

  package func start(_ configuration: ClusterConfiguration) async throws(ClusterError) -> Deployment {
    do {
      let declared = try await onThread(throwing: { try describe(configuration) })
      var service = DirectoryService(path, isInForeground: false)
      service.base = configuration
      service.storage = try declared.storage.map { try StorageAddress($0) }
      service.givenSettings = Set(declared.values.keys).union(["class", "readers"])
      guard let deployment = try await service.start({ try merged(declared) }) else { throw ClusterError.stopped }
      return deployment
    } catch {
      throw error as? ClusterError ?? (error as? ClusterConfigurationError).map(ClusterError.configuration)
        ?? .refused("\(error)")
    }
  }
  /// Returns the directory's settings, updated with the changes in the program's configuration since its last start.
  ///
  /// `program.json` holds the previous configuration for that comparison. The call blocks.
  private func merged(_ declared: ClusterFile) throws -> ClusterFile {
    let record = path + "/program.json"
    var blank = try Directory(path).describe(ClusterConfiguration(declared.identifier))
    var file = declared
    if let found = try ClusterFile.load(from: path), found.isBegun != true {
      let last: ClusterFile? = try StoredJSON.text(at: record).map { try StoredJSON.decode($0, at: record) }
      file = declared.applyingChanges(since: last ?? blank, to: found)
      file.identifier = declared.identifier
      file.setKey(file.key, reading: found.keyNames)
      guard (file.key == nil) == (found.key == nil), file.storage == found.storage,
        file.program?.contains("storage") ?? false == found.program?.contains("storage") ?? false,
        (file.nodes == nil) == (found.nodes == nil)
      else {
        throw ControlError("the storage and the encryption of a cluster are fixed; restore a backup into a new one")
      }
      try file.checkChange(from: found, in: path, byProgram: true)
      try file.save(in: path)
    } else {
      try RestoreTarget.checkNoneIsUnfinished(in: path)
      blank.isBegun = true
      file.isBegun = true
      try file.checkChange(from: blank, in: path, byProgram: true)
    }
    try file.checkKeyLocation(in: path)
    try Files.write(StoredJSON.encode(declared) + "\n", to: record, mode: 0o600)
    return file
  }

  /// Converts a configuration to settings; may block.
  ///
  /// A setting holds just the name of an encryption key or a backup destination. The objects are therefore added to
  /// `PluginRegistry`, where they are later found by name.
  private func describe(_ configuration: ClusterConfiguration) throws -> ClusterFile {
    guard configuration.regions.isEmpty, configuration.deploymentParts.allSatisfy({ $0 is Directory || $0 is Setting })
    else {
      throw ControlError(
        "a directory holds one host or Region; describe it with Setting(\\.host) or Setting(\\.region)")
    }
    guard configuration.engine == nil || configuration.engine is SQLiteEngine else {
      throw ControlError("a directory creates its own database servers; replace `Engine` with Directory(_:engine:)")
    }
    var file = ClusterFile(identifier: configuration.identifier, readers: 0, size: InstanceClass.localSmall.name)
    file.engine = try EngineKind.named(engine ?? EngineKind.standard.name).name
    file.zones = configuration.zones
    file.setEndpoints(configuration.customEndpoints)
    let supplied = describeStorage(configuration, in: &file) + describeCompute(configuration, in: &file)
    file.program = supplied.isEmpty ? nil : supplied
    for case let setting as Setting in configuration.deploymentParts { try setting.edit(&file) }
    if file.auditSQL != nil { try file.engineKind.setStatementAudit(file.auditSQL == true, in: &file) }
    var named = configuration
    named.hostName = file.host?.name
    file.instances = named.resolvedInstances.map { instance in
      let size =
        BuiltInScalers.name(of: instance.capacity) ?? "\(max(64, instance.capacity.initial.memory.value >> 20)) MiB"
      return ClusterFile.Instance(
        identifier: instance.identifier?.name ?? "", role: instance.role, size: size, tier: instance.tier.value,
        zone: instance.zone)
    }
    return file
  }
  /// Stores the settings of the volume, the backup and the keys in `file`.
  ///
  /// Returns the names of the settings whose values are custom Swift objects, which `cluster.json` cannot describe.
  private func describeStorage(_ configuration: ClusterConfiguration, in file: inout ClusterFile) -> [String] {
    let (storage, backup) = (configuration.storage, configuration.backup)
    file.replication = storage.replication.name
    file.spares = storage.spares
    file.pageSize = storage.nodes.pageSize == Storage.defaultNodes.pageSize ? nil : storage.nodes.pageSize
    file.storageTier = storage.tier == .standard ? nil : "io-optimized"
    file.backupTo = backup.isOn ? backup.place?.location : ClusterFile.noBackup
    file.backupDays = backup.window == .days(1) ? nil : Int((backup.window / .days(1)).rounded(.up))
    file[stored: "backupInterval"] = backup.interval == Backup().interval ? nil : backup.interval / .seconds(1)
    if let place = backup.place { PluginRegistry.register(place) }
    if let keyring = configuration.encryption as? Keyring {
      for key in keyring.otherKeys + [keyring.key].compactMap(\.self) { PluginRegistry.register(key) }
      file.setKey(keyring.keyName, reading: keyring.keyNames)
    }
    let isHere =
      storage.place.isEphemeral
      || URL(fileURLWithPath: storage.place.name).standardizedFileURL.path == path
        && storage.place.isInFiles
    let hasAddress = file.backupTo.map { $0 == ClusterFile.noBackup || $0.hasPrefix("/") || $0.contains("://") } ?? true
    let isBuiltIn = BuiltInPolicies.all.contains {
      type(of: $0) == type(of: storage.replication) && $0.name == file.replication
    }
    return (isHere ? [] : ["storage"]) + (hasAddress ? [] : ["backupTo"]) + (isBuiltIn ? [] : ["replication"])
  }
  /// Stores the settings of scaling, routing and SQL features in `file`.
  ///
  /// Returns the names of the settings whose values are custom Swift objects, which `cluster.json` cannot describe.
  private func describeCompute(_ configuration: ClusterConfiguration, in file: inout ClusterFile) -> [String] {
    let (scaling, checks) = (configuration.readerScaling, configuration.healthChecks)
    file.readerScaling = scaling.flatMap { BuiltInScalers.name(of: $0.scaler) }
    let readerClass = scaling?.capacity.flatMap { BuiltInScalers.name(of: $0) }
    file[stored: "readerClass"] = readerClass
    file[stored: "healthChecks"] = checks == HealthChecks() ? nil : Dictionary(checks.members.map { ($0, $1) }) { $1 }
    file.maxReaderLag = configuration.maxReaderLag == .seconds(10) ? nil : configuration.maxReaderLag / .seconds(1)
    file.multipleWriters = configuration.multipleWriters == nil ? nil : true
    file.parallelQuery = configuration.features.hasParallelQuery ? true : nil
    #if Router
      file.proxy = (configuration.proxy?.part as? Proxy)?.settings
    #endif
    let supplied: KeyValuePairs = [
      "readerScaling": scaling != nil && file.readerScaling == nil,
      "readerClass": scaling?.capacity != nil && readerClass == nil,
      "balancing": !(configuration.balancing is RoundRobinResolver), "models": !configuration.features.models.isEmpty,
      "instances": configuration.instances.contains { BuiltInScalers.name(of: $0.capacity) == nil },
    ]
    return supplied.filter(\.value).map(\.key)
  }
}

/// Any setting of `cluster.json`, for a configuration that has a `Directory`.
public struct Setting: ClusterPart {
  let edit: @Sendable (inout ClusterFile) throws -> Void

  /// Describes a setting by its property, as in `Setting(\.allow, ["10.0.1.0/24"])`.
  public init<Value: Sendable>(_ property: any WritableKeyPath<ClusterFile, Value> & Sendable, _ value: Value) {
    edit = { $0[keyPath: property] = value }
  }
  /// Describes a setting as `borealis set` does, as in `Setting("parameters.work_mem", "64MB")`.
  public init(_ name: String, _ text: String) { edit = { try $0.assign(name, text) } }
  /// Adds the setting, which takes precedence over a value from another part of the configuration, such as `Backup`.
  public func add(to configuration: inout ClusterConfiguration) { configuration.deploymentParts.append(self) }
}
