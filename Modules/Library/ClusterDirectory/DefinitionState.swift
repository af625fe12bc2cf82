import BorealisSystem

/// One directory's copy of the cluster definition, and what `cluster.json` said when the two were last compared.
///
/// A setting in which the file differs from that record is an edit, and becomes a revision. Any other setting follows
/// the definition. The state is stored in `definition.json`.
package struct DefinitionState: Codable, Equatable, Sendable {
  private var format = 1
  /// The newest definition that this directory knows.
  package var definition = ClusterDefinition()
  /// The settings of `cluster.json` without the edits that have not become a revision.
  private var seen: [String: String]
  /// The shared settings that were command-line options at the last start; an empty text stands for the default.
  private var options: [String: String] = [:]

  static func path(in directory: String) -> String { directory + "/definition.json" }

  /// Creates the state of a directory that has none, because it is new or was written by an earlier release.
  ///
  /// Its settings are not edits, so they yield to any revision. Only a new directory's own settings are edits.
  package init(_ file: ClusterFile) {
    seen = file.settings.filter { file.isBegun != true || !$0.key.hasPrefix(file.site) }
  }
  /// Reads the state of a directory, or returns nil if it has none.
  package static func load(from directory: String) throws(ControlError) -> DefinitionState? {
    let path = path(in: directory)
    guard let text = try StoredJSON.text(at: path) else { return nil }
    return try StoredJSON.decode(text, at: path, advice: "remove it, and it is created again from cluster.json")
      as DefinitionState
  }
  /// Writes the state; durable on return.
  package func save(in directory: String) throws(ControlError) {
    do throws(SystemError) {
      try Files.write(StoredJSON.encode(self) + "\n", to: Self.path(in: directory), mode: 0o600)
    } catch { throw ControlError("\(error)") }
  }

  /// Returns the settings of `file` that were edited or that the definition does not know, with nil for a removal.
  package func changes(in file: ClusterFile) -> [String: String?] {
    let settings = file.settings
    var changes: [String: String?] = [:]
    for key in Set(settings.keys).union(seen.keys) where settings[key] != seen[key] || definition.entries[key] == nil {
      changes.updateValue(settings[key], forKey: key)
    }
    return changes
  }
  /// Adds results of `changes(in:)` to the definition.
  package mutating func record(_ changes: [String: String?], now: UInt64) {
    definition.change(changes.filter { $0.value != seen[$0.key] }, now: now)
    for (key, value) in changes {
      definition.add(initial: value, for: key)
      seen[key] = value
    }
  }

  /// Returns the value that a setting is to have here.
  ///
  /// If directories had different values before they knew the definition, each keeps its own until one is edited.
  private func value(of key: String) -> String? {
    guard let entry = definition.entries[key] else { return seen[key] }
    return entry.revision == 0 ? seen[key] ?? entry.value : entry.value
  }
  /// The keys of the shared settings in which this directory has kept a value that differs from another's.
  package func conflicts(in file: ClusterFile) -> [String] {
    definition.entries.filter {
      file.has($0.key) && !$0.key.hasPrefix(file.site) && value(of: $0.key) != $0.value.value
    }
    .keys.sorted()
  }
  /// Returns `file` as the definition describes it, without the edits that have not become a revision.
  package func accepted(_ file: ClusterFile) -> ClusterFile {
    var accepted = file
    let settings = file.settings
    for key in Set(settings.keys).union(seen.keys).union(definition.entries.keys) where settings[key] != value(of: key)
    {
      accepted.set(key, to: value(of: key))
    }
    return accepted
  }
  /// Brings the settings of `file` that were not edited up to date.
  package mutating func update(_ file: inout ClusterFile) {
    let before = file.settings
    for key in definition.entries.keys.sorted() where file.has(key) {
      let wanted = value(of: key)
      if before[key] == wanted {
        seen[key] = wanted
      } else if before[key] == seen[key] {
        file.set(key, to: wanted)
        seen[key] = file.settings[key]
      }
    }
  }

  /// Reverts the shared settings that a host's command line only repeats from its last start.
  ///
  /// A service passes the same options at every start, which must not undo a later revision.
  package mutating func ignoreRepeatedOptions(_ given: Set<String>, in file: inout ClusterFile) {
    let (last, settings) = (options, file.settings)
    options = [:]
    for key in ClusterFile.hostSettings where file.host != nil && given.contains(key) {
      options[key] = settings[key] ?? ""
      if options[key] == last[key] { file.set(key, to: seen[key]) }
    }
  }
}
