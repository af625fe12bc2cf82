extension ServerConfiguration {
  /// The file of the data directory that `ALTER SYSTEM` writes.
  private static let alteredFile = "postgresql.auto.conf"

  /// The settings of `ALTER SYSTEM`, with their values in quotes; blocks.
  var alteredSettings: [(name: Substring, value: Substring)] {
    // The server writes one setting per line, such as "synchronous_commit = 'off'".
    dataFile(Self.alteredFile).split(separator: "\n").compactMap { line in
      let parts = line.split(separator: " = ", maxSplits: 1)
      return parts.count == 2 ? (name: parts[0], value: parts[1]) : nil
    }
  }
}

extension PostgreSQLServer {
  /// A warning for each `ALTER SYSTEM` setting that the server's command line overrides; blocks.
  ///
  /// PostgreSQL itself accepts such an `ALTER SYSTEM` silently, so the user would not learn that it has no effect.
  var settingsWithoutEffect: [String] {
    configuration.alteredSettings.compactMap { setting in
      guard let fixed = fixedParameters.first(where: { $0.name == setting.name }),
        setting.value.lowercased() != "'\(fixed.value.lowercased())'"
      else { return nil }
      return "ALTER SYSTEM has no effect on \(fixed.name), which the cluster sets to '\(fixed.value)': \(fixed.reason)"
    }
  }
}
