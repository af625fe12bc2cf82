#if MySQL
  import BorealisComputeEngine
  import CBorealisMariaDB

  /// An error of the server or of the client library.
  ///
  /// The numbers are those of the error message references of MySQL and MariaDB.
  struct ServerFailure {
    static let (accessDenied, unknownDatabase, unknownTable) = (1045, 1049, 1146)
    static let (syntax, wrongValue) = (1064, 1292)

    private let number: UInt32
    private let state: String
    private let message: String

    init(of connection: UnsafeMutablePointer<MYSQL>) {
      number = mysql_errno(connection)
      (state, message) = (String(cString: mysql_sqlstate(connection)), String(cString: mysql_error(connection)))
    }
    init(of statement: UnsafeMutablePointer<MYSQL_STMT>) {
      (number, state) = (mysql_stmt_errno(statement), String(cString: mysql_stmt_sqlstate(statement)))
      message = String(cString: mysql_stmt_error(statement))
    }
    /// The `SQLError.engineCode` of a statement that was cancelled.
    static let cancellation = "SQLSTATE 70100, error 1317"

    /// Whether the error means that the client library has failed, that the server is shutting down, or that the server
    /// has closed the connection.
    var endsConnection: Bool { (2000..<3000).contains(number) || [1053, 1152, 1927, 3169].contains(number) }
    /// Whether a commit may have taken effect despite the error.
    var leavesOutcomeUnknown: Bool { endsConnection || [1026, 1180, 1598].contains(number) }
    var code: SQLError.Code {
      if endsConnection { return .connectionLost }
      switch number {
      case 1290 where message.contains("read-only"), 1792, 1836: return .readOnly
      case 1020, 1205, 1213, 3572: return .busy
      case 1040, 1203, 1226: return .tooManyConnections
      case 1021, 1114, 1153, 1197: return .full
      case 1364, 3819: return .constraint
      case 1052, 1366: return .statement
      default: break
      }
      switch state.prefix(2) {
      case "23": return .constraint
      case "21", "22", "3D", "42": return .statement
      default: return .engine
      }
    }
    func error(_ code: SQLError.Code, sql: String?, instance: String?, isOutcomeUnknown: Bool = false) -> SQLError {
      SQLError(
        code, message, engineCode: "SQLSTATE \(state), error \(number)", sql: sql, instance: instance,
        isOutcomeUnknown: isOutcomeUnknown)
    }
  }

  extension SQLError {
    /// Returns whether the server has answered with this error number.
    func has(_ number: Int) -> Bool { engineCode.hasSuffix(", error \(number)") }
    /// Whether this is an error response from a working server.
    var isAnswer: Bool { code != .connectionLost && code != .unavailable && !engineCode.isEmpty }
  }
#endif
