import Borealis
import Foundation

// Converts between `cluster.json` and the flat table of keys and values in the cluster definition.
//
// All hosts and Regions share the keys `parameters/NAME`, and the hosts of a cluster also share those in
// `hostSettings`. Every other key begins with a prefix that names one host or Region, or with `local/` in a cluster
// that has neither.
extension ClusterFile {
  private static var table: [ClusterSetting] { ClusterSetting.all.filter { $0.scope != .file && !$0.holdsParameters } }
  /// The settings that are the same on all hosts of a cluster, but can differ between Regions.
  package static var hostSettings: [String] { ClusterSetting.all.filter { $0.scope == .region }.map(\.name) }
  private static let parameterPrefix = "parameters/"

  /// The prefix of the keys that belong to this host or Region alone.
  var site: String { host.map { "host/\($0.name)/" } ?? region.map { "region/\($0.name)/" } ?? "local/" }

  /// The parameters of the servers of this directory.
  package var engineParameters: [String: String] { (parameters ?? [:]).merging(localParameters ?? [:]) { $1 } }
  /// Returns the definition's key for a setting name such as `backupDays` or `parameters.work_mem`.
  package func key(of name: String) -> String {
    if name.hasPrefix("parameters.") { return Self.parameterPrefix + name.dropFirst(11) }
    if name.hasPrefix("localParameters.") { return site + Self.parameterPrefix + name.dropFirst(16) }
    return host != nil && Self.hostSettings.contains(name) ? name : site + name
  }
  /// Returns the key of a parameter that all hosts and Regions share.
  package static func key(ofParameter name: String) -> String { parameterPrefix + name }
  /// Returns the name of the shared or local parameter that `key` stands for, or nil if it is another setting.
  package func parameter(of key: String) -> String? {
    [Self.parameterPrefix, site + Self.parameterPrefix].first { key.hasPrefix($0) }.map {
      String(key.dropFirst($0.count))
    }
  }
  /// Returns whether `key` is that of a setting of this directory.
  func has(_ key: String) -> Bool { parameter(of: key) != nil || setting(of: key) != nil }
  private func setting(of key: String) -> ClusterSetting? {
    Self.table.first { key.hasSuffix($0.name) && self.key(of: $0.name) == key }
  }

  /// The values of the settings that are present, by key.
  package var settings: [String: String] { Self.lastSettings.value(for: self) { listSettings() } }
  private static let lastSettings = LastResult<ClusterFile, [String: String]>()
  private func listSettings() -> [String: String] {
    var values: [String: String] = [:]
    // The order and the roles of the instances are normalized, so that a failover does not create a revision.
    var file = self
    file.instances.sort { $0.identifier.compare($1.identifier, options: .numeric) == .orderedAscending }
    for i in file.instances.indices { file.instances[i].role = i == 0 ? .writer : .reader }
    for setting in Self.table { values[key(of: setting.name)] = setting.json(file) }
    if endpoints.isEmpty { values[key(of: "endpoints")] = nil }
    for (name, value) in parameters ?? [:] { values[Self.parameterPrefix + name] = value }
    for (name, value) in localParameters ?? [:] { values[site + Self.parameterPrefix + name] = value }
    return values
  }
  /// Changes one setting, or removes it for nil; a key of another host or Region is ignored.
  package mutating func set(_ key: String, to value: String?) {
    guard let name = parameter(of: key) else {
      if key == self.key(of: "endpoints"), value == nil { endpoints = [] }
      // A value that only a later release can decode leaves the setting as it is.
      try? setting(of: key)?.setJSON(value, &self)
      return
    }
    let path: WritableKeyPath<ClusterFile, [String: String]?> = key.hasPrefix(site) ? \.localParameters : \.parameters
    var values = self[keyPath: path] ?? [:]
    values[name] = value
    self[keyPath: path] = values.isEmpty ? nil : values
  }

  /// Throws for settings with which the directory's cluster could not start.
  ///
  /// The engine, its parameters, and a backup destination in S3 or in a directory are not checked.
  package func checkSettings(in directory: String) throws {
    if let backupTo, backupTo.contains("://"), !backupTo.hasPrefix("s3") { _ = try backup(in: directory) }
    var plain = self
    plain.engine = EngineKind.standard.name
    plain.backupTo = Self.noBackup
    // A policy that fits any number of zones stands in for that of a Swift program.
    let base = ClusterConfiguration(identifier) { Storage(.inMemory, replication: .single) }
    try plain.configuration(in: directory, engine: nil, over: base).validate()
  }

  /// Gives a new directory the settings that the definition already has under the name of its host or Region.
  ///
  /// Such settings exist if the directory replaces an earlier one. If there are none, the directory takes the settings
  /// of `sibling` or of another host.
  ///
  /// - Parameters:
  ///   - definition: The definition of the cluster that the directory joins.
  ///   - sibling: The existing Region through which a new Region joins the global database.
  ///   - given: The names of the settings that the user has specified, which are left unchanged. The names `class`
  ///     and `readers` stand for the instance class and the number of readers.
  package mutating func inherit(from definition: ClusterDefinition, sibling: String?, except given: Set<String>) {
    let hosts = definition.entries.keys.sorted().filter { $0.hasPrefix("host/") }.map { $0.split(separator: "/")[1] }
    for name in [host?.name ?? region?.name, sibling ?? hosts.first.map(String.init)].compactMap(\.self) {
      var other = ClusterFile(identifier: identifier, readers: 0, size: InstanceClass.localSmall.name)
      other.host = host
      other.region = region
      other.host?.name = name
      other.region?.name = name
      guard definition.entries[other.key(of: "instances")] != nil else { continue }
      for (key, entry) in definition.entries { other.set(key, to: entry.value) }
      return inherit(from: other, except: given)
    }
  }
  /// Takes the settings of `other` that the user has not specified for this new directory.
  ///
  /// `ClusterSetting.copy` selects them: a directory takes those that a restored cluster keeps, and more if it replaces
  /// `other`. The custom endpoints are always taken, except for those that name an instance which this directory lacks.
  package mutating func inherit(from other: ClusterFile, except given: Set<String>) {
    let isReplacement = site == other.site
    for setting in ClusterSetting.all
    where setting.scope != .file && setting.copy >= (isReplacement ? .replacement : .restore) {
      if !given.contains(setting.name), setting.json(self) == nil { setting.take(from: other, into: &self) }
    }
    if isReplacement, given.isDisjoint(with: ["class", "readers"]) {
      instances = other.instances
    } else if !given.contains("class"), let size = other.instances.first?.size {
      for i in instances.indices { instances[i].size = size }
    }
    let known = Set(instances.map(\.identifier))
    endpoints = other.endpoints.filter { known.isSuperset(of: $0.only ?? $0.allExcept ?? []) }
  }
}

extension ClusterDefinition {
  /// Returns the ports of the endpoints of all hosts and Regions other than that of `file`.
  package func ports(besides file: ClusterFile) -> [UInt16] {
    entries.filter { $0.key.hasSuffix("/ports") && $0.key != file.key(of: "ports") }.values.compactMap(\.value).flatMap
    {
      ((try? JSONDecoder().decode([String: UInt16].self, from: Data($0.utf8))) ?? [:])
        .filter { $0.key != ClusterFile.nameServer }.values
    }
  }
  /// The proxies of all hosts and Regions.
  package var proxies: [ProxySettings] {
    entries.filter { $0.key == "proxy" || $0.key.hasSuffix("/proxy") }.values.compactMap(\.value).compactMap {
      try? JSONDecoder().decode(ProxySettings.self, from: Data($0.utf8))
    }
  }
  /// The additional certificate names of all hosts and Regions.
  ///
  /// Every server needs all of them, because an endpoint on one machine can route to a server on another.
  package var serverNames: [String] {
    entries.filter { $0.key.hasSuffix("/serverNames") }.values.compactMap(\.value).flatMap {
      (try? JSONDecoder().decode([String].self, from: Data($0.utf8))) ?? []
    }
  }
}
