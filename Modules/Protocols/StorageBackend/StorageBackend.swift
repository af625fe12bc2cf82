public import BorealisCore

/// The four files of a storage node.
public enum StorageFile: UInt8, CaseIterable, Hashable, Sendable, CustomStringConvertible {
  /// The append-only log that all segments of the node share.
  case log = 0
  /// The materialized pages, each in a fixed-size slot.
  case pages = 1
  /// The first of two journals for epochs, membership and the page index; compaction rewrites one into the other.
  case journalA = 2
  /// The second journal.
  case journalB = 3
  /// The file's name.
  public var description: String {
    switch self {
    case .log: "log"
    case .pages: "pages"
    case .journalA: "journal-a"
    case .journalB: "journal-b"
    }
  }
}

/// The storage of one storage node: four growing files with an explicit sync.
///
/// The storage node defines the formats of these files, so a backend only stores bytes. Install one with
/// `Storage(.custom(metadataIn: directory) { node in try MyBackend(node) })`, and test it with
/// `StorageBackendConformance`.
///
/// A backend must implement eight calls: `size`, `read`, `write`, `sync`, `reserve`, `release`, `truncate` and `close`.
/// All other requirements have defaults. Offsets and sizes are in bytes and need not be aligned. A backend may round
/// the size of a file up to a multiple of 16 bytes, because a storage node only writes such multiples.
///
/// The mandatory calls may block: they run on the node's own threads, never on Swift's cooperative pool. A node reads
/// each record of a page separately, so reading recently used data again should take microseconds, as it does with the
/// operating system's page cache.
///
/// ## Contract
///
/// The conformance suite cites these numbers.
///
/// 1. A read returns the bytes that were last written, whether or not they were synced. Bytes that were never written,
///    were released or truncated, or lie beyond the end read as zero. An empty read or write succeeds and changes
///    nothing.
/// 2. When `sync(file)` returns, every write, reservation, truncation and release of that file that returned before the
///    call is durable, and so is the file's size. Durable data survives `kill -9` and a power loss.
/// 3. After a crash, each change that was not synced may be present completely, in part (any of a write's 512-byte
///    sectors) or not at all, independently of the others. The size is then between the synced size and the latest one.
///    An unsynced write never damages a synced sector elsewhere.
/// 4. A failed write or sync throws, and nothing is dropped silently. A write that threw may be present in part, like
///    an unsynced one. After a failed `sync`, the file's unsynced writes count as lost until they are written and
///    synced again. A backend that cannot guarantee this (Linux drops dirty pages when a flush fails) rejects further
///    changes to the file with `.inputOutput` until it is reopened.
/// 5. `reserve` extends the file without changing its contents, and later writes between the old and the new end do not
///    fail for lack of space. A range that is released afterwards is no longer reserved.
/// 6. A full disk causes `.noSpace`. Reads continue to work, and the same call succeeds once there is free space.
/// 7. Calls may come from several threads at once, for the same file or for different files. Writes to overlapping
///    ranges are never concurrent. A write can arrive during a sync of its file, and the next sync must cover it.
/// 8. After `close`, every throwing call throws `.closed`. Reopening the same storage shows all durable data and,
///    unless there was a crash in between, everything that was written.
/// 9. The same storage is open at most once. A second open throws `.locked` until the first backend is closed, or until
///    shortly after its process has ended. If an unresponsive process cannot be distinguished from one that has ended,
///    it is fenced first: none of its changes succeeds after the second open.
///
/// ## Optional calls
///
/// `findLoss` and `freeBytes` report the health of the storage, and `readFromDevice` and `repairOwnData` let a scrub
/// verify it. `readIfReady`, `queuesLogJobs`, `begin` and `leadership` form the fast path, which only reduces latency.
/// The remaining rules apply to backends that implement these calls.
///
/// 10. A job that `begin` accepts has the same outcome as with `perform`, which runs the job with the mandatory calls.
///     The outcome is reported exactly once, to the `LogLane` object that was passed to `begin`. `close` waits for
///     accepted jobs. Accepted jobs do not wait for one another.
/// 11. `findLoss` returns nil as long as reopening the storage would show what was written. It may be called
///     concurrently with every other call.
/// 12. If `readIfReady` returns true, the buffer holds what `read` would have returned. The call never waits for a
///     device, and returns false after `close`.
/// 13. On an intact device, `readFromDevice` returns what `read` returns for every range without unsynced changes.
/// 14. `repairOwnData` never changes what `read` returns, and returns 0 on intact storage. Unlike the other throwing
///     calls, it may return 0 after `close`.
public protocol StorageBackend: Sendable {
  // MARK: Mandatory calls

  /// Returns the size of the file: one past the last byte that was written or reserved, unless it was truncated.
  func size(of file: StorageFile) throws(StorageBackendError) -> ByteCount
  /// Fills `buffer` with the bytes at `offset`, and with zeros beyond the end of the file.
  func read(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(StorageBackendError)
  /// Writes `bytes` at `offset`, which extends the file if necessary; the bytes are not durable until `sync`.
  func write(_ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(StorageBackendError)
  /// Makes all earlier changes to the file durable.
  func sync(_ file: StorageFile) throws(StorageBackendError)
  /// Allocates space from the current end of the file up to `size`, and does nothing if the file is already at least
  /// that long.
  func reserve(_ file: StorageFile, upTo size: ByteCount) throws(StorageBackendError)
  /// Frees the space of a range, which then reads as zeros, without changing the size of the file.
  func release(_ file: StorageFile, from offset: UInt64, length: ByteCount) throws(StorageBackendError)
  /// Shortens the file to `size`, or extends it with zeros.
  func truncate(_ file: StorageFile, to size: ByteCount) throws(StorageBackendError)
  /// Releases the storage without syncing it; a second call has no effect.
  func close()

  // MARK: Optional health checks

  /// Returns the reason why reopening the storage would not find the data, or nil if it would.
  ///
  /// A deleted file remains usable while it is open. Without this check, a node whose files were deleted would keep
  /// acknowledging records that disappear when its process ends. The node calls this about once a second, on a thread
  /// that may block. The default returns nil.
  func findLoss() -> StorageBackendError?
  /// The number of bytes that can still be written, or nil if it is unknown.
  ///
  /// The node reads it about once a second. The default is nil, with which `borealis check` does not check the space.
  var freeBytes: ByteCount? { get }
  /// Reads like `read`, but bypasses all caches; a change that has not been synced may be missing.
  ///
  /// A scrub uses it to verify what a restart would find. The default calls `read`, so a cache can hide damage.
  func readFromDevice(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(StorageBackendError)
  /// Verifies what the backend stores beside the node's data, and returns the number of blocks that it has rewritten.
  ///
  /// Each scrub calls it, so that damage to a header, for example, is repaired before a restart needs the header. The
  /// default returns 0.
  func repairOwnData() throws(StorageBackendError) -> Int

  // MARK: Optional fast path (see StorageBackend+FastPath.swift)

  /// Reads like `read` if that is possible without waiting, and returns whether it did.
  ///
  /// It may be called on any thread. After false, the contents of `buffer` are undefined and the node calls `read` on
  /// one of its own threads. The default returns false.
  func readIfReady(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) -> Bool
  /// Whether `begin` may accept jobs; the default is false.
  var queuesLogJobs: Bool { get }
  /// Starts, without blocking, a `StorageJob` that appends to the log, and returns whether it was accepted.
  ///
  /// It may be called on any thread. After false, the node performs the job with the mandatory calls. The default
  /// returns false.
  func begin(_ job: StorageJob, for lane: any LogLane) -> Bool
  /// The object through which a thread that waits for a commit can itself perform the jobs that `begin` has queued.
  ///
  /// Backends that share a queue return the same object. The default is nil.
  var leadership: (any FlushLeadership)? { get }
}

extension StorageBackend {
  /// Reports no loss.
  public func findLoss() -> StorageBackendError? { nil }
  /// Reports that the free space is unknown.
  public var freeBytes: ByteCount? { nil }
  /// Calls `read`.
  public func readFromDevice(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) { try read(file, at: offset, into: buffer) }
  /// Repairs nothing.
  public func repairOwnData() throws(StorageBackendError) -> Int { 0 }
}

/// A failure of a storage backend, with the affected file and advice on what to do.
public struct StorageBackendError: Error, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Sendable, Hashable {
    /// The device or quota is full; the same call succeeds once there is free space.
    case noSpace
    /// The device reported an error.
    case inputOutput
    /// The backend was closed.
    case closed
    /// Another process or object has this storage open.
    case locked
    /// The storage cannot be opened, for example because a directory is missing or permission is denied.
    case cannotOpen
    /// The files of the open backend were deleted, moved, replaced or truncated, and cannot be opened again.
    case lost
    /// A test injected the failure.
    case injected
  }
  /// The kind of failure.
  public let code: Code
  /// The name of the operation that failed, such as `write` or `sync`.
  public let operation: String
  /// The affected file, if there is one.
  public let file: StorageFile?
  /// A human-readable description of the cause.
  public let detail: String
  /// Advice for this particular failure, or nil to use the general advice for its code.
  public let advice: String?
  /// Whether the data is intact but its encryption key is wrong or unavailable, so that the node must not count as
  /// lost.
  package var isKeyProblem = false

  /// Creates an error for a failed operation.
  public init(_ code: Code, operation: String, file: StorageFile?, detail: String = "", advice: String? = nil) {
    self.advice = advice
    self.code = code
    self.operation = operation
    self.file = file
    self.detail = detail
  }
  /// Whether the same call may succeed later.
  public var isRetryable: Bool { code == .noSpace || code == .injected }
  /// The advice for this failure, or the general advice for its code.
  public var hint: String {
    if let advice { return advice }
    return switch code {
    case .noSpace: "free up space on the device; the node then recovers automatically"
    case .inputOutput: "check the device; replace the node if the error persists"
    case .closed: "the backend was closed before this call"
    case .locked: "stop the other process that uses this directory"
    case .cannotOpen: "check that the directory exists and is writable"
    case .lost: "replace the node with a spare"
    case .injected: "a test injected this fault"
    }
  }
  /// A one-line message with the operation, the cause and the advice.
  public var description: String {
    "storage \(operation)\(file.map { " of \($0)" } ?? "") failed: \(code.rawValue)\(detail.isEmpty ? "" : " (\(detail))"); \(hint)"
  }
}
