import BorealisComputeEngine

/// The name of a table and of its database.
package struct TableName: Hashable, Comparable, Sendable, CustomStringConvertible {
  let database: String
  let table: String

  /// The qualified name in backticks, for statements and messages.
  package var description: String { ComparisonSQL.identifier(database) + "." + ComparisonSQL.identifier(table) }
  /// The condition that selects the table in the views of `information_schema`.
  var catalogCondition: String {
    "table_schema = \(ComparisonSQL.string(database)) AND table_name = \(ComparisonSQL.string(table))"
  }
  package static func < (lhs: TableName, rhs: TableName) -> Bool {
    (lhs.database, lhs.table) < (rhs.database, rhs.table)
  }
}

/// Something of a table that is compared on its own.
struct TablePart: Equatable, Sendable {
  enum Kind: Equatable, Sendable {
    /// The names and types of the columns, and the columns of the indexes.
    case definition
    /// The values of some columns in all entries of the index of `order`.
    case entries([String])
    /// Whether an index finds each row by the values that the row has.
    ///
    /// This is for indexes on prefixes and computed values. Their entries cannot be read reliably, because InnoDB
    /// hides an entry of a recently changed page if the session computes another value for it.
    case lookups(index: String, [ComparisonSQL.Operand])
    /// Whether a full-text index finds each row by its longest word.
    case documents(index: String, columns: [String])
    /// The rows that a full-text index finds for any of some words.
    case search(index: String, columns: [String], words: String)
  }
  /// A noun phrase for messages, such as "its rows".
  let title: String
  let kind: Kind
  let order: KeyOrder
}

/// The columns and indexes of a table, and the parts in which it is compared.
struct TableLayout: Equatable, Sendable {
  struct Column: Equatable, Sendable {
    let name: String
    let type: String
    var isNullable: Bool = false
    var isVirtual: Bool = false

    var operand: ComparisonSQL.Operand {
      let quoted: String = ComparisonSQL.identifier(name)
      // The text of a FLOAT has only six digits.
      return .init(expression: quoted, exactValue: quoted + (type == "float" ? " + 0e0" : type == "bit" ? " + 0" : ""))
    }
  }
  struct IndexPart: Equatable, Sendable {
    /// The column, or nil for an expression.
    var column: Column?
    /// The expression of a functional index, or nil if it cannot be looked up.
    var expression: String?
    var isPrefix: Bool = false
    var isDescending: Bool = false

    /// The part as a column of a range, or nil if the server cannot read ranges of it in the order of the index.
    var ordered: KeyOrder.Column? {
      guard let column, !isPrefix, !column.isVirtual, column.type != "enum", column.type != "set" else { return nil }
      return KeyOrder.Column(operand: column.operand, isDescending: isDescending, isNullable: column.isNullable)
    }
    var operand: ComparisonSQL.Operand? {
      column?.operand ?? expression.map { .init(expression: "(\($0))", exactValue: "(\($0))") }
    }
  }
  struct Index: Equatable, Sendable {
    let name: String
    var type: String = "BTREE"
    var isUnique: Bool = false
    var parts: [IndexPart] = []

    /// The order of the leading parts that can be read in ranges.
    var order: KeyOrder {
      let columns: [KeyOrder.Column] = parts.prefix { $0.ordered != nil }.compactMap(\.ordered)
      let isKey: Bool = isUnique && columns.count == parts.count && !columns.contains(where: \.isNullable)
      return KeyOrder(index: name, columns: columns, isUnique: isKey)
    }
  }
  let name: TableName
  var columns: [Column] = []
  /// The indexes that queries can use.
  var indexes: [Index] = []

  /// The values of the stored columns; a virtual column has only the value that the reading session computes.
  var storedValues: [String] { columns.filter { !$0.isVirtual }.map(\.operand.exactValue) }
  /// The order in which the rows are read: that of the primary key, or else that of the most suitable other index.
  var rowOrder: KeyOrder {
    let orders: [KeyOrder] = indexes.filter { $0.type == "BTREE" }.map(\.order).filter { !$0.columns.isEmpty }
    return orders.first { $0.index == "PRIMARY" } ?? orders.first(where: \.isUnique) ?? orders.first ?? KeyOrder()
  }

  /// The parts, without the searches for single words, which depend on the table's contents.
  var parts: [TablePart] {
    let rows: KeyOrder = rowOrder
    return [
      TablePart(title: "its definition", kind: .definition, order: KeyOrder()),
      TablePart(title: "its rows", kind: .entries(storedValues), order: rows),
    ] + indexes.compactMap { part(for: $0, rows: rows) }
  }
  private func part(for index: Index, rows: KeyOrder) -> TablePart? {
    let title: String = "its index \(ComparisonSQL.identifier(index.name))"
    let operands: [ComparisonSQL.Operand] = index.parts.compactMap(\.operand)
    guard index.name != "PRIMARY", operands.count == index.parts.count else { return nil }
    if index.type == "FULLTEXT" {
      return TablePart(
        title: title, kind: .documents(index: index.name, columns: operands.map(\.expression)), order: rows)
    }
    guard index.type == "BTREE" else { return nil }
    var order: KeyOrder = index.order
    guard order.columns.count == index.parts.count else {
      return TablePart(title: title, kind: .lookups(index: index.name, operands), order: rows)
    }
    guard index.name != rows.index else { return nil }
    // Each entry also has the primary key, which orders the entries with equal values.
    let primary: [KeyOrder.Column] = (rows.index == "PRIMARY" ? rows.columns : []).filter {
      !operands.contains($0.operand)
    }
    let values: [String] = (order.columns + primary).map(\.operand.exactValue)
    if !index.isUnique { order.columns += primary }
    return TablePart(title: title, kind: .entries(values), order: order)
  }
}

extension TableLayout {
  /// The condition on `information_schema.tables` for a table that is compared.
  static let isCompared: String = "engine = 'InnoDB' AND table_type IN ('BASE TABLE', 'SYSTEM VERSIONED')"

  /// Reads the layout from a server's catalog, or returns nil if there is no such table.
  init?(of name: TableName, isMariaDB: Bool, _ query: (String) throws -> [[SQLValue]]) throws {
    func rows(_ selection: String, of view: String, _ rest: String) throws -> [[String]] {
      try query("SELECT \(selection) FROM information_schema.\(view) WHERE \(name.catalogCondition) \(rest)")
        .map { $0.map(ComparisonSQL.text) }
    }
    guard try !rows("1", of: "tables", "AND \(Self.isCompared)").isEmpty else { return nil }
    self.name = name
    columns = try rows("column_name, data_type, is_nullable, extra", of: "columns", "ORDER BY ordinal_position").map {
      Column(name: $0[0], type: $0[1], isNullable: $0[2] == "YES", isVirtual: $0[3].contains("VIRTUAL"))
    }
    let parts: [[String]] = try rows(
      "index_name, index_type, non_unique, column_name, sub_part, collation, " + (isMariaDB ? "NULL" : "expression"),
      of: "statistics",
      "AND " + (isMariaDB ? "ignored = 'NO'" : "is_visible = 'YES'") + " ORDER BY index_name, seq_in_index")
    let hasExpressions: Bool = parts.contains { !$0[6].isEmpty }
    let definition: String =
      try hasExpressions ? query("SHOW CREATE TABLE \(name)").first.map { ComparisonSQL.text($0[1]) } ?? "" : ""
    for row in parts {
      if indexes.last?.name != row[0] { indexes.append(Index(name: row[0], type: row[1], isUnique: row[2] == "0")) }
      indexes[indexes.count - 1].parts.append(
        IndexPart(
          column: columns.first { $0.name == row[3] }, expression: Self.expression(row[6], in: definition),
          isPrefix: !row[4].isEmpty, isDescending: row[5] == "D"))
    }
  }

  /// Returns the SQL of an expression that MySQL's catalog shows with the escapes of a string, if it is usable.
  ///
  /// The catalog garbles characters outside of ASCII, so the result has to occur in the table's definition. A backslash
  /// could end a string in one SQL mode and not in another, and the array of a multi-valued index cannot be selected.
  static func expression(_ escaped: String, in definition: String) -> String? {
    let bytes: [UInt8] = Array(escaped.utf8).replacing(Array("\\'".utf8), with: Array("'".utf8))
    let text: String = String(decoding: bytes, as: UTF8.self)
    guard !text.isEmpty, !bytes.contains(UInt8(ascii: "\\")), !text.hasSuffix(" array)"),
      Array(definition.utf8).contains(Array("(\(text))".utf8))
    else { return nil }
    return text
  }
}
