import Borealis
import BorealisSystem
import Testing

@Suite struct StoredRemovalTests {
  @Test func aRemovalIsStoredEvenIfTheListenersFail() async throws {
    let cluster = try await Cluster.inMemory("orders", readers: 1)
    try await cluster.setEndpoint(CustomEndpoint("reports", .any, .allExcept([])))
    let saves = Guarded(0)
    var hooks = ManagementService.Hooks()
    hooks.onChange = { saves.withLock { $0 += 1 } }
    hooks.onEndpoints = { _ in throw ManagementError(.failed, "a port is in use") }
    let service = ManagementService(cluster, hooks)
    await #expect(throws: ManagementError.self) { try await service.handle(.removeEndpoint("reports")) }
    #expect(cluster.customEndpoints.isEmpty)
    #expect(saves.withLock { $0 } == 1)
    await #expect(throws: ManagementError.self) { try await service.handle(.removeInstance("orders-2")) }
    #expect(saves.withLock { $0 } == 2)
    await cluster.stop()
  }
}
