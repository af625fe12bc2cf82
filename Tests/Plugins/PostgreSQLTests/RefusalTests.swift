#if Router
  import BorealisClusterDirectory
  import BorealisSystem
  import Testing

  @testable import BorealisPostgreSQL
  @testable import BorealisService

  @Suite struct RefusalTests {
    @Test func aClientMayBeginWithTheTLSHandshake() async throws {
      try await withServers { servers in
        let directory = servers.directory
        let isOver = try await blocking {
          let files = try EngineDirectories(directory + "/engine")
            .certificates(of: "orders", names: [], in: directory + "/tls", owner: nil)
          let bundle = directory + "/bundle.pem"
          try Files.write(
            [files.certificate, files.key].compactMap { Files.text(of: $0) }.joined(), to: bundle, mode: 0o600)
          let dialogue = try EngineKind.named("postgresql").refusalDialogue(reason: "", isDenied: false, bundle: bundle)
          // The beginning of a ClientHello, which is not a valid length of a startup packet.
          return (dialogue as? PostgreSQLRefusal)?.answer([0x16, 3, 1, 1, 0, 1, 0, 0, 252]).isOver
        }
        #expect(isOver == false)
      }
    }
  }
#endif
