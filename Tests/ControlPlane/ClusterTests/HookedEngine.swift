import Borealis
import Synchronization

/// SQLite whose instances do what a test wants at certain moments.
struct HookedEngine: ComputeEngine {
  let name = "hooked"
  /// Before an instance is started; what it throws, the start does.
  var onStart: @Sendable (InstanceIdentifier) throws(EngineError) -> Void = { _ in }
  /// At each health check; what it throws, the check does.
  var onCheck: @Sendable (InstanceIdentifier, InstanceRole) throws(EngineError) -> Void = { _, _ in }
  /// Before an instance that runs gets other storage.
  var onAttach: @Sendable (InstanceIdentifier, InstanceRole) async -> Void = { _, _ in }
  /// While an instance gets its storage, at its start or later; what it throws, that does.
  var onStorage: @Sendable (InstanceStart, EngineStorage) async throws(EngineError) -> Void = { _, _ in }
  /// Before an instance ends in good order.
  var onStop: @Sendable (InstanceIdentifier) async -> Void = { _ in }
  /// Is called when an instance is asked to warm its cache.
  var onWarm: @Sendable () -> Void = {}
  var warmingBytes: @Sendable (InstanceIdentifier) -> UInt64? = { _ in nil }

  func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
    do throws(EngineError) {
      try onStart(start.instance)
      try await onStorage(start, start.storage)
    } catch {
      start.storage.close()
      throw error
    }
    return HookedInstance(self, start, try await SQLiteEngine().start(start))
  }
}

final class HookedInstance: CacheWarmingEngineInstance {
  private let hooks: HookedEngine
  private let start: InstanceStart
  private let inner: any EngineInstance
  private var name: InstanceIdentifier { start.instance }

  init(_ hooks: HookedEngine, _ start: InstanceStart, _ inner: any EngineInstance) {
    self.hooks = hooks
    self.start = start
    self.inner = inner
  }
  var role: InstanceRole { inner.role }
  var address: EngineAddress? { inner.address }
  var statistics: EngineStatistics { inner.statistics }
  func checkHealth(timeoutMilliseconds: UInt64) async throws(EngineError) {
    try hooks.onCheck(name, role)
    try await inner.checkHealth(timeoutMilliseconds: timeoutMilliseconds)
  }
  func attach(_ storage: EngineStorage) async throws(EngineError) {
    await hooks.onAttach(name, storage.role)
    do throws(EngineError) { try await hooks.onStorage(start, storage) } catch {
      storage.close()
      throw error
    }
    try await inner.attach(storage)
  }
  func resize(to capacity: InstanceCapacity) async { await inner.resize(to: capacity) }
  func connect() async throws(SQLError) -> any SQLConnection { try await inner.connect() }
  func drain(timeoutMilliseconds: UInt64) async -> Bool { await inner.drain(timeoutMilliseconds: timeoutMilliseconds) }
  func stop() async {
    await hooks.onStop(name)
    await inner.stop()
  }
  func warmCache(among readers: Int) { hooks.onWarm() }
  var warmingBytes: UInt64? { hooks.warmingBytes(name) }
  func terminate() { inner.terminate() }
  func inject(_ fault: EngineFault) { inner.inject(fault) }
}

/// Counts something, from anywhere.
final class Counter: Sendable {
  private let count = Atomic(0)
  var value: Int { count.load(ordering: .acquiring) }
  func add(_ number: Int = 1) { count.wrappingAdd(number, ordering: .acquiringAndReleasing) }
}
