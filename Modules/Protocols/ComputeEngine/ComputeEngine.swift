public import BorealisClusterModel
public import BorealisCore
import BorealisVolumeHost

/// A SQL engine that runs the instances of a cluster on its shared volume.
///
/// The cluster chooses the writer and opens the volume; the engine uses the storage that it is given. SQLite runs in
/// the process. A server engine is started, monitored and stopped through the same methods.
///
/// ## Contract
///
/// 1. `start` returns when the instance accepts connections. A writer initializes a volume that has never been used. If
///    `start` throws, it has closed the storage and left nothing running. If the storage is closed during `start` or
///    `attach`, the call fails promptly.
/// 2. An acknowledged commit is durable on the volume. No commit is acknowledged after the volume is fenced or
///    `terminate` is called. Commits in progress then fail, with `isOutcomeUnknown` if they may have taken effect.
/// 3. A reader shows complete committed transactions in commit order, and rejects writes with `.readOnly`.
/// 4. `attach` moves an instance to other storage, either to promote it or to follow a new writer. When it returns, the
///    instance uses the new storage and the old storage is closed. Connections are lost when the role changes. A
///    reader's connections survive a change of the writer if they are between transactions.
/// 5. `checkHealth` returns within its timeout or throws `.unresponsive`. It tests the engine itself, not cached state.
/// 6. `terminate` returns immediately and has the effect of `kill -9`: nothing is flushed and no transaction completes.
///    `stop` gives open transactions a limited time to finish. Both are final and idempotent.
/// 7. Every method can be called from any task, and none blocks its thread.
/// 8. Parameters are written `$1`, `$2`, …, and the first value belongs to `$1` wherever that appears. A statement
///    fails if the number of values differs from the number of parameters.
/// 9. When the calling task is cancelled, its statement ends promptly: it either fails with a non-retryable error and
///    has no effect, or completes normally. The connection remains usable. If a wait cannot be interrupted, as for a
///    commit without a write quorum, the engine may close the connection instead. The error then has
///    `isOutcomeUnknown` if a commit is pending, and later calls wait or fail until that commit is settled.
/// 10. `writerObstacle` is nil on a machine on which a writer can start. `differences` is empty and `restartReason` is
///     nil for a healthy instance that shows the writer's data.
///
/// `ComputeEngineConformance` tests this contract.
public protocol ComputeEngine: Sendable {
  /// The engine's name, such as `sqlite` or `postgresql`.
  var name: String { get }
  /// Starts an instance.
  func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance
  /// Returns the path of the CA certificate with which clients verify the instances, or nil if they do not use TLS.
  func certificateAuthority(of cluster: String) -> String?
  /// Returns why a writer would refuse to start on this machine, or nil if no reason is known; must not block.
  ///
  /// A failover prefers all hosts without an obstacle.
  func writerObstacle(of cluster: String) -> String?
}

extension ComputeEngine {
  /// Returns nil, as suits an in-process engine.
  public func certificateAuthority(of cluster: String) -> String? { nil }
  /// Returns nil, as suits an engine whose writer can run on every machine.
  public func writerObstacle(of cluster: String) -> String? { nil }
}

/// The settings and the storage of a new instance.
public struct InstanceStart: Sendable {
  /// The cluster's identifier.
  public let cluster: String
  /// The instance.
  public let instance: InstanceIdentifier
  /// The zone in which the instance runs.
  public let zone: ZoneID
  /// The initial memory and CPU allowance.
  public let capacity: InstanceCapacity
  /// The range within which the instance can be resized, from which to derive settings that are fixed at startup.
  public var bounds: ClosedRange<InstanceCapacity>
  /// The instance's access to the volume, which the instance owns and must close.
  public let storage: EngineStorage
  /// Receives each log line of a server engine; it can be called on any thread and does not block.
  public let onLog: @Sendable (LogLevel, String) -> Void
  /// Receives a noun phrase for what the instance is waiting for, or an empty string when the wait is over.
  ///
  /// The phrase completes "NAME waits for …". The closure can be called on any thread and does not block.
  public let onWait: @Sendable (String) -> Void
  /// Posts an event about the instance without blocking.
  ///
  /// Each event also makes the endpoints look up the instance's address again.
  package var onEvent: @Sendable (EventNotice) -> Void = { _ in }
  /// The cgroup and the memory budget of the instance, or nil if the instance is started without a cluster.
  package var resources: InstanceResources?
  package var features = EngineFeatures()

  /// Creates the settings of a new instance.
  public init(
    cluster: String, instance: InstanceIdentifier, zone: ZoneID, capacity: InstanceCapacity, storage: EngineStorage,
    onLog: @escaping @Sendable (LogLevel, String) -> Void = { _, _ in },
    onWait: @escaping @Sendable (String) -> Void = { _ in }
  ) {
    self.cluster = cluster
    self.instance = instance
    self.zone = zone
    self.capacity = capacity
    bounds = capacity...capacity
    self.storage = storage
    self.onLog = onLog
    self.onWait = onWait
  }
}

/// One instance's access to the shared volume.
public enum EngineStorage: Sendable {
  /// The volume, opened for writing.
  case writer(Volume)
  /// Read access to the volume, with the writer's address for engines that stream from it.
  case reader(VolumeReaderHost, writer: EngineAddress?)

  /// The role of an instance that uses this storage.
  public var role: InstanceRole {
    switch self {
    case .writer: .writer
    case .reader: .reader
    }
  }
  /// Whether this storage has been closed or its writer has stopped.
  public var hasEnded: Bool {
    switch self {
    case .writer(let volume): volume.hasEnded
    case .reader(let reader, _): reader.hasEnded
    }
  }
  /// Closes the volume or the reader.
  public func close() {
    switch self {
    case .writer(let volume): volume.close()
    case .reader(let reader, _): reader.close()
    }
  }
}

/// Where a server listens.
public struct EngineAddress: Hashable, Sendable, CustomStringConvertible {
  /// A host name or an IP address.
  public let host: String
  /// The port.
  public let port: UInt16
  /// Creates an address.
  public init(host: String, port: UInt16) {
    self.host = host
    self.port = port
  }
  /// `host:port`.
  public var description: String { "\(host):\(port)" }
}

/// A running instance of an engine.
public protocol EngineInstance: AnyObject, Sendable {
  /// The current role.
  var role: InstanceRole { get }
  /// The address on which the instance listens, or nil for an in-process engine.
  var address: EngineAddress? { get }
  /// The counters of the instance.
  var statistics: EngineStatistics { get }
  /// An LSN at or above everything that the instance shows or has acknowledged, or nil if it is unknown.
  var position: LSN? { get }
  /// The replica lag in milliseconds, or nil if the engine adds no lag to that of its storage.
  var lagMilliseconds: Double? { get }
  /// One message for each table of a reader that is known to differ from the writer's; reading does not block.
  ///
  /// The reader endpoint does not route to the instance unless the list is empty.
  var differences: [String] { get }
  /// Why a reader should restart soon, such as a nearly full disk, or nil if it need not; reading does not block.
  ///
  /// The cluster can then restart its readers one at a time, before several of them are forced to restart at once.
  var restartReason: String? { get }
  /// Waits until the instance shows all commits up to `lsn`, and returns false if the timeout expires first.
  func waitUntilVisible(_ lsn: LSN, timeoutMilliseconds: UInt64) async -> Bool
  /// Checks that the engine responds.
  ///
  /// - Throws: `.terminated` if it has stopped, `.fenced` if another writer has opened the volume, and `.unresponsive`
  ///   if the timeout expires.
  func checkHealth(timeoutMilliseconds: UInt64) async throws(EngineError)
  /// Moves the instance to other storage, to promote it or to follow a new writer.
  func attach(_ storage: EngineStorage) async throws(EngineError)
  /// Changes the memory and CPU allowance without closing connections.
  func resize(to capacity: InstanceCapacity) async
  /// Changes the range within which the instance can be resized; a call of `resize` follows.
  func setBounds(_ bounds: ClosedRange<InstanceCapacity>)
  /// Measures the CPU and memory usage; the cluster calls it four times per second.
  func measure() async -> EngineUsage
  /// Returns whether any client is connected or connecting, not counting connections that `connect` has opened.
  ///
  /// The result is true if the engine cannot find out.
  func hasOtherClients() async -> Bool
  /// Opens a connection for use in this process.
  func connect() async throws(SQLError) -> any SQLConnection
  /// Prepares a planned failover while clients keep running, by doing work that would otherwise delay the next writer.
  ///
  /// The method must return even if the work fails, in which case the next writer takes longer to start.
  func prepareHandover() async
  /// Rejects new transactions, waits for the open ones, and returns whether they all finished within the timeout.
  func drain(timeoutMilliseconds: UInt64) async -> Bool
  /// Leaves the volume in a state in which the next writer's engine needs no crash recovery, if the timeout allows.
  ///
  /// The cluster calls it after `drain`, and then calls `attach` or stops the instance.
  func finishHandover(timeoutMilliseconds: UInt64) async
  /// Stops the instance gracefully.
  func stop() async
  /// Kills the instance as `kill -9` would.
  func terminate()
  /// Injects a fault, for failover drills and tests.
  func inject(_ fault: EngineFault)
}

extension EngineInstance {
  /// Reports that the position is unknown.
  public var position: LSN? { nil }
  /// Returns true immediately, because an engine without a known position has nothing to wait for.
  public func waitUntilVisible(_ lsn: LSN, timeoutMilliseconds: UInt64) async -> Bool { true }
  /// Reports that the engine adds no lag to that of its storage.
  public var lagMilliseconds: Double? { nil }
  /// Reports no differences, as suits an engine whose readers use the writer's pages.
  public var differences: [String] { [] }
  /// Reports that no restart is needed.
  public var restartReason: String? { nil }
  /// Does nothing, as suits an engine whose settings depend only on its current capacity.
  public func setBounds(_ bounds: ClosedRange<InstanceCapacity>) {}
  /// Reports zero usage.
  public func measure() async -> EngineUsage { EngineUsage() }
  /// Returns false, as suits an engine whose `statistics` count every client immediately.
  public func hasOtherClients() async -> Bool { false }
  /// Does nothing, as suits an engine that leaves no work for the next writer.
  public func prepareHandover() async {}
  /// Does nothing, as suits an engine that leaves no work for the next writer.
  public func finishHandover(timeoutMilliseconds: UInt64) async {}
}

/// A fault that a failover drill or a test can inject into an instance.
public enum EngineFault: Hashable, Sendable {
  /// The instance is killed after it submits its next commit and before it acknowledges it.
  case terminateDuringNextCommit
  /// The instance keeps running but appears unreachable: it fails health checks and accepts no new connections.
  case isolate
}

/// The counters and gauges of an instance.
public struct EngineStatistics: Hashable, Sendable {
  /// The number of committed transactions, including autocommit statements.
  public var commits: UInt64 = 0
  /// Transactions that failed or were rolled back.
  public var rollbacks: UInt64 = 0
  /// The total commit latency in nanoseconds.
  public var commitNanoseconds: UInt64 = 0
  /// Queries that only read.
  public var queries: UInt64 = 0
  /// Connections open at the moment.
  public var connections = 0
  /// Connections opened so far.
  public var connectionsOpened: UInt64 = 0
  /// When the last statement ended, in nanoseconds of monotonic time, or 0 if there was none.
  public var lastUse: UInt64 = 0
  /// The size of a writer's databases in bytes, or nil if the engine does not report it.
  public var dataBytes: UInt64?
  /// Bytes of `dataBytes` that are free, to be used again.
  public var freeDataBytes: UInt64?
  /// The counters of the data that Parallel Query has filtered out, or nil if the storage nodes filter no pages for
  /// this engine.
  public var parallelQuery: ParallelQueryCounts?
  /// Creates statistics with all counters at zero.
  public init() {}
}

/// The resources that an instance uses, excluding the page cache of its volume.
public struct EngineUsage: Hashable, Sendable {
  /// The cumulative CPU time in nanoseconds, which never decreases while the instance has the same storage.
  public var processorNanoseconds: UInt64
  /// Bytes of memory at the moment.
  public var memoryBytes: UInt64
  /// The part of `memoryBytes` that the cluster's own background reads have filled, which is no reason to scale.
  package var backgroundMemoryBytes: UInt64 = 0
  /// The part of the volume's working set that those reads have added.
  package var backgroundReadBytes: UInt64 = 0
  /// Creates a measurement.
  public init(processorNanoseconds: UInt64 = 0, memoryBytes: UInt64 = 0) {
    (self.processorNanoseconds, self.memoryBytes) = (processorNanoseconds, memoryBytes)
  }
}

/// The reason why an engine could not start, attach or pass a health check.
public struct EngineError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Hashable, Sendable {
    /// The engine is not installed, or cannot be started here.
    case cannotStart
    /// The volume holds a damaged database, or one of another engine.
    case unusableStorage
    /// The instance has ended.
    case terminated
    /// Another writer has opened the volume.
    case fenced
    /// The instance did not respond in time.
    case unresponsive
    /// The volume failed.
    case volume
  }
  /// The kind of failure.
  public let code: Code
  /// The instance.
  public let instance: InstanceIdentifier
  /// What happened and what to do.
  public let detail: String
  /// Creates an error.
  public init(_ code: Code, _ instance: InstanceIdentifier, _ detail: String) {
    self.code = code
    self.instance = instance
    self.detail = detail
  }
  /// A one-line message with the cause.
  public var description: String { "instance \(instance): \(code.rawValue): \(detail)" }
}
