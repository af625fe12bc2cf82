import Borealis
import Foundation

/// A request to a running cluster: one line of JSON on its socket.
package struct ControlRequest: Codable, Sendable, Hashable {
  /// What to do: `status`, `events`, `add-reader`, `remove`, `modify`, `failover`, `chaos`, `endpoint` (with the action
  /// `add`, `modify` or `remove`), `connect`, `sql`, `batch` (see `ControlBatch`), `import`, `stop`,
  /// `operation` (a `ManagementOperation` in the argument `json`).
  package var command: String
  /// Arguments by name.
  package var arguments: [String: String]
  /// Parameters of a SQL statement.
  package var parameters: [ControlValue]?

  /// Makes a request.
  package init(_ command: String, _ arguments: [String: String] = [:], parameters: [ControlValue]? = nil) {
    self.command = command
    self.arguments = arguments
    self.parameters = parameters
  }
}

/// A line of an answer; `done` or `error` is the last one of a request.
package enum ControlReply: Codable, Sendable, Hashable {
  /// The cluster's status.
  case status(ClusterStatus)
  /// An event: its time in nanoseconds since 1970, its level (`info`, `warning` or `error`), and its text.
  case event(time: UInt64, level: String, text: String)
  /// A completed failover.
  case failover(FailoverReport)
  /// A reply of the management service that has no case of its own.
  case reply(ManagementReply)
  /// The columns of the rows that follow.
  case columns([String])
  /// Some rows.
  case rows([[ControlValue]])
  /// A statement has ended: the number of changed rows (nil for a read), and whether a transaction is open.
  case statement(changes: Int?, isInTransaction: Bool)
  /// What an import has copied.
  case imported(tables: Int, rows: Int, bytes: Int)
  /// The request has succeeded; the text is its result, such as the name of a new reader, or is empty.
  case done(String)
  /// The request has failed.
  ///
  /// `code` is the error code of a statement, or `changing` if the cluster is starting or stopping. `isInTransaction`
  /// says whether the client has a transaction that it must still end, even one that was already rolled back because
  /// the connection to the instance was lost.
  case error(text: String, code: String, isOutcomeUnknown: Bool, isInTransaction: Bool)
}

/// A SQL value in JSON: null, an integer, a string, `{"real": BITS}` or `{"blob": "00ff"}`.
package enum ControlValue: Codable, Sendable, Hashable {
  case null
  case integer(Int64)
  case real(Double)
  case text(String)
  case blob([UInt8])

  private enum Key: String, CodingKey { case real, blob }

  /// Converts from a `SQLValue`.
  package init(_ value: SQLValue) {
    switch value {
    case .null: self = .null
    case .integer(let value): self = .integer(value)
    case .real(let value): self = .real(value)
    case .text(let value), .decimal(let value): self = .text(value)
    case .blob(let value): self = .blob(value)
    }
  }
  /// The value as a `SQLValue`.
  package var sqlValue: SQLValue {
    switch self {
    case .null: .null
    case .integer(let value): .integer(value)
    case .real(let value): .real(value)
    case .text(let value): .text(value)
    case .blob(let value): .blob(value)
    }
  }
  /// Reads a value.
  package init(from decoder: any Decoder) throws {
    if let object = try? decoder.container(keyedBy: Key.self) {
      if let bits = try object.decodeIfPresent(UInt64.self, forKey: .real) {
        self = .real(Double(bitPattern: bits))
        return
      }
      let digits = Array(try object.decode(String.self, forKey: .blob).utf8)
      // The low four bits of an ASCII digit are its value. For the letters a to f in either case, nine must be added.
      func value(_ digit: UInt8) -> UInt8 { (digit & 15 + (digit > 57 ? 9 : 0)) & 15 }
      self = .blob((0..<digits.count / 2).map { value(digits[2 * $0]) << 4 | value(digits[2 * $0 + 1]) })
      return
    }
    let single = try decoder.singleValueContainer()
    if single.decodeNil() {
      self = .null
    } else if let value = try? single.decode(Int64.self) {
      self = .integer(value)
    } else {
      self = .text(try single.decode(String.self))
    }
  }
  /// Writes a value; a floating-point number is written as its bit pattern, so that it is not rounded.
  package func encode(to encoder: any Encoder) throws {
    switch self {
    case .null:
      var single = encoder.singleValueContainer()
      try single.encodeNil()
    case .integer(let value):
      var single = encoder.singleValueContainer()
      try single.encode(value)
    case .text(let value):
      var single = encoder.singleValueContainer()
      try single.encode(value)
    case .real(let value):
      var object = encoder.container(keyedBy: Key.self)
      try object.encode(value.bitPattern, forKey: .real)
    case .blob(let bytes):
      var object = encoder.container(keyedBy: Key.self)
      let digits = String(unsafeUninitializedCapacity: 2 * bytes.count) { text in
        func digit(_ value: UInt8) -> UInt8 { value + (value < 10 ? 48 : 87) }
        for (i, byte) in bytes.enumerated() { (text[2 * i], text[2 * i + 1]) = (digit(byte >> 4), digit(byte & 15)) }
        return 2 * bytes.count
      }
      try object.encode(digits, forKey: .blob)
    }
  }
}
