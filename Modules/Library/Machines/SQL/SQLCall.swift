import Borealis

/// One step of a connection to an instance on another host.
///
/// It is binary, since JSON would take longer for rows than the engines do.
struct SQLCall: Hashable, Sendable {
  enum Step: UInt8, Sendable {
    /// Connects to the run `number` of the instance `texts[0]`.
    case open = 1
    /// Run `texts[0]`; rows that are not in the reply are those of the source `number`.
    case execute, rows, source
    /// Gives more rows of the source `number`, or drops it.
    case more, drop
    /// Runs `texts`, one after the other.
    case batch
    /// Begin the transaction `number`, and end it; `execute` and `rows` are part of it meanwhile.
    case beginReading, beginWriting, commit, rollback
    /// Cancels the transaction `number`.
    case interrupt
    case close
    /// Waits until the instance `texts[0]` shows the LSN `number`, for `values[0]` milliseconds; needs no connection.
    case wait
    /// Asks how far the step under way is; the reply has a row with a sentence where there is news.
    case progress
  }
  var step: Step
  /// The caller's number for the connection.
  var session: UInt64
  var number: UInt64 = 0
  var texts: [String] = []
  var values: [SQLValue] = []

  var encoded: [UInt8] {
    var bytes = [step.rawValue]
    bytes.appendInteger(session)
    bytes.appendInteger(number)
    bytes.append(texts: texts)
    bytes.append(values: values)
    return bytes
  }
}

/// What came of a step.
struct SQLReply: Hashable, Sendable {
  var failure: SQLError?
  var isInTransaction = false
  /// Whether `more` may give further rows.
  var hasMore = false
  /// Rows that were changed, or statements of a batch that have succeeded; for `wait`, 1 where it shows the LSN.
  var count = 0
  /// Where the instance is afterwards; zero where it cannot say.
  var position = LSN.zero
  var rows: [SQLRow] = []

  var encoded: [UInt8] {
    let flags = [isInTransaction, hasMore, failure?.isOutcomeUnknown == true, failure?.isFinal == true]
    var bytes = [flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) }]
    bytes.appendInteger(UInt64(max(0, count)))
    bytes.append(position)
    // The caller has the statement.
    bytes.append(texts: failure.map { [$0.code.rawValue, $0.message, $0.engineCode] } ?? [])
    bytes.append(texts: rows.first?.columns ?? [])
    bytes.appendInteger(UInt32(rows.count))
    for row in rows { bytes.append(values: row.values) }
    return bytes
  }
}

extension SQLCall {
  /// Reads a call; nil where it is none.
  init?(_ bytes: [UInt8]) {
    let call = bytes.decoded { reader throws(DecodeError) -> SQLCall? in
      guard let step = Step(rawValue: try reader.u8()) else { return nil }
      return SQLCall(
        step: step, session: try reader.u64(), number: try reader.u64(), texts: try reader.texts(),
        values: try reader.values())
    }
    guard let call else { return nil }
    self = call
  }
}

extension SQLReply {
  /// Reads a reply of an instance to a statement; nil where it is none.
  init?(_ bytes: [UInt8], of instance: InstanceIdentifier, to sql: String?) {
    let reply = bytes.decoded { reader throws(DecodeError) -> SQLReply? in
      let flags = try reader.u8()
      var reply = SQLReply(
        isInTransaction: flags & 1 != 0, hasMore: flags & 2 != 0, count: Int(clamping: try reader.u64()),
        position: try reader.lsn())
      let (failure, columns) = (try reader.texts(), try reader.texts())
      if !failure.isEmpty {
        guard failure.count >= 3 else { return nil }
        reply.failure = SQLError(
          SQLError.Code(rawValue: failure[0]) ?? .engine, failure[1], engineCode: failure[2], sql: sql,
          instance: instance.name, isOutcomeUnknown: flags & 4 != 0, isFinal: flags & 8 != 0)
      }
      for _ in 0..<(try reader.count(itemSize: 4)) {
        let values = try reader.values()
        guard values.count == columns.count else { return nil }
        reply.rows.append(SQLRow(columns: columns, values: values))
      }
      return reply
    }
    guard let reply else { return nil }
    self = reply
  }
}

extension SQLRow {
  /// About as many bytes as it takes in a reply.
  var encodedBytes: Int {
    values.reduce(4) { sum, value in
      switch value {
      case .text(let text): sum + 5 + text.utf8.count
      case .blob(let bytes): sum + 5 + bytes.count
      case .null, .integer, .real: sum + 9
      }
    }
  }
}

extension [UInt8] {
  fileprivate mutating func append(counted bytes: some Collection<UInt8>) {
    appendInteger(UInt32(clamping: bytes.count))
    append(contentsOf: bytes)
  }
  fileprivate mutating func append(texts: [String]) {
    appendInteger(UInt32(texts.count))
    for text in texts { append(counted: text.utf8) }
  }
  fileprivate mutating func append(values: [SQLValue]) {
    appendInteger(UInt32(values.count))
    for value in values {
      switch value {
      case .null: append(0)
      case .integer(let number):
        append(1)
        appendInteger(number)
      case .real(let number):
        append(2)
        appendInteger(number.bitPattern)
      case .text(let text):
        append(3)
        append(counted: text.utf8)
      case .blob(let bytes):
        append(4)
        append(counted: bytes)
      }
    }
  }
  fileprivate func decoded<T>(_ body: (inout ByteReader) throws(DecodeError) -> T?) -> T? {
    withUnsafeBytes { bytes in
      var reader = ByteReader(bytes, structure: "SQL between hosts")
      return try? body(&reader)
    }
  }
}

extension ByteReader {
  private mutating func counted() throws(DecodeError) -> UnsafeRawBufferPointer { try raw(try count(itemSize: 1)) }
  fileprivate mutating func texts() throws(DecodeError) -> [String] {
    var texts: [String] = []
    for _ in 0..<(try count(itemSize: 4)) { texts.append(String(decoding: try counted(), as: UTF8.self)) }
    return texts
  }
  fileprivate mutating func values() throws(DecodeError) -> [SQLValue] {
    var values: [SQLValue] = []
    for _ in 0..<(try count(itemSize: 1)) {
      switch try u8() {
      case 0: values.append(.null)
      case 1: values.append(.integer(Int64(bitPattern: try u64())))
      case 2: values.append(.real(Double(bitPattern: try u64())))
      case 3: values.append(.text(String(decoding: try counted(), as: UTF8.self)))
      case 4: values.append(.blob(Array(try counted())))
      default: throw DecodeError(.invalidField, structure, offset: offset)
      }
    }
    return values
  }
}
