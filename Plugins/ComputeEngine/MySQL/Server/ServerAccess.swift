#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import BorealisSystem

  // Loading and configuring the `AccessLibrary`, a shared library that gives a server an allow-list of client addresses
  // and an authentication plugin for IAM tokens.

  extension MySQLInstallation {
    /// The directory of the server's own plugins, if it has one.
    var pluginDirectory: String? {
      ["lib/plugin", "lib/mysql/plugin", "lib64/mysql/plugin", "lib/mariadb/plugin", "lib64/mariadb/plugin"]
        .map { "\(base)/\($0)" }.first(where: Files.exists)
    }
  }

  extension ServerConfiguration {
    private var plugins: String { directory + "/server/plugins" }
    private var allowList: String { directory + "/server/allowed-networks" }
    /// Whether the server is started with the access library.
    ///
    /// The server then uses a new plugin directory, with the library and links to the server's own plugins. MySQL needs
    /// some of its own plugins, so it gets the library only if their location is known.
    var hasAccessLibrary: Bool {
      access.servesClients && AccessLibrary.path != nil
        && (settings.flavor == .mariadb || installation.pluginDirectory != nil)
    }
    /// Whether the parameters ask for MariaDB's audit plugin.
    private var isAudited: Bool {
      settings.flavor == .mariadb && parameters.keys.contains { $0.hasPrefix("server_audit") }
    }

    /// The environment variables with which the server is started.
    ///
    /// The path in `LD_PRELOAD` is relative to the server's working directory, the folder `local` beside `server`.
    var environment: [String] {
      guard hasAccessLibrary else { return [] }
      return [
        "LD_PRELOAD=../server/plugins/\(AccessLibrary.name)", "BOREALIS_ALLOWED_NETWORKS=\(allowList)",
        "BOREALIS_RESERVED_CONNECTIONS=\(ServerSettings.reservedConnections)",
      ] + (access.loginPort.map { ["BOREALIS_LOGIN_PORT=\($0)"] } ?? [])
        + (settings.isReader ? ["BOREALIS_IS_READER=1"] : [])
        + (ReaderGuards.areOn ? ["BOREALIS_GUARDS_READERS=1"] : []) + topologyEnvironment
    }
    /// The variables with which the library answers Aurora's queries for the cluster's instances and for its version.
    private var topologyEnvironment: [String] {
      guard let file = access.topologyFile else { return [] }
      let version = installation.version.starts(with: [8, 0]) ? "3.04.2" : "8.4.0"
      return ["BOREALIS_TOPOLOGY=\(file)", "BOREALIS_INSTANCE=\(instance)", "BOREALIS_AURORA_VERSION=\(version)"]
    }
    /// Returns the server's arguments for the audit plugin and the access library, if they are used.
    ///
    /// For the library, it also creates the new plugin directory and writes the allow-list.
    func preparePlugins() throws(ServerError) -> [String] {
      guard !access.servesClients || AccessLibrary.path != nil else {
        throw ServerError(
          .notInstalled, AccessLibrary.name,
          "is needed to keep readers equal to the writer and sequences durable; install the package of Borealis, or "
            + "build the library with `make tool` and put it beside the program")
      }
      var arguments: [String] = []
      if isAudited {
        guard let own = installation.pluginDirectory, Files.exists(own + "/server_audit.so") else {
          throw ServerError(
            .refusedParameter, "server_audit",
            "MariaDB's audit plugin is not installed; run 'apt-get install mariadb-server'")
        }
        arguments += ["--plugin_load_add=server_audit.so", "--server_audit_file_path=/dev/stderr"]
        arguments += ["--server_audit_file_rotations=0", "--server_audit_excl_users=\(Accounts.clusterUser)"]
      }
      guard hasAccessLibrary, let library = AccessLibrary.path else { return arguments }
      SystemFiles.removeAll(plugins)
      try SystemFiles.makeDirectory(plugins, mode: 0o755)
      if let own = installation.pluginDirectory {
        for name in SystemFiles.names(in: own) { symlink("\(own)/\(name)", "\(plugins)/\(name)") }
      }
      // The library is copied, because the server's OS user may have no access to the installed file.
      try SystemFiles.write(Files.bytes(of: library), to: "\(plugins)/\(AccessLibrary.name)", mode: 0o755)
      try writeAllowList(access)
      return arguments + ["--plugin_dir=\(plugins)", "--plugin_load_add=\(AccessLibrary.name)"]
    }
    func writeAllowList(_ rules: AccessRules) throws(ServerError) {
      let lines = rules.networks.map { (NetworkRange.loopback + $0).map(\.description) } ?? ["all"]
      try SystemFiles.write(lines.map { $0 + "\n" }.joined(), to: allowList, mode: 0o644)
    }
  }

  extension MySQLServer {
    var startAccess: AccessRules { configuration.access }

    func apply(_ rules: AccessRules) throws(ServerError) {
      try checkLibrary(for: rules)
      if hasAccessControl { try configuration.writeAllowList(rules) }
      // A client sends an IAM token as a cleartext password, and the authentication plugin cannot see whether the
      // connection is encrypted. While tokens are accepted, the server therefore requires all clients to use TLS.
      let value = configuration.requiresTLS || rules.acceptsTokens || rules.requiresTLS ? "ON" : "OFF"
      do throws(SQLError) { try admin.query("SET GLOBAL require_secure_transport = \(value)") } catch {
        throw ServerError(.program, "server of \(instance)", "could not require TLS: \(error.message)")
      }
    }
    /// Throws if the rules need the library and the server has not loaded it.
    func checkLibrary(for rules: AccessRules) throws(ServerError) {
      // A server on a loopback address needs no allow-list, because every allow-list admits loopback clients.
      let isReachable = !configuration.address.host.hasPrefix("127.")
      guard !hasAccessControl, rules.acceptsTokens || rules.networks != nil && isReachable else { return }
      throw AccessLibrary.absence(on: "server of \(instance)")
    }
  }
#endif
