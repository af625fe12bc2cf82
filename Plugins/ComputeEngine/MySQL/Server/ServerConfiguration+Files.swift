#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import BorealisSystem

  // The files and the command line of a server.
  extension ServerConfiguration {
    /// The path of the Unix socket, relative to the data directory.
    static let socket: String = "../../local/socket"
    var startupScript: String {
      let path = directory + "/server/startup.sql"
      return encryptedFolder?.plaintextPath(for: path) ?? path
    }

    /// Writes the configuration, empties the directory for temporary files, and returns the server's arguments.
    func writeFiles() throws(ServerError) -> [String] {
      let (file, owner) = (directory + "/server/my.cnf", account?.user)
      try SystemFiles.makeOwnDirectory(directory + "/server")
      try SystemFiles.checkTraversal(to: file, for: owner)
      SystemFiles.removeAll(local)
      try SystemFiles.makeDirectory(local, mode: 0o700, owner: owner)
      if let slowLogDirectory {
        if SystemFiles.owner(of: slowLog) != owner?.user ?? geteuid() { rename(slowLog, slowLog + ".1") }
        try SystemFiles.makeDirectory(slowLogDirectory, mode: 0o700, owner: owner)
      }
      // `time_zone` is set after the server has started, because a named zone needs the loaded time zone tables.
      let lines = settings.configured(parameters).filter { $0.key != "time_zone" }.sorted { $0.key < $1.key }.map {
        name, value in
        "\(name) = \"\(value.escaping("\\\"", with: "\\"))\"\n"
      }
      // MariaDB tells the access library of a login only after `log_output` has been set, even with the same value.
      let first = ["SET sql_mode = '', sql_log_bin = 0", "SET GLOBAL log_output = 'FILE'"]
      let script = first + accounts.ownStatements + accounts.masterReset
      let recovery: FullTextRecovery = FullTextRecovery(
        flavor: settings.flavor, isLasting: isLastServer, timeZone: parameters["time_zone"]
      )
      for (path, text) in [
        (
          file,
          "# Written by Borealis for instance \(instance). Manual changes are overwritten.\n[mysqld]\n" + lines.joined()
        ),
        (startupScript, script.map { $0 + ";\n" }.joined() + recovery.script),
      ] {
        try SystemFiles.write(text, to: path, mode: 0o600)
        try SystemFiles.share(path, with: owner)
      }
      // With this first argument, the server ignores the machine's option files, such as /etc/my.cnf.
      return ["--defaults-file=\(file)"]
        + settings.fixed.merging(ownValues) { $1 }.merging(overrides) { $1 }.map { "--\($0.key)=\($0.value)" }.sorted()
        + settings.lockInstrumentation(parameters) + (try preparePlugins())
    }

    /// The values that depend on the instance; relative paths start at the data directory.
    private var ownValues: [String: String] {
      let files = encryptedFolder == nil ? local : "\(directory)/data-mount/\(Self.encryptedTemporaryFolder)"
      var all = [
        "datadir": "\(directory)/data-mount/\(settings.flavor.name)", "bind_address": address.host,
        "port": "\(address.port)", "socket": Self.socket, "pid_file": local + "/pid", "tmpdir": files,
        "innodb_temp_data_file_path": temporary + "/ibtmp1:12M:autoextend", "init_file": startupScript,
        "server_id": "\(serverID)", "slow_query_log_file": slowLog,
        "relay_log": settings.isReader ? files + "/relay" : "relay",
        "innodb_buffer_pool_size": "\(reserveBufferPool(for: capacity))",
        "require_secure_transport": requiresTLS || access.acceptsTokens || access.requiresTLS ? "ON" : "OFF",
      ]
      if settings.flavor == .mariadb {
        // Without this, some releases cannot grow the buffer pool. The value reserves only virtual address space.
        all["loose_innodb_buffer_pool_size_max"] =
          "\(max(SystemInfo.memoryBytes / 4, settings.bufferPoolBytes(for: capacity)))"
      }
      if settings.flavor == .mysql {
        all["innodb_temp_tablespaces_dir"] = files
        // MySQL needs the certificate authority, because it reloads its own certificate only if it can verify it.
        all["ssl_ca"] = certificates?.authority
      } else {
        // `serverID` is a random number that is chosen again after each restore, clone or backtrack. Using it as the
        // GTID domain keeps new GTIDs apart from those that were assigned before such an event, and from those of an
        // external replication source.
        all["gtid_domain_id"] = "\(serverID)"
      }
      if let certificates { (all["ssl_cert"], all["ssl_key"]) = (certificates.certificate, certificates.key) }
      return settings.isReader ? all : all.merging(externalSourceValues) { $1 }
    }
    /// The writer's values for replication from an external source.
    ///
    /// They override the user's parameters, but leave those in the configuration file, where the server checks them.
    private var externalSourceValues: [String: String] {
      guard settings.flavor == .mysql else {
        return ["skip_slave_start": "ON", "loose_master_retry_count": "1000000000"]
      }
      return [
        "skip_replica_start": "ON", "relay_log_recovery": installation.needsSourceRecovery ? "OFF" : "ON",
        "replica_parallel_workers": "0",
        "replicate_wild_ignore_table": SystemObjects.tablePattern,
      ]
    }
  }

  extension MySQLInstallation {
    /// Creates an empty database on the local disk in `DIRECTORY/FLAVOR`; blocks for a few seconds.
    func initialize(in directory: String, owner: ServiceUser?) throws(ServerError) {
      SystemFiles.removeAll(directory)
      try SystemFiles.makeDirectory(directory, mode: 0o700, owner: owner)
      try SystemFiles.checkTraversal(to: directory, for: owner)
      try SystemFiles.checkTraversal(to: program, for: owner)
      // The paths are relative, because MariaDB's script splits its arguments at spaces.
      var arguments = [
        "--no-defaults", "--datadir=./\(flavor.name)", "--tmpdir=.", "--innodb-doublewrite=OFF",
        "--innodb-flush-log-at-trx-commit=0", "--innodb-use-native-aio=OFF", "--character-set-server=utf8mb4",
      ]
      var path = program
      if flavor == .mysql {
        arguments += ["--initialize-insecure", "--innodb-redo-log-capacity=32M", "--performance-schema=OFF"]
        arguments += ["--skip-log-bin", "--auto-generate-certs=OFF", "--collation-server=utf8mb4_0900_ai_ci"]
      } else {
        guard let script = tool("mariadb-install-db") else {
          throw ServerError(
            .notInstalled, "mariadb-install-db", "this program was not found in \(base)/bin; install it")
        }
        path = script
        arguments += ["--skip-test-db", "--skip-name-resolve", "--auth-root-socket-user=root"]
        arguments += ["--innodb-log-file-size=64M"]
      }
      _ = try ChildProcess.run(
        Program(path: path, arguments: arguments, user: owner, directory: directory), milliseconds: 120_000)
    }
    /// The statement that removes the account without a password that `initialize` leaves.
    var dropInitialAccounts: String { "DROP USER IF EXISTS root@localhost" }
  }
#endif
