import Synchronization

/// A wrapper that injects the failures of real stores, for testing code that writes or reads backups.
///
///     let sink = FaultyBackupSink(InMemoryBackupSink())
///     sink.fault = .away   // commits must continue
///     sink.fault = nil     // and the backup must catch up
public final class FaultyBackupSink: BackupSink {
  /// What is wrong with the sink.
  public enum Fault: Hashable, Sendable {
    /// Every call throws `.unavailable`, and has no effect.
    case away
    /// Every call waits this long before it begins, or until the fault is changed.
    case slow(Duration)
    /// Writes and deletes throw `.unavailable`, and have no effect.
    case failsBeforeStoring
    /// Writes and deletes take effect, and throw `.unavailable` all the same.
    case failsAfterStoring
    /// Writes throw `.full`.
    case full
  }
  private let base: any BackupSink
  private let current: Mutex<Fault?>
  private let failed = Atomic(0)

  /// Wraps `base`.
  public init(_ base: any BackupSink, fault: Fault? = nil) {
    self.base = base
    current = Mutex(fault)
  }

  /// What is wrong now, or nil; any task may set it at any time.
  public var fault: Fault? {
    get { current.withLock { $0 } }
    set { current.withLock { $0 = newValue } }
  }
  /// The number of calls that a fault has made fail, so that a test can wait for the first one.
  public var failures: Int { failed.load(ordering: .relaxed) }
  /// The capacity of the wrapped sink.
  public var capacity: UInt64? { base.capacity }
  /// The warnings of the wrapped sink.
  public var warnings: [String] { base.warnings }
  /// Returns the free space of the wrapped sink.
  public func freeBytes() async -> Int64? { await base.freeBytes() }

  /// Writes, as far as the fault allows.
  public func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
    let fault = try await begin(name)
    if fault == .full { throw failure(.full, name, .full) }
    if fault == .failsBeforeStoring { throw failure(.unavailable, name, .failsBeforeStoring) }
    try await base.write(name, bytes)
    if fault == .failsAfterStoring { throw failure(.unavailable, name, .failsAfterStoring) }
  }
  /// Reads from the wrapped sink, unless the fault is `.away`.
  public func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    _ = try await begin(name)
    return try await base.read(name, range)
  }
  /// Lists the wrapped sink, unless the fault is `.away`.
  public func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    _ = try await begin(prefix)
    return try await base.list(prefix, after: after, limit: limit)
  }
  /// Deletes, as far as the fault allows.
  public func delete(_ name: String) async throws(BackupSinkError) {
    let fault = try await begin(name)
    if fault == .failsBeforeStoring { throw failure(.unavailable, name, .failsBeforeStoring) }
    try await base.delete(name)
    if fault == .failsAfterStoring { throw failure(.unavailable, name, .failsAfterStoring) }
  }

  /// Waits during `.slow`, throws for `.away`, and returns the fault that applies to this call.
  private func begin(_ name: String) async throws(BackupSinkError) -> Fault? {
    let start = ContinuousClock.now
    while case .slow(let delay) = fault, start.duration(to: .now) < delay {
      let step = min(delay - start.duration(to: .now), .milliseconds(10))
      do { try await Task.sleep(for: step) } catch { throw .cancelled(name) }
    }
    let fault = fault
    if fault == .away { throw failure(.unavailable, name, .away) }
    return fault
  }

  private func failure(_ code: BackupSinkError.Code, _ name: String, _ fault: Fault) -> BackupSinkError {
    failed.add(1, ordering: .relaxed)
    return BackupSinkError(code, name, "a test injected the fault '\(fault)'")
  }
}
