import Synchronization

/// A sink that stores its objects in memory, for tests and for clusters that do not outlive their process.
public final class InMemoryBackupSink: BackupSink {
  private struct State {
    var objects: [String: [UInt8]] = [:]
    var bytes: UInt64 = 0
  }
  /// The maximum total size of the objects in bytes, or nil for no limit.
  public let capacity: UInt64?
  private let state = Mutex(State())

  /// Creates an empty sink that holds at most `capacity` bytes, or has no limit if `capacity` is nil.
  public init(capacity: UInt64? = nil) { self.capacity = capacity }

  /// Stores an object, or throws `.full` if it would exceed the capacity.
  public func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
    try BackupObject.check(name, size: bytes.count)
    try state.withLock { state throws(BackupSinkError) in
      if let known = state.objects[name] {
        guard known == bytes else { throw BackupSinkError(.exists, name) }
        return
      }
      if let capacity, state.bytes + UInt64(bytes.count) > capacity {
        throw BackupSinkError(
          .full, name, "the in-memory sink is limited to \(capacity >> 20) MiB; configure a larger one")
      }
      state.objects[name] = bytes
      state.bytes += UInt64(bytes.count)
    }
  }
  /// The bytes of an object.
  public func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    try BackupObject.check(name)
    guard let bytes = state.withLock({ $0.objects[name] }) else { throw BackupSinkError(.notFound, name) }
    guard let range else { return bytes }
    guard range.lowerBound >= 0, range.upperBound <= bytes.count else {
      throw BackupSinkError(.invalid, name, "the range \(range) is outside the object of \(bytes.count) bytes")
    }
    return Array(bytes[range])
  }
  /// Returns up to `limit` objects whose names start with `prefix` and sort after `after`.
  public func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    let found = state.withLock { state in
      state.objects.compactMap { name, bytes in
        name.hasPrefix(prefix) && name > after ?? "" ? BackupObject(name: name, size: bytes.count) : nil
      }
    }
    return Array(found.sorted { $0.name < $1.name }.prefix(max(0, limit)))
  }
  /// Removes an object if it exists.
  public func delete(_ name: String) async throws(BackupSinkError) {
    try BackupObject.check(name)
    state.withLock { $0.bytes -= UInt64($0.objects.removeValue(forKey: name)?.count ?? 0) }
  }
}
