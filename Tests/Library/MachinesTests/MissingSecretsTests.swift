import BorealisLeadership
import BorealisSystem
import BorealisTestSupport
import Testing

@testable import BorealisMachines

/// SQLite with a directory of secrets, such as a server engine has.
private struct EngineWithSecrets: SecretKeepingEngine {
  let directory: String
  var name: String { SQLiteEngine().name }

  func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
    try await SQLiteEngine().start(start)
  }
  func secrets(of cluster: String) -> ServerSecrets { ServerSecrets(in: directory) }
  func accepts(password: String, at address: EngineAddress, of cluster: String) -> Bool? { nil }
}

private struct Wrapper: WrappingEngine {
  let base: any ComputeEngine
}

@Suite struct MissingSecretsTests {
  private func startHost(_ name: String, on machines: TestMachines) async throws -> ClusterHost {
    var options = ClusterHost.Options(name, nodes: machines.addresses)
    options.failover = ClusterHost.FailoverOptions(listening: "127.0.0.1:0", store: machines.store)
    var configuration = ClusterConfiguration("orders") { Writer() }
    // The secrets must be found behind a wrapper too.
    let engine = EngineWithSecrets(directory: machines.directory + "/" + name)
    configuration.engine = name == "one" ? engine as any ComputeEngine : Wrapper(base: engine)
    let host = try await ClusterHost.start(configuration, options)
    machines.atEnd { await host.stop() }
    return host
  }

  @Test func aHostWithoutSecretsStartsNoWriterWhileAPeerCannotReadItsOwn() async throws {
    try await TestMachines.with { machines in
      let secrets = [ServerSecrets.passwordName: "password\n"]
      try ServerSecrets(in: machines.directory + "/one").write(secrets)
      // Not even root can read a link to itself.
      let unreadable = machines.directory + "/one/secrets/databases"
      try #require(symlink(unreadable, unreadable) == 0)
      let keys = ClusterKeys(machines.store, cluster: "orders")
      _ = try keys.storeAssignment(WriterAssignment(term: 1, host: "one"), after: nil)
      try await startHost("one", on: machines).cluster.makeTable()
      let second = try await startHost("two", on: machines)
      try await second.cluster.insert(1)

      _ = try keys.storeAssignment(WriterAssignment(term: 2, host: "two"), after: keys.storedAssignment().text)
      try await eventually("the host refuses to start the writer") {
        second.state.withLock { $0.writerFailure }?.contains("credentials of host one") == true
      }
      unlink(unreadable)
      try await eventually("the host starts the writer") { second.isWriting }
      #expect(second.secrets?.read() == secrets)
    }
  }
}
