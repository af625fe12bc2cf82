/// The failure of a statement, with a code that all engines share and the engine's own code.
public struct SQLError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The category of an error, which `engineCode` refines.
  ///
  /// Future releases will add no cases.
  public enum Code: String, Hashable, Sendable {
    /// The transaction conflicts with another one, and may succeed if it is retried.
    case busy
    /// A write was attempted on a reader.
    case readOnly
    /// A constraint was violated.
    case constraint
    /// The statement has a syntax error, an unknown name or a wrong type.
    case statement
    /// The transaction is too large, or there is no free space.
    case full
    /// The instance has stopped, changed its role or been fenced; open a new connection.
    case connectionLost
    /// No instance is currently available.
    case unavailable
    /// The instance has reached the connection limit of its class.
    case tooManyConnections
    /// A column cannot be read as the requested type.
    case mismatch
    /// An argument is outside its range.
    case invalidArgument
    /// Any other error of the engine (see `engineCode`), a cancellation or a statement timeout.
    case engine
  }
  /// The kind of failure.
  public let code: Code
  /// What happened, in the engine's words.
  public let message: String
  /// The engine's own code, such as `SQLITE_BUSY (5)`, or an empty string if the error did not come from the engine.
  public let engineCode: String
  /// The statement, or nil if none was run.
  public let sql: String?
  /// The instance it was run on, or nil if none was found.
  public var instance: String?
  /// Whether the transaction may have been committed despite the error.
  ///
  /// If this is true, the commit was pending when the connection was lost, the task was cancelled or a timeout expired,
  /// or a part of a script, a procedure or a transaction's closure may have committed before the error. Check on a new
  /// connection to the writer which changes exist before you repeat the call.
  public let isOutcomeUnknown: Bool
  /// Whether a retry cannot succeed, because the cluster was stopped or the calling task was cancelled.
  public let isFinal: Bool
  /// Whether the call ended because its task was cancelled.
  public var isCancelled: Bool { stop == .cancellation }
  /// Whether the call exceeded the statement timeout or the connect timeout of its endpoint.
  ///
  /// A timeout that is set in the database server is reported only by `engineCode`.
  public var isTimeout: Bool { stop == .timeout }

  /// Why a call was ended early.
  package enum Stop: Sendable { case cancellation, timeout }
  private var stop: Stop?
  package func stopped(by stop: Stop) -> SQLError {
    var error = self
    error.stop = stop
    return error
  }
  /// The error, marked as a cancellation if the current task is cancelled and the code is that of an interruption.
  package var notingCancellation: SQLError {
    code == .engine && stop == nil && Task.isCancelled ? stopped(by: .cancellation) : self
  }
  package static let zeroByte = "a statement cannot contain a zero byte; pass the value as a parameter"
  /// The error of a statement that is not started, because its call has been cancelled.
  package static func cancelled(_ sql: String?, on instance: String?) -> SQLError {
    SQLError(.engine, "the task was cancelled", sql: sql, instance: instance).stopped(by: .cancellation)
  }
  /// Returns the error with an unknown outcome if a part of its call may have committed, which a retry would repeat.
  package func after(partialCommit: Bool) -> SQLError {
    guard partialCommit, !isOutcomeUnknown else { return self }
    var error = SQLError(
      code, message + "; a part of the call may have been committed before this error", engineCode: engineCode,
      sql: sql, instance: instance, isOutcomeUnknown: true, isFinal: isFinal)
    error.stop = stop
    return error
  }

  /// Creates an error.
  public init(
    _ code: Code, _ message: String, engineCode: String = "", sql: String? = nil, instance: String? = nil,
    isOutcomeUnknown: Bool = false, isFinal: Bool = false
  ) {
    self.isFinal = isFinal
    self.code = code
    self.message = message
    self.engineCode = engineCode
    self.sql = sql
    self.instance = instance
    self.isOutcomeUnknown = isOutcomeUnknown
  }
  /// Whether the error is transient and the whole transaction can be repeated without the risk of committing it twice.
  public var isRetryable: Bool {
    guard !isOutcomeUnknown, !isFinal else { return false }
    switch code {
    case .busy, .connectionLost, .unavailable, .tooManyConnections: return true
    case .readOnly, .constraint, .statement, .full, .mismatch, .invalidArgument, .engine: return false
    }
  }
  /// Truncates a statement for a message, because statements can be megabytes long.
  package static func beginning(of sql: String) -> String {
    let part = sql.prefix(200)
    return part.endIndex == sql.endIndex ? sql : part + " ..."
  }
  /// The message with the engine's code, the instance and the first 200 characters of the statement.
  public var description: String {
    var text = "\(message)"
    if !engineCode.isEmpty { text += " [\(engineCode)]" }
    if let instance { text += " on \(instance)" }
    if let sql { text += ", in: \(SQLError.beginning(of: sql))" }
    if isOutcomeUnknown { text += "; whether it was committed is unknown" }
    return text
  }
}
