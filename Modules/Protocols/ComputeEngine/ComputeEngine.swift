public import BorealisClusterModel
public import BorealisCore
import BorealisVolumeHost

/// A SQL engine: runs the instances of a cluster on its shared volume.
///
/// The cluster decides who writes and opens the volume for it; the engine only uses what it is given. SQLite runs in
/// the process; an engine that is a server of its own is started, watched and stopped behind the same methods.
///
/// ## Contract
///
/// 1. `start` returns when the instance takes connections. On a volume that has never been used, a writer makes what
///   the engine needs. Where it throws, it has closed the storage that it was given and left nothing running. A start,
///   or an `attach`, whose storage is closed meanwhile fails soon: nobody needs that instance any more.
/// 2. What a commit has acknowledged is durable on the volume. After the volume is fenced or `terminate` was called, no
///    commit is acknowledged any more; those under way fail, with `isOutcomeUnknown` where they may have taken effect.
/// 3. A reader shows committed transactions, whole and in order, and refuses writes with `.readOnly`.
/// 4. `attach` gives an instance other storage: as the new writer (promotion), or as a reader of a new writer. When it
///    returns the instance works on that, and the old storage is closed. Connections are lost when the role changes,
///    and outlast a change of the writer that a reader follows, between their transactions.
/// 5. `checkHealth` returns within its time limit or throws `.unresponsive`; it works on the engine itself, not on a
///   copy of its state.
/// 6. `terminate` returns at once and ends the instance as kill -9 would: nothing is flushed, no transaction ends well.
///    `stop` lets transactions under way end, up to a limit. Both are final, and may be called again.
/// 7. All methods may be called from any task, and none blocks its thread.
/// 8. Parameters are `$1`, `$2`, …, and the first value is that of `$1`, wherever it stands. A statement with fewer
///   values than parameters, or more, fails.
/// 9. When the task of a call is cancelled, its statement ends soon, with an error that is not retryable and without
///   effect, or as if nothing had happened. The connection goes on.
///
/// `ComputeEngineConformance` checks these sentences.
public protocol ComputeEngine: Sendable {
  /// The engine's name: `sqlite`, `postgresql`.
  var name: String { get }
  /// Starts an instance.
  func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance
  /// The file by which clients of a cluster's instances verify their certificates; nil where there are none.
  func certificateAuthority(of cluster: String) -> String?
}

extension ComputeEngine {
  /// nil: an engine in the process.
  public func certificateAuthority(of cluster: String) -> String? { nil }
}

/// What a new instance is given.
public struct InstanceStart: Sendable {
  /// The cluster's identifier.
  public let cluster: String
  /// The instance.
  public let instance: InstanceIdentifier
  /// Where it runs.
  public let zone: ZoneID
  /// What it may use.
  public let capacity: InstanceCapacity
  /// The least and the most that it may come to have: what cannot change while it runs goes by these.
  public var bounds: ClosedRange<InstanceCapacity>
  /// The volume as this instance has it; owned by the instance from now on.
  public let storage: EngineStorage
  /// Takes each line of the instance's own log, where its engine is a server, as long as it runs; called on any thread,
  /// and does not block.
  public let onLog: @Sendable (LogLevel, String) -> Void
  /// Takes what a start or an attachment waits for, where that may take long, as the end of "NAME waits for …"; also
  /// what an instance that runs is in want of, and then an empty text when it is not any more.
  ///
  /// Called on any thread, and does not block.
  public let onWait: @Sendable (String) -> Void

  /// Makes the order to start an instance.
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

/// The shared volume, as one instance has it.
public enum EngineStorage: Sendable {
  /// Open for writing: this is the one writer.
  case writer(Volume)
  /// A reader instance on it, and where the writer's engine listens, for engines that stream from it.
  case reader(VolumeReaderHost, writer: EngineAddress?)

  /// The role that goes with it.
  public var role: InstanceRole {
    switch self {
    case .writer: .writer
    case .reader: .reader
    }
  }
  /// Whether its use has ended, or its writer has.
  public var hasEnded: Bool {
    switch self {
    case .writer(let volume): volume.hasEnded
    case .reader(let reader, _): reader.hasEnded
    }
  }
  /// Ends its use.
  public func close() {
    switch self {
    case .writer(let volume): volume.close()
    case .reader(let reader, _): reader.close()
    }
  }
}

/// Where a server listens.
public struct EngineAddress: Hashable, Sendable, CustomStringConvertible {
  /// A name or an address.
  public let host: String
  /// The port.
  public let port: UInt16
  /// Makes an address.
  public init(host: String, port: UInt16) {
    self.host = host
    self.port = port
  }
  /// `host:port`.
  public var description: String { "\(host):\(port)" }
}

/// A running instance of an engine.
public protocol EngineInstance: AnyObject, Sendable {
  /// What it does now.
  var role: InstanceRole { get }
  /// Where its clients connect to; nil for an engine in the process.
  var address: EngineAddress? { get }
  /// What it has done.
  var statistics: EngineStatistics { get }
  /// Everything that this instance shows is at or below this LSN; what it has acknowledged, too. nil: it cannot say.
  var position: LSN? { get }
  /// The age of what a reader shows, as long as it does not show all, in milliseconds; nil: it shows what its storage
  /// does.
  var lagMilliseconds: Double? { get }
  /// Waits until this instance shows everything up to `lsn`; whether it does.
  func waitUntilVisible(_ lsn: LSN, timeoutMilliseconds: UInt64) async -> Bool
  /// Asks the engine for a sign of life.
  ///
  /// - Throws: `.terminated` where it has ended, `.fenced` where another writer has its volume, `.unresponsive` where
  ///   no answer came in time.
  func checkHealth(timeoutMilliseconds: UInt64) async throws(EngineError)
  /// Goes on with other storage: promotion, or a reader that follows a new writer.
  func attach(_ storage: EngineStorage) async throws(EngineError)
  /// Has more or less of everything from now on; connections stay.
  func resize(to capacity: InstanceCapacity) async
  /// Has other bounds from now on; `resize` follows.
  func setBounds(_ bounds: ClosedRange<InstanceCapacity>)
  /// Measures what it uses; called four times a second.
  func measure() async -> EngineUsage
  /// Whether somebody besides the connections of `connect` would be cut off by its end, or is about to connect.
  ///
  /// It looks now, and says yes where it cannot tell.
  func hasOtherClients() async -> Bool
  /// A new connection, with which the caller runs SQL in this process.
  func connect() async throws(SQLError) -> any SQLConnection
  /// Does what would otherwise be left to the next writer, before a planned failover; clients go on meanwhile.
  ///
  /// It ends by itself, also where the engine cannot do it: then the next writer takes longer to begin.
  func prepareHandover() async
  /// Begins no transaction any more and waits for those under way; whether all ended in time.
  func drain(timeoutMilliseconds: UInt64) async -> Bool
  /// Leaves the volume, after `drain`, so that the next writer finds nothing to recover; where that takes longer, as it
  /// is.
  ///
  /// `attach` follows, or the end.
  func finishHandover(timeoutMilliseconds: UInt64) async
  /// Ends the instance in good order.
  func stop() async
  /// Ends the instance as kill -9 would.
  func terminate()
  /// Plays a fault, for drills and tests.
  func inject(_ fault: EngineFault)
}

extension EngineInstance {
  /// nil: it cannot say.
  public var position: LSN? { nil }
  /// True: an engine that cannot say where it is holds nobody up.
  public func waitUntilVisible(_ lsn: LSN, timeoutMilliseconds: UInt64) async -> Bool { true }
  /// nil: it shows what its storage does.
  public var lagMilliseconds: Double? { nil }
  /// Nothing: an engine that goes by its capacity alone.
  public func setBounds(_ bounds: ClosedRange<InstanceCapacity>) {}
  /// All zero: an engine that measures nothing.
  public func measure() async -> EngineUsage { EngineUsage() }
  /// False: an engine whose `statistics` count all its clients at once.
  public func hasOtherClients() async -> Bool { false }
  /// Nothing: an engine that leaves no work to the next one.
  public func prepareHandover() async {}
  /// Nothing: an engine that leaves no work to the next one.
  public func finishHandover(timeoutMilliseconds: UInt64) async {}
}

/// What a drill can do to an instance besides ending it.
public enum EngineFault: Hashable, Sendable {
  /// Ends as kill -9 would, at the next commit: when it was submitted, and before anybody was told that it is durable.
  case terminateDuringNextCommit
  /// Answers no health check and takes no new connection, but goes on running: an instance that the cluster cannot
  /// reach.
  case isolate
}

/// What an instance has done, and has at the moment.
public struct EngineStatistics: Hashable, Sendable {
  /// Transactions committed; statements on their own count as one each.
  public var commits: UInt64 = 0
  /// Transactions that failed or were rolled back.
  public var rollbacks: UInt64 = 0
  /// Nanoseconds that commits took, added up.
  public var commitNanoseconds: UInt64 = 0
  /// Queries that only read.
  public var queries: UInt64 = 0
  /// Connections open at the moment.
  public var connections = 0
  /// Connections opened so far.
  public var connectionsOpened: UInt64 = 0
  /// When the last statement ended, in nanoseconds of monotonic time; 0 where there was none.
  public var lastUse: UInt64 = 0
  /// Bytes of a writer's databases; nil where the engine does not tell.
  public var dataBytes: UInt64?
  /// Bytes of `dataBytes` that are free, to be used again.
  public var freeDataBytes: UInt64?
  /// All zero.
  public init() {}
}

/// What an instance takes of its machine, beside the page cache of its volume.
public struct EngineUsage: Hashable, Sendable {
  /// Processor time so far; it never falls while the instance has the same storage.
  public var processorNanoseconds: UInt64
  /// Bytes of memory at the moment.
  public var memoryBytes: UInt64
  /// Makes a measurement.
  public init(processorNanoseconds: UInt64 = 0, memoryBytes: UInt64 = 0) {
    (self.processorNanoseconds, self.memoryBytes) = (processorNanoseconds, memoryBytes)
  }
}

/// Why an engine could not do what the cluster asked of it.
public struct EngineError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Hashable, Sendable {
    /// The engine is not installed, or cannot be started here.
    case cannotStart
    /// What is on the volume is no database of this engine, or a damaged one.
    case unusableStorage
    /// The instance has ended.
    case terminated
    /// Another writer has its volume.
    case fenced
    /// It did not answer in time.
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
  /// Makes an error.
  public init(_ code: Code, _ instance: InstanceIdentifier, _ detail: String) {
    self.code = code
    self.instance = instance
    self.detail = detail
  }
  /// One line for people.
  public var description: String { "instance \(instance): \(code.rawValue): \(detail)" }
}
