#if MySQL
  import BorealisDatabaseServer
  import BorealisTestSupport
  import Foundation
  import Testing

  @testable import BorealisMySQL

  /// The tests are serialized, because a script cannot be executed while another child process has it open.
  @Suite("The search for a server", .serialized)
  struct InstallationTests {
    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    /// Creates a program that only prints a version, and returns its directory.
    private func install(_ version: String, as name: String = "mysqld", mode: Int = 0o755) throws -> String {
      let place = try directory.make(UUID().uuidString + "/bin")
      let script = "#!/bin/sh\necho '\(place)/\(name)  Ver \(version) for Linux on x86_64 (Source distribution)'\n"
      try script.write(toFile: "\(place)/\(name)", atomically: true, encoding: .utf8)
      try FileManager.default.setAttributes([.posixPermissions: mode], ofItemAtPath: "\(place)/\(name)")
      return place
    }
    private func failure(_ flavor: MySQLFlavor, series: String? = nil, in places: [String]) throws -> ServerError {
      try #require(throws: ServerError.self) { try MySQLInstallation.find(flavor, series: series, in: places) }
    }

    @Test func theFirstSupportedServerOfTheFlavorIsChosen() throws {
      let places = try [
        directory.path + "/missing", install("9.0.0", mode: 0o644), install("unknown"), install("8.0.29"),
        install("10.6.18-MariaDB", as: "mariadbd"), install("10.11.6-MariaDB-0+deb12u1"),
        install("8.0.30-0ubuntu0.22.04.1"), install("8.4.2"),
      ]
      let mysql = try MySQLInstallation.find(.mysql, in: places)
      #expect(mysql.program == places[6] + "/mysqld")
      #expect(mysql.version == [8, 0, 30] && mysql.series == "8.0")
      let mariadb = try MySQLInstallation.find(.mariadb, in: places)
      #expect(mariadb.program == places[5] + "/mysqld")
      #expect(mariadb.flavor == .mariadb && mariadb.series == "10.11")
    }

    @Test func everySpellingOfAFolderLeadsToTheInstallation() throws {
      let (place, link): (String, String) = (try install("8.4.2"), directory.path + "/link")
      try FileManager.default.createSymbolicLink(atPath: link, withDestinationPath: place)
      for spelling in [place + "/", place + "//", place + "/.", place + "/../bin", link, link + "/"] {
        #expect(try MySQLInstallation.find(.mysql, in: [spelling]).base + "/bin" == place, "\(spelling)")
      }
    }

    @Test func aDatabaseGetsTheSeriesThatCreatedIt() throws {
      let places = try [install("8.0.33"), install("8.4.2")]
      #expect(try MySQLInstallation.find(.mysql, series: "8.4", in: places).version == [8, 4, 2])
      let error = try failure(.mysql, series: "9.6", in: places)
      #expect(error.code == .notInstalled && error.subject == "MySQL 9.6")
      #expect(error.detail.contains("MySQL 8.0.33") && error.detail.contains("MySQL 8.4.2"))
    }

    @Test func theErrorNamesWhatWasFoundAndWhatToInstall() throws {
      let mysql = try failure(.mysql, in: [install("5.7.44"), install("11.8.3-MariaDB", as: "mariadbd")])
      #expect(mysql.code == .notInstalled)
      for text in ["8.0.30", "MySQL 5.7.44", "MariaDB 11.8.3", "mysql-server"] { #expect(mysql.detail.contains(text)) }
      let mariadb = try failure(.mariadb, in: [])
      #expect(mariadb.code == .notInstalled && mariadb.detail.contains("mariadb-server-core"))
    }

    @Test func anUpgradedProgramIsInspectedAgain() throws {
      let (place, upgrade) = (try install("8.4.2"), try install("8.4.10"))
      #expect(try MySQLInstallation.find(.mysql, in: [place]).version == [8, 4, 2])
      try FileManager.default.removeItem(atPath: place + "/mysqld")
      try FileManager.default.moveItem(atPath: upgrade + "/mysqld", toPath: place + "/mysqld")
      #expect(try MySQLInstallation.find(.mysql, in: [place]).version == [8, 4, 10])
    }
  }
#endif
