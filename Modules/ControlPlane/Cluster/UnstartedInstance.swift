import BorealisClusterModel
import BorealisComputeEngine

/// A placeholder for the engine of an instance that has not started yet, which refuses all connections.
final class UnstartedInstance: EngineInstance {
  private let name: InstanceIdentifier
  init(_ name: InstanceIdentifier) { self.name = name }
  private var unstarted: EngineError { EngineError(.terminated, name, "the instance has not started yet") }

  var role: InstanceRole { .reader }
  var address: EngineAddress? { nil }
  var statistics: EngineStatistics { EngineStatistics() }
  func checkHealth(timeoutMilliseconds: UInt64) async throws(EngineError) { throw unstarted }
  func attach(_ storage: EngineStorage) async throws(EngineError) {
    storage.close()
    throw unstarted
  }
  func resize(to capacity: InstanceCapacity) async {}
  func connect() async throws(SQLError) -> any SQLConnection {
    throw SQLError(.connectionLost, unstarted.detail, instance: name.name)
  }
  func drain(timeoutMilliseconds: UInt64) async -> Bool { true }
  func stop() async {}
  func terminate() {}
  func inject(_ fault: EngineFault) {}
}
