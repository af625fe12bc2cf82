import BorealisSystem

/// One directory's copy of the cluster definition, which is stored in `definition.json`.
///
/// The state also remembers the values that `cluster.json` had when the two were last synchronized. A setting that has
/// since changed in `cluster.json` is an *edit*, and becomes a revision. Every other setting in that file is
/// overwritten with the definition's value.
package struct DefinitionState: Codable, Equatable, Sendable {
  private var format = 1
  /// The newest definition that this directory knows.
  package var definition = ClusterDefinition()
  /// The values of `cluster.json` at the last synchronization, against which edits are detected.
  private var seen: [String: String]
  /// The shared settings that were given as command-line options at the last start.
  ///
  /// A setting is *shared* unless it applies to only one host or Region. An empty text stands for the default.
  private var options: [String: String] = [:]

  static func path(in directory: String) -> String { directory + "/definition.json" }

  /// Creates the state of a directory that has none.
  ///
  /// Migration: the directories of release 0.2.0 have none, just like new ones.
  ///
  /// The file's values do not count as edits, so any revision overrides them. If the directory's first start is
  /// incomplete (`file.isBegun`), however, the settings that apply only to its own host or Region do count as edits.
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

  /// Returns the value that a setting must have in this directory.
  ///
  /// Revision 0 marks an initial value that has never been edited. Hosts can have different initial values, and each
  /// keeps its own until the first edit.
  private func value(of key: String) -> String? {
    guard let entry = definition.entries[key] else { return seen[key] }
    return entry.revision == 0 ? seen[key] ?? entry.value : entry.value
  }
  /// Returns the keys of the shared settings whose initial value here differs from that of another host or Region.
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
    for key in definition.entries.keys.sorted() {
      let wanted = value(of: key)
      guard before[key] != wanted || seen[key] != wanted, file.has(key) else { continue }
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
  /// A systemd unit passes the same options at every start, which must not undo a later revision.
  package mutating func ignoreRepeatedOptions(_ given: Set<String>, in file: inout ClusterFile) {
    let (last, settings) = (options, file.settings)
    options = [:]
    for key in ClusterFile.hostSettings where file.host != nil && given.contains(key) {
      options[key] = settings[key] ?? ""
      if options[key] == last[key] { file.set(key, to: seen[key]) }
    }
  }
}
