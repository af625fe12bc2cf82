#if MySQL
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import BorealisFileSystem
  import BorealisSystem

  /// Makes a data directory for an unmodified MySQL or MariaDB server from the files of a volume.
  ///
  /// The server that recovers the copy runs on the local disk without the access library. It has the settings of a
  /// writer, because recovery needs the binary log. All calls block.
  package struct MySQLExport {
    /// The files with the original's UUID and keys, and with the variables that the cluster has ignored.
    private static let omitted: Set<String> = ["auto.cnf", "mysqld-auto.cnf", "private_key.pem", "public_key.pem"]

    private let job: ExportJob
    private let installation: MySQLInstallation
    private let settings: ServerSettings
    private let owner: ServiceUser?
    private let serverID: UInt32 = .random(in: 1...UInt32.max)
    private var flavor: MySQLFlavor { installation.flavor }
    /// The path at which `ServerConfiguration` expects the data directory.
    private var data: String { "\(job.workDirectory)/data-mount/\(flavor.name)" }

    /// Checks that this machine can run the database.
    package init(_ job: ExportJob, flavor: MySQLFlavor) throws {
      guard let record = try DataDirectory(files: job.files, flavor: flavor).record(), record.setup > 0 else {
        throw ServerError(.unusableData, "the commit", "it precedes the database's creation; choose a later one")
      }
      let capacity: InstanceCapacity = InstanceClass.localSmall.capacity
      self.job = job
      installation = try MySQLInstallation.find(flavor, series: record.series)
      settings = ServerSettings(flavor: flavor, isReader: false, bounds: capacity...capacity)
      owner = try ServiceUser.needed(ServiceUser.named("mysql")?.name ?? MySQLOptions().serviceUser)
      try SystemFiles.checkTraversal(to: data, for: owner)
    }

    package func run() throws -> ExportJob.Outcome {
      try job.copy("/\(flavor.name)", to: data, owner: owner) { path in
        // With such a file, MariaDB finds a table that has a `DATA DIRECTORY`.
        guard !path.hasSuffix(".isl") else { throw ExportJob.externalData(path) }
        return !Self.omitted.contains(path)
      }
      try SystemFiles.give(data, to: owner)
      let password: String = ServerDirectories.randomPassword()
      var outcome: ExportJob.Outcome = ExportJob.Outcome(data: data)
      let administrator: String = try recover(password: password, notes: &outcome.notes)
      let options: ExportedOptions = ExportedOptions(
        settings, directory: job.destination, serverID: serverID, owner: owner?.name, parameters: job.parameters,
        overrides: job.overrides)
      try write(options.serverText, to: "my.cnf")
      try write(options.clientText(user: administrator, password: password), to: "client.cnf")
      let client: String = MySQLInstallation.client(.shell, for: flavor)?.path ?? flavor.name
      outcome.owner = owner
      outcome.commands = (
        [installation.program, "--defaults-file=\(job.destination)/my.cnf"],
        [client, "--defaults-file=\(job.destination)/client.cnf"]
      )
      return outcome
    }
    private func write(_ text: String, to name: String) throws(ServerError) {
      try SystemFiles.write(text, to: "\(data)/\(name)", mode: 0o600, owner: owner)
    }

    private var configuration: ServerConfiguration {
      let accounts: Accounts = Accounts(
        flavor: flavor, master: ExportedAccounts.placeholder, clusterPassword: ServerDirectories.randomPassword())
      var configuration: ServerConfiguration = ServerConfiguration(
        instance: "export", installation: installation, settings: settings, accounts: accounts,
        directory: job.workDirectory, address: EngineAddress(host: "127.0.0.1", port: 3306), serverID: serverID,
        account: owner.map { ServerAccount(ordinary: $0) }, capacity: settings.bounds.upperBound)
      configuration.parameters = job.parameters.merging(job.overrides) { $1 }
      configuration.overrides = ["skip_networking": "ON", "event_scheduler": "OFF"]
      configuration.isLastServer = true
      return configuration
    }
    /// Runs crash recovery, prepares the accounts, shuts the server down, and returns the administrator's name.
    private func recover(password: String, notes: inout [String]) throws -> String {
      job.onProgress(.step("recovering the database with \(flavor.title) \(installation.fullVersion)"))
      func failure(_ detail: String) -> ServerError {
        ServerError(
          .notStarted, "the server that recovers the export",
          "\(detail)\nIf the log names a server parameter, override it with --parameter NAME=VALUE.")
      }
      let server: MySQLServer
      do throws(ServerError) {
        server = try MySQLServer(
          configuration, timeoutMilliseconds: 3_600_000, isWanted: { (try? job.checkCancellation()) != nil })
      } catch {
        try job.checkCancellation()
        throw error.code == .notStarted ? failure("it " + error.detail) : error
      }
      defer {
        server.terminate()
        server.waitForEnd(milliseconds: 10_000)
      }
      let administrator: String
      do { administrator = try prepare(server, password: password, notes: &notes) } catch let error as SQLError {
        // The statement is left out, because it may contain a password.
        throw failure("it could not remove the cluster's accounts and objects (\(error.message))\(server.logExcerpt)")
      }
      server.beginStop()
      while !server.waitForEnd(milliseconds: 100) { try job.checkCancellation() }
      guard server.hasExitedCleanly else { throw failure("it has not shut down cleanly\(server.logExcerpt)") }
      return administrator
    }
    private func prepare(_ server: MySQLServer, password: String, notes: inout [String]) throws -> String {
      try server.finishLoggedXATransactions()
      if let problem = try server.takeFullTextProblem() { notes.append("Note that \(problem).") }
      let session: MySQLSession = try server.unloggedSession()
      defer { session.close() }
      let position: String = "\(try session.query(flavor.writtenPosition).first?[0] ?? .text(""))"
      notes.append("The GTID position of this commit is '\(position.replacing("\n", with: ""))'.")
      if try !session.query("XA RECOVER").isEmpty {
        notes.append("The transactions that XA RECOVER lists are still prepared, so commit them or roll them back.")
      }
      if try !session.query("SELECT 1 FROM information_schema.events LIMIT 1").isEmpty {
        notes.append("Scheduled events do not run until you set event_scheduler in my.cnf.")
      }
      if let source = SourceStatus(try session.query(SourceStatus.query)) {
        notes.append("The replication from \(source.name) is stopped.")
      }
      let accounts: ExportedAccounts = ExportedAccounts(session: session, flavor: flavor)
      try accounts.removeObjects()
      let changed: String = try accounts.replaceTokenLogins().joined(separator: ", ")
      if !changed.isEmpty {
        notes.append("These accounts cannot use IAM tokens any more, so give them new passwords: \(changed).")
      }
      _ = try server.restartBinaryLog { name, body in
        try write("", to: name)
        defer { unlink("\(data)/\(name)") }
        try body()
      }
      return try accounts.replaceClusterLogins(password: password)
    }
  }
#endif
