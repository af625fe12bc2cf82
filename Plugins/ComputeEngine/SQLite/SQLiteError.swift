import BorealisComputeEngine
import BorealisFileSystem
public import BorealisVolume
import CBorealisSQLite

/// An error from SQLite.
public struct SQLiteError: Error, Sendable, CustomStringConvertible {
  /// SQLite's primary result code: `SQLITE_BUSY` is 5.
  public let code: Int32
  /// SQLite's extended result code: `SQLITE_BUSY_SNAPSHOT` is 517.
  public let extendedCode: Int32
  /// The error message.
  public let message: String
  /// The statement that failed, if any.
  public let sql: String?
  /// Whether the transaction may have been committed despite the error, because it was submitted but not confirmed.
  ///
  /// It is also true if a part of the call was committed before the error.
  public let isOutcomeUnknown: Bool
  /// The volume's error, if that was the cause.
  public let volumeError: VolumeError?

  /// Creates an error from a primary or extended result code.
  public init(
    code: Int32, message: String, sql: String? = nil, isOutcomeUnknown: Bool = false, volumeError: VolumeError? = nil
  ) {
    self.code = code & 0xFF
    extendedCode = code
    self.message = message
    self.sql = sql
    self.isOutcomeUnknown = isOutcomeUnknown
    self.volumeError = volumeError
  }
  /// Whether the transaction may succeed if it is retried from the beginning.
  ///
  /// This is true for `SQLITE_BUSY` and `SQLITE_LOCKED`, unless the outcome is unknown.
  public var isRetryable: Bool { !isOutcomeUnknown && (code == SQLITE_BUSY || code == SQLITE_LOCKED) }
  /// Whether another writer has taken over the volume, so that this instance can no longer write.
  public var isFenced: Bool { volumeError?.code == .fenced }
  /// A one-line message with the result code, the cause and the start of the statement.
  public var description: String {
    var text = "SQLite error \(extendedCode): \(message)"
    if let cause { text += " (\(cause))" }
    if let sql { text += ", in: \(SQLError.beginning(of: sql))" }
    if isOutcomeUnknown { text += "; whether it was committed is unknown" }
    return text
  }

  /// The volume's error as a message.
  ///
  /// For an oversized transaction it is only the error's `detail`, which already tells the user what to do.
  package var cause: String? {
    volumeError.map { $0.code == .tooLarge && !$0.detail.isEmpty ? $0.detail : "\($0)" }
  }

  /// Returns this error with its outcome marked as unknown if earlier statements of the same SQL text were committed.
  ///
  /// That makes `isRetryable` false, which is necessary because a retry would repeat those statements.
  func after(_ hasCommitted: Bool, _ what: String = "the preceding statements") -> SQLiteError {
    guard hasCommitted, !isOutcomeUnknown else { return self }
    return SQLiteError(
      code: extendedCode, message: message + "; \(what) were committed", sql: sql,
      isOutcomeUnknown: true, volumeError: volumeError)
  }
  /// Extracts the volume's error from an error of the VFS.
  static func volumeError(in error: (any Error)?) -> VolumeError? {
    (error as? VolumeError) ?? (error as? FileSystemError)?.volumeError
  }
}
