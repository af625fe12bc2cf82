import BorealisFileSystem
import BorealisMount
import BorealisSystem
import Foundation
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  /// The choice of the user that runs a cluster's servers.
  @Suite struct AccountTests {
    @Test func directoriesWithTheSameHashGetDifferentIDs() async throws {
      try await withServers { servers in
        let (first, second) = (servers.directory + "/first", servers.directory + "/second")
        let id = ServerAccount.reserve(for: "/srv/orders", in: first)
        #expect(ServerAccount.range.contains(id) && ServerAccount.reserve(for: "/srv/orders", in: first) == id)
        try SystemFiles.makeDirectory(second, mode: 0o700)
        #expect(symlink("/srv/other", "\(second)/\(id)") == 0)
        for _ in 0..<2 { #expect(ServerAccount.reserve(for: "/srv/orders", in: second) == id + 1) }
      }
    }

    @Test(.enabled(if: geteuid() == 0, "only root runs servers as another user"))
    func aSharedAccountIsEitherChosenOrReported() async throws {
      try await withServers { servers in
        let directory = servers.directory + "/engine/orders"
        func choose(_ options: PostgreSQLOptions = PostgreSQLOptions()) throws -> ServerAccount {
          try #require(try ServerAccount.choose(for: directory, options, FUSEMounter()))
        }
        let own = try choose()
        #expect(own.isPrivate && own.warning == nil)
        #expect(SystemFiles.text(of: directory + "/user-id") == "\(own.user.user)\n")

        var options = PostgreSQLOptions()
        options.serviceUser = "postgres"
        let assigned = try choose(options)
        #expect(assigned.user.name == "postgres" && assigned.warning == nil)

        chmod(servers.directory + "/engine", 0o700)
        let closed = try choose()
        #expect(!closed.isPrivate && closed.warning?.contains("chmod o+x \(servers.directory)/engine") == true)

        try SystemFiles.write("nobody\n", to: directory + "/service-user", mode: 0o644)
        let written = try choose()
        #expect(written.user.name == "nobody" && written.warning == nil)
      }
    }
  }
}
