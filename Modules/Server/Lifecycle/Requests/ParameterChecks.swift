import Borealis
import BorealisDatabaseServer
import BorealisMount
import BorealisMySQL
import BorealisPostgreSQL
import BorealisSystem

// Users of the API service must not gain access to its machine. Unlike the owner of a cluster directory, they therefore
// may not set a parameter that runs a command, names a file, or loads a library from a path.
extension InstalledEngine {
  private static let libraryLists = ["shared", "session", "local"].map { $0 + "_preload_libraries" }
  /// The string parameters of PostgreSQL that require a superuser, but that parameter groups may set.
  static let harmlessTexts =
    libraryLists + ["log_timezone", "ssl_ciphers", "ssl_ecdh_curve", "ssl_groups", "ssl_tls13_ciphers"]
  /// The PostgreSQL modules whose parameters may be set in a parameter group.
  ///
  /// The access library keeps the jobs of pg_cron and pg_partman from running as a superuser, whatever these say.
  private static let modules = [
    "auto_explain", "cron", "hnsw", "ivfflat", "pg_partman_bgw", "pg_stat_statements", "pg_trgm", "pgaudit",
  ]
  private static let fixedCronParameters = ["cron.enable_superuser_jobs", "cron.host", "cron.use_background_workers"]
  private static let managedPostgreSQLPrefixes = [
    "archive_", "bonjour", "db_user_namespace", "krb_", "log_file_mode", "log_rotation_", "log_truncate_",
    "recovery_min",
    "recovery_target", "ssl_passphrase_", "syslog_", "unix_socket_",
  ]
  private static let managedMySQLWords: Set<Substring> = [
    "basename", "cmd", "ddl", "debug", "dir", "dirs", "feedback", "file", "gdb", "isam", "keyring", "language", "ndb",
    "ndbinfo", "path", "proxy", "report", "socket", "tc", "tmpdir", "udfs",
  ]
  /// Serializes the trial starts of servers, which all use the same folder.
  private static let trial = Guarded(())

  /// Returns whether users may not set a parameter at all, because Borealis controls it or it concerns the machine.
  func isManaged(_ parameter: ParameterDefinition) -> Bool {
    let name = parameter.name
    do { try checkRules(name, parameter.defaultValue ?? "") } catch {
      // An error with this prefix rejects only the value; any other error rejects the parameter itself.
      if !error.detail.hasPrefix("cannot be set to") { return true }
    }
    if engine == "postgresql" { return Self.managedPostgreSQLPrefixes.contains(where: name.hasPrefix) }
    return name != "innodb_file_per_table" && !Self.managedMySQLWords.isDisjoint(with: name.split(separator: "_"))
  }

  /// Throws `.invalidValue` unless `changes` are valid for a parameter group that has the values `current`; blocks.
  ///
  /// Values that could prevent a start are tried on a server with an empty database in `folder`, which takes seconds.
  func check(
    _ changes: [String: String], over current: [String: String], in folder: String,
    allowing allowed: AllowedExtensions? = nil
  ) throws(LifecycleError) {
    let known = try parameters()
    let changes = AuroraParameters.translated(changes, for: engine)
    let current = AuroraParameters.translated(current, for: engine)
    let merged = current.merging(changes) { $1 }
    do throws(ServerError) {
      try ServerError.checkEach(changes) { name, value throws(ServerError) in
        try checkRules(name, value)
        try checkAccess(name, value, known[name], allowing: allowed)
      }
      if case .postgreSQL(let found) = installation { try Self.parse(merged, with: found) }
      let needsTrial = changes.contains { name, value in
        current[name] != value
          && (engine != "postgresql" || known[name]?.isStatic == true || Self.harmlessTexts.contains(name))
      }
      if needsTrial { try Self.trial.withLock { _ throws(ServerError) in try start(merged, in: folder) } }
    } catch {
      guard error.code == .refusedParameter else {
        throw LifecycleError(.unavailable, nil, "The parameters could not be checked: \(error)")
      }
      throw LifecycleError(.invalidValue, nil, "Invalid parameter: \(error).")
    }
  }

  /// Returns whether a parameter group may have a value with which a server has already run; blocks.
  func allows(_ name: String, _ value: String, _ further: AllowedExtensions?) -> Bool {
    AuroraParameters.translated([name: value], for: engine).allSatisfy { name, value in
      (try? checkRules(name, value)) != nil
        && (try? checkAccess(name, value, parameters()[name], allowing: further)) != nil
    }
  }

  /// Applies the engine's own validation, which also holds for clusters outside the API service.
  private func checkRules(_ name: String, _ value: String) throws(ServerError) {
    switch installation {
    case .postgreSQL: try PostgreSQLInstallation.check(parameter: name, value)
    #if MySQL
      case .mySQL: try MySQLEngine.check(parameter: name, value)
    #endif
    }
  }

  private func checkAccess(
    _ name: String, _ value: String, _ definition: ParameterDefinition?, allowing allowed: AllowedExtensions?
  ) throws(ServerError) {
    func refusal(_ detail: String) -> ServerError { ServerError(.refusedParameter, name, detail) }
    guard value.utf8.count <= 4096 else { throw refusal("the value is longer than 4096 bytes; shorten it") }
    guard let definition else {
      let isOfModule = name == "rds.force_ssl" || Self.modules.contains { name.hasPrefix($0 + ".") }
      if engine == "postgresql", Self.fixedCronParameters.contains(name) {
        throw refusal("jobs always run in background workers, and never as a superuser; remove this parameter")
      }
      // The access library of an earlier release, on another machine of the service, would admit these roles.
      if name == "pg_partman_bgw.role", ["rdsadmin", "borealisadmin"].contains(value) {
        throw refusal("the maintenance cannot run as a superuser; name the role that owns the partitioned tables")
      }
      if engine == "postgresql", isOfModule || allowed?.allows(parameter: name) == true { return }
      if engine == "postgresql", [Collation.localeParameter, Collation.versionParameter].contains(name) { return }
      if engine == "postgresql", name.contains("."), !name.hasPrefix("rds.") {
        throw refusal(
          "only the modules \(Self.modules.joined(separator: ", ")) can be configured; remove it, "
            + "or have the operator allow it with --allow-parameter")
      }
      throw refusal("the installed server has no parameter of this name, so it would have no effect; remove it")
    }
    guard definition.isModifiable else {
      throw refusal("this parameter cannot be modified, because it concerns the machine or the cluster; remove it")
    }
    if Self.libraryLists.contains(name), value.wholeMatch(of: /[a-z0-9_, ]*/) == nil {
      throw refusal("libraries cannot be loaded from a path; list the names of installed modules, separated by commas")
    }
    if engine != "postgresql", !["init_connect", "time_zone"].contains(name), value.contains("/") {
      throw refusal("the value looks like a path or a formula, which are not supported; use a plain value")
    }
  }

  /// Lets PostgreSQL parse the values without starting a server.
  private static func parse(_ values: [String: String], with found: PostgreSQLInstallation) throws(ServerError) {
    let settings = values.flatMap { ["-c", "\($0.key)=\($0.value)"] }
    let arguments = ["-C", "work_mem", "-D", "/", "-c", "config_file=/dev/null"] + settings
    do {
      _ = try ChildProcess.run(Program(path: found.directory + "/postgres", arguments: arguments), milliseconds: 20_000)
    } catch {
      guard let start = error.detail.firstRange(of: "FATAL:  ") else { throw error }
      let lines = error.detail[start.upperBound...].split(whereSeparator: \.isNewline).map { line -> Substring in
        line.firstRange(of: ":  ").map { line[$0.upperBound...] } ?? line
      }
      let causes = lines.map { $0.last == "." ? $0.dropLast() : $0 }.joined(separator: "; ")
      throw ServerError(.refusedParameter, "PostgreSQL does not accept the value", causes)
    }
  }

  private func start(_ values: [String: String], in folder: String) throws(ServerError) {
    let checker: any DatabaseServerEngine
    switch installation {
    case .postgreSQL(let found):
      var options = PostgreSQLOptions()
      options.majorVersion = found.version
      checker = try PostgreSQLEngine(at: folder, mounter: FUSEMounter(), options: options)
    #if MySQL
      case .mySQL(let found):
        checker = try MySQLEngine(at: folder, mounter: FUSEMounter(), options: MySQLOptions(flavor: found.flavor))
    #endif
    }
    for path in [folder, "\(folder)/\(engine)"] { try SystemFiles.makeDirectory(path, mode: 0o711) }
    try checker.check(parameters: values, of: engine)
  }
}
