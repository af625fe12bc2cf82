import Synchronization
import BorealisSystem

/// A PostgreSQL server that is installed on this machine.
public struct PostgreSQLInstallation: Hashable, Sendable, CustomStringConvertible {
  /// The major versions that are run.
  public static let versions = 13...18
  /// The line that installs a server on Debian and Ubuntu.
  public static let installLine = "apt-get install postgresql"

  /// Where its programs are.
  public let directory: String
  /// The major version: 15.
  public let version: Int
  /// The whole version, as the server tells it: `15.20`.
  public let fullVersion: String
  /// `PostgreSQL 15.20 in /usr/lib/postgresql/15/bin`.
  public var description: String { "PostgreSQL \(fullVersion) in \(directory)" }

  /// The path of a program.
  func program(_ name: String) -> String { directory + "/" + name }

  /// Where servers are looked for: Debian's directories, those of PostgreSQL's own packages, Homebrew's, and `PATH`.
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

  /// Every server in `places` whose version is one of `versions`, the newest first.
  ///
  /// Asks each for its version: blocks for some milliseconds.
  public static func all(in places: [String] = places) -> [PostgreSQLInstallation] { look(in: places).found }

  /// The servers, those of other versions, and why one that is there could not be asked.
  private static func look(
    in places: [String]
  ) -> (found: [PostgreSQLInstallation], others: [PostgreSQLInstallation], failure: PostgreSQLError?) {
    var found: [PostgreSQLInstallation] = []
    var failure: PostgreSQLError?
    for place in places {
      do throws(PostgreSQLError) { if let one = try inspect(place) { found.append(one) } } catch { failure = error }
    }
    let usable = found.filter { versions.contains($0.version) }
    return (
      usable.sorted { ($1.version, $0.directory) < ($0.version, $1.directory) },
      found.filter { !versions.contains($0.version) }, failure
    )
  }
  /// What programs have said of themselves: a failover waits for the answer.
  private static let known = Mutex<[String: (file: SystemFiles.Version, installation: PostgreSQLInstallation)]>([:])

  private static func inspect(_ directory: String) throws(PostgreSQLError) -> PostgreSQLInstallation? {
    guard ["postgres", "initdb", "pg_controldata"].allSatisfy({ SystemFiles.isExecutable("\(directory)/\($0)") })
    else { return nil }
    let file = SystemFiles.version(of: directory + "/postgres")
    if let known = known.withLock({ $0[directory] }), known.file == file { return known.installation }
    let installation = try ask(directory)
    if let file { known.withLock { $0[directory] = (file, installation) } }
    return installation
  }
  private static func ask(_ directory: String) throws(PostgreSQLError) -> PostgreSQLInstallation {
    let lines = try ChildProcess.run(
      Program(path: directory + "/postgres", arguments: ["--version"]), milliseconds: 10_000)
    guard let full = lines.first?.split(separator: " ").first(where: { $0.first?.isNumber == true }),
      let major = Int(full.prefix(while: \.isNumber))
    else {
      throw PostgreSQLError(.program, directory + "/postgres", "--version said \(lines.first ?? "nothing")")
    }
    return PostgreSQLInstallation(directory: directory, version: major, fullVersion: String(full))
  }

  /// The newest server, or the newest of one version.
  ///
  /// - Parameter version: the major version that is needed; nil: any of `versions`.
  /// - Throws: `.notInstalled`, with what to install; what went wrong where there is one that could not be asked.
  public static func find(
    version: Int? = nil, in places: [String] = places
  ) throws(PostgreSQLError) -> PostgreSQLInstallation {
    let (found, others, failure) = look(in: places)
    if let right = found.first(where: { version == nil || $0.version == version }) { return right }
    if let failure { throw failure }
    if let version {
      let others = found.isEmpty ? "none is" : "there are: \(found.map(\.fullVersion).joined(separator: ", "))"
      throw PostgreSQLError(
        .notInstalled, "PostgreSQL \(version)",
        "the database was made by this version, and it is not installed (\(others)); run "
          + "'apt-get install postgresql-\(version)', or move the data with pg_dump")
    }
    let range = "version \(versions.lowerBound) to \(versions.upperBound)"
    // What the plain package name brings may be just what is there already.
    throw PostgreSQLError(
      .notInstalled, "PostgreSQL",
      others.isEmpty
        ? "no server of \(range) is installed here; run '\(installLine)'"
        : "\(range) is needed, and there is only \(others.map(\.description).joined(separator: ", ")); run "
          + "'\(installLine)-\(versions.upperBound)'")
  }
}
