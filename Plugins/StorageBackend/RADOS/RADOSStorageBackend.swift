#if RADOS
  import BorealisCore
  import BorealisStorageBackend
  import BorealisSystem
  import Synchronization

  /// A storage backend that stores a node's files as objects in a replicated or erasure-coded Ceph pool.
  ///
  /// Synced data is as durable as the pool makes it. Calls wait indefinitely while the disks that they need are
  /// unavailable. If this process is unresponsive for so long that another one takes over, every later call fails with
  /// `.inputOutput`, and no further change by this process reaches the pool.
  ///
  /// Use `StorageLocation.rados(pool:name:zonePools:)` to store a whole volume in Ceph.
  public final class RADOSStorageBackend: StorageBackend {
    private let objects: RADOSObjects
    private let lock: RADOSLock
    private let header: NodeHeader
    private let cache: BlockCache
    private let space: PoolSpace
    /// The node's files, indexed by the raw value of `StorageFile`.
    private let stripedFiles: [StripedFile]
    // The number of calls in progress. Sequential consistency ensures that either `close` sees a call or the call sees
    // `isClosed`.
    private let calls = Atomic(0)
    private let isClosed = Atomic(false)

    /// Opens or creates the files of `node` in `options.pool` on a dedicated connection.
    ///
    /// The call blocks. Taking over from a dead or unresponsive process first waits for the timeout `options.patience`.
    /// The caller must close the backend.
    ///
    /// - Throws: `.locked` if a responsive process has the files open; `.cannotOpen` if Ceph is unreachable, rejects
    ///   the user, or does not have the pool; `.inputOutput` if the pool does not respond within `options.answerLimit`;
    ///   `.noSpace` for a new node in a full pool.
    public static func open(_ node: NodeID, in options: RADOSOptions) throws(StorageBackendError) -> RADOSStorageBackend
    {
      let connection = try RADOSConnection(options)
      return try open(node, in: options.pool, on: connection, PoolSpace(connection))
    }

    static func open(
      _ node: NodeID, in pool: String, on connection: RADOSConnection, _ space: PoolSpace
    ) throws(StorageBackendError) -> RADOSStorageBackend {
      let timeoutError = RADOSFailure(number: ETIMEDOUT, subject: "the pool '\(pool)'").of("open")
      let limit = connection.options.answerLimit + connection.options.patience
      return try within(limit, or: timeoutError, late: { $0.close() }) { () throws(StorageBackendError) in
        try RADOSStorageBackend("node-\(node.value)", in: RADOSObjects(connection, pool: pool), space)
      }
    }

    private init(_ node: String, in objects: RADOSObjects, _ space: PoolSpace) throws(StorageBackendError) {
      let lock = try RADOSLock(NodeHeader.name(of: node), in: objects, of: objects.place(of: node))
      let cache = BlockCache(capacity: objects.connection.options.cacheBytes)
      do throws(StorageBackendError) {
        let header = try NodeHeader(of: node, in: objects)
        stripedFiles = try opening { () throws(RADOSFailure) in
          try StorageFile.allCases.map { file throws(RADOSFailure) in
            try StripedFile(file, of: node, in: objects, header, cache)
          }
        }
        self.header = header
      } catch {
        lock.release()
        throw error
      }
      (self.objects, self.lock, self.cache, self.space) = (objects, lock, cache, space)
    }

    /// Runs an operation on a file, unless the backend is closed or Ceph has blocklisted (fenced) this process.
    private func call<T>(
      _ operation: String, _ file: StorageFile, _ body: (StripedFile) throws(RADOSFailure) -> T
    ) throws(StorageBackendError) -> T {
      calls.add(1, ordering: .sequentiallyConsistent)
      defer { calls.subtract(1, ordering: .sequentiallyConsistent) }
      guard !isClosed.load(ordering: .sequentiallyConsistent) else {
        throw StorageBackendError(.closed, operation: operation, file: file)
      }
      do throws(RADOSFailure) {
        guard !objects.connection.isFenced else {
          throw RADOSFailure(number: RADOSFailure.blocklisted, subject: objects.connection.options.address)
        }
        return try body(stripedFiles[Int(file.rawValue)])
      } catch { throw error.of(operation, file) }
    }

    /// Returns the size of a file without contacting Ceph.
    public func size(of file: StorageFile) throws(StorageBackendError) -> ByteCount {
      try call("size", file) { ByteCount($0.size) }
    }
    /// Reads from the cache, and fetches missing data from Ceph.
    public func read(
      _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
    ) throws(StorageBackendError) {
      try call("read", file) { striped throws(RADOSFailure) in try striped.read(at: offset, into: buffer) }
    }
    /// Reads from Ceph, without the cache and the buffered writes.
    public func readFromDevice(
      _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
    ) throws(StorageBackendError) {
      try call("read", file) { striped throws(RADOSFailure) in try striped.readUncached(at: offset, into: buffer) }
    }
    /// Reads only from the cache.
    public func readIfReady(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) -> Bool
    {
      (try? call("read", file) { $0.readIfReady(at: offset, into: buffer) }) ?? false
    }
    /// Buffers the data until the next `sync`, or until 16 MiB are buffered.
    ///
    /// A write that extends a Ceph object is sent immediately instead.
    public func write(_ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer)
      throws(StorageBackendError)
    {
      try call("write", file) { striped throws(RADOSFailure) in try striped.write(at: offset, bytes) }
    }
    /// Returns when Ceph has acknowledged every change of the file as durable.
    public func sync(_ file: StorageFile) throws(StorageBackendError) {
      try call("sync", file) { striped throws(RADOSFailure) in try striped.sync() }
    }
    /// Extends the file's Ceph objects to cover `size` bytes, so that writes within them succeed even when the pool is
    /// full.
    public func reserve(_ file: StorageFile, upTo size: ByteCount) throws(StorageBackendError) {
      try call("reserve", file) { striped throws(RADOSFailure) in try striped.reserve(upTo: size.value) }
    }
    /// Frees a range by removing or partly deallocating the Ceph objects that hold it, even in a full pool.
    public func release(_ file: StorageFile, from offset: UInt64, length: ByteCount) throws(StorageBackendError) {
      try call("release", file) { striped throws(RADOSFailure) in
        try striped.release(from: offset, length: length.value)
      }
    }
    /// Truncates a file, even in a full pool, or extends it.
    public func truncate(_ file: StorageFile, to size: ByteCount) throws(StorageBackendError) {
      try call("truncate", file) { striped throws(RADOSFailure) in try striped.truncate(to: size.value) }
    }
    /// Returns an error if the pool, or the Ceph object with the node's metadata (`NodeHeader`), was removed.
    public func findLoss() -> StorageBackendError? { (try? call("look", .log) { _ in header.findLoss() }) ?? nil }
    /// The pool's free space as of a few seconds ago, or nil if no Ceph manager reports it.
    ///
    /// Reading it does not block.
    public var freeBytes: ByteCount? { space.last(of: objects.pool)?.free }

    /// Waits for calls in progress, sends pending writes and releases the lock.
    public func close() {
      guard !isClosed.exchange(true, ordering: .sequentiallyConsistent) else { return }
      while calls.load(ordering: .sequentiallyConsistent) > 0 { usleep(1000) }
      // Errors can be ignored, because these writes were never reported as durable.
      for striped in stripedFiles { try? striped.sync() }
      cache.removeAll()
      lock.release()
    }
  }
#endif
