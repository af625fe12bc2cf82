#if RADOS
  import BorealisStorageBackend
  import BorealisSystem
  import CBorealisRADOS

  /// The Ceph objects of one volume in one pool; every call blocks until Ceph has answered.
  final class RADOSObjects: @unchecked Sendable {
    // @unchecked: librados lets any thread use `context`, which is not changed after `init`.
    let context: rados_ioctx_t
    let connection: RADOSConnection
    let pool: String

    /// The behavior of a change when the pool is full.
    enum WhenFull {
      /// The change fails if it makes an object longer.
      case fail
      /// The change is made although the pool is full.
      ///
      /// This is meant for changes that free space or use reserved space, and for the small writes that open a volume.
      case force

      fileprivate var flags: Int32 {
        Int32(self == .fail ? LIBRADOS_OPERATION_FULL_TRY : LIBRADOS_OPERATION_FULL_FORCE)
      }
    }
    /// The maximum number of objects that are changed concurrently.
    private static let concurrencyMax = 16

    init(_ connection: RADOSConnection, pool: String) throws(StorageBackendError) {
      var made: rados_ioctx_t?
      let result = rados_ioctx_create(connection.cluster, pool, &made)
      guard result == 0, let made else {
        guard result == -ENOENT else { throw RADOSFailure(number: -result, subject: "the pool '\(pool)'").of("open") }
        throw .refusal(
          "the Ceph pool '\(pool)' does not exist",
          "list the pools with `ceph osd pool ls`, or create it with `ceph osd pool create \(pool)`")
      }
      var needsAlignment: Int32 = 0
      rados_ioctx_pool_requires_alignment2(made, &needsAlignment)
      guard needsAlignment == 0 else {
        rados_ioctx_destroy(made)
        throw .refusal(
          "the erasure-coded pool '\(pool)' does not allow overwrites",
          "enable them with `ceph osd pool set \(pool) allow_ec_overwrites true`")
      }
      rados_ioctx_set_namespace(made, connection.options.name)
      // Without this setting, a write to a full pool would block until the pool has free space.
      rados_set_pool_full_try(made)
      (context, self.connection, self.pool) = (made, connection, pool)
    }
    /// Returns whether Ceph reports that the pool does not exist; any other failure yields false.
    static func isMissing(pool: String, _ connection: RADOSConnection) -> Bool {
      var made: rados_ioctx_t?
      let result = rados_ioctx_create(connection.cluster, pool, &made)
      if result == 0, let made { rados_ioctx_destroy(made) }
      return result == -ENOENT
    }

    deinit { rados_ioctx_destroy(context) }

    /// Returns an object's name for use in messages.
    func place(of object: String) -> String { "rados:\(pool)/\(connection.options.name)/\(object)" }

    /// Runs `body`, and throws ETIMEDOUT after `RADOSOptions.answerLimit`, in which case `body` keeps running.
    func withTimeout<T: Sendable>(_ body: @escaping @Sendable () throws(RADOSFailure) -> T) throws(RADOSFailure) -> T {
      let timeoutError = RADOSFailure(number: ETIMEDOUT, subject: "the pool '\(pool)'")
      return try within(connection.options.answerLimit, or: timeoutError, body)
    }

    /// Returns the size of an object in bytes, or nil if it does not exist.
    func size(of object: String) throws(RADOSFailure) -> UInt64? {
      var size: UInt64 = 0
      let result = rados_stat(context, object, &size, nil)
      if result == -ENOENT { return nil }
      try connection.check(result, place(of: object))
      return size
    }

    /// Fills `buffer` from `offset`, with zeros beyond the object's end, and returns the number of bytes read.
    @discardableResult
    func read(_ object: String, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(RADOSFailure)
      -> Int
    {
      let result = rados_read(
        context, object, buffer.baseAddress?.assumingMemoryBound(to: CChar.self), buffer.count, offset)
      let count = result == -ENOENT ? 0 : try connection.check(result, place(of: object))
      UnsafeMutableRawBufferPointer(rebasing: buffer[count...]).initializeMemory(as: UInt8.self, repeating: 0)
      return count
    }

    /// Atomically reads up to `bytesMax` of an object.
    ///
    /// A missing object reads as empty.
    func contents(of object: String, bytesMax: Int = 4096) throws(RADOSFailure) -> [UInt8] {
      let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: bytesMax, alignment: 1)
      defer { buffer.deallocate() }
      return Array(buffer[..<(try read(object, at: 0, into: buffer))])
    }

    /// Makes a change, which is durable on return.
    func perform(_ change: ObjectChange, on object: String, whenFull: WhenFull) throws(RADOSFailure) {
      try connection.check(
        rados_write_op_operate(change.operation, context, object, nil, whenFull.flags), place(of: object))
    }

    /// Changes different objects concurrently, even in a full pool.
    ///
    /// It waits for every change that it has started, even if it then throws.
    func perform(_ changes: [(object: String, change: ObjectChange)]) throws(RADOSFailure) {
      for first in stride(from: 0, to: changes.count, by: Self.concurrencyMax) {
        let batch = changes[first...].prefix(Self.concurrencyMax)
        let begun = batch.map { object, change in
          var completion: rados_completion_t?
          rados_aio_create_completion2(nil, nil, &completion)
          let flags = WhenFull.force.flags
          return (completion, rados_aio_write_op_operate(change.operation, context, completion, object, nil, flags))
        }
        let results = begun.map { completion, refusal in
          defer { rados_aio_release(completion) }
          guard refusal == 0 else { return refusal }
          rados_aio_wait_for_complete(completion)
          return rados_aio_get_return_value(completion)
        }
        for (entry, result) in zip(batch, results) where !(result == -ENOENT && entry.change.isRemoval) {
          try connection.check(result, place(of: entry.object))
        }
      }
    }

    /// Removes objects, of which some may not be there.
    func remove(_ objects: [String]) throws(RADOSFailure) {
      try perform(objects.map { ($0, ObjectChange().remove()) })
    }

    /// Returns the names of the volume's objects, for which Ceph scans the whole pool.
    func names() throws(RADOSFailure) -> [String] {
      var list: rados_list_ctx_t?
      try connection.check(rados_nobjects_list_open(context, &list), place(of: ""))
      defer { rados_nobjects_list_close(list) }
      var (names, entry): ([String], UnsafePointer<CChar>?) = ([], nil)
      while case let result = rados_nobjects_list_next(list, &entry, nil, nil), result != -ENOENT {
        try connection.check(result, place(of: ""))
        if let entry { names.append(String(cString: entry)) }
      }
      return names
    }
  }
#endif
