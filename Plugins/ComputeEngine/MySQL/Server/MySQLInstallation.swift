#if MySQL
  public import BorealisDatabaseServer
  import BorealisSystem

  /// A MySQL or MariaDB server that is installed on this machine.
  public struct MySQLInstallation: Hashable, Sendable, CustomStringConvertible {
    /// The family of the server.
    public let flavor: MySQLFlavor
    /// The path of the server program.
    public let program: String
    /// The version, such as `[8, 4, 2]`.
    public let version: [Int]
    /// The release series, such as `8.4`; a database is run only by a server of the series that created it.
    public var series: String { "\(version[0]).\(version[1])" }
    /// A description such as `MySQL 8.4.2 (/usr/sbin/mysqld)`.
    public var description: String { "\(flavor.title) \(fullVersion) (\(program))" }
    var fullVersion: String { version.map(String.init).joined(separator: ".") }

    /// The default search path: `PATH`, the active conda environment, and the usual directories of the packages.
    public static var places: [String] {
      func variable(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }
      var found = (variable("PATH") ?? "").split(separator: ":").map(String.init)
      found += (variable("CONDA_PREFIX").map { [$0 + "/bin"] } ?? []) + ["/usr/sbin", "/usr/libexec"]
      for parent in ["/opt", "/usr/local"] {
        let names = SystemFiles.names(in: parent).filter { $0.hasPrefix("mysql") || $0.hasPrefix("mariadb") }
        found += names.reversed().map { "\(parent)/\($0)/bin" }
      }
      return found.filter { $0.hasPrefix("/") }
    }

    /// Returns the first supported server in `places`; blocks, because it runs the programs to get their versions.
    ///
    /// - Parameters:
    ///   - flavor: The family of the server.
    ///   - series: The required release series, or nil for any.
    ///   - places: The directories to search.
    /// - Throws: `.notInstalled`, with advice on how to install a server.
    public static func find(_ flavor: MySQLFlavor, series: String? = nil, in places: [String] = places)
      throws(ServerError) -> MySQLInstallation
    {
      let oldest = flavor == .mysql ? [8, 0, 30] : [10, 11]
      var (others, seen) = ([String](), Set<[Int]>())
      let paths: [String] = ProgramFolders.resolved(places).flatMap { [$0 + "/mariadbd", $0 + "/mysqld"] }
      for path in paths where SystemFiles.isExecutable(path) {
        do throws(ServerError) {
          let found = try inspect(path)
          if found.flavor == flavor, !found.version.lexicographicallyPrecedes(oldest),
            series ?? found.series == found.series
          {
            return found
          }
          // Each version is listed once, because `mysqld` is often a link to `mariadbd`.
          if seen.insert(found.version).inserted { others.append(found.description) }
        } catch { others.append("\(error)") }
      }
      let installed = others.isEmpty ? "" : " (found only \(others.joined(separator: ", ")))"
      if let series {
        throw ServerError(
          .notInstalled, "\(flavor.title) \(series)",
          "the database was created by this release series, which is not installed\(installed); install it, and move "
            + "the data to another series with a dump")
      }
      let advice =
        flavor == .mysql
        ? "run 'apt-get install mysql-server-core-8.0' on Ubuntu or 'micromamba create -p /opt/mysql -c conda-forge "
          + "mysql-server=8.4 mysql-client=8.4' elsewhere, or use the engine mariadb"
        : "run 'apt-get install mariadb-server-core mariadb-client'"
      throw ServerError(
        .notInstalled, flavor.title,
        "no server of version \(oldest.map(String.init).joined(separator: ".")) or later is installed\(installed); "
          + advice)
    }

    /// The results of `--version`, which are cached because running the program again would delay a failover.
    private static let known = Guarded<[String: (file: SystemFiles.Version?, found: MySQLInstallation)]>([:])

    private static func inspect(_ path: String) throws(ServerError) -> MySQLInstallation {
      let file = SystemFiles.version(of: path)
      if let known = known.withLock({ $0[path] }), known.file == file { return known.found }
      let program = Program(path: path, arguments: ["--no-defaults", "--version"])
      // For example: "/usr/sbin/mariadbd  Ver 10.11.6-MariaDB-0+deb12u1 for debian-linux-gnu on x86_64".
      let words = try ChildProcess.run(program, milliseconds: 10_000).flatMap { $0.split(separator: " ") }
      let text = words.drop { $0 != "Ver" }.dropFirst().first ?? ""
      let version = text.prefix { $0.isNumber || $0 == "." }.split(separator: ".").compactMap { Int($0) }
      guard version.count == 3 else { throw ServerError(.program, path, "unexpected output from --version") }
      let found = MySQLInstallation(
        flavor: text.contains("MariaDB") ? .mariadb : .mysql, program: path, version: version)
      known.withLock { $0[path] = (file, found) }
      return found
    }

    /// The directory that has the installation's `bin`.
    var base: String { SystemFiles.parent(of: SystemFiles.parent(of: program)) }
    /// Returns the path of another program of the installation.
    func tool(_ name: String) -> String? {
      ["/bin/", "/scripts/"].map { base + $0 + name }.first(where: Files.isExecutable)
    }

    /// A client program.
    package enum Client: Sendable {
      case shell, dump, check

      fileprivate func name(in flavor: MySQLFlavor) -> String {
        switch self {
        case .shell: flavor.name
        case .dump: flavor == .mysql ? "mysqldump" : "mariadb-dump"
        case .check: flavor == .mysql ? "mysqlcheck" : "mariadb-check"
        }
      }
    }
    /// Returns a client program and that program's flavor, which may differ from `flavor`.
    ///
    /// The client that is installed beside the server is preferred.
    package static func client(_ client: Client, for flavor: MySQLFlavor) -> (path: String, flavor: MySQLFlavor)? {
      if let path = (try? find(flavor))?.tool(client.name(in: flavor)) { return (path, flavor) }
      // MariaDB's names are tried first, because a program with MySQL's name can belong to either flavor.
      for other in [MySQLFlavor.mariadb, .mysql] {
        if let path = places.map({ "\($0)/\(client.name(in: other))" }).first(where: Files.isExecutable) {
          return (path, other)
        }
      }
      return nil
    }
  }
#endif
