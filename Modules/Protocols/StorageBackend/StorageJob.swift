import BorealisCore

/// One step of a storage job.
public enum StorageOperation: Sendable, Hashable {
  /// Write the bytes at an offset.
  case write(StorageFile, at: UInt64, [UInt8])
  /// Make earlier writes of the file durable.
  case sync(StorageFile)
  /// Reserve space up to a size.
  case reserve(StorageFile, upTo: UInt64)
  /// Free the space of a range.
  case release(StorageFile, from: UInt64, length: UInt64)
  /// Cut or extend the file.
  case truncate(StorageFile, to: UInt64)
}

/// The two queues for the writing jobs of a storage node, each of which has at most one job in progress.
public enum StorageLane: UInt8, Sendable, Hashable, CaseIterable {
  /// Appends to the log: the commit path.
  case log = 0
  /// Journal, page and space reclamation work, for which no commit waits.
  case background = 1
}

/// A sequence of writes and syncs that is performed in order and stops at the first failure.
public struct StorageJob: Sendable, Hashable {
  /// A number that the node increments for each job.
  public var id: UInt64
  /// The lane that the job occupies until it has completed.
  public var lane: StorageLane
  /// What to do, in order.
  public var operations: [StorageOperation]
  /// Creates a job.
  public init(id: UInt64, lane: StorageLane, operations: [StorageOperation]) {
    self.id = id
    self.lane = lane
    self.operations = operations
  }
}

extension StorageBackend {
  /// Performs one operation.
  public func perform(_ operation: StorageOperation) throws(StorageBackendError) {
    switch operation {
    case .write(let file, let offset, let bytes):
      let failure: StorageBackendError? = bytes.withUnsafeBytes { raw in
        do throws(StorageBackendError) { try write(file, at: offset, raw) } catch { return error }
        return nil
      }
      if let failure { throw failure }
    case .sync(let file): try sync(file)
    case .reserve(let file, let size): try reserve(file, upTo: ByteCount(size))
    case .release(let file, let offset, let length): try release(file, from: offset, length: ByteCount(length))
    case .truncate(let file, let size): try truncate(file, to: ByteCount(size))
    }
  }
  /// Performs a whole job, and returns the error that stopped it, or nil if all operations succeeded.
  public func perform(_ job: StorageJob) -> StorageBackendError? {
    for operation in job.operations {
      do throws(StorageBackendError) { try perform(operation) } catch { return error }
    }
    return nil
  }
}
