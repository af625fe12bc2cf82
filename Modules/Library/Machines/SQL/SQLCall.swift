import Borealis

/// One request on a connection to an instance on another host.
///
/// The encoding is binary, because encoding rows as JSON would take longer than the engines take to produce them.
struct SQLCall: Hashable, Sendable {
  enum Step: UInt8, Sendable {
    /// Connects to the instance `texts[0]`, provided that it has not restarted since the caller learned of it.
    ///
    /// A host's reports identify each start of an instance by a `run` number. `number` is the `run` number that the
    /// caller expects.
    case open = 1
    /// These steps run the statement `texts[0]`.
    ///
    /// `execute` returns no rows, `rows` returns the first rows, and `source` only starts the query. The other host
    /// keeps the remaining rows as a result set, which the caller identifies by `number`.
    case execute, rows, source
    /// These steps fetch more rows of the result set `number`, or discard it.
    case more, drop
    /// Runs the statements in `texts` in order.
    ///
    /// An empty batch whose `number` is not zero carries a `setup` instead.
    case batch
    /// These steps begin and end the transaction `number`, which includes all `execute` and `rows` steps in between.
    case beginReading, beginWriting, commit, rollback
    /// Cancels the transaction `number`.
    case interrupt
    case close
    /// Waits up to `values[0]` milliseconds until the LSN `number` is visible on the instance `texts[0]`.
    ///
    /// This step needs no open connection.
    case wait
    /// Asks for the progress of the running statement.
    ///
    /// If the engine has a new progress message, the reply has one row with that message.
    case progress

    /// Whether the step, unless it is part of a transaction, begins a call of the connection's user.
    var beginsCall: Bool { [.execute, .rows, .source, .batch, .beginReading, .beginWriting].contains(self) }
  }
  var step: Step
  /// The caller's number for the connection.
  var session: UInt64
  var number: UInt64 = 0
  var texts: [String] = []
  var values: [SQLValue] = []
  /// The counters of the task that begins a pooled call; earlier releases ignore them.
  var counters: SessionCounters?

  var encoded: [UInt8] {
    var bytes = [step.rawValue]
    bytes.appendInteger(session)
    bytes.appendInteger(number)
    bytes.append(texts: texts)
    bytes.append(values: values)
    bytes.append(counters: counters)
    let decimals: [SQLValue] = values.decimalPositions
    guard !decimals.isEmpty else { return bytes }
    // An empty list takes the place of missing counters.
    if counters == nil { bytes.append(values: []) }
    bytes.append(values: decimals)
    return bytes
  }
}

/// The result of a `SQLCall`.
struct SQLReply: Hashable, Sendable {
  var failure: SQLError?
  var isInTransaction = false
  /// Whether `more` may give further rows.
  var hasMore = false
  /// The number of changed rows, or of successful statements in a batch; for `wait`, 1 if the LSN is visible.
  var count = 0
  /// An LSN at or above everything that the instance shows or has acknowledged after the step; zero if it is unknown.
  var position = LSN.zero
  var rows: [SQLRow] = []
  /// The current values of the counters that the call has sent; earlier releases never return them.
  var counters: SessionCounters?

  var encoded: [UInt8] {
    let flags = [isInTransaction, hasMore, failure?.isOutcomeUnknown == true, failure?.isFinal == true]
    var bytes = [flags.reversed().reduce(UInt8(0)) { $0 << 1 | ($1 ? 1 : 0) }]
    bytes.appendInteger(UInt64(max(0, count)))
    bytes.append(position)
    // The error's SQL text is omitted, because the caller already has it.
    bytes.append(texts: failure.map { [$0.code.rawValue, $0.message, $0.engineCode] } ?? [])
    bytes.append(texts: rows.first?.columns ?? [])
    bytes.appendInteger(UInt32(rows.count))
    for row in rows { bytes.append(values: row.values) }
    bytes.append(counters: counters)
    return bytes
  }
}

extension SQLCall {
  /// Creates a call that asks a connection to adopt a setup; the reply's count is 1 if it has done so.
  ///
  /// Earlier releases see an empty batch and answer with a count of 0, so the call is allowed at every format level.
  init(_ setup: SessionSetup, session: UInt64) {
    self.init(
      step: .batch, session: session, number: setup.isPooled ? 2 : 1, values: setup.statements.map { .text($0) })
  }
  var setup: SessionSetup? {
    guard step == .batch, texts.isEmpty, number == 1 || number == 2 else { return nil }
    return SessionSetup(values.map(\.description), isPooled: number == 2)
  }
  /// Decodes a call, or returns nil if it is malformed.
  init?(_ bytes: [UInt8]) {
    let call = bytes.decoded { reader throws(DecodeError) -> SQLCall? in
      guard let step = Step(rawValue: try reader.u8()) else { return nil }
      var call = SQLCall(
        step: step, session: try reader.u64(), number: try reader.u64(), texts: try reader.texts(),
        values: try reader.values(), counters: reader.counters())
      if reader.remaining > 0, let decimals = try? reader.values() {
        call.values = call.values.withDecimals(at: decimals)
      }
      return call
    }
    guard let call else { return nil }
    self = call
  }
}

extension SQLReply {
  /// Decodes an instance's reply to a statement, or returns nil if it is malformed.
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
      reply.counters = reader.counters()
      return reply
    }
    guard let reply else { return nil }
    self = reply
  }
}

extension ByteReader {
  /// Reads the optional counters at the end of a message.
  fileprivate mutating func counters() -> SessionCounters? {
    guard remaining > 0, let fields = try? values(), fields.count >= 3 else { return nil }
    let numbers: [Int64?] = fields.map { if case .integer(let number) = $0 { number } else { nil } }
    return SessionCounters(lastRowID: numbers[0], changes: numbers[1], totalChanges: numbers[2] ?? 0)
  }
}

extension [UInt8] {
  fileprivate mutating func append(counters: SessionCounters?) {
    guard let counters else { return }
    let numbers: [Int64?] = [counters.lastRowID, counters.changes, counters.totalChanges]
    append(values: numbers.map { $0.map(SQLValue.integer) ?? SQLValue.null })
  }
  fileprivate func decoded<T>(_ body: (inout ByteReader) throws(DecodeError) -> T?) -> T? {
    withUnsafeBytes { bytes in
      var reader = ByteReader(bytes, structure: "SQL between hosts")
      return try? body(&reader)
    }
  }
}
