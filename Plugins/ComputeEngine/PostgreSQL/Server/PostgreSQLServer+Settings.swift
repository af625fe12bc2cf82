extension PostgreSQLServer {
  /// The file of the data directory that `ALTER SYSTEM` writes.
  private static let settingsFile = "postgresql.auto.conf"

  /// A warning for each `ALTER SYSTEM` setting that the server's command line overrides; blocks.
  ///
  /// PostgreSQL itself accepts such an `ALTER SYSTEM` silently, so the user would not learn that it has no effect.
  var settingsWithoutEffect: [String] {
    // The server writes one setting per line, such as "synchronous_commit = 'off'".
    configuration.dataFile(Self.settingsFile).split(separator: "\n").compactMap { line in
      let parts = line.split(separator: " = ", maxSplits: 1)
      guard parts.count == 2, let fixed = fixedParameters.first(where: { $0.name == parts[0] }),
        parts[1].lowercased() != "'\(fixed.value.lowercased())'"
      else { return nil }
      return "ALTER SYSTEM has no effect on \(fixed.name), which the cluster sets to '\(fixed.value)': \(fixed.reason)"
    }
  }
}
