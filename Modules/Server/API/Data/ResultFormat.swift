#if API
  import BorealisAWSProtocol
  import BorealisDatabaseServer
  import BorealisParsing
  import BorealisSystem

  /// Converts the result of a statement to the output of the Data API, with the options of a request.
  struct ResultFormat: Sendable {
    let includesMetadata: Bool
    private let isJSON: Bool
    private let decimalsAreNumbers: Bool
    private let longsAreStrings: Bool

    init(_ input: AWSValue) throws(AWSError) {
      func chooses(_ choice: String, over standard: String, _ member: String, in parent: AWSValue) throws(AWSError)
        -> Bool
      {
        let text = parent[member].string ?? standard
        guard text == choice || text == standard else {
          throw .badRequest("\(member) must be \(standard) or \(choice).")
        }
        return text == choice
      }
      let options = input["resultSetOptions"]
      isJSON = try chooses("JSON", over: "NONE", "formatRecordsAs", in: input)
      decimalsAreNumbers = try chooses("DOUBLE_OR_LONG", over: "STRING", "decimalReturnType", in: options)
      longsAreStrings = try chooses("STRING", over: "LONG", "longReturnType", in: options)
      includesMetadata = input["includeResultMetadata"] == true && !isJSON
    }

    /// Returns the output of `ExecuteStatement`.
    func output(of result: UserResult) -> AWSValue {
      var output: AWSValue = ["numberOfRecordsUpdated": AWSValue(result.changedRows)]
      guard let columns = result.columns else {
        output["generatedFields"] = generatedFields(of: result)
        return output
      }
      if isJSON {
        let records = values(of: result).map { JSONCodec.object(zip(columns, $0).map { ($0.label, $1) }) }
        output["formattedRecords"] = .string("[" + records.joined(separator: ",") + "]")
      } else {
        output["records"] = .list(values(of: result).map { fields($0, of: columns) })
      }
      if includesMetadata { output["columnMetadata"] = .list(columns.map(Self.metadata)) }
      return output
    }

    /// Returns the generated key of a statement, or the first row that it has returned.
    func generatedFields(of result: UserResult) -> AWSValue {
      if let key = result.generatedKey {
        return [Int64(exactly: key).map { ["longValue": .integer($0)] } ?? ["stringValue": .string(String(key))]]
      }
      return fields(values(of: result).first ?? [], of: result.columns ?? [])
    }

    private func values(of result: UserResult) -> [[AWSValue]] {
      let columns = (result.columns ?? []).map { (kind: Self.kind(of: $0), isArray: $0.elementType != nil) }
      return result.rows.map { row in
        zip(row, columns).map { bytes, column in
          guard let bytes else { return .null }
          guard column.isArray else { return value(bytes, column.kind) }
          return ArrayLiteral.parse(bytes) { value($0, column.kind) } ?? value(bytes, .text)
        }
      }
    }

    private static func kind(of column: UserResult.Column) -> ColumnType.Kind {
      if column.type == "BIT", column.precision > 1 { return .blob }
      // The Data API has no array of blobs, so such elements are returned as text.
      return column.elementType == "bytea" ? .text : ColumnType.named(column.elementType ?? column.type).kind
    }

    /// Converts a value from the server's text format to `kind`, or to a string if `kind` cannot represent it.
    private func value(_ bytes: [UInt8], _ kind: ColumnType.Kind) -> AWSValue {
      if kind == .blob { return .blob(bytes) }
      let text = String(decoding: bytes, as: UTF8.self)
      let converted: AWSValue? =
        switch kind {
        case .boolean where ["f", "0", "\0"].contains(text): .bool(false)
        case .boolean where ["t", "1", "\u{1}"].contains(text): .bool(true)
        case .integer where !longsAreStrings: Int64(text).map(AWSValue.integer)
        case .real: Double(text).map(AWSValue.double)
        case .decimal where decimalsAreNumbers: Int64(text).map(AWSValue.integer) ?? Double(text).map(AWSValue.double)
        case .zonedTimestamp: Self.inUTC(text).map(AWSValue.string)
        case .jsonb: .string(Self.compact(bytes))
        default: nil
        }
      return converted ?? .string(text)
    }

    /// Returns JSON without the spaces outside its strings.
    private static func compact(_ json: [UInt8]) -> String {
      var (isInString, isEscaped) = (false, false)
      let kept = json.filter { byte in
        if byte == UInt8(ascii: "\""), !isEscaped { isInString.toggle() }
        isEscaped = byte == UInt8(ascii: "\\") && !isEscaped
        return isInString || byte != UInt8(ascii: " ")
      }
      return String(decoding: kept, as: UTF8.self)
    }

    /// Converts a time such as `2024-01-31 12:00:00.5+05:30` to UTC, without a zone.
    private static func inUTC(_ text: String) -> String? {
      // A year before 1 would become negative, so such a time is left as it is.
      guard !text.hasSuffix(" BC"), let time = ISOTimestamp(text) else { return nil }
      return TimestampFormatter.dateAndTime(time.seconds) + time.fraction
    }

    private func fields(_ values: [AWSValue], of columns: [UserResult.Column]) -> AWSValue {
      .list(
        zip(values, columns).map { value, column in
          switch value {
          case .null: ["isNull": true]
          case .list(let elements): ["arrayValue": array(elements, Self.kind(of: column))]
          default: [Self.member(for: value): value]
          }
        })
    }

    private func array(_ elements: [AWSValue], _ kind: ColumnType.Kind) -> AWSValue {
      if elements.first?.list != nil { return ["arrayValues": .list(elements.map { array($0.list ?? [], kind) })] }
      let members = Set(elements.filter { $0 != .null }.map(Self.member))
      guard members.count > 1 else {
        // If the array is empty or has only nulls, converting the sample value 1 shows which type its elements have.
        return [(members.first ?? Self.member(for: value([UInt8(ascii: "1")], kind))) + "s": .list(elements)]
      }
      // The elements of an array must have one type. `value` converts each element separately, which can mix types in
      // two cases. Decimals can become integers and doubles, and are then all returned as doubles. Bit strings can
      // become Booleans (a single bit) and strings, and are then all returned as strings.
      guard kind == .boolean else { return ["doubleValues": .list(elements.map { AWSValue($0.double) })] }
      return ["stringValues": .list(elements.map { element in element.bool.map { $0 ? "1" : "0" } ?? element })]
    }

    private static func member(for value: AWSValue) -> String {
      switch value {
      case .bool: "booleanValue"
      case .integer: "longValue"
      case .double: "doubleValue"
      case .blob: "blobValue"
      default: "stringValue"
      }
    }

    private static func metadata(_ column: UserResult.Column) -> AWSValue {
      let (type, element) = (ColumnType.named(column.type), column.elementType.map(ColumnType.named))
      let isSigned = [.integer, .real, .decimal].contains(type.kind) && !column.type.hasSuffix(" UNSIGNED")
      let nullable: Int = column.isNullable.map { $0 ? 1 : 0 } ?? 2
      return [
        "name": .string(column.name), "label": .string(column.label), "typeName": .string(column.type),
        "type": AWSValue(element == nil ? type.code : ColumnType.arrayCode),
        "arrayBaseColumnType": AWSValue(element?.code ?? 0), "schemaName": .string(column.schema),
        "tableName": .string(column.table), "isAutoIncrement": .bool(column.isAutoIncrement),
        "isSigned": .bool(isSigned), "isCurrency": .bool(column.type == "money"),
        "isCaseSensitive": .bool(type.kind == .blob || ["text", "varchar", "bpchar", "name"].contains(column.type)),
        "nullable": AWSValue(nullable), "scale": AWSValue(column.scale),
        "precision": AWSValue(column.precision > 0 ? column.precision : type.precision),
      ]
    }
  }
#endif
