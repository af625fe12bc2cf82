import BorealisComputeEngine
import CBorealisPQ

/// Converts between `SQLValue` and PostgreSQL's text format.
///
/// The types int2, int4, int8 and oid become INTEGER, and bool becomes INTEGER 1 or 0. The types float4 and float8
/// become REAL, and bytea becomes BLOB. All others become TEXT, including numeric, whose values neither `Int64` nor
/// `Double` can always represent exactly.
enum PQValues {
  /// The type OIDs from PostgreSQL's `pg_type.dat`, which never change.
  enum TypeNumber {
    static let bool: Oid = 16
    static let bytea: Oid = 17
    static let int8: Oid = 20
    static let int2: Oid = 21
    static let int4: Oid = 23
    static let text: Oid = 25
    static let oid: Oid = 26
    static let float4: Oid = 700
    static let float8: Oid = 701
    static let bpchar: Oid = 1042
    static let numeric: Oid = 1700
    /// The types date, timestamp and timestamptz.
    static let dates: [Oid] = [1082, 1114, 1184]
  }

  static func value(_ result: OpaquePointer, _ row: Int32, _ column: Int32, _ type: Oid) -> SQLValue {
    guard PQgetisnull(result, row, column) == 0, let start = PQgetvalue(result, row, column) else { return .null }
    let bytes = UnsafeRawBufferPointer(start: start, count: Int(PQgetlength(result, row, column)))
    switch type {
    case TypeNumber.bool: return .integer(bytes.first == UInt8(ascii: "t") ? 1 : 0)
    case TypeNumber.int2, TypeNumber.int4, TypeNumber.int8, TypeNumber.oid:
      return Int64(text(bytes)).map { .integer($0) } ?? .text(text(bytes))
    case TypeNumber.float4, TypeNumber.float8:
      return Double(text(bytes)).map { .real($0) } ?? .text(text(bytes))
    case TypeNumber.bytea: return .blob(blob(bytes))
    default: return .text(text(bytes))
    }
  }
  private static func text(_ bytes: UnsafeRawBufferPointer) -> String { String(decoding: bytes, as: UTF8.self) }

  /// Decodes the format of `bytea_output=hex`, which is `\x` followed by two digits for each byte.
  private static func blob(_ bytes: UnsafeRawBufferPointer) -> [UInt8] {
    guard bytes.count >= 2, bytes[0] == UInt8(ascii: "\\"), bytes[1] == UInt8(ascii: "x") else { return Array(bytes) }
    func digit(_ byte: UInt8) -> UInt8 { byte >= 97 ? byte - 87 : byte &- 48 }
    return stride(from: 2, to: bytes.count - 1, by: 2).map { digit(bytes[$0]) << 4 | digit(bytes[$0 + 1]) }
  }

  /// Returns the type of each BLOB, and 0 for every other value, whose type the server then infers.
  static func types(of values: [SQLValue]) -> [Oid] {
    values.map { value -> Oid in if case .blob = value { TypeNumber.bytea } else { 0 } }
  }
  /// Calls `body` with libpq's arrays of values, lengths and formats, which are valid only during the call.
  static func withParameters<T>(
    _ values: [SQLValue],
    _ body: (UnsafePointer<UnsafePointer<CChar>?>, UnsafePointer<Int32>, UnsafePointer<Int32>) -> T
  ) -> T {
    var bytes: [UInt8] = []
    var places: [(start: Int, count: Int)?] = []
    for value in values {
      let start = bytes.count
      switch value {
      case .null:
        places.append(nil)
        continue
      case .integer(let number): bytes += "\(number)".utf8
      case .real(let number): bytes += self.text(number).utf8
      case .text(let text), .decimal(let text): bytes += text.utf8
      case .blob(let blob): bytes += blob
      }
      places.append((start, bytes.count - start))
      bytes.append(0)
    }
    // Each array gets an extra element that libpq ignores, because an empty array may have no base address.
    let formats = values.map { value -> Int32 in if case .blob = value { 1 } else { 0 } } + [0]
    let lengths = places.map { Int32(clamping: $0?.count ?? 0) } + [0]
    return bytes.withUnsafeBytes { raw in
      let base = raw.bindMemory(to: CChar.self).baseAddress
      let pointers = places.map { place in place.flatMap { base?.advanced(by: $0.start) } } + [nil]
      return body(pointers, lengths, formats)
    }
  }
  private static func text(_ number: Double) -> String {
    if number.isNaN { return "NaN" }
    if number.isInfinite { return number < 0 ? "-Infinity" : "Infinity" }
    return "\(number)"
  }
}
