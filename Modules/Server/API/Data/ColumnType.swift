#if API
  /// How the Data API represents the values of an SQL type, and how JDBC describes that type.
  struct ColumnType {
    enum Kind { case boolean, integer, real, decimal, blob, text, zonedTimestamp, jsonb }

    let kind: Kind
    /// The constant of `java.sql.Types`.
    let code: Int
    /// The precision, if it is the same for all columns of the type.
    var precision = 0

    static let arrayCode = 2003

    /// Returns the type with a name, which is in lower case for PostgreSQL and in upper case for MySQL.
    static func named(_ name: String) -> ColumnType {
      switch name.hasSuffix(" UNSIGNED") ? String(name.dropLast(9)) : name {
      case "bool", "bit", "BIT": ColumnType(kind: .boolean, code: -7, precision: 1)
      case "TINYINT": ColumnType(kind: .integer, code: -6)
      case "int2", "SMALLINT", "YEAR": ColumnType(kind: .integer, code: 5, precision: 5)
      case "int4", "INT", "MEDIUMINT": ColumnType(kind: .integer, code: 4, precision: 10)
      case "int8", "BIGINT": ColumnType(kind: .integer, code: -5, precision: 19)
      case "float4", "FLOAT": ColumnType(kind: .real, code: 7, precision: 8)
      case "float8", "DOUBLE": ColumnType(kind: .real, code: 8, precision: 17)
      case "numeric": ColumnType(kind: .decimal, code: 2)
      case "DECIMAL": ColumnType(kind: .decimal, code: 3)
      case "bytea", "BINARY": ColumnType(kind: .blob, code: -2, precision: Int(Int32.max))
      case "VARBINARY": ColumnType(kind: .blob, code: -3)
      case "BLOB": ColumnType(kind: .blob, code: -4)
      case "bpchar", "char", "CHAR": ColumnType(kind: .text, code: 1)
      case "text", "varchar", "name", "VARCHAR": ColumnType(kind: .text, code: 12, precision: Int(Int32.max))
      case "TEXT", "JSON": ColumnType(kind: .text, code: -1)
      case "date", "DATE": ColumnType(kind: .text, code: 91, precision: 13)
      case "time", "timetz", "TIME": ColumnType(kind: .text, code: 92, precision: 15)
      case "timestamp", "DATETIME", "TIMESTAMP": ColumnType(kind: .text, code: 93, precision: 29)
      case "timestamptz": ColumnType(kind: .zonedTimestamp, code: 93, precision: 35)
      case "jsonb": ColumnType(kind: .jsonb, code: 1111)
      case "oid": ColumnType(kind: .text, code: -5, precision: 10)
      case "NULL": ColumnType(kind: .text, code: 0)
      default: ColumnType(kind: .text, code: 1111)
      }
    }
  }
#endif
