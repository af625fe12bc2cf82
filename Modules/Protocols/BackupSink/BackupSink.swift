/// Where backups go: a store of objects that are written once, by name.
///
/// Contract (the conformance suite cites these numbers):
/// 1. An object is there whole or not at all. When `write` has returned, it survives kill -9 and loss of power, and
///    `read` and `list` show it.
/// 2. Writing the same name with the same bytes again succeeds. Callers never write other bytes under a name that is
///    there; a store that can tell says `.exists`.
/// 3. `read` gives exactly the range that was asked for. A range that does not lie within the object is `.invalid`.
/// 4. `list` is ascending by bytes. It leaves no name out and gives none twice, also over the end of a page and while
///    others write. Fewer names than `limit` means that there are no more.
/// 5. After `delete` has returned, `read` and `list` do not show the object. Deleting what is not there succeeds.
/// 6. A `write` that threw may have taken effect. Callers repeat it.
/// 7. A name has up to 200 bytes of `a-z`, `0-9`, `.`, `-` and `/`. No part between slashes is empty or begins with a
///    dot, and no name is a folder of another one. An object has up to 64 MiB. Anything else is `.invalid`.
/// 8. Any number of calls may be under way, from any task. None blocks its thread, and a cancelled one ends soon.
public protocol BackupSink: Sendable {
  /// Stores an object; durable on return.
  func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError)
  /// The bytes of an object in `range`, or all of them where that is nil.
  func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8]
  /// Up to `limit` objects (1 to 1,000) whose names begin with `prefix` and come after `after`.
  func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject]
  /// Removes an object.
  func delete(_ name: String) async throws(BackupSinkError)
  /// Bytes that the sink holds at most; nil, the default, where it has no limit that it knows of.
  var capacity: UInt64? { get }
}

extension BackupSink {
  /// No limit is known.
  public var capacity: UInt64? { nil }
}

/// An object of a sink, as `list` shows it.
public struct BackupObject: Hashable, Sendable {
  /// Bytes of an object, at most.
  public static let sizeMax = 64 << 20
  /// Its name.
  public let name: String
  /// Its bytes.
  public let size: Int
  /// Makes an entry of a list.
  public init(name: String, size: Int) { (self.name, self.size) = (name, size) }

  /// Refuses a name or a size that contract 7 does not allow; for those who write a sink.
  public static func check(_ name: String, size: Int = 0) throws(BackupSinkError) {
    let parts = name.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
    let isPlain = name.utf8.allSatisfy { (97...122).contains($0) || (45...57).contains($0) }
    guard isPlain, name.utf8.count <= 200, parts.allSatisfy({ !$0.isEmpty && $0.first != UInt8(ascii: ".") }) else {
      throw BackupSinkError(.invalid, name, "a name has up to 200 of a-z, 0-9, '.', '-' and '/'")
    }
    guard size <= sizeMax else { throw BackupSinkError(.invalid, name, "\(size) bytes, at most \(sizeMax)") }
  }
}

/// What went wrong in a sink, and with which object.
public struct BackupSinkError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Hashable, Sendable {
    /// There is no such object.
    case notFound
    /// There is another object of that name.
    case exists
    /// The store refuses this user, or there is no such bucket or directory.
    case denied
    /// There is no room; the same call succeeds once there is.
    case full
    /// The store cannot be reached, is overloaded, or the call was cancelled; the same call may succeed later.
    case unavailable
    /// The bytes are not those that were written.
    case damaged
    /// The name, size or range is none that the contract allows.
    case invalid
  }
  /// The kind of failure.
  public let code: Code
  /// The object or the prefix.
  public let name: String
  /// What happened and what to do, for people.
  public let detail: String

  /// Makes an error.
  public init(_ code: Code, _ name: String, _ detail: String = "") {
    (self.code, self.name, self.detail) = (code, name, detail)
  }
  /// Whether the same call may succeed later.
  public var isRetryable: Bool { code == .full || code == .unavailable }
  /// One line for people.
  public var description: String { "backup object '\(name)': \(code.rawValue)\(detail.isEmpty ? "" : ": \(detail)")" }
}
