import Borealis
import BorealisClusterDirectory
import BorealisControl
import BorealisPostgreSQL
import Foundation
import Testing

@testable import BorealisService

/// What `borealis status` shows.
@Suite struct StatusPictureTests {
  @Test func theFileThatVerifiesServersIsNamedWhereThereIsOne() async throws {
    let cluster = try await Cluster.inMemory("orders", readers: 0)
    var status = await cluster.status()
    await cluster.stop()
    #expect(!status.picture.contains("certificate authority"))
    #expect(!status.picture.contains(" ms"))
    status.instances[0].lagMilliseconds = 12.34
    #expect(status.picture.contains(" 12.3 ms"))
    status.certificateAuthority = "/orders/ca.crt"
    #expect(status.picture.contains("\ncertificate authority /orders/ca.crt\n"))
  }
  /// A directory may have any name.
  @Test(arguments: ["/tmp/shop", "/tmp/the shop's $1 \"files\""])
  func theLineForPsqlIsWhatAShellMakesOfIt(directory: String) throws {
    let description = """
      {"format": 1, "identifier": "shop", "engine": "postgresql", "replication": "aurora", "spares": 0,
       "zones": ["a"], "instances": [], "endpoints": [], "parameters": {"wal_level": "logical"}}
      """
    let file = try JSONDecoder().decode(ClusterFile.self, from: Data(description.utf8))
    let engine = try #require(try ServerEngine(file, in: directory))
    #expect(engine.engine.options.parameters == ["wal_level": "logical"])
    let line = engine.psql(EngineAddress(host: "127.0.0.1", port: 5432))
    let shell = Process()
    let output = Pipe()
    shell.executableURL = URL(fileURLWithPath: "/bin/sh")
    shell.arguments = ["-c", "cat() { echo \"$1\"; }; psql() { printf '%s\\n' \"$PGPASSWORD\" \"$@\"; }; \(line)"]
    shell.standardOutput = output
    try shell.run()
    let said = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    shell.waitUntilExit()
    let authority = ConnectionTarget.quoted(engine.engine.authorityFile(of: "shop"))
    let target = "host=127.0.0.1 port=5432 user=postgres dbname=postgres sslmode=verify-full sslrootcert=\(authority)"
    #expect(said == "\(directory)/postgresql/shop/secrets/superuser-password\n\(target)\n")
  }
}
