public import BorealisComputeEngine
import BorealisClusterModel
import BorealisFileSystem
import BorealisSystem

/// A compute engine that runs SQLite in this process.
///
/// All connections of a cluster share one database, which is a file on the volume.
public struct SQLiteEngine: ComputeEngine, Hashable {
  /// The database's path on the volume.
  public let path: String
  /// The time in milliseconds that a transaction waits for the write lock.
  public let busyTimeoutMilliseconds: UInt64
  /// Receives each statement that can change the database.
  package var auditor: Auditor?

  /// A function that is called with an instance and a statement, on the thread of the connection.
  package final class Auditor: Hashable, Sendable {
    let record: @Sendable (_ instance: String, _ statement: String) -> Void
    package init(_ record: @escaping @Sendable (String, String) -> Void) { self.record = record }
    package static func == (left: Auditor, right: Auditor) -> Bool { left === right }
    package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
  }

  /// Creates the engine for the database at `path` on the volume.
  public init(path: String = "/main.db", busyTimeoutMilliseconds: UInt64 = 5000) {
    self.path = path
    self.busyTimeoutMilliseconds = busyTimeoutMilliseconds
  }
  /// The name of the engine, `sqlite`.
  public var name: String { "sqlite" }
  /// Starts an instance.
  ///
  /// The first writer creates the file system and the database.
  public func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
    let instance = SQLiteEngineInstance(engine: self, start)
    if let auditor { instance.log.audit.current = { [name = start.instance.name] in auditor.record(name, $0) } }
    do throws(EngineError) { try await instance.attach(start.storage) } catch {
      instance.terminate()
      throw error
    }
    return instance
  }
}

extension ComputeEngine where Self == SQLiteEngine {
  /// The SQLite engine with its default settings.
  public static var sqlite: SQLiteEngine { SQLiteEngine() }
}

extension SQLiteEngine {
  /// Creates the VFS for `storage` and checks the database, blocking the calling thread.
  func open(_ storage: EngineStorage, for instance: InstanceIdentifier) throws(EngineError) -> SQLiteVFS {
    do {
      switch storage {
      case .writer(let volume):
        let files =
          try VolumeFileSystem.exists(on: volume)
          ? try VolumeFileSystem.mount(volume) : try VolumeFileSystem.format(on: volume)
        try checkForOtherEngines(files, for: instance)
        let vfs = try SQLiteVFS(writer: files)
        // Create the database file if it is missing, which readers cannot do, and verify that it is a database.
        let session = try SQLiteSession(vfs, path)
        _ = try session.query("SELECT count(*) FROM sqlite_schema")
        session.close()
        try files.syncAll()
        return vfs
      case .reader(let reader, _):
        let vfs = SQLiteVFS(reader: reader)
        // Load the schema pages before the first client connects.
        let session = try SQLiteSession(vfs, path)
        _ = try session.query("SELECT count(*) FROM sqlite_schema")
        session.close()
        return vfs
      }
    } catch let error as EngineError { throw error } catch {
      let isVolume = (error as? FileSystemError)?.volumeError != nil || (error as? SQLiteError)?.volumeError != nil
      throw EngineError(isVolume ? .volume : .unusableStorage, instance, "could not open \(path): \(error)")
    }
  }
  /// Refuses to create an empty database beside the data of another engine, as after a change of the engine setting.
  private func checkForOtherEngines(_ files: VolumeFileSystem, for instance: InstanceIdentifier) throws {
    func attributes(at path: String) throws -> FileAttributes? {
      do throws(FileSystemError) { return try files.attributes(at: path) } catch {
        if error.code == .notFound { return nil }
        throw error
      }
    }
    guard try attributes(at: path) == nil else { return }
    for (folder, title) in [("/pgdata", "PostgreSQL"), ("/mysql", "MySQL"), ("/mariadb", "MariaDB")] {
      guard try attributes(at: folder)?.type == .directory else { continue }
      throw EngineError(
        .unusableStorage, instance,
        "the volume contains a \(title) database; start this cluster with the \(title.lowercased()) engine")
    }
  }
}
