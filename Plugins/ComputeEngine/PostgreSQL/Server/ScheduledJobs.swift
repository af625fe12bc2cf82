import BorealisSystem

/// The parameter that stops the background workers of extensions, such as the launcher of `pg_cron`.
///
/// The `AccessLibrary` enforces it, so the libraries stay loaded, and parallel queries and subscriptions keep their
/// workers. A change needs a restart of the writer.
package enum ScheduledJobs {
  package static let parameter: String = "borealis.scheduled_jobs"
  /// The settings with which a server runs no job, and contacts neither an archive nor a publisher.
  static let quietSettings: [String: String] = [
    parameter: "off", "archive_mode": "off", "archive_cleanup_command": "", "max_logical_replication_workers": "0",
  ]

  /// Returns whether a value of the parameter stops the jobs.
  package static func areOff(_ value: String?) -> Bool { !["on", ""].contains(value?.lowercased() ?? "") }
  /// Returns whether a value of `shared_preload_libraries` has a library that is not known to run no jobs.
  package static func mayExist(in libraries: String) -> Bool {
    let inert: [String] = ["auth_delay", "auto_explain", "passwordcheck", "pg_stat_statements", "pgaudit"]
    return libraries.split { ", '\"".contains($0) }.contains { !inert.contains(String($0)) }
  }
}

extension PostgreSQLServer {
  /// Returns the arguments that stop all background workers, if the jobs must not run and no library will stop them.
  static func argumentsAgainstJobs(_ configuration: ServerConfiguration, in directory: String) -> [String] {
    let (name, preloads): (String, String) = (ScheduledJobs.parameter, "shared_preload_libraries")
    guard configuration.role == .primary, configuration.source == nil,
      ScheduledJobs.areOff(configuration.overrides[name] ?? configuration.parameters[name])
    else { return [] }
    // The check of the permission fails on a file system that is mounted `noexec`, as the dynamic linker would.
    if AccessLibrary.path != nil, access("\(directory)/\(AccessLibrary.name)", X_OK) == 0 { return [] }
    let mayHaveJobs: Bool =
      ScheduledJobs.mayExist(in: configuration.parameters[preloads] ?? "")
      || configuration.dataFile("postgresql.auto.conf").contains(preloads)
    return mayHaveJobs ? ["-c", "max_worker_processes=0"] : []
  }
}
