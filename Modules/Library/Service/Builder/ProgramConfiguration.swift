import Borealis
import BorealisClusterDirectory
import BorealisEncryption
import BorealisRouter
import BorealisSystem
import Foundation

/// The configuration of a Swift program for a `Directory`, together with its description as settings.
///
/// The settings decide what runs, because commands can change them. Wherever a setting still has the value that
/// describes one of the program's parts, the cluster uses that part itself. All calls may block.
struct ProgramConfiguration: Sendable {
  let path: String
  /// The configuration without its `Directory` and `Setting` parts.
  private(set) var base: ClusterConfiguration
  /// The description of `base`.
  private var parts: ClusterFile
  /// The description of the whole configuration, including each `Setting`.
  private(set) var declared: ClusterFile
  /// The description of a configuration that has no parts.
  let blank: ClusterFile
  private var instances: [InstanceConfiguration] = []

  init(_ configuration: ClusterConfiguration, in directory: Directory) throws {
    guard configuration.regions.isEmpty, configuration.deploymentParts.allSatisfy({ $0 is Directory || $0 is Setting })
    else {
      throw ControlError(
        "a directory holds one host or Region; describe it with Setting(\\.host) or Setting(\\.region)")
    }
    guard configuration.engine == nil || configuration.engine is SQLiteEngine else {
      throw ControlError("a directory creates its own database servers; replace `Engine` with Directory(_:engine:)")
    }
    path = directory.path
    base = configuration
    blank = ClusterFile(identifier: configuration.identifier, readers: 0, size: InstanceClass.localSmall.name)
    parts = blank
    declared = blank
    prepareBase()
    var file = blank
    file.engine = try EngineKind.named(directory.engine ?? EngineKind.standard.name).name
    file.zones = base.zones
    file.setEndpoints(base.customEndpoints)
    file.program = describeStorage(base, in: &file) + describeCompute(base, in: &file)
    parts = file
    for case let setting as Setting in configuration.deploymentParts { try apply(setting, to: &file) }
    if file.program?.contains("storage") == true, file.backend != nil || file.nodes != nil || file.storage != nil {
      warn("`Storage`: a Setting also names a location for the volume, and only one of them is used; remove the other")
    }
    if file.program == [] { file.program = nil }
    if file.auditSQL != nil { try file.engineKind.setStatementAudit(file.auditSQL == true, in: &file) }
    if file.instances != blank.instances { warn("`Setting`: \"instances\" has no effect; use Writer and Readers") }
    var named = base
    named.hostName = file.host?.name
    instances = named.resolvedInstances
    file.instances = instances.map {
      ClusterFile.Instance(
        identifier: $0.identifier?.name ?? "", role: $0.role, size: Self.size(of: $0.capacity), tier: $0.tier.value,
        zone: $0.zone)
    }
    declared = file
  }
  private mutating func warn(_ text: String) { base.recordedWarnings.append(text) }

  /// Gives registered scalers their names, and warns about what a directory cannot follow.
  private mutating func prepareBase() {
    for (i, instance) in base.instances.enumerated() {
      base.instances[i].capacity = NamedScalers.naming(instance.capacity, matches: isSameValue)
    }
    if let scaling = base.readerScaling {
      base.readerScaling?.scaler = NamedScalers.naming(scaling.scaler, matches: isSameValue)
      base.readerScaling?.capacity = scaling.capacity.map { NamedScalers.naming($0, matches: isSameValue) }
    }
    base.deploymentParts = []
    if base.storage.place.isEphemeral, !base.storage.place.isUnspecified {
      warn("`Storage`: a Directory keeps the volume in files, not in memory; specify .files(at:) with its path")
    }
    if case let days = base.backup.window.inDays, days != days.rounded() {
      warn("`Backup`: a Directory rounds the window up to whole days; specify whole days")
    }
    if Files.exists(LoadHistoryFile(in: path).path), base.loadHistory != LoadHistory() {
      warn("`LoadHistory`: the history that the Directory has recorded is used instead; remove the part")
    }
  }
  /// Applies a `Setting`, which takes precedence over other parts and over earlier settings.
  private mutating func apply(_ setting: Setting, to file: inout ClusterFile) throws {
    let before = file
    try setting.edit(&file)
    let supplied = (before.program ?? []).filter { $0 != "storage" && $0 != "instances" }
    // A setting that selects the default leaves the file unchanged, but still replaces the program's object.
    let names = Set(file.changedNames(from: before) + supplied.filter { $0.lowercased() == setting.name?.lowercased() })
    file.program?.removeAll { supplied.contains($0) && names.contains($0) }
    for name in names.intersection(supplied + before.changedNames(from: blank)).sorted()
    where setting.name?.hasPrefix(name + ".") != true || supplied.contains(name) {
      warn("`Setting`: \"\(name)\" replaces the value from another part of the configuration; remove one of them")
    }
  }
  /// Returns the text of a scaler, or else its initial capacity, which stands for it in `cluster.json`.
  private static func size(of scaler: any CapacityScaler) -> String {
    BuiltInScalers.storedText(of: scaler)
      ?? "\(max(64, scaler.initial.memory.value >> 20)) MiB, \(max(1, scaler.initial.processors)) processors"
  }

  /// Puts the program's objects into a configuration that was built from `file`, and warns about overridden parts.
  func putParts(into configuration: inout ClusterConfiguration, following file: ClusterFile) {
    let changed = file.changedNames(from: parts)
    func isKept(_ name: String) -> Bool { !changed.contains(name) && parts.program?.contains(name) != true }
    if isKept("balancing") { configuration.balancing = base.balancing }
    if isKept("replication"), !base.storage.hasDefaultPolicy, !(base.storage.replication is FullAndTailPolicy) {
      configuration.storage.replication = base.storage.replication
    }
    if let scaling = base.readerScaling {
      if isKept("readerScaling") { configuration.readerScaling?.scaler = scaling.scaler }
      if isKept("readerClass") { configuration.readerScaling?.capacity = scaling.capacity }
    }
    // The cluster itself maintains these settings, or adds to them.
    let maintained = ["instances", "endpoints", "ports", "program", "otherKeys"]
    var overridden = Set(file.changedNames(from: declared)).intersection(declared.changedNames(from: blank))
      .subtracting(maintained).sorted().map { "the setting \"\($0)\"" }
    overridden += declared.endpoints.filter { !file.endpoints.contains($0) }.map { "the endpoint \($0.name)" }
    for (own, described) in zip(instances, declared.instances) {
      let i = file.instances.firstIndex { $0.identifier == described.identifier && $0.size == described.size }
      if let i { configuration.instances[i].capacity = own.capacity }
      if !base.instances.isEmpty, i.map({ file.instances[$0].tier }) != described.tier {
        overridden.append("the instance \(described.identifier)")
      }
    }
    configuration.recordedWarnings += overridden.map {
      "`Directory`: \($0) was changed in cluster.json, which overrides the configuration; update the configuration"
    }
  }

  /// The keys of the `Encryption` part, with the current one last.
  var keys: [any KeyProvider] {
    (base.encryption as? Keyring).map { $0.otherKeys + [$0.key].compactMap(\.self) } ?? []
  }
  /// Stores the settings of the volume, the backup and the keys in `file`.
  ///
  /// Returns the names of the settings whose values are custom Swift objects, which `cluster.json` cannot describe.
  private func describeStorage(_ configuration: ClusterConfiguration, in file: inout ClusterFile) -> [String] {
    let (storage, backup) = (configuration.storage, configuration.backup)
    if !storage.hasDefaultPolicy { file.replication = storage.replication.name }
    file.spares = storage.spares
    file.pageSize = storage.nodes.pageSize == Storage.defaultNodes.pageSize ? nil : storage.nodes.pageSize
    file.storageTier = storage.tier == .standard ? nil : "io-optimized"
    file.backupTo = backup.isOn ? backup.place?.location : ClusterFile.noBackup
    file.backupDays = backup.window == .days(1) ? nil : Int(backup.window.inDays.rounded(.up))
    file[stored: "backupInterval"] = backup.interval == Backup().interval ? nil : backup.interval / .seconds(1)
    file[stored: "backupScrubDays"] = backup.scrubDays == Backup().scrubDays ? nil : backup.scrubDays
    if let keyring = configuration.encryption as? Keyring {
      file.setKey(keyring.keyName, reading: keyring.keyNames)
    }
    let isHere =
      storage.place.isEphemeral
      || URL(fileURLWithPath: storage.place.name).standardizedFileURL.path == path
        && storage.place.isInFiles
    let hasAddress = !backup.isOn || backup.place?.canBeOpenedByName != false
    let hasName =
      BuiltInPolicies.all.contains {
        type(of: $0) == type(of: storage.replication) && $0.name == storage.replication.name
      }
      || PluginRegistry.policies.contains { isSameValue($0, storage.replication) }
    return (isHere ? [] : ["storage"]) + (hasAddress ? [] : ["backupTo"]) + (hasName ? [] : ["replication"])
  }
  /// Stores the settings of scaling, routing and SQL features in `file`.
  ///
  /// Returns the names of the settings whose values are custom Swift objects, which `cluster.json` cannot describe.
  private func describeCompute(_ configuration: ClusterConfiguration, in file: inout ClusterFile) -> [String] {
    let (scaling, checks) = (configuration.readerScaling, configuration.healthChecks)
    file.readerScaling = scaling.flatMap { BuiltInScalers.name(of: $0.scaler) }
    let readerClass = scaling?.capacity.flatMap { BuiltInScalers.storedText(of: $0) }
    file[stored: "readerClass"] = readerClass
    file[stored: "healthChecks"] = checks == HealthChecks() ? nil : Dictionary(checks.members.map { ($0, $1) }) { $1 }
    file.maxReaderLag = configuration.maxReaderLag == .seconds(10) ? nil : configuration.maxReaderLag / .seconds(1)
    file.multipleWriters = configuration.multipleWriters == nil ? nil : true
    file.localCache = configuration.localCache.text
    file.parallelQuery = configuration.features.hasParallelQuery ? true : nil
    let isRoundRobin = configuration.balancing is RoundRobinResolver
    let resolver = isRoundRobin ? nil : PluginRegistry.name(of: configuration.balancing)
    file[stored: "balancing"] = resolver
    #if Router
      file.proxy = (configuration.proxy?.part as? Proxy)?.settings
    #endif
    let supplied: KeyValuePairs = [
      "readerScaling": scaling != nil && file.readerScaling == nil,
      "readerClass": scaling?.capacity != nil && readerClass == nil,
      "balancing": !isRoundRobin && resolver == nil, "models": !configuration.features.models.isEmpty,
      "instances": configuration.instances.contains { BuiltInScalers.storedText(of: $0.capacity) == nil },
    ]
    return supplied.filter(\.value).map(\.key)
  }
}
