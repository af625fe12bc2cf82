import BorealisComputeEngine
import CBorealisPQ

/// Maps SQLSTATE codes to the engine-independent `SQLError.Code`.
enum SQLState {
  /// The kind of a failure.
  ///
  /// Source: PostgreSQL's manual, appendix A; the first two characters are the class.
  static func code(_ state: String) -> SQLError.Code {
    switch state {
    case "25006": return .readOnly
    case "40001", "40P01", "55P03", "55006": return .busy
    // Unlike the rest of class 08, `protocol_violation` does not count as a lost connection, because the server also
    // reports it for a statement with the wrong number of parameters.
    case "08P01": return .statement
    case "53300": return .tooManyConnections
    case "57P03": return .unavailable
    case "57P01", "57P02", "57P05": return .connectionLost
    default: break
    }
    switch state.prefix(2) {
    case "08": return .connectionLost
    case "22", "25", "26", "34", "42": return .statement
    case "23": return .constraint
    case "53", "54": return .full
    default: return .engine
    }
  }
  /// The code `admin_shutdown`, with which the server rolls back the transaction and closes the connection.
  static let shutdown = "57P01"
  /// The code `cannot_connect_now`, which means that the server is starting or shutting down.
  static let cannotConnectNow = "57P03"
  /// There is no database of that name.
  static let noDatabase = "3D000"
  /// The code `lock_not_available`, which reports a lock timeout.
  static let lockNotAvailable = "55P03"
  /// Formats an SQLSTATE as an `SQLError.engineCode`.
  static func engineCode(_ state: String) -> String { "SQLSTATE \(state)" }
}

extension SQLError {
  /// The SQLSTATE, or nil if the server sent none.
  var state: String? { engineCode.hasPrefix("SQLSTATE ") ? String(engineCode.dropFirst(9)) : nil }
  /// Whether the error proves that the server is up, because it has an SQLSTATE other than `cannot_connect_now`.
  var isAnswer: Bool { state.map { $0 != SQLState.cannotConnectNow } ?? false }
}

extension PQSession {
  /// The error of a result.
  static func error(_ result: OpaquePointer, _ sql: String?, _ instance: String?) -> SQLError {
    let state = PQresultErrorField(result, Int32(UInt8(ascii: "C"))).map { String(cString: $0) } ?? ""
    var message =
      PQresultErrorField(result, Int32(UInt8(ascii: "M"))).map { String(cString: $0) }
      ?? trimmed(PQresultErrorMessage(result))
    for (field, title) in [("D", ""), ("H", "hint: ")] {
      guard let byte = field.utf8.first, let text = PQresultErrorField(result, Int32(byte)) else { continue }
      message += "; \(title)\(String(cString: text))"
    }
    return SQLError(
      SQLState.code(state), message, engineCode: state.isEmpty ? "" : SQLState.engineCode(state), sql: sql,
      instance: instance)
  }
  static func trimmed(_ text: UnsafePointer<CChar>?) -> String {
    guard let text else { return "" }
    var lines = String(cString: text)
    while let last = lines.last, last.isWhitespace { lines.removeLast() }
    return lines
  }
}
