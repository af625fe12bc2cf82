#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer

  // The parameters that take effect only at a restart, and that decide which words a full-text index has. While a
  // change is pending, the writer still indexes by the old value, so a reader that starts meanwhile must do so too.
  extension ServerStarter {
    private static let tokenSettings: [String] = [
      "innodb_ft_min_token_size", "innodb_ft_max_token_size", "ngram_token_size",
    ]

    /// Returns the values that a reader's server takes from the running writer, or none for a writer; blocks.
    func settingsOfWriter() -> [String: String] {
      guard ReaderGuards.areOn, case .reader(_, let writer?) = storage else { return [:] }
      do {
        let target = MySQLTarget(
          place: .network(writer, authority: engine.authorityFile(of: start.cluster)), user: Accounts.clusterUser,
          password: try engine.accounts(of: start.cluster).clusterPassword, timeoutSeconds: 10)
        let session = try MySQLSession(target, connectSeconds: 10)
        defer { session.close() }
        try session.execute(KeptConnection.preamble)
        let names = Self.tokenSettings.map { "'\($0)'" }.joined(separator: ", ")
        var values: [String: String] = [:]
        for row in try session.query("SHOW GLOBAL VARIABLES WHERE Variable_name IN (\(names))") {
          values["\(row[0])"] = "\(row[1])"
        }
        return values
      } catch {
        start.log("[Note] The writer did not report its full-text settings, so the parameters apply: \(error)")
        return [:]
      }
    }
  }
#endif
