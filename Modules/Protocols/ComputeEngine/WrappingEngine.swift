public import BorealisClusterModel
public import BorealisCore

/// An engine over another one: what it does not say itself is handed on.
///
/// For what measures, logs or changes some of the calls: an engine's instances and their connections are wrapped the
/// same way.
public protocol WrappingEngine: ComputeEngine {
  /// The engine that is called.
  var base: any ComputeEngine { get }
}

extension WrappingEngine {
  /// Handed on.
  public var name: String { base.name }
  /// Handed on.
  public func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
    try await base.start(start)
  }
  /// Handed on.
  public func certificateAuthority(of cluster: String) -> String? { base.certificateAuthority(of: cluster) }
}

/// An instance over another one: what it does not say itself is handed on.
public protocol WrappingEngineInstance: EngineInstance {
  /// The instance that is called.
  var base: any EngineInstance { get }
}

extension WrappingEngineInstance {
  /// Handed on.
  public var role: InstanceRole { base.role }
  /// Handed on.
  public var address: EngineAddress? { base.address }
  /// Handed on.
  public var statistics: EngineStatistics { base.statistics }
  /// Handed on.
  public var position: LSN? { base.position }
  /// Handed on.
  public var lagMilliseconds: Double? { base.lagMilliseconds }
  /// Handed on.
  public func waitUntilVisible(_ lsn: LSN, timeoutMilliseconds: UInt64) async -> Bool {
    await base.waitUntilVisible(lsn, timeoutMilliseconds: timeoutMilliseconds)
  }
  /// Handed on.
  public func checkHealth(timeoutMilliseconds: UInt64) async throws(EngineError) {
    try await base.checkHealth(timeoutMilliseconds: timeoutMilliseconds)
  }
  /// Handed on.
  public func attach(_ storage: EngineStorage) async throws(EngineError) { try await base.attach(storage) }
  /// Handed on.
  public func resize(to capacity: InstanceCapacity) async { await base.resize(to: capacity) }
  /// Handed on.
  public func setBounds(_ bounds: ClosedRange<InstanceCapacity>) { base.setBounds(bounds) }
  /// Handed on.
  public func measure() async -> EngineUsage { await base.measure() }
  /// Handed on.
  public func hasOtherClients() async -> Bool { await base.hasOtherClients() }
  /// Handed on.
  public func connect() async throws(SQLError) -> any SQLConnection { try await base.connect() }
  /// Handed on.
  public func prepareHandover() async { await base.prepareHandover() }
  /// Handed on.
  public func drain(timeoutMilliseconds: UInt64) async -> Bool {
    await base.drain(timeoutMilliseconds: timeoutMilliseconds)
  }
  /// Handed on.
  public func finishHandover(timeoutMilliseconds: UInt64) async {
    await base.finishHandover(timeoutMilliseconds: timeoutMilliseconds)
  }
  /// Handed on.
  public func stop() async { await base.stop() }
  /// Handed on.
  public func terminate() { base.terminate() }
  /// Handed on.
  public func inject(_ fault: EngineFault) { base.inject(fault) }
}

/// A connection over another one: what it does not say itself is handed on.
public protocol WrappingSQLConnection: SQLConnection {
  /// The connection that is called.
  var base: any SQLConnection { get }
}

extension WrappingSQLConnection {
  /// Handed on.
  public var instance: InstanceIdentifier { base.instance }
  /// Handed on.
  public var isUsable: Bool { base.isUsable }
  /// Handed on.
  public var isInTransaction: Bool { base.isInTransaction }
  /// Handed on.
  public func execute(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> Int {
    try await base.execute(sql, parameters: parameters)
  }
  /// Handed on.
  public func rows(_ sql: String, parameters: [SQLValue]) async throws(SQLError) -> [SQLRow] {
    try await base.rows(sql, parameters: parameters)
  }
  /// Handed on.
  public func source(of sql: String, parameters: [SQLValue]) async throws(SQLError) -> any SQLRowSource {
    try await base.source(of: sql, parameters: parameters)
  }
  /// Handed on.
  public func transaction<T: Sendable>(
    _ kind: TransactionKind, _ body: @escaping @Sendable (any SQLSession) throws -> T
  ) async throws -> T { try await base.transaction(kind, body) }
  /// Handed on.
  public func close() { base.close() }
}
