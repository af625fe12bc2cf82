public import BorealisComputeEngine
import Foundation

extension SQLRow {
  /// Decodes the row into a type whose properties are named after the columns.
  ///
  /// An optional property is nil if its column is NULL or missing. Unless a name matches exactly, case is ignored. A
  /// property that is an array, a dictionary or a structure is decoded from JSON or from a PostgreSQL array. In JSON, a
  /// `Date` is a timestamp in text form, because a number does not say from when it counts. A row with one column can
  /// also be decoded as a single value.
  ///
  /// - Throws: `SQLError` with `.mismatch` if a column has the wrong type, or `.invalidArgument` if it is missing.
  public func decode<T: Decodable>(_ type: T.Type = T.self) throws -> T {
    do { return try T(from: RowDecoder(row: self)) } catch {
      // Types such as `Decimal` and `URL` are one SQL value, but have another form in `Codable`.
      guard values.count == 1, type is any SQLConvertible.Type else { throw error }
      return try Column(value: values[0], name: columns[0], codingPath: []).decode(type)
    }
  }
}

/// A decoder that exposes the columns of a row by name.
private struct RowDecoder: Decoder {
  let row: SQLRow
  var codingPath: [any CodingKey] { [] }
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
    KeyedDecodingContainer(Columns<Key>(row: row))
  }
  func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
    throw SQLError(
      .mismatch, "a row cannot be decoded as a list; decode a type whose properties are named after the columns")
  }
  func singleValueContainer() throws -> any SingleValueDecodingContainer {
    guard row.values.count == 1 else {
      throw SQLError(
        .mismatch, "decoding a single value requires a row with one column, but the row has \(row.values.count)")
    }
    return Column(value: row.values[0], name: row.columns[0], codingPath: [])
  }
}

private struct Columns<Key: CodingKey>: KeyedDecodingContainerProtocol {
  let row: SQLRow
  var codingPath: [any CodingKey] { [] }
  var allKeys: [Key] { row.columns.compactMap { Key(stringValue: $0) } }

  func contains(_ key: Key) -> Bool { row[key.stringValue] != nil }
  func decodeNil(forKey key: Key) throws -> Bool { (row[key.stringValue] ?? .null) == .null }
  func decode<T: Decodable>(_ type: T.Type, forKey key: Key) throws -> T {
    guard let value = row[key.stringValue] else {
      throw SQLError(
        .invalidArgument, "there is no column \(key.stringValue); there are: \(row.columns.joined(separator: ", "))")
    }
    return try Column(value: value, name: key.stringValue, codingPath: [key]).decode(type)
  }
  func nestedContainer<NestedKey: CodingKey>(
    keyedBy type: NestedKey.Type, forKey key: Key
  ) throws -> KeyedDecodingContainer<NestedKey> { throw nestingError(key) }
  func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer { throw nestingError(key) }
  func superDecoder() throws -> any Decoder { RowDecoder(row: row) }
  func superDecoder(forKey key: Key) throws -> any Decoder { throw nestingError(key) }
  private func nestingError(_ key: Key) -> SQLError {
    SQLError(.mismatch, "column \(key.stringValue) holds a single value, which cannot be decoded as a nested type")
  }
}

/// Decodes one column as a single value, such as an enumeration with raw values, or else as JSON.
private struct Column: SingleValueDecodingContainer, Decoder {
  let value: SQLValue
  let name: String
  let codingPath: [any CodingKey]
  var isArrayElement = false
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  func decodeNil() -> Bool { value == .null }
  func decode<T: Decodable>(_ type: T.Type) throws -> T {
    if let convertible = type as? any SQLConvertible.Type {
      let readings: [SQLValue] = isArrayElement ? ArrayText.readings(of: value) : [value]
      for reading in readings {
        if let converted = convertible.init(sqlValue: reading), let found = converted as? T { return found }
      }
      throw mismatch(type)
    }
    do { return try T(from: self) } catch is Nested { return try decodeJSON(type) }
  }
  private func decodeJSON<T: Decodable>(_ type: T.Type) throws -> T {
    guard let data = Data(sqlValue: value) ?? String(sqlValue: value).map({ Data($0.utf8) }) else {
      throw mismatch(type)
    }
    let decoder = JSONDecoder()
    decoder.dateDecodingStrategy = .custom { (value: any Decoder) throws -> Date in
      guard let text = try? String(from: value) else {
        throw SQLError(
          .mismatch,
          "a Date must be a timestamp in text form, because a number can count from 1970 or from 2001; store it with "
            + "the `dateEncodingStrategy` `.iso8601`, or decode a Double and convert that")
      }
      guard let date = Date(sqlValue: .text(text)) else { throw SQLError(.mismatch, "'\(text)' is not a timestamp") }
      return date
    }
    do { return try decoder.decode(type, from: data) } catch {
      throw SQLError(.mismatch, "column \(name) does not hold the JSON of \(type): \(error)")
    }
  }
  // These integer types are converted from a 64-bit integer, with a range check.
  func decode(_ type: Int8.Type) throws -> Int8 { try exactly() }
  func decode(_ type: Int16.Type) throws -> Int16 { try exactly() }
  func decode(_ type: UInt.Type) throws -> UInt { try exactly() }
  func decode(_ type: UInt8.Type) throws -> UInt8 { try exactly() }
  func decode(_ type: UInt16.Type) throws -> UInt16 { try exactly() }
  func decode(_ type: UInt64.Type) throws -> UInt64 { try exactly() }
  private func exactly<T: BinaryInteger>() throws -> T {
    guard let number = Int64(sqlValue: value), let found = T(exactly: number) else { throw mismatch(T.self) }
    return found
  }
  private func mismatch(_ type: any Any.Type) -> SQLError {
    SQLError(.mismatch, "column \(name) holds \(value), which cannot be read as \(type)")
  }

  func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> { throw Nested() }
  func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
    guard case .text(let text) = value, let values = ArrayText.elements(of: text) else { throw Nested() }
    return Elements(values: values, name: name, codingPath: codingPath)
  }
  func singleValueContainer() throws -> any SingleValueDecodingContainer { self }
  /// Reports to `decode` that the type consists of several values.
  private struct Nested: Error {}
}

/// Decodes the elements of a PostgreSQL array.
private struct Elements: UnkeyedDecodingContainer {
  let values: [SQLValue]
  let name: String
  let codingPath: [any CodingKey]
  var currentIndex = 0
  var count: Int? { values.count }
  var isAtEnd: Bool { currentIndex == values.count }

  private mutating func next() throws -> Column {
    guard !isAtEnd else { throw SQLError(.mismatch, "the array in column \(name) has only \(values.count) elements") }
    currentIndex += 1
    return Column(value: values[currentIndex - 1], name: name, codingPath: codingPath, isArrayElement: true)
  }
  mutating func decodeNil() -> Bool {
    guard !isAtEnd, values[currentIndex] == .null else { return false }
    currentIndex += 1
    return true
  }
  mutating func decode<T: Decodable>(_ type: T.Type) throws -> T { try next().decode(type) }
  mutating func nestedContainer<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
    try next().container(keyedBy: type)
  }
  mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer { try next().unkeyedContainer() }
  mutating func superDecoder() throws -> any Decoder { try next() }
}
