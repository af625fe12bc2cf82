#if MySQL
  import BorealisComputeEngine
  import BorealisFileSystem

  /// Finds the privileges of an account that exceed those of a master user, in the lines of `SHOW GRANTS`.
  struct ExcessPrivileges {
    let flavor: MySQLFlavor
    /// The account or the role, as `SHOW GRANTS` quotes it.
    let account: String

    /// Returns a description of each excess, and the statement that removes it.
    func find(in lines: [String]) -> [(finding: String, sql: String)] {
      let changes: [String] = Accounts.changes.split(separator: ", ").map(String.init)
      // MariaDB shows `REPLICATION CLIENT` as `BINLOG MONITOR`.
      let allowed: [String] =
        Accounts.masterPrivileges(flavor).split(separator: ", ").map(String.init) + ["USAGE", "BINLOG MONITOR"]
      var found: [(finding: String, sql: String)] = []
      func add(_ grant: String) { found.append(("\(account) has \(grant)", "REVOKE \(grant) FROM \(account)")) }
      for line in lines where line.hasPrefix("GRANT ") {
        // MariaDB also lists the grants of the roles that a role has.
        guard let end = line.firstRange(of: " TO \(account)") else { continue }
        let grant: String = String(line[..<end.lowerBound].dropFirst("GRANT ".count))
        if grant.hasPrefix("`") {
          if grant.contains("`\(Accounts.clusterUser)`") || grant.contains("`mysql.") { add(grant) }
        } else if grant.hasPrefix("PROXY ON ") {
          add(grant)
        } else if grant.hasSuffix(" ON *.*") {
          let names: [String] = grant.dropLast(" ON *.*".count).split(separator: ",").map {
            String($0.trimmingPrefix(" "))
          }
          let others: [String] = names.filter { !allowed.contains($0) }
          if !others.isEmpty { add(others.joined(separator: ", ") + " ON *.*") }
          let revoked: Substring = lines.first { $0.hasPrefix("REVOKE ") && $0.contains(" ON `mysql`.* ") }?[...] ?? ""
          let open: [String] = names.filter { changes.contains($0) && !revoked.contains($0) }
          if flavor == .mysql, !open.isEmpty { add(open.joined(separator: ", ") + " ON `mysql`.*") }
        } else if flavor == .mysql, grant.contains(" ON `mysql`."),
          (changes + ["ALL"]).contains(where: { grant.contains($0) })
        {
          add(grant)
        }
      }
      return found
    }
  }

  extension MySQLEngine {
    /// Returns the privileges that exceed those of a master user, after revoking them if `revokes` is set; blocks.
    package func excessPrivileges(revokes: Bool) throws(SQLError) -> [String] {
      let session: MySQLSession = try writerSession()
      let own: [String] = ["mysql.sys", "mysql.session", "mysql.infoschema", "mariadb.sys"].map {
        "`\($0)`@`localhost`"
      }
      func quoted(_ name: SQLValue) -> String { "`" + Self.text(name).replacing("`", with: "``") + "`" }
      let isRole: String = options.flavor == .mariadb ? "is_role" : "'N'"
      var findings: [String] = []
      for row in try session.query("SELECT user, host, \(isRole) FROM mysql.user ORDER BY 1, 2") {
        var account: String = quoted(row[0]) + (Self.text(row[2]) == "Y" ? "" : "@" + quoted(row[1]))
        if account == "`PUBLIC`" { account = "PUBLIC" }
        guard !own.contains(account), account != "`\(Accounts.clusterUser)`@`%`" else { continue }
        let lines: [String] = try session.query("SHOW GRANTS FOR \(account)").map { Self.text($0[0]) }
        for excess in ExcessPrivileges(flavor: options.flavor, account: account).find(in: lines) {
          if revokes { try session.execute(excess.sql) }
          findings.append(excess.finding)
        }
      }
      return findings
    }

    private static func text(_ value: SQLValue) -> String {
      if case .blob(let bytes) = value { String(decoding: bytes, as: UTF8.self) } else { "\(value)" }
    }

    /// Returns the release series of the database in a volume's files, or nil if there is no complete one; blocks.
    package static func series(of flavor: MySQLFlavor, in files: VolumeFileSystem) throws -> String? {
      try DataDirectory(files: files, flavor: flavor).record().flatMap { $0.setup > 0 ? $0.series : nil }
    }
  }
#endif
