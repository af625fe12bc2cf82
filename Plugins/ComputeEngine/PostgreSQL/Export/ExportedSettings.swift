import BorealisClusterModel
import BorealisComputeEngine

/// The configuration files of an exported database.
///
/// They have the user's parameters, and those of the cluster on which applications or the data depend. All parameters
/// that suit only the volume are left at PostgreSQL's defaults.
struct ExportedSettings {
  /// The directory of the Unix socket, which unlike the default of most packages exists and is writable everywhere.
  static let socketDirectory: String = "/tmp"
  private static let preloads: String = "shared_preload_libraries"
  /// The parameters that would be unsafe on a plain disk, act on behalf of the original, or wait for its standbys.
  private static let omitted: Set<String> = ["full_page_writes", "archive_mode", "synchronous_standby_names"]
  /// The libraries that run scheduled jobs.
  private static let schedulers: Set<String> = ["pg_cron", "pg_partman_bgw"]
  /// The parameters that `ServerFiles.arguments` sets, besides those of `ServerParameter.restricted`.
  private static let ofInstance: Set<String> = ["unix_socket_permissions", "ssl_crl_file", "stats_temp_directory"]

  private(set) var values: [String: String] = [
    "unix_socket_directories": socketDirectory, "password_encryption": "scram-sha-256", "timezone": "UTC",
    "log_timezone": "UTC", "default_text_search_config": "pg_catalog.english", "max_replication_slots": "16",
  ]
  /// The contents of `postgresql.auto.conf`.
  private(set) var altered: String = ""
  /// The user's settings that are not in effect, as lines of a configuration file.
  private(set) var disabled: [String] = []

  /// Derives the settings.
  ///
  /// - Parameters:
  ///   - required: The values with which the data was written, and the adopted ones.
  ///   - parameters: The cluster's parameters.
  ///   - original: The cluster's `postgresql.auto.conf`.
  ///   - overrides: The parameters that are taken as they are.
  ///   - version: The major version.
  init(
    required: [String: String], parameters: [String: String], altered original: String, overrides: [String: String],
    version: Int
  ) {
    values.merge(required) { own, needed in Int(own) ?? 0 > Int(needed) ?? 0 ? own : needed }
    for (name, value) in parameters.sorted(by: <) where !name.hasPrefix("borealis.") && overrides[name] == nil {
      if Self.omitted.contains(name) { disabled.append(Self.line(name, value)) } else { values[name] = value }
    }
    // The definition is the latest one, so its limit may be too low for the transactions of an earlier commit.
    let limit: String = "max_prepared_transactions"
    if Int(values[limit] ?? "") ?? .max < Int(required[limit] ?? "") ?? 0 { values[limit] = required[limit] }
    take(altered: original, overrides: overrides, version: version)
    if let list = values[Self.preloads], overrides[Self.preloads] == nil {
      let all: [Substring] = list.split(separator: ",")
      let kept: [Substring] = all.filter { library in !Self.schedulers.contains { library.contains($0) } }
      if kept != all { disabled.append(Self.line(Self.preloads, list)) }
      values[Self.preloads] = kept.joined(separator: ",")
    }
    values.merge(overrides) { $1 }
  }
  /// Keeps the settings of `ALTER SYSTEM`, except for those that the cluster's command line made ineffective.
  private mutating func take(altered original: String, overrides: [String: String], version: Int) {
    let settings: ServerSettings = ServerSettings(version: version, capacity: InstanceClass.localSmall.capacity)
    let fixed: [String] = ServerParameter.table(settings).filter { $0.place == .commandLine }.map(\.name)
    let ineffective: Set<String> = ServerParameter.restricted.union(fixed).union(Self.ofInstance)
    for line in original.split(separator: "\n") {
      let name: String = line.prefix { $0 != " " && $0 != "=" }.lowercased()
      if overrides[name] != nil { continue }
      if name == Self.preloads {
        values[name] = String(line.drop { $0 != "'" }.filter { $0 != "'" })
      } else if Self.omitted.contains(name) || ineffective.contains(name) {
        disabled.append(String(line))
      } else {
        altered += line + "\n"
      }
    }
  }
  private static func line(_ name: String, _ value: String) -> String { "\(name) = \(ServerFiles.quoted(value))" }

  /// The names of the parameters in `disabled`.
  var disabledNames: [String] { Set(disabled.map { String($0.prefix { $0 != " " && $0 != "=" }) }).sorted() }
  /// The contents of `postgresql.conf`.
  var text: String {
    var lines: [String] = ["# Written by `borealis export`. All other parameters have PostgreSQL's defaults."]
    lines += values.sorted(by: <).map { Self.line($0.key, $0.value) }
    if !disabled.isEmpty {
      lines += ["", "# These settings of the cluster are turned off."] + disabled.map { "#" + $0 }
    }
    return lines.joined(separator: "\n") + "\n"
  }

  /// Returns the contents of `pg_hba.conf`.
  static func clientRules(administrator: String) -> String {
    """
    # The users in pg_ident.conf administer the server through its socket. All other logins need a password.
    local  all  \(administrator.asSQLIdentifier)  peer map=administrators
    local  all  all  scram-sha-256
    host   all  all  127.0.0.1/32  scram-sha-256
    host   all  all  ::1/128  scram-sha-256

    """
  }
  /// Returns the contents of `pg_ident.conf`.
  static func userMap(administrator: String, owner: String) -> String {
    ["root", owner].map { "administrators  \($0.asSQLIdentifier)  \(administrator.asSQLIdentifier)\n" }.joined()
  }
}
