public import BorealisClusterModel
public import BorealisCore

/// An engine that forwards every call that it does not implement to another engine.
///
/// Use it to measure, log or change some of the calls. Instances and connections can be wrapped in the same way.
public protocol WrappingEngine: ComputeEngine {
  /// The wrapped engine.
  var base: any ComputeEngine { get }
}

extension WrappingEngine {
  /// Forwards to `base`.
  public var name: String { base.name }
  /// Forwards to `base`.
  public func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
    try await base.start(start)
  }
  /// Forwards to `base`.
  public func certificateAuthority(of cluster: String) -> String? { base.certificateAuthority(of: cluster) }
  /// Forwards to `base`.
  public func writerObstacle(of cluster: String) -> String? { base.writerObstacle(of: cluster) }
}

extension ComputeEngine {
  /// Returns this engine or one that it wraps, whichever is the first of the given type; nil if there is none.
  package func unwrapped<Engine>(as type: Engine.Type) -> Engine? {
    self as? Engine ?? (self as? any WrappingEngine)?.base.unwrapped(as: type)
  }
}

extension EngineInstance {
  /// Returns this instance or one that it wraps, whichever is the first of the given type; nil if there is none.
  ///
  /// Do not use it for calls that run SQL for a client, which would bypass the connections of a wrapper.
  package func unwrapped<Instance>(as type: Instance.Type) -> Instance? {
    self as? Instance ?? (self as? any WrappingEngineInstance)?.base.unwrapped(as: type)
  }
}

/// An instance that forwards every call that it does not implement to another instance.
public protocol WrappingEngineInstance: EngineInstance {
  /// The wrapped instance.
  var base: any EngineInstance { get }
}

extension WrappingEngineInstance {
  /// Forwards to `base`.
  public var role: InstanceRole { base.role }
  /// Forwards to `base`.
  public var address: EngineAddress? { base.address }
  /// Forwards to `base`.
  public var statistics: EngineStatistics { base.statistics }
  /// Forwards to `base`.
  public var position: LSN? { base.position }
  /// Forwards to `base`.
  public var lagMilliseconds: Double? { base.lagMilliseconds }
  /// Forwards to `base`.
  public var differences: [String] { base.differences }
  /// Forwards to `base`.
  public var restartReason: String? { base.restartReason }
  /// Forwards to `base`.
  public func waitUntilVisible(_ lsn: LSN, timeoutMilliseconds: UInt64) async -> Bool {
    await base.waitUntilVisible(lsn, timeoutMilliseconds: timeoutMilliseconds)
  }
  /// Forwards to `base`.
  public func checkHealth(timeoutMilliseconds: UInt64) async throws(EngineError) {
    try await base.checkHealth(timeoutMilliseconds: timeoutMilliseconds)
  }
  /// Forwards to `base`.
  public func attach(_ storage: EngineStorage) async throws(EngineError) { try await base.attach(storage) }
  /// Forwards to `base`.
  public func resize(to capacity: InstanceCapacity) async { await base.resize(to: capacity) }
  /// Forwards to `base`.
  public func setBounds(_ bounds: ClosedRange<InstanceCapacity>) { base.setBounds(bounds) }
  /// Forwards to `base`.
  public func measure() async -> EngineUsage { await base.measure() }
  /// Forwards to `base`.
  public func hasOtherClients() async -> Bool { await base.hasOtherClients() }
  /// Forwards to `base`.
  public func connect() async throws(SQLError) -> any SQLConnection { try await base.connect() }
  /// Forwards to `base`.
  public func prepareHandover() async { await base.prepareHandover() }
  /// Forwards to `base`.
  public func drain(timeoutMilliseconds: UInt64) async -> Bool {
    await base.drain(timeoutMilliseconds: timeoutMilliseconds)
  }
  /// Forwards to `base`.
  public func finishHandover(timeoutMilliseconds: UInt64) async {
    await base.finishHandover(timeoutMilliseconds: timeoutMilliseconds)
  }
  /// Forwards to `base`.
  public func stop() async { await base.stop() }
  /// Forwards to `base`.
  public func terminate() { base.terminate() }
  /// Forwards to `base`.
  public func inject(_ fault: EngineFault) { base.inject(fault) }
}

/// A connection that forwards every call that it does not implement to another connection.
public protocol WrappingSQLConnection: SQLConnection {
  /// The wrapped connection.
  var base: any SQLConnection { get }
}

extension WrappingSQLConnection {
  /// Forwards to `base`.
  public var instance: InstanceIdentifier { base.instance }
  /// Forwards to `base`.
  public var isUsable: Bool { base.isUsable }
  /// Forwards to `base`.
  public var isInTransaction: Bool { base.isInTransaction }
  /// Forwards to `base`.
  public func execute(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> Int {
    try await base.execute(sql, parameters: parameters)
  }
  /// Forwards to `base`.
  public func rows(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> [SQLRow] {
    try await base.rows(sql, parameters: parameters)
  }
  /// Forwards to `base`.
  public func source(of sql: String, parameters: [SQLValue]) async throws(SQLError) -> any SQLRowSource {
    try await base.source(of: sql, parameters: parameters)
  }
  /// Forwards to `base`.
  public func transaction<T: Sendable>(
    _ kind: TransactionKind, _ body: @escaping @Sendable (any SQLSession) throws -> T
  ) async throws -> T { try await base.transaction(kind, body) }
  /// Forwards to `base`.
  public func close() { base.close() }
}
