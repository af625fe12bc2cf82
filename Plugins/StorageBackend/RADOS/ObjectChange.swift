#if RADOS
  import CBorealisRADOS

  /// A sequence of operations that Ceph applies to one object atomically and in order.
  ///
  /// Each method copies the bytes that it is given, so the caller need not keep them. The caller must not perform a
  /// change more than once.
  final class ObjectChange: @unchecked Sendable {
    // @unchecked: a change is either transferred to another thread or protected by a lock.
    let operation: rados_write_op_t = rados_create_write_op()
    private(set) var isRemoval = false

    /// The lowest error number of a failed `ifBeginning(with:)`; Ceph adds the offset of the first differing byte.
    static let mismatch: Int32 = 4095

    deinit { rados_release_write_op(operation) }

    @discardableResult
    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) -> ObjectChange {
      rados_write_op_write(operation, bytes.baseAddress?.assumingMemoryBound(to: CChar.self), bytes.count, offset)
      return self
    }
    /// Replaces the object's entire contents with `text`.
    func replace(with text: String) -> ObjectChange {
      rados_write_op_write_full(operation, text, text.utf8.count)
      return self
    }
    /// Truncates or zero-extends the object, and creates it if it is missing.
    func resize(to size: UInt64) -> ObjectChange {
      rados_write_op_create(operation, LIBRADOS_CREATE_IDEMPOTENT, nil)
      rados_write_op_truncate(operation, size)
      return self
    }
    /// Frees a range of an object of `size` bytes, and leaves that size as it is.
    func zero(_ range: Range<UInt64>, ofSize size: UInt64) -> ObjectChange {
      // Ceph truncates an object whose end is zeroed, and extending it again in the same operation crashes the OSDs of
      // an erasure-coded pool. The last byte is therefore excluded from the zeroed range, and cleared with an ordinary
      // write.
      let end = min(range.upperBound, size - 1)
      if end > range.lowerBound { rados_write_op_zero(operation, range.lowerBound, end - range.lowerBound) }
      if range.upperBound == size { rados_write_op_write(operation, [0], 1, size - 1) }
      return self
    }
    func remove() -> ObjectChange {
      rados_write_op_remove(operation)
      isRemoval = true
      return self
    }
    /// Makes the change fail with ENOENT if the object is missing.
    func ifPresent() -> ObjectChange {
      rados_write_op_assert_exists(operation)
      return self
    }
    /// Makes the change fail with EEXIST if the object exists.
    func ifMissing() -> ObjectChange {
      rados_write_op_create(operation, LIBRADOS_CREATE_EXCLUSIVE, nil)
      return self
    }
    /// Makes the change fail with an error number of at least `mismatch` unless the object begins with `bytes`.
    func ifBeginning(with bytes: [UInt8]) -> ObjectChange {
      rados_write_op_cmpext(operation, bytes.map { CChar(truncatingIfNeeded: $0) }, bytes.count, 0, nil)
      return self
    }
  }
#endif
