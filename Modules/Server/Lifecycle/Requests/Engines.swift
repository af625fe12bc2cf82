import BorealisClusterDirectory
import BorealisMySQL
import BorealisPostgreSQL
import Foundation

/// An engine version that clusters can use, with the installed server that runs it.
package struct InstalledEngine: Equatable, Sendable {
  enum Installation: Equatable, Sendable {
    case postgreSQL(PostgreSQLInstallation)
    #if MySQL
      case mySQL(MySQLInstallation)
    #endif
  }

  /// The major version of PostgreSQL that is the default instead of the newest one, provided that it is installed.
  ///
  /// The entry point of the container image sets it, so that an image with more versions keeps a volume's default.
  private static let preferredPostgreSQL = ProcessInfo.processInfo.environment["BOREALIS_DEFAULT_POSTGRESQL"]

  /// The server: `postgresql`, `mysql` or `mariadb`.
  package let engine: String
  /// The version in the form of RDS, such as `15.14` or `8.0.mysql_aurora.3.04.2`.
  package let version: String
  /// The major version in the form of RDS, such as `15` or `8.0`.
  package let majorVersion: String
  /// A description of the installed program.
  package let server: String
  let installation: Installation

  /// The family of parameter groups, such as `aurora-postgresql15`.
  package var family: String { Self.rdsName(of: engine) + majorVersion }
  /// The port of a cluster for which none is specified.
  package var defaultPort: UInt16 { EngineKind.all.first { $0.name == engine }?.defaultPort ?? 3306 }

  /// Returns the name by which RDS knows the engine that a server runs.
  package static func rdsName(of engine: String) -> String {
    EngineKind.all.first { $0.name == engine }?.rdsName ?? "aurora-mysql"
  }

  /// The available engine versions, with the default version of each engine first.
  ///
  /// The first use blocks while the servers report their versions.
  package static var all: [InstalledEngine] {
    ["aurora-postgresql", "aurora-mysql"].flatMap { (try? versions(of: $0)) ?? [] }
  }

  /// Returns the engine with the major version of `version`, or the default version if that is nil; may block.
  package static func find(rdsEngine: String, version: String?) throws(LifecycleError) -> InstalledEngine {
    let versions = try versions(of: rdsEngine.lowercased())
    let found = versions.first { engine in
      guard let version else { return true }
      return (version + ".").hasPrefix(engine.majorVersion + ".")
        && version.wholeMatch(of: /[0-9]{1,2}(\.[0-9]{1,3}){0,2}(\.mysql_aurora(\.[0-9]{1,3}){1,4})?/) != nil
    }
    guard let found else {
      throw LifecycleError(
        .invalidValue, nil,
        "Cannot find version \(version ?? "") for \(rdsEngine), because no such server is installed; use "
          + versions.map(\.version).joined(separator: " or ") + ".")
    }
    return found
  }

  /// Returns the engine of a parameter group family; may block.
  package static func find(family: String) throws(LifecycleError) -> InstalledEngine {
    let all = all
    guard let found = all.first(where: { $0.family == family.lowercased() }) else {
      throw LifecycleError(
        .invalidValue, nil,
        "No server is installed for the parameter group family \(family); the available families are: "
          + all.map(\.family).joined(separator: ", ") + ".")
    }
    return found
  }

  /// Validates a requested engine version, and returns the version to record for the cluster; may block.
  ///
  /// `current` is the version recorded so far, if any, and is always accepted. A different PostgreSQL version must not
  /// be newer than the installed one. Nor may it be older than `current`, unless the installed version is older than
  /// `current` too. A major version alone, such as `15`, means `current` if `current` has that major version, and
  /// otherwise the installed version.
  static func version(_ requested: String?, of rdsEngine: String, replacing current: String?) throws(LifecycleError)
    -> String
  {
    if let current, requested.map({ (current + ".").hasPrefix($0 + ".") }) ?? true { return current }
    let installed = try find(rdsEngine: rdsEngine, version: requested)
    guard let requested, requested != installed.majorVersion else { return installed.version }
    guard installed.engine == "postgresql" else { return requested }
    func precedes(_ one: String, _ other: String) -> Bool {
      let numbers = [one, other].map { $0.split(separator: ".").prefix(2).compactMap { Int($0) } }
      return numbers[0].lexicographicallyPrecedes(numbers[1])
    }
    guard !precedes(installed.version, requested) else {
      throw LifecycleError(
        .invalidCombination, .cluster,
        "Cannot find version \(requested) for \(rdsEngine), because \(installed.version) is installed. Update the "
          + "server's package first.")
    }
    guard let current, precedes(requested, current), !precedes(installed.version, current) else { return requested }
    throw LifecycleError(.invalidCombination, .cluster, "Cannot upgrade \(rdsEngine) from \(current) to \(requested).")
  }

  /// Throws unless two versions have the same major version and are both served by `engine`; may block.
  static func checkChange(from old: String, to new: String, of engine: String) throws(LifecycleError) {
    let requested = try find(rdsEngine: rdsName(of: engine), version: new)
    let current = try find(rdsEngine: rdsName(of: engine), version: old)
    guard requested.engine == engine, requested.family == current.family else {
      throw LifecycleError(
        .invalidCombination, .cluster,
        "Version \(new) cannot be used with a database of version \(old). Only a running aurora-postgresql cluster can "
          + "change its major version, to a later one, through ModifyDBCluster with AllowMajorVersionUpgrade.")
    }
  }

  private static func versions(of rdsEngine: String) throws(LifecycleError) -> [InstalledEngine] {
    guard EngineKind.all.contains(where: { $0.rdsName == rdsEngine }) else {
      throw LifecycleError(
        .invalidValue, nil, "The engine '\(rdsEngine)' is not supported; use aurora-postgresql or aurora-mysql.")
    }
    do {
      guard rdsEngine == "aurora-postgresql" else { return try mySQLVersions() }
      var majors: Set<Int> = []
      let all = try [PostgreSQLInstallation.find()] + PostgreSQLInstallation.all()
      let preferred = all.filter { "\($0.version)" == preferredPostgreSQL }
      return (preferred + all).filter { majors.insert($0.version).inserted }.map { found in
        InstalledEngine(
          engine: "postgresql", version: found.fullVersion, majorVersion: "\(found.version)",
          server: found.description, installation: .postgreSQL(found))
      }
    } catch { throw LifecycleError(.invalidValue, nil, "The engine \(rdsEngine) is not available: \(error).") }
  }

  private static func mySQLVersions() throws(ServerError) -> [InstalledEngine] {
    #if MySQL
      let found: MySQLInstallation
      do { found = try MySQLInstallation.find(.mysql) } catch { found = try MySQLInstallation.find(.mariadb) }
      return [("8.0", "3.04.2"), ("8.4", "8.4.0")].map { major, release in
        InstalledEngine(
          engine: found.flavor.name, version: "\(major).mysql_aurora.\(release)", majorVersion: major,
          server: found.description, installation: .mySQL(found))
      }
    #else
      throw ServerError(.notInstalled, "MySQL", "this program was built without it; build it with the trait MySQL")
    #endif
  }
}
