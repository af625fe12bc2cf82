extension PostgreSQLServer {
  /// The file of the data directory that `ALTER SYSTEM` writes.
  private static let settingsFile = "postgresql.auto.conf"

  /// What `ALTER SYSTEM` has set in vain, with the reason; blocks for as long as the file takes.
  ///
  /// PostgreSQL takes the statement without a word, also where its own command line stands above it.
  var settingsWithoutEffect: [String] {
    // "synchronous_commit = 'off'"; the server has written it, one in a line.
    configuration.dataFile(Self.settingsFile).split(separator: "\n").compactMap { line in
      let parts = line.split(separator: " = ", maxSplits: 1)
      guard parts.count == 2, let ours = promised.first(where: { $0.name == parts[0] }),
        parts[1].lowercased() != "'\(ours.value.lowercased())'"
      else { return nil }
      return "ALTER SYSTEM has no effect on \(ours.name), which the cluster sets to '\(ours.value)': \(ours.reason)"
    }
  }
}
