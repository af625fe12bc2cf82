import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisStorageFleet
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost
import Synchronization

/// An engine under test, and the in-memory storage nodes on which a conformance check runs it.
final class EngineTrial: Sendable {
  let engine: any ComputeEngine
  /// The timeout of each operation, in milliseconds.
  let timeout: UInt64
  let fleet: StorageFleet
  private let hasVolume = Mutex(false)
  private let started = Mutex<[any EngineInstance]>([])

  init(_ engine: any ComputeEngine, timeout: UInt64) throws {
    self.engine = engine
    self.timeout = timeout
    fleet = try StorageFleet.inMemory()
  }
  /// Terminates all instances and stops the storage nodes.
  func end() async {
    for instance in started.withLock({ $0 }) { instance.terminate() }
    let fleet = fleet
    await onThread { fleet.stop() }
  }

  // MARK: Storage

  /// Creates or opens the volume for writing, which fences the previous writer.
  func openVolume() async throws -> Volume {
    let fleet = fleet
    let exists = hasVolume.withLock { hasVolume in
      defer { hasVolume = true }
      return hasVolume
    }
    let opened: Result<Volume, any Error> = await onThread {
      Result { exists ? try Volume.open(on: fleet) : try Volume.create(on: fleet) }
    }
    return try opened.get()
  }
  func attachReader(of volume: Volume) async throws -> VolumeReaderHost {
    let opened: Result<VolumeReaderHost, any Error> = await onThread {
      Result {
        let (reader, vdl) = (try VolumeReaderHost(of: volume), volume.vdl)
        try demand(reader.waitUntilApplied(vdl), "the reader's stream did not come")
        return reader
      }
    }
    return try opened.get()
  }

  // MARK: Instances

  func start(_ name: InstanceIdentifier, _ storage: EngineStorage) async throws -> any EngineInstance {
    let instance = try await engine.start(
      InstanceStart(
        cluster: "check", instance: name, zone: ZoneID(0), capacity: InstanceClass.localMedium.capacity,
        storage: storage))
    started.withLock { $0.append(instance) }
    return instance
  }
  /// Starts a writer, creating the volume if necessary.
  func startWriter(
    _ name: InstanceIdentifier = "writer"
  ) async throws -> (instance: any EngineInstance, volume: Volume) {
    let volume = try await openVolume()
    return (try await start(name, .writer(volume)), volume)
  }
  /// Starts a writer and creates the table that the checks use.
  func startWithTable() async throws -> (instance: any EngineInstance, volume: Volume) {
    let (instance, volume) = try await startWriter()
    let connection = try await instance.connect()
    try await connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)")
    connection.close()
    return (instance, volume)
  }
  func startReader(
    of writer: (instance: any EngineInstance, volume: Volume), _ name: InstanceIdentifier = "reader"
  ) async throws -> (instance: any EngineInstance, storage: VolumeReaderHost) {
    let storage = try await attachReader(of: writer.volume)
    return (try await start(name, .reader(storage, writer: writer.instance.address)), storage)
  }
  /// Starts a new writer and returns the IDs of the rows that it finds.
  func rowsForNextWriter() async throws -> [Int] {
    let (instance, _) = try await startWriter("next")
    let connection = try await instance.connect()
    defer { connection.close() }
    return try await connection.ids()
  }

  // MARK: Waiting

  /// Waits until `condition` holds, and fails the check if the timeout expires first.
  ///
  /// If `condition` throws a `Finding`, the check fails immediately. After any other error, `condition` is tried again.
  func eventually(_ what: String, _ condition: () async throws -> Bool) async throws {
    let deadline = SystemClock.now.advanced(byMilliseconds: timeout)
    var last = ""
    while true {
      do { if try await condition() { return } } catch let finding as Finding { throw finding } catch {
        last = "; the last error: \(error)"
      }
      try demand(SystemClock.now < deadline, "\(what) did not come true in \(timeout) ms\(last)")
      try await Task.sleep(for: .milliseconds(2))
    }
  }
  /// Returns the error that `body` throws, or nil if it succeeds, and fails the check if it times out.
  func failure(
    of what: String, _ body: @escaping @Sendable () async throws -> Void
  ) async throws -> (any Error)? {
    let ended = await withTimeout(milliseconds: timeout) { () -> Result<Void, any Error> in
      do { return .success(try await body()) } catch { return .failure(error) }
    }
    switch ended {
    case nil: throw Finding("\(what) does not end")
    case .success: return nil
    case .failure(let error): return error
    }
  }
  /// Checks that `body` succeeds within the timeout.
  func success(of what: String, _ body: @escaping @Sendable () async throws -> Void) async throws {
    if let error = try await failure(of: what, body) { throw Finding("\(what): \(error)") }
  }
  /// Checks that `body` throws an `SQLError`, and returns that error.
  @discardableResult
  func sqlError(
    of what: String, _ code: SQLError.Code? = nil, _ body: @escaping @Sendable () async throws -> Void
  ) async throws -> SQLError {
    guard let error = try await failure(of: what, body) else { throw Finding("\(what) succeeds") }
    guard let found = error as? SQLError else { throw Finding("\(what) throws \(error), no SQLError") }
    try demand(code == nil || found.code == code, "\(what) throws \(found.code): \(found)")
    return found
  }
}

extension SQLConnection {
  /// Inserts a row using PostgreSQL's numbered parameters, which SQLite also accepts.
  func insert(_ id: Int) async throws(SQLError) {
    try await execute("INSERT INTO t VALUES ($1, $2)", parameters: [.integer(Int64(id)), .text("row \(id)")])
  }
  /// Returns the IDs of all rows, and checks each row's contents.
  func ids() async throws -> [Int] {
    try await rows("SELECT id, v FROM t ORDER BY id", parameters: []).map { row in
      let id: Int = try row.get(0)
      try demand(try row.get(1) == "row \(id)", "row \(id) holds \(row)")
      return id
    }
  }
}
extension SQLSession {
  func insert(_ id: Int) throws {
    try execute("INSERT INTO t VALUES ($1, $2)", parameters: [.integer(Int64(id)), .text("row \(id)")])
  }
}
