#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import BorealisSystem

  extension MySQLServer {
    private static let zoneTables = [
      "time_zone", "time_zone_name", "time_zone_transition", "time_zone_transition_type",
    ]

    /// Replaces the contents of the time zone tables with this machine's zones; blocks.
    ///
    /// - Throws: `.notInstalled` if the package tzdata or the program that converts its files to SQL is missing;
    ///   nothing is changed then.
    func loadTimeZones() throws(ServerError) {
      // Only the statements that insert zones are kept, which omits those for MariaDB's Galera replication. The
      // variants of each zone in tzdata's folders posix/ and right/ are omitted too.
      let inserts = try convertedZones().utf8.split(separator: UInt8(ascii: ";")).lazy
        .map { String(Substring($0.drop { $0 == 10 })) }
        .filter { $0.hasPrefix("INSERT INTO time_zone") || $0.hasPrefix("SET @time_zone_id") }
      var zones: [[String]] = []
      for statement in inserts {
        if statement.hasPrefix("INSERT INTO time_zone (") { zones.append([]) }
        if !zones.isEmpty { zones[zones.count - 1].append(statement) }
      }
      zones.removeAll { $0.prefix(3).contains { $0.contains("('posix/") || $0.contains("('right/") } }
      // MariaDB keeps the zones in Aria tables, which flush their log after each statement unless they are locked.
      let lock = "LOCK TABLES " + Self.zoneTables.map { $0 + " WRITE" }.joined(separator: ", ")
      let (begin, end) = flavor == .mysql ? ("START TRANSACTION", "COMMIT") : (lock, "UNLOCK TABLES")
      try runUnlogged(["USE mysql", begin] + Self.zoneTables.map { "DELETE FROM " + $0 } + zones.joined() + [end])
    }
    private func convertedZones() throws(ServerError) -> String {
      let name = flavor == .mysql ? "mysql_tzinfo_to_sql" : "mariadb-tzinfo-to-sql"
      let (source, path) = ("/usr/share/zoneinfo", configuration.directory + "/server/zones.sql")
      guard let tool = configuration.installation.tool(name), Files.exists(source + "/UTC") else {
        throw ServerError(
          .notInstalled, "named time zones", "install \(name) and the package tzdata, and restart the writer")
      }
      // Standard error is discarded, so that warnings about files that are not zones do not mix with the statements.
      let files = (open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600), open("/dev/null", O_WRONLY | O_CLOEXEC))
      defer {
        close(files.0)
        close(files.1)
        unlink(path)
      }
      var program = Program(path: tool, arguments: [source])
      program.files = (nil, files.0, files.1)
      _ = try ChildProcess.run(program, milliseconds: 60_000)
      guard let text = Files.text(of: path, bytesMax: 64 << 20) else {
        throw ServerError(.file, path, "the file cannot be read")
      }
      return text
    }

    /// Sets the parameter `time_zone`, which is not in `my.cnf` because a named zone needs the loaded time zone tables.
    func applyTimeZone() throws(ServerError) {
      guard let zone = configuration.parameters["time_zone"] else { return }
      do throws(SQLError) { try admin.query("SET GLOBAL time_zone = \(BoundStatement.quoted(zone))") } catch {
        throw ServerError(error.isAnswer ? .refusedParameter : .notStarted, "time_zone", error.message)
      }
    }
  }
#endif
