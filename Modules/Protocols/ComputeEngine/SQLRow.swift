/// A row of a result.
public struct SQLRow: Sendable, Hashable, CustomStringConvertible {
  /// The names of the columns, the same for all rows of a result.
  public let columns: [String]
  /// The values, by column.
  public let values: [SQLValue]

  /// Creates a row; `columns` and `values` are of one length.
  public init(columns: [String], values: [SQLValue]) {
    self.columns = columns
    self.values = values
  }
  /// The value at a zero-based column index; an index out of range traps.
  public subscript(index: Int) -> SQLValue { values[index] }
  /// The value of the first column of that name, or nil if there is none.
  ///
  /// Unless a name matches exactly, case is ignored, because PostgreSQL converts unquoted names to lowercase.
  public subscript(name: String) -> SQLValue? { index(of: name).map { values[$0] } }
  /// Returns the value at a zero-based column index as a Swift type; use an optional type to allow NULL.
  ///
  /// - Throws: `.mismatch` if the value cannot be converted, and `.invalidArgument` if there is no such column.
  public func get<T: SQLConvertible>(_ index: Int, as type: T.Type = T.self) throws(SQLError) -> T {
    guard values.indices.contains(index) else {
      throw SQLError(.invalidArgument, "there is no column \(index)")
    }
    guard let value = T(sqlValue: values[index]) else {
      throw SQLError(.mismatch, "column \(index) holds \(values[index]), which cannot be read as \(T.self)")
    }
    return value
  }
  /// Returns the value of the first column with the given name as a Swift type.
  ///
  /// - Throws: `.mismatch` if the value cannot be converted, and `.invalidArgument` if there is no such column.
  public func get<T: SQLConvertible>(_ name: String, as type: T.Type = T.self) throws(SQLError) -> T {
    guard let index = index(of: name) else {
      throw SQLError(.invalidArgument, "there is no column \(name)")
    }
    return try get(index, as: type)
  }
  private func index(of name: String) -> Int? {
    columns.firstIndex(of: name) ?? columns.firstIndex { $0.lowercased() == name.lowercased() }
  }
  /// `name: value, …`.
  public var description: String {
    zip(columns, values).map { "\($0): \($1)" }.joined(separator: ", ")
  }
}
