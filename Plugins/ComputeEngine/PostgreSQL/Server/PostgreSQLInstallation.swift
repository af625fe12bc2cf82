import Synchronization
import BorealisSystem

/// A PostgreSQL server that is installed on this machine.
public struct PostgreSQLInstallation: Hashable, Sendable, CustomStringConvertible {
  /// The supported major versions.
  public static let versions = 13...18
  /// The command that installs a server on Debian and Ubuntu.
  public static let installLine = "apt-get install postgresql"

  /// The directory that contains the programs.
  public let directory: String
  /// The major version, such as 15.
  public let version: Int
  /// The full version that the server reports, such as `15.20`.
  public let fullVersion: String
  /// A description such as `PostgreSQL 15.20 in /usr/lib/postgresql/15/bin`.
  public var description: String { "PostgreSQL \(fullVersion) in \(directory)" }

  /// The path of a program.
  func program(_ name: String) -> String { directory + "/" + name }
  /// Returns whether a server whose libraries are in `folder` can find the one with the given name.
  static func hasLibrary(_ name: String, in folder: String) -> Bool {
    let path: String = name.hasPrefix("/") ? name : folder + "/" + name.trimmingPrefix("$libdir/")
    return ["", ".so", ".dylib"].contains { SystemFiles.exists(path + $0) }
  }

  /// The default search path: the directories of Debian, of the PostgreSQL project's packages and of Homebrew, and
  /// `PATH`.
  public static var places: [String] {
    var found: [String] = []
    func add(_ parent: String, _ suffix: String, where isRight: (String) -> Bool = { _ in true }) {
      for name in SystemFiles.names(in: parent) where isRight(name) { found.append("\(parent)/\(name)\(suffix)") }
    }
    add("/usr/lib/postgresql", "/bin")
    add("/usr", "/bin") { $0.hasPrefix("pgsql-") }
    add("/opt/homebrew/opt", "/bin") { $0.hasPrefix("postgresql@") }
    let path = getenv("PATH").map { String(cString: $0) } ?? ""
    for part in path.split(separator: ":").map(String.init) where !found.contains(part) { found.append(part) }
    return found
  }

  /// Returns every supported installation in `places`, newest first.
  ///
  /// The call runs `postgres --version` for each installation whose version is not cached yet, so it may block for a
  /// few milliseconds.
  public static func all(in places: [String] = places) -> [PostgreSQLInstallation] { discover(in: places).found }

  /// Returns the supported installations, the unsupported ones, and the last error from querying a version.
  private static func discover(
    in places: [String]
  ) -> (found: [PostgreSQLInstallation], others: [PostgreSQLInstallation], failure: ServerError?) {
    var found: [PostgreSQLInstallation] = []
    var failure: ServerError?
    for place in ProgramFolders.resolved(places) {
      do throws(ServerError) { if let one = try inspect(place) { found.append(one) } } catch { failure = error }
    }
    let usable = found.filter { versions.contains($0.version) }
    return (
      usable.sorted { ($1.release, $0.directory) < ($0.release, $1.directory) },
      found.filter { !versions.contains($0.version) }, failure
    )
  }
  /// The results of `postgres --version`, which are cached because running the command would delay a failover.
  private static let known = Mutex<[String: (file: SystemFiles.Version, installation: PostgreSQLInstallation)]>([:])

  private static func inspect(_ directory: String) throws(ServerError) -> PostgreSQLInstallation? {
    guard ["postgres", "initdb", "pg_controldata"].allSatisfy({ SystemFiles.isExecutable("\(directory)/\($0)") })
    else { return nil }
    let file = SystemFiles.version(of: directory + "/postgres")
    if let known = known.withLock({ $0[directory] }), known.file == file { return known.installation }
    let installation = try queryVersion(directory)
    if let file { known.withLock { $0[directory] = (file, installation) } }
    return installation
  }
  private static func queryVersion(_ directory: String) throws(ServerError) -> PostgreSQLInstallation {
    let lines = try ChildProcess.run(
      Program(path: directory + "/postgres", arguments: ["--version"]), milliseconds: 10_000)
    guard let full = lines.first?.split(separator: " ").first(where: { $0.first?.isNumber == true }),
      let major = Int(full.prefix(while: \.isNumber))
    else {
      throw ServerError(
        .program, directory + "/postgres", "unexpected output from --version: \(lines.first ?? "(empty)")")
    }
    return PostgreSQLInstallation(directory: directory, version: major, fullVersion: String(full))
  }

  private static var range: String { "version \(versions.lowerBound) to \(versions.upperBound)" }
  /// Explains what to do with a database whose major version is not supported.
  static func refusal(ofSource version: Int) -> String {
    let advice: String =
      version < versions.lowerBound
      ? "upgrade it with pg_upgrade first, or move it with pg_dump"
      : "PostgreSQL cannot move a database to an earlier version, so it needs a later release of Borealis"
    return "has version \(version), but only \(range) is supported; \(advice)"
  }

  /// Returns the newest installation, optionally of one major version.
  ///
  /// - Parameters:
  ///   - version: The required major version, or nil for any of `versions`.
  ///   - places: The directories to search.
  /// - Throws: `.notInstalled`, with the command to install a server, or the error from a server that could not report
  ///   its version.
  public static func find(
    version: Int? = nil, in places: [String] = places
  ) throws(ServerError) -> PostgreSQLInstallation {
    let (found, others, failure) = discover(in: places)
    if let right = found.first(where: { version == nil || $0.version == version }) { return right }
    if let version, !versions.contains(version) {
      throw ServerError(.notInstalled, "PostgreSQL \(version)", "is not supported; use \(range)")
    }
    if let failure { throw failure }
    if let version {
      let others =
        found.isEmpty
        ? "installed versions: none" : "installed versions: \(found.map(\.fullVersion).joined(separator: ", "))"
      throw ServerError(
        .notInstalled, "PostgreSQL \(version)",
        "the database needs this version, which is not installed (\(others)); run 'apt-get install "
          + "postgresql-\(version)', or put its bin directory on the PATH of the cluster's process")
    }
    // If an unsupported version is installed, the advice names the package of a supported version, because the default
    // package may be the unsupported version.
    throw ServerError(
      .notInstalled, "PostgreSQL",
      others.isEmpty
        ? "no server of \(range) is installed; run '\(installLine)'"
        : "\(range) is required, but only \(others.map(\.description).joined(separator: ", ")) was found; run "
          + "'\(installLine)-\(versions.upperBound)'")
  }
}
