#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import BorealisSystem

  extension MySQLServer: RunningServer {
    var instance: InstanceIdentifier { configuration.instance }
    var address: EngineAddress { configuration.address }
    var account: ServerAccount? { configuration.account }
    var certificates: ServerCertificates? { configuration.certificates }
    var startParameters: [String: String] { configuration.parameters }

    var startBounds: ClosedRange<InstanceCapacity> { configuration.settings.bounds }
    var version: String { configuration.installation.fullVersion }

    func installedVersion() -> String? {
      try? MySQLInstallation.find(flavor, series: configuration.installation.series, in: configuration.places)
        .fullVersion
    }
    /// Ends the session of the client whose address is `host:port`; blocks.
    func endSession(ofClient address: String) throws(SQLError) {
      for row in try admin.query("SELECT id FROM information_schema.processlist WHERE host = $1", .text(address)) {
        try admin.query("KILL CONNECTION \(try row.get(0, as: Int.self))")
      }
    }
    func reloadCertificate() throws(ServerError) {
      do { try admin.query(flavor.reloadCertificate) } catch {
        throw ServerError(.program, "server of \(instance)", "could not load its new certificate: \(error.message)")
      }
    }

    /// Changes the user's parameters from `loaded` to `parameters`, and returns the names of those that need a restart.
    func reload(parameters: [String: String], after loaded: [String: String]) throws(ServerError) -> [String] {
      let settings = configuration.settings
      let (first, old, new) = (
        settings.configured(startParameters), settings.configured(loaded), settings.configured(parameters)
      )
      var pending: [String] = []
      // Set each parameter whose new value differs from the loaded value or from the value at startup. The second
      // condition finds the parameters that have been waiting for a restart since an earlier reload. A parameter that
      // the server refuses to set needs a restart, unless the server was started with the new value.
      for name in Set(first.keys).union(old.keys).union(new.keys).sorted()
      where new[name] != old[name] || new[name] != first[name] {
        changedVariables.withLock { _ = $0.insert(name) }
        do throws(SQLError) {
          try admin.query("SET GLOBAL \(name) = \(new[name].map(Self.literal) ?? "DEFAULT")")
        } catch {
          guard error.isAnswer else {
            throw ServerError(.program, "server of \(instance)", "could not set \(name): \(error.message)")
          }
          if new[name] != first[name] { pending.append(name) }
        }
      }
      return pending
    }
    /// Converts a value from the syntax of `my.cnf` to that of `SET GLOBAL`, which does not accept sizes such as `64M`.
    static func literal(_ value: String) -> String {
      if !value.isEmpty, value.allSatisfy({ "0123456789.-".contains($0) }), Double(value) != nil { return value }
      if let power = value.last.flatMap({ Array("KMGT").firstIndex(of: $0.uppercased().first ?? $0) }),
        let number = UInt32(value.dropLast()), power < 3 || number < 1 << 20
      {
        return "\(UInt64(number) << UInt64(10 * (power + 1)))"
      }
      return ["true", "false"].contains(value.lowercased()) ? value : BoundStatement.quoted(value)
    }
  }
#endif
