/// Compares the parameters of a source with those that a standby cluster has after its promotion.
struct ParameterDifferences {
  struct Entry: Equatable {
    let name: String
    let (theirs, ours): (String, String)
    /// Why the command does not set it, or nil if it does.
    var exception: String?
  }

  private let source: SourceSettings
  private(set) var entries: [Entry] = []

  /// Compares the parameters.
  ///
  /// - Parameters:
  ///   - source: The source's parameters.
  ///   - presets: The cluster's own values.
  ///   - adopted: The adopted values that this machine accepts.
  ///   - user: The values that the user has set in the cluster.
  init(_ source: SourceSettings, presets: [String: String], adopted: [String: String], user: [String: String]) {
    self.source = source
    let wanted: [String: String] = AdoptedParameters(source).values
    for parameter in source.parameters {
      let name: String = parameter.name
      let ours: String = user[name] ?? adopted[name] ?? presets[name] ?? parameter.standard
      guard !parameter.equals(ours) else { continue }
      if parameter.kind == .limit, user[name].flatMap({ Int($0) }) ?? .max >= Int(parameter.value) ?? 0 { continue }
      if parameter.kind == .tuning, parameter.equals(parameter.standard) { continue }
      var entry: Entry = Entry(name: name, theirs: parameter.value, ours: ours)
      if parameter.value == SourceSettings.Parameter.withheld {
        guard user[name] == nil else { continue }
        entry.exception = "it may be a secret, so set it yourself"
      } else if name == AdoptedParameters.readOnly {
        entry.exception = "it is not adopted, so that the cluster accepts writes"
      } else if wanted[name] != nil, adopted[name] == nil {
        entry.exception = "this machine does not accept the value, so install its locale or time zone"
      } else if (try? ServerParameter.check(name, parameter.value)) == nil {
        entry.exception = "a cluster does not allow the value"
      }
      entries.append(entry)
    }
  }

  /// Returns sentences about the differences and about what could not be compared.
  ///
  /// - Parameter directory: The cluster's directory as a word of the shell.
  func notes(directory: String) -> [String] {
    var notes: [String] = entries.map { entry in
      "\(entry.name) is '\(entry.theirs)' on the source, and '\(entry.ours)' here"
        + (entry.exception.map { "; \($0)." } ?? ".")
    }
    let words: [String] = entries.filter { $0.exception == nil }.map { Self.word("\($0.name)=\($0.theirs)") }
    if !words.isEmpty {
      notes.append(
        "To adopt the source's values, run: borealis parameters \(directory) set \(words.joined(separator: " "))")
    }
    if !source.parameters.contains(where: { $0.name == "shared_preload_libraries" }) {
      // A library that is loaded shows itself through its parameters.
      let prefixes: [String] = source.parameters.filter { $0.name.contains(".") && !$0.context.isEmpty }
        .map { String($0.name.prefix { $0 != "." }) }
      let loaded: String? = sentence(
        " It has loaded at least the libraries of these parameters", Set(prefixes).map { $0 + ".*" })
      notes.append(
        "The user may not read the source's shared_preload_libraries, session_preload_libraries and the other "
          + "parameters that need the role pg_read_all_settings; grant it that role to compare them.\(loaded ?? "")")
    }
    if source.isStale { notes.append("The source's parameters may have changed, because reading them has failed.") }
    return notes
  }
  private static func word(_ text: String) -> String {
    guard text.wholeMatch(of: /[A-Za-z0-9_.,=\/+-]+/) == nil else { return text }
    return "'" + text.replacing("'", with: #"'\''"#) + "'"
  }
}

extension SourceSettings {
  /// Returns sentences about the parameters that differ in a cluster with the user's parameters `user`; blocks.
  func differences(on server: PostgreSQLServer, user: [String: String], directory: String) -> [String] {
    let installation: PostgreSQLInstallation = server.installation
    let differences: ParameterDifferences = ParameterDifferences(
      self, presets: installation.presetParameters(for: server.settings.capacity),
      adopted: AdoptedParameters(self).values(for: installation), user: user)
    return differences.notes(directory: directory)
      + [sentence("These replication slots are not copied", slots)].compactMap(\.self)
  }
}
