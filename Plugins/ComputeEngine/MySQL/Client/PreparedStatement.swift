#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer
  import CBorealisMariaDB

  /// A statement that runs with the binary protocol, whose results the client library converts to text.
  final class PreparedStatement {
    /// The size of a column's buffer, which holds the text of any number or time.
    private static let bufferSize = 512

    private let statement: UnsafeMutablePointer<MYSQL_STMT>
    /// The memory to which the bindings refer.
    private var allocations: [UnsafeMutableRawPointer] = []

    init(on connection: UnsafeMutablePointer<MYSQL>) throws(SQLError) {
      guard let statement = mysql_stmt_init(connection) else {
        throw SQLError(.engine, "the client library is out of memory")
      }
      self.statement = statement
    }
    deinit {
      mysql_stmt_close(statement)
      for memory in allocations { memory.deallocate() }
    }

    /// Sends the statement's text, and returns the server's error, if there is one.
    func prepare(_ sql: String) -> ServerFailure? {
      mysql_stmt_prepare(statement, sql, UInt(sql.utf8.count)) == 0 ? nil : ServerFailure(of: statement)
    }
    /// Runs the statement that `prepare` has sent, and returns its rows; can be called repeatedly.
    func rows(_ parameters: [UserParameter] = []) throws(SQLError) -> [[String?]] {
      func failure() -> SQLError { ServerFailure(of: statement).error(.engine, sql: nil, instance: nil) }
      guard parameters.isEmpty || mysql_stmt_bind_param(statement, keep(parameters.map(binding))) == 0 else {
        throw failure()
      }
      guard mysql_stmt_execute(statement) == 0 else { throw failure() }
      // Each execution binds new buffers, so those of the previous one are released.
      for memory in allocations { memory.deallocate() }
      allocations = []
      guard mysql_stmt_field_count(statement) > 0 else { return [] }
      guard let bindings = bindColumns() else { throw failure() }
      var rows: [[String?]] = []
      while true {
        let status = mysql_stmt_fetch(statement)
        if status == MYSQL_NO_DATA { return rows }
        guard status == 0 || status == MYSQL_DATA_TRUNCATED else { throw failure() }
        rows.append(
          bindings.enumerated().map { column, binding in
            guard binding.is_null.pointee == 0 else { return nil }
            return String(decoding: value(column, length: Int(binding.length.pointee), in: binding), as: UTF8.self)
          })
      }
    }

    /// Runs the statement, stores its first result set in `output`, and returns the server's error, if there is one.
    ///
    /// `onExcess` is called when the rows exceed the size limit of `output`. The remaining rows are read and discarded.
    func run(_ sql: String, _ parameters: [UserParameter], into output: inout UserResult, onExcess: () -> Void)
      throws(SQLError) -> ServerFailure?
    {
      if let failure = prepare(sql) { return failure }
      guard mysql_stmt_param_count(statement) == parameters.count else {
        throw SQLError(.invalidArgument, "The statement has placeholders without values; write each one as :name")
      }
      guard mysql_stmt_bind_param(statement, keep(parameters.map(binding))) == 0, mysql_stmt_execute(statement) == 0
      else { return ServerFailure(of: statement) }
      if mysql_stmt_field_count(statement) == 0 {
        output.record(changed: mysql_stmt_affected_rows(statement), key: mysql_stmt_insert_id(statement))
      }
      repeat {
        if mysql_stmt_field_count(statement) > 0, !fetch(into: &output, onExcess: onExcess) { break }
        if mysql_stmt_more_results(statement) == 0 { return nil }
      } while mysql_stmt_next_result(statement) == 0
      return ServerFailure(of: statement)
    }

    /// Reads all rows of the current result, and returns whether that has succeeded.
    private func fetch(into output: inout UserResult, onExcess: () -> Void) -> Bool {
      guard let description = mysql_stmt_result_metadata(statement) else { return false }
      defer { mysql_free_result(description) }
      let isFirst = output.columns == nil
      if isFirst { output.describe(description) }
      guard let bindings = bindColumns() else { return false }
      while true {
        let status = mysql_stmt_fetch(statement)
        guard status == 0 || status == MYSQL_DATA_TRUNCATED else { return status == MYSQL_NO_DATA }
        guard isFirst, !output.isTooLarge else { continue }
        let lengths = bindings.map { $0.is_null.pointee == 0 ? Int($0.length.pointee) : nil }
        output.append(bytes: lengths.reduce(0) { $0 + ($1 ?? 0) }) {
          lengths.indices.map { i in lengths[i].map { value(i, length: $0, in: bindings[i]) } }
        }
        if output.isTooLarge { onExcess() }
      }
    }

    /// Gives each column of the current result a buffer for its text, or returns nil after an error.
    private func bindColumns() -> [MYSQL_BIND]? {
      let bindings = (0..<mysql_stmt_field_count(statement)).map { _ in
        var binding = binding(MYSQL_TYPE_STRING, [UInt8](repeating: 0, count: Self.bufferSize))
        binding.is_null = keep([my_bool(0)])
        return binding
      }
      return mysql_stmt_bind_result(statement, keep(bindings)) == 0 ? bindings : nil
    }
    private func value(_ column: Int, length: Int, in binding: MYSQL_BIND) -> [UInt8] {
      if length <= Self.bufferSize { return Array(UnsafeRawBufferPointer(start: binding.buffer, count: length)) }
      var (bytes, binding) = ([UInt8](repeating: 0, count: length), binding)
      bytes.withUnsafeMutableBytes { buffer in
        (binding.buffer, binding.buffer_length) = (buffer.baseAddress, UInt(length))
        _ = mysql_stmt_fetch_column(statement, &binding, UInt32(column), 0)
      }
      return bytes
    }

    private func binding(_ parameter: UserParameter) -> MYSQL_BIND {
      switch parameter {
      case .null: binding(MYSQL_TYPE_NULL, [UInt8]())
      case .boolean(let value): binding(MYSQL_TYPE_TINY, [Int8(value ? 1 : 0)])
      case .integer(let value): binding(MYSQL_TYPE_LONGLONG, [value])
      case .real(let value): binding(MYSQL_TYPE_DOUBLE, [value])
      case .blob(let value): binding(MYSQL_TYPE_BLOB, value)
      case .text(let value, let type):
        binding(type == .decimal ? MYSQL_TYPE_NEWDECIMAL : MYSQL_TYPE_STRING, Array(value.utf8))
      }
    }
    private func binding<Element>(_ type: enum_field_types, _ values: [Element]) -> MYSQL_BIND {
      var binding = MYSQL_BIND()
      (binding.buffer_type, binding.buffer) = (type, UnsafeMutableRawPointer(keep(values)))
      binding.buffer_length = UInt(values.count * MemoryLayout<Element>.stride)
      binding.length = keep([binding.buffer_length])
      return binding
    }
    /// Returns a copy of values that lasts as long as the statement.
    private func keep<Element>(_ values: [Element]) -> UnsafeMutablePointer<Element> {
      let memory = UnsafeMutablePointer<Element>.allocate(capacity: values.count + 1)
      memory.initialize(from: values, count: values.count)
      allocations.append(memory)
      return memory
    }
  }
#endif
