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

extension [UInt8] {
  fileprivate func decoded<T>(_ body: (inout ByteReader) throws(DecodeError) -> T?) -> T? {
    withUnsafeBytes { bytes in
      var reader = ByteReader(bytes, structure: "SQL between hosts")
      return try? body(&reader)
    }
  }
}
