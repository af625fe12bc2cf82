#if MySQL
  import BorealisComputeEngine
  import CBorealisMariaDB

  /// Converts the rows of a result from the text protocol.
  ///
  /// Integers and decimals without a fraction become INTEGER if they fit, FLOAT and DOUBLE become REAL, and binary
  /// strings become BLOB. Everything else becomes TEXT.
  struct ResultColumns {
    private enum Kind { case integer, real, text, blob }
    private static let binaryCharacterSet: UInt32 = 63

    private let names: [String]
    private let kinds: [Kind]

    init(of result: UnsafeMutablePointer<MYSQL_RES>) {
      let fields = UnsafeBufferPointer(start: mysql_fetch_fields(result), count: Int(mysql_num_fields(result)))
      names = fields.map { String(cString: $0.name) }
      kinds = fields.map { field in
        switch field.type {
        case MYSQL_TYPE_TINY, MYSQL_TYPE_SHORT, MYSQL_TYPE_INT24, MYSQL_TYPE_LONG, MYSQL_TYPE_LONGLONG, MYSQL_TYPE_YEAR:
          .integer
        case MYSQL_TYPE_NEWDECIMAL: field.decimals == 0 ? .integer : .text
        case MYSQL_TYPE_FLOAT, MYSQL_TYPE_DOUBLE: .real
        case MYSQL_TYPE_DATE, MYSQL_TYPE_TIME, MYSQL_TYPE_DATETIME, MYSQL_TYPE_TIMESTAMP, MYSQL_TYPE_JSON: .text
        default: field.charsetnr == Self.binaryCharacterSet ? .blob : .text
        }
      }
    }
    func row(_ row: MYSQL_ROW, of result: UnsafeMutablePointer<MYSQL_RES>) -> SQLRow {
      let lengths = UnsafeBufferPointer(start: mysql_fetch_lengths(result), count: kinds.count)
      let values = kinds.indices.map { i -> SQLValue in
        guard let start = row[i] else { return .null }
        let bytes = UnsafeRawBufferPointer(start: start, count: Int(lengths[i]))
        if kinds[i] == .blob { return .blob(Array(bytes)) }
        let text = String(decoding: bytes, as: UTF8.self)
        switch kinds[i] {
        case .integer: return Int64(text).map(SQLValue.integer) ?? .text(text)
        case .real: return Double(text).map(SQLValue.real) ?? .text(text)
        case .text, .blob: return .text(text)
        }
      }
      return SQLRow(columns: names, values: values)
    }
  }
#endif
