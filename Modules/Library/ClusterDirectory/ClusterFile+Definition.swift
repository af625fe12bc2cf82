import Borealis
import Foundation

// The part of `cluster.json` that belongs to the cluster definition, as a flat table of texts.
//
// All hosts and Regions share `parameters/NAME`, and the hosts of a cluster also share `hostSettings`. The other keys
// begin with the name of one host or Region. Addresses, certificates and the location of the volume are not included.
extension ClusterFile {
  private struct Setting {
    let name: String
    let get: (ClusterFile) -> String?
    let set: (inout ClusterFile, String?) -> Void

    init<Value: Codable>(_ name: String, _ path: WritableKeyPath<ClusterFile, Value?>) {
      self.name = name
      get = { $0[keyPath: path].map { StoredJSON.encode($0) } }
      set = { file, text in
        guard let text else { return file[keyPath: path] = nil }
        if let value = try? JSONDecoder().decode(Value.self, from: Data(text.utf8)) { file[keyPath: path] = value }
      }
    }
  }
  private static var table: [Setting] {
    [
      Setting("instances", \.definedInstances), Setting("endpoints", \.definedEndpoints), Setting("ports", \.ports),
      Setting("readerScaling", \.readerScaling), Setting("storageTier", \.storageTier),
      Setting("backupTo", \.backupTo), Setting("backupDays", \.backupDays), Setting("backupSpool", \.backupSpool),
      Setting("serverNames", \.serverNames), Setting("allow", \.allow), Setting("iamCredentials", \.iamCredentials),
      Setting("proxy", \.proxy), Setting("maxReaderLag", \.maxReaderLag),
    ]
  }
  /// The settings that are the same on all hosts of a cluster, and that each Region has for itself.
  package static let hostSettings = restartSettings + ["allow", "iamCredentials", "proxy"]
  /// Those of `hostSettings` that take effect at the next start.
  package static let restartSettings = ["backupTo", "backupDays", "storageTier", "maxReaderLag"]
  private static let parameterPrefix = "parameters/"

  /// The instances in an order and with roles that a failover does not change.
  private var definedInstances: [Instance]? {
    get {
      var sorted = instances.sorted { $0.identifier.compare($1.identifier, options: .numeric) == .orderedAscending }
      for i in sorted.indices { sorted[i].role = i == 0 ? .writer : .reader }
      return sorted
    }
    set { instances = newValue ?? instances }
  }
  private var definedEndpoints: [Endpoint]? {
    get { endpoints.isEmpty ? nil : endpoints }
    set { endpoints = newValue ?? [] }
  }
  /// The prefix of the keys that belong to this host or Region alone.
  var site: String { host.map { "host/\($0.name)/" } ?? region.map { "region/\($0.name)/" } ?? "local/" }

  /// The parameters of the servers of this directory.
  package var engineParameters: [String: String] { (parameters ?? [:]).merging(localParameters ?? [:]) { $1 } }
  /// Returns the key of a setting other than a parameter.
  package func key(of name: String) -> String { host != nil && Self.hostSettings.contains(name) ? name : site + name }
  /// Returns the key of a parameter that all hosts and Regions share.
  package static func key(ofParameter name: String) -> String { parameterPrefix + name }
  /// Returns the name of the shared or local parameter that `key` stands for, or nil if it is another setting.
  package func parameter(of key: String) -> String? {
    [Self.parameterPrefix, site + Self.parameterPrefix].first { key.hasPrefix($0) }.map {
      String(key.dropFirst($0.count))
    }
  }
  /// Returns whether `key` is that of a setting of this directory.
  func has(_ key: String) -> Bool { parameter(of: key) != nil || Self.table.contains { self.key(of: $0.name) == key } }

  /// The values of the settings that are present, by key.
  package var settings: [String: String] { Self.lastSettings.value(for: self) { listSettings() } }
  private static let lastSettings = LastResult<ClusterFile, [String: String]>()
  private func listSettings() -> [String: String] {
    var values: [String: String] = [:]
    for setting in Self.table { values[key(of: setting.name)] = setting.get(self) }
    for (name, value) in parameters ?? [:] { values[Self.parameterPrefix + name] = value }
    for (name, value) in localParameters ?? [:] { values[site + Self.parameterPrefix + name] = value }
    return values
  }
  /// Changes one setting, or removes it for nil; a key of another host or Region is ignored.
  package mutating func set(_ key: String, to value: String?) {
    guard let name = parameter(of: key) else {
      let setting = Self.table.first { self.key(of: $0.name) == key }
      setting?.set(&self, value)
      return
    }
    let path: WritableKeyPath<ClusterFile, [String: String]?> = key.hasPrefix(site) ? \.localParameters : \.parameters
    var values = self[keyPath: path] ?? [:]
    values[name] = value
    self[keyPath: path] = values.isEmpty ? nil : values
  }

  /// Refuses settings with which the directory could not be started; parameters are not checked.
  package func checkSettings(in directory: String) throws {
    if let backupTo, backupTo.contains("://"), !backupTo.hasPrefix("s3") { _ = try backup(in: directory) }
    try Self.check(serverNames: serverNames ?? [])
    var plain = self
    (plain.engine, plain.backupTo) = (EngineKind.standard.name, Self.noBackup)
    try plain.configuration(in: directory).validate()
  }

  /// Gives a new directory the settings of the host or Region that it replaces, or else of `sibling` or any other host.
  ///
  /// - Parameters:
  ///   - definition: The definition of the cluster that the directory joins.
  ///   - sibling: The Region through which a Region joins.
  ///   - given: The settings that the user has specified, with `class` and `readers` for the instances.
  package mutating func inherit(from definition: ClusterDefinition, sibling: String?, except given: Set<String>) {
    let hosts = definition.entries.keys.sorted().filter { $0.hasPrefix("host/") }.map { $0.split(separator: "/")[1] }
    for name in [host?.name ?? region?.name, sibling ?? hosts.first.map(String.init)].compactMap(\.self) {
      var other = ClusterFile(identifier: identifier, readers: 0, size: InstanceClass.localSmall.name)
      (other.host, other.region) = (host, region)
      other.host?.name = name
      other.region?.name = name
      guard definition.entries[other.key(of: "instances")] != nil else { continue }
      for (key, entry) in definition.entries { other.set(key, to: entry.value) }
      return inherit(from: other, except: given)
    }
  }
  /// Takes the settings of `other` that the user has not specified for this new directory.
  package mutating func inherit(from other: ClusterFile, except given: Set<String>) {
    let isReplacement = site == other.site
    let names =
      ["storageTier", "backupDays", "readerScaling", "allow", "iamCredentials", "maxReaderLag"]
      + (isReplacement ? ["backupTo", "backupSpool", "proxy"] : [])
    for setting in Self.table where names.contains(setting.name) && !given.contains(setting.name) {
      setting.set(&self, setting.get(other))
    }
    parameters = parameters ?? other.parameters
    if isReplacement, given.isDisjoint(with: ["class", "readers"]) {
      instances = other.instances
    } else if !given.contains("class"), let size = other.instances.first?.size {
      for i in instances.indices { instances[i].size = size }
    }
    let known = Set(instances.map(\.identifier))
    endpoints = other.endpoints.filter { known.isSuperset(of: $0.only ?? $0.allExcept ?? []) }
    guard isReplacement else { return }
    localParameters = localParameters ?? other.localParameters
    ports = ports ?? other.ports
    serverNames = serverNames ?? other.serverNames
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
  /// The `serverNames` of all hosts and Regions, because any of their endpoints can lead to any server.
  package var serverNames: [String] {
    entries.filter { $0.key.hasSuffix("/serverNames") }.values.compactMap(\.value).flatMap {
      (try? JSONDecoder().decode([String].self, from: Data($0.utf8))) ?? []
    }
  }
}
