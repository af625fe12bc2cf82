/// A store of named, immutable objects that holds the backup of a cluster.
///
/// Install one with `Backup(to: BackupDestination("name", sink: MySink()))`, and test it with `BackupSinkConformance`.
///
/// ## Contract
///
/// The conformance suite cites these numbers.
///
/// 1. An object is either complete or absent. When `write` returns, the object survives `kill -9` and a power loss, and
///    `read` and `list` show it.
/// 2. Writing the same bytes under the same name again succeeds. Callers never write different bytes under an existing
///    name; a store that can detect this throws `.exists`.
/// 3. `read` returns exactly the requested range. A range that is not within the object causes `.invalid`.
/// 4. `list` returns names in ascending byte order. It omits and repeats no name, even across pages and during
///    concurrent writes. Fewer than `limit` names means that there are no more.
/// 5. When `delete` returns, `read` and `list` no longer show the object. Deleting an absent object succeeds.
/// 6. A `write` that threw may have taken effect. Callers retry it.
/// 7. A name has at most 200 bytes from `a-z`, `0-9`, `.`, `-` and `/`. No component between slashes is empty or starts
///    with a dot, and no name is a folder of another name. An object has at most 64 MiB. Anything else causes
///    `.invalid`.
/// 8. Any number of calls may be in progress, from any task. No call blocks its thread, and a cancelled call ends
///    promptly.
/// 9. Several sinks may use the same store at the same time, because commands, clones and other hosts open the backup
///    of a running cluster. Each sink shows the writes and deletes of the others as soon as those calls have returned,
///    so it must not rely on a cached listing, or remember that an object is present or absent.
/// 10. `freeBytes` is positive while the sink has space for more objects, and nil if the space is unknown.
public protocol BackupSink: Sendable {
  /// Stores an object of at most 64 MiB, which is durable when the call returns.
  func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError)
  /// Returns the bytes of an object in `range`, or all of them if it is nil; an absent object causes `.notFound`.
  func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8]
  /// Returns up to `limit` objects (1 to 1,000) whose names start with `prefix` and sort after `after`.
  func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject]
  /// Removes an object if it exists.
  func delete(_ name: String) async throws(BackupSinkError)
  /// The maximum number of bytes that the sink can hold, or nil (the default) if no limit is known.
  var capacity: UInt64? { get }
  /// Conditions that earlier calls have noticed and that an operator should know of, such as a versioned bucket.
  ///
  /// The text of a condition must not change, because each text is reported once. The default is an empty array.
  var warnings: [String] { get }
  /// Returns the number of bytes that can still be written, or nil (the default) if it is unknown.
  ///
  /// Implement it for a store that shares its space with other data, such as a disk. It is consulted only if
  /// `capacity` is nil. The result can be negative if the sink must leave some space free.
  func freeBytes() async -> Int64?
}

extension BackupSink {
  /// No limit is known.
  public var capacity: UInt64? { nil }
  /// The sink has no warnings.
  public var warnings: [String] { [] }
  /// The free space is unknown.
  public func freeBytes() async -> Int64? { nil }
}

/// The name and size of an object, as returned by `BackupSink.list`.
public struct BackupObject: Hashable, Sendable {
  /// The maximum size of an object in bytes.
  public static let sizeMax = 64 << 20
  /// The name of the object.
  public let name: String
  /// The size of the object in bytes.
  public let size: Int
  /// Whether the object is in an archive storage class, from which it cannot be read until it is restored.
  ///
  /// Such an object counts as missing from the backup, but it is still deleted when it becomes obsolete.
  public var isArchived = false
  /// Creates a list entry.
  public init(name: String, size: Int) { (self.name, self.size) = (name, size) }

  /// Throws `.invalid` for a name or size that item 7 of the `BackupSink` contract forbids; call it in your own sink.
  ///
  /// It does not check whether the name is a folder of another name.
  public static func check(_ name: String, size: Int = 0) throws(BackupSinkError) {
    let parts = name.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
    let isPlain = name.utf8.allSatisfy { (97...122).contains($0) || (45...57).contains($0) }
    guard isPlain, name.utf8.count <= 200, parts.allSatisfy({ !$0.isEmpty && $0.first != UInt8(ascii: ".") }) else {
      throw BackupSinkError(
        .invalid, name,
        "a name must have 1 to 200 characters from a-z, 0-9, '.', '-' and '/', and no component may be empty or start with '.'"
      )
    }
    guard size <= sizeMax else {
      throw BackupSinkError(.invalid, name, "the object has \(size) bytes, but the limit is \(sizeMax)")
    }
  }
}

/// A failure of a backup sink, with the affected object.
public struct BackupSinkError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Hashable, Sendable {
    /// There is no such object.
    case notFound
    /// A different object with that name exists.
    case exists
    /// The store denies access, or the bucket or directory does not exist.
    case denied
    /// The store is full; the same call succeeds once there is free space.
    case full
    /// The store cannot be reached, is overloaded, or the call was cancelled; the same call may succeed later.
    case unavailable
    /// The bytes are not those that were written.
    case damaged
    /// The contract does not allow the name, size or range.
    case invalid
  }
  /// The kind of failure.
  public let code: Code
  /// The object or the prefix, or an empty string if the failure concerns the whole destination.
  public let name: String
  /// A human-readable description of the cause and the remedy.
  public let detail: String

  /// Creates an error for the object or prefix `name`.
  public init(_ code: Code, _ name: String, _ detail: String = "") {
    (self.code, self.name, self.detail) = (code, name, detail)
  }
  /// Whether the same call may succeed later.
  public var isRetryable: Bool { code == .full || code == .unavailable }
  /// A one-line message with the object and the cause.
  public var description: String {
    if name.isEmpty, !detail.isEmpty { return detail }
    return "backup object '\(name)': \(code.rawValue)\(detail.isEmpty ? "" : ": \(detail)")"
  }
}
