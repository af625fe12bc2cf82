import BorealisClusterModel
import BorealisComputeEngine
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  @Suite struct ManagedFilesTests {
    @Test func aFailedLinkDoesNotSkipTheAccessLibrary() throws {
      var configuration = ServerConfiguration(
        "writer", dataDirectory: "/dev/null/data", runDirectory: "/dev/null/run",
        address: EngineAddress(host: "127.0.0.1", port: 0), password: "")
      #expect(try ServerFiles(configuration, owner: nil).prepareManaged(version: 15).isEmpty)
      configuration.access.topologyFile = "/dev/null/topology"
      let files = try ServerFiles(configuration, owner: nil)
      #expect(throws: ServerError.self) { try files.prepareManaged(version: 15) }
    }
  }
}
