import Borealis
import Foundation

/// A request to a running cluster: one line of JSON on its socket.
public struct ControlRequest: Codable, Sendable, Hashable {
  /// What to do: `status`, `events`, `add-reader`, `remove`, `modify`, `failover`, `chaos`, `endpoint` (with the action
  /// `add`, `modify` or `remove`), `connect`, `sql`, `batch` (see `ControlBatch`), `import`, `stop`,
  /// `operation` (a `ManagementOperation` in the argument `json`).
  public var command: String
  /// Arguments by name.
  public var arguments: [String: String]
  /// Parameters of a SQL statement.
  public var parameters: [ControlValue]?

  /// Makes a request.
  public init(_ command: String, _ arguments: [String: String] = [:], parameters: [ControlValue]? = nil) {
    self.command = command
    self.arguments = arguments
    self.parameters = parameters
  }
}

/// A line of an answer; `done` or `error` is the last one of a request.
public enum ControlReply: Codable, Sendable, Hashable {
  /// The cluster's state.
  case status(ClusterStatus)
  /// Something that happened: when (nanoseconds since 1970), `info`, `warning` or `error`, and what.
  case event(time: UInt64, level: String, text: String)
  /// A failover that has ended.
  case failover(FailoverReport)
  /// What the desk has answered, where no other line says it.
  case reply(ManagementReply)
  /// The columns of the rows that follow.
  case columns([String])
  /// Some rows.
  case rows([[ControlValue]])
  /// A statement has ended: rows that it has changed (nil where it only reads), and whether a transaction is open.
  case statement(changes: Int?, isInTransaction: Bool)
  /// What an import has copied.
  case imported(tables: Int, rows: Int, bytes: Int)
  /// The request was carried out; with what was made (a reader's name) or found (an instance's).
  case done(String)
  /// It was not: why, with SQL's code and whether the outcome is unknown, where it was a statement; and whether a
  /// transaction is open: one that was lost with its connection is, until the client ends it.
  case error(text: String, code: String, isOutcomeUnknown: Bool, isInTransaction: Bool)
}

/// A value of SQL in JSON: null, integers as numbers, text as strings, reals as `{"real": BITS}`, blobs as `{"blob":
/// "00ff"}`.
public enum ControlValue: Codable, Sendable, Hashable {
  /// NULL.
  case null
  /// INTEGER.
  case integer(Int64)
  /// REAL.
  case real(Double)
  /// TEXT.
  case text(String)
  /// BLOB.
  case blob([UInt8])

  private enum Key: String, CodingKey { case real, blob }

  /// The same value.
  public init(_ value: SQLValue) {
    switch value {
    case .null: self = .null
    case .integer(let value): self = .integer(value)
    case .real(let value): self = .real(value)
    case .text(let value): self = .text(value)
    case .blob(let value): self = .blob(value)
    }
  }
  /// The same value.
  public var sqlValue: SQLValue {
    switch self {
    case .null: .null
    case .integer(let value): .integer(value)
    case .real(let value): .real(value)
    case .text(let value): .text(value)
    case .blob(let value): .blob(value)
    }
  }
  /// Reads a value.
  public init(from decoder: any Decoder) throws {
    if let object = try? decoder.container(keyedBy: Key.self) {
      if let bits = try object.decodeIfPresent(UInt64.self, forKey: .real) {
        self = .real(Double(bitPattern: bits))
        return
      }
      let digits = Array(try object.decode(String.self, forKey: .blob).utf8)
      // The low four bits of a digit are its value; those of a letter, large or small, are nine less.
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
  /// Writes a value; a real as its bit pattern, which JSON does not round.
  public func encode(to encoder: any Encoder) throws {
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
