import Borealis
import BorealisParsing
import BorealisSystem
import Foundation

// Applies and checks changes of settings, which come from command-line options, `borealis set`, the web console or the
// Swift API.
extension ClusterFile {
  /// The JSON of each setting that does not have its default, with each parameter as `parameters.NAME`.
  package var values: [String: String] {
    var values: [String: String] = [:]
    for setting in ClusterSetting.all where !setting.holdsParameters { values[setting.name] = setting.json(self) }
    for (name, value) in parameters ?? [:] { values["parameters." + name] = StoredJSON.encode(value) }
    for (name, value) in localParameters ?? [:] { values["localParameters." + name] = StoredJSON.encode(value) }
    return values
  }
  /// Returns the sorted names of the `values` that differ from those of `old`.
  package func changedNames(from old: ClusterFile) -> [String] {
    let (new, old) = (values, old.values)
    return Set(new.keys).union(old.keys).filter { new[$0] != old[$0] }.sorted()
  }
  /// A setting as `borealis set` and the console list it.
  package struct Entry: Encodable, Sendable {
    package let name: String, value: String, applies: String, help: String
    package let isDefault: Bool, canChange: Bool
    package let choices: [String]?
  }
  /// The settings that this cluster supports.
  package var listing: [Entry] {
    let supported = ClusterSetting.all.filter { setting in setting.feature.map { (try? require($0)) != nil } ?? true }
    return supported.filter { $0.effect != .bookkeeping }.map {
      let isSupplied = program?.contains($0.name) == true
      let flags: [String]? = $0.type == Bool.self ? ["false", "true"] : nil
      let choices = if case .words(let words) = $0.values { words() } else { flags }
      return Entry(
        name: $0.name, value: text(of: $0) ?? $0.unset, applies: isSupplied ? "in the program" : $0.effect.text,
        help: $0.help, isDefault: text(of: $0) == nil, canChange: !isSupplied && [.live, .restart].contains($0.effect),
        choices: choices)
    }
  }
  /// Returns the value of a setting as `assign` accepts it, or nil for the default.
  private func text(of setting: ClusterSetting) -> String? {
    if setting.name == "auditSQL", engineKind.auditsStatements(in: self) { return "true" }
    guard let json = setting.json(self), let value = try? JSONOutline(parsing: Array(json.utf8)) else { return nil }
    if case .string(let text) = value.value { return text }
    guard let list = try? JSONDecoder().decode([String].self, from: Data(json.utf8)) else { return json }
    return list.isEmpty ? "none" : list.joined(separator: ",")
  }

  /// Sets a setting, or a member of a structured setting such as `proxy.port`, from a user's text; may block.
  ///
  /// The text `default` resets the value. If `option` is given, an error names that option instead of the setting.
  package mutating func assign(_ name: String, _ text: String, option: String? = nil) throws(ControlError) {
    let setting = try ClusterSetting.named(name)
    do {
      let (word, isMember) = (text.lowercased(), name.contains("."))
      var json = (try? JSONOutline(parsing: Array(text.utf8)))?.text ?? StoredJSON.encode(text)
      if word == "default" || word == setting.unset.lowercased() && !isMember && !setting.isRequired {
        json = "null"
      } else if isMember ? setting.type == [String: String].self : setting.type == String.self && setting.parse == nil {
        json = StoredJSON.encode(text)
      } else if !isMember, let parse = setting.parse {
        json = try parse(text, self)
      } else if setting.type == [String].self {
        json = StoredJSON.encode(listed(text))
      }
      try assign(name, json: json)
      if setting.name == "auditSQL" { try engineKind.setStatementAudit(auditSQL == true, in: &self) }
    } catch {
      // A URL is not shown, because it can contain a password.
      let shown = text.contains("://") ? "" : " '\(text.prefix(200))'"
      throw ControlError("invalid value\(shown) for \(option ?? name): \(error)")
    }
  }
  /// Sets a setting or one of its members from JSON; `null` resets it.
  ///
  /// The result is validated in the same way as a `cluster.json` that is read from disk.
  package mutating func assign(_ name: String, json: String) throws {
    func replacing(_ path: ArraySlice<String>, in object: JSONOutline?) throws -> JSONOutline? {
      guard let first = path.first else { return json == "null" ? nil : try JSONOutline(parsing: Array(json.utf8)) }
      let others = (object?.members ?? []).filter { $0.name.lowercased() != first.lowercased() }
      let members =
        others + [try replacing(path.dropFirst(), in: object?[first])].compactMap { $0 }.map { .init(first, $0) }
      return members.isEmpty ? nil : JSONOutline(.object(members))
    }
    let path =
      [try ClusterSetting.named(name).name] + name.split(separator: ".", maxSplits: 1).dropFirst().map(String.init)
    let root = try replacing(path[...], in: JSONOutline(parsing: Array(StoredJSON.encode(self).utf8)))
    self = try Self.read(root ?? JSONOutline(.null)) { ControlError($1) }
  }

  /// The kind of deployment that the file describes.
  package var layout: Feature.Layout {
    region != nil ? .regions : host != nil ? .hosts : nodes != nil ? .nodes : storage != nil ? .ceph : .machine
  }
  /// Throws unless the cluster supports a feature.
  package func require(_ feature: Feature) throws(ControlError) {
    do {
      try feature.check(engine: engine, layout)
      if standbyOf != nil { try feature.checkInStandby() }
    } catch { throw ControlError("\(error)") }
  }

  /// Refuses a change from `old` that cannot be made, or with which the cluster could not start; blocks.
  ///
  /// Settings that have not changed are not checked, so that an invalid one does not prevent the change of another.
  /// `byProgram` means that the change comes from a Swift program that embeds the cluster. `formatLevel` is that
  /// of the running cluster.
  package func checkChange(
    from old: ClusterFile, in directory: String, byProgram: Bool = false, formatLevel: Int? = nil
  ) throws(ControlError) {
    let changed = ClusterSetting.all.filter { $0.json(self) != $0.json(old) }
    for setting in changed {
      if let feature = setting.feature, setting.json(self) != nil { try require(feature) }
      if setting.formatLevel > FormatLevel.previous, setting.json(self) != nil {
        try old.require(levelOf: setting, running: formatLevel, in: directory)
      }
      let obstacle: String? =
        switch setting.effect {
        case .creation where old.isBegun != true: "can only be chosen for a new cluster; restore a backup into one"
        case _ where byProgram: nil
        case _ where program?.contains(setting.name) == true: "comes from the Swift program; change it there"
        case .command(let command): "can only be changed with `\(command)`"
        case .bookkeeping: "cannot be changed in this way; use its option, if it has one"
        default: nil
        }
      if let obstacle { throw ControlError("the setting \"\(setting.name)\" \(obstacle)") }
    }
    try checkStandby()
    var configuration = ClusterConfiguration(identifier)
    try apply(changed, to: &configuration)
    do { try configuration.validate() } catch {
      throw ControlError(error.problems.map { "\($0)" }.joined(separator: "\n"))
    }
    if localCache != old.localCache { try configuration.localCache.check() }
    if listen != old.listen { try checkListeningAddress() }
    if spares != old.spares, old.isBegun != true, spares < old.spares || nodes != nil {
      throw ControlError("spare storage nodes can only be added, and only to a cluster without remote storage")
    }
    try checkBackupChange(from: old, in: directory)
  }
  /// Throws if the cluster can still return to a release that does not know a setting; blocks.
  ///
  /// - Parameter running: The format level of the running cluster, or nil if the cluster is stopped.
  private func require(levelOf setting: ClusterSetting, running: Int?, in directory: String) throws(ControlError) {
    var level: Int? = isBegun == true ? FormatLevel.supported : running
    if nodes == nil, storage == nil {
      do { level = try FileMetadataStore(directory: directory).load()?.formatLevel ?? level } catch {
        throw ControlError("\(error)")
      }
    }
    let name: String = "the setting \"\(setting.name)\""
    guard let level else {
      throw ControlError("\(name) depends on the format level, which only the running cluster knows; start it first")
    }
    if level < setting.formatLevel { throw ControlError(FormatLevel.refusal(of: name, needing: setting.formatLevel)) }
  }
  /// Applies settings to a configuration, except those that an embedding Swift program supplies itself; may block.
  package func apply(_ settings: [ClusterSetting], to configuration: inout ClusterConfiguration) throws(ControlError) {
    for setting in settings where program?.contains(setting.name) != true {
      do { try setting.apply(self, &configuration) } catch {
        throw ControlError("the setting \"\(setting.name)\" is invalid: \(error)")
      }
    }
  }
}
