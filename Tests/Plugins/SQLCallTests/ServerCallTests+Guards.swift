#if MySQL && Router
  import Borealis
  import BorealisMount
  import BorealisMySQL
  import BorealisRouter
  import BorealisTestSupport
  import Testing

  extension ServerCallTests {
    @Test func aServerOfAProgramHasTheGuardsOfTheCommand() async throws {
      try await withServerDirectory { directory in
        var options = MySQLOptions(flavor: .mariadb)
        options.parameters = ["init_connect": "SET NAMES latin1"]
        let engine = try MySQLEngine(at: directory + "/servers", mounter: FUSEMounter(), options: options)
        let cluster = try await Cluster.start(
          ClusterConfiguration("guards") {
            Storage(.files(at: directory + "/storage"))
            Engine(engine)
            Writer()
          })
        do { try await check(cluster) } catch { Issue.record(error) }
        await cluster.stop()
      }
    }

    private func check(_ cluster: Cluster) async throws {
      let writer: ClusterEndpoint = cluster.writer.with(connectTimeout: .seconds(300))
      #expect(try await writer.rows("SELECT CHAR_LENGTH('café'), $1", "größer")[0].values == [4, "größer"])
      let plugins: String = "SELECT 1 FROM information_schema.plugins WHERE plugin_library = 'borealis_access.so'"
      #expect(try await !writer.rows(plugins).isEmpty)
      // The address is reserved for documentation, so that no port can be opened even without the refusal.
      let error = await #expect(throws: RouterError.self) {
        try await EndpointRouter.start(cluster, [Route(writer, host: "192.0.2.1")], forwarding: .relay)
      }
      #expect(error?.code == .unencrypted)
    }
  }
#endif
