import Borealis
import BorealisPostgreSQL
import Synchronization
import Testing

@Suite struct LiveAccessTests {
  /// A server that reports a failure after it has applied rules that accept tokens.
  private final class Server: RunningServer {
    let rules: Mutex<[AccessRules]> = Mutex([])
    let instance: InstanceIdentifier = "orders-1"
    let address: EngineAddress = EngineAddress(host: "127.0.0.1", port: 0)
    let account: ServerAccount? = nil
    let certificates: ServerCertificates? = nil
    let startParameters: [String: String] = [:]
    let startBounds: ClosedRange<InstanceCapacity> = InstanceCapacity(acu: 1)...InstanceCapacity(acu: 1)
    let startAccess: AccessRules = AccessRules()
    let version: String = "15"
    let pid: Int32 = .max
    let isRunning: Bool = true

    func installedVersion() -> String? { nil }
    func reload(parameters: [String: String], after loaded: [String: String]) -> [String] { [] }
    func reloadCertificate() {}
    func apply(_ new: AccessRules) throws(ServerError) {
      rules.withLock { $0.append(new) }
      if new.acceptsTokens { throw ServerError(.program, "server", "injected failure") }
    }
  }

  @Test func earlierRulesAreRestoredAfterAPartialChange() throws {
    let (access, server) = (LiveAccess(parameters: [:]), Server())
    var changed = AccessRules()
    changed.acceptsTokens = true
    try access.set(AccessRules(), for: [server])
    #expect(throws: ServerError.self) { try access.set(changed, for: [server]) }
    for _ in 0..<2 { try access.set(AccessRules(), for: [server]) }
    let applied = server.rules.withLock { $0 }
    #expect(applied == [changed, AccessRules()])
  }
}
