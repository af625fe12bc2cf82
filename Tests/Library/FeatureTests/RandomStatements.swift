import Borealis

/// Generates queries over a table whose columns have every affinity and hold values of every type.
struct RandomStatements {
  static let schema = """
    CREATE TABLE a (id INTEGER PRIMARY KEY, i INTEGER, r REAL, t TEXT, n NUMERIC, b, c TEXT COLLATE NOCASE,
      g AS (i + 1), large);
    CREATE TABLE b (id INTEGER PRIMARY KEY, i INTEGER, t TEXT);
    CREATE INDEX b_t ON b (t);
    CREATE VIEW v AS SELECT * FROM a WHERE i > 0
    """
  /// Runs after the first rows, which therefore lack the column.
  static let laterColumn = "ALTER TABLE a ADD COLUMN later INTEGER DEFAULT 3"
  private static let columns = ["id", "i", "r", "t", "n", "b", "c", "g", "later"]
  private static let literals = [
    "NULL", "0", "1", "-1", "3", "7", "300", "-70000", "2147483648", "9007199254740992", "9007199254740993",
    "9223372036854775807", "-9223372036854775808", "0.1", "0.30000000000000004", "0.3", "3.0", "-2.5", "1e300", "9e999",
    "9007199254740993.0", "''", "'3'", "' 3'", "'3.0'", "'1e2'", "'-1'", "'abc'", "'ABC'", "'abc '", "'abd'", "'ü'",
    "'2024-01-01'", "'2024-06-30'", "'1e-2'", "x''", "x'616263'", "0.1 + 0.2", "2 * 1.5", "5 - 2",
  ]
  private static let values: [SQLValue] = [
    nil, 0, 3, -1, 0.3, 3.0, "3", "abc", "2024-01-01", "a\0b", 9_007_199_254_740_993,
  ]
  private var random: DeterministicGenerator
  private var parameters: [SQLValue] = []

  init(seed: UInt64) { random = DeterministicGenerator(seed: seed) }
  private mutating func pick<T>(_ choices: [T]) -> T { choices[random.index(choices.count)] }

  /// Returns a statement that writes a row of each table.
  mutating func write(id: Int) -> String {
    let row = (0..<6).map { _ in pick(Self.literals) }.joined(separator: ", ")
    return """
      INSERT OR REPLACE INTO a (id, i, r, t, n, b, c, large)
      VALUES (\(id), \(row), printf('%.*c', \(random.chance(1, in: 40) ? 20_000 : random.index(400)), 'x'));
      INSERT OR REPLACE INTO b VALUES (\(id % 12), \(pick(Self.literals)), \(pick(Self.literals)))
      """
  }

  private mutating func operand() -> String {
    guard random.chance(1, in: 4) else { return pick(Self.literals) }
    parameters.append(pick(Self.values))
    return "?\(parameters.count)"
  }
  private mutating func test() -> String {
    let (column, relation) = ("a." + pick(Self.columns), pick(["<", "<=", ">", ">=", "=", "<>"]))
    switch random.index(20) {
    case 0, 1: return "\(operand()) \(relation) \(column)"
    case 2, 3: return "\(column) \(pick(["", "NOT "]))BETWEEN \(operand()) AND \(operand())"
    case 4: return "\(column) \(pick(["IS", "IS NOT"])) \(operand())"
    case 5: return "(\(test()) OR \(test()))"
    case 6: return "NOT (\(test()))"
    case 7: return "\(column) \(relation) a.\(pick(Self.columns))"
    case 8: return "\(column) \(pick(["IN", "NOT IN"])) (\(operand()), \(operand()))"
    case 9: return "\(column) \(relation) \(operand()) COLLATE \(pick(["NOCASE", "RTRIM", "BINARY"]))"
    case 10: return "\(column) \(relation) CAST(\(operand()) AS \(pick(["TEXT", "REAL", "INTEGER"])))"
    case 11: return "\(pick(["+", "-", "abs", "length", "typeof"]))(\(column)) \(relation) \(operand())"
    default: return "\(column) \(relation) \(operand())"
    }
  }
  mutating func query() -> (sql: String, parameters: [SQLValue]) {
    parameters = []
    let filter = (0...random.index(3)).map { _ in test() }.joined(separator: " AND ")
    let (x, y) = ("a." + pick(Self.columns), "a." + pick(Self.columns))
    let sql = pick([
      "SELECT \(x), \(y) FROM a WHERE \(filter)", "SELECT count(*), total(\(x)), min(\(y)) FROM a WHERE \(filter)",
      "SELECT \(x), count(\(y)) FROM a WHERE \(filter) GROUP BY 1", "SELECT DISTINCT \(x) FROM v a WHERE \(filter)",
      "SELECT a.id, length(large), substr(large, -2) FROM a WHERE \(filter) ORDER BY \(x), 1 LIMIT 7",
      "SELECT * FROM a WHERE \(filter) LIMIT 3 OFFSET 2", "SELECT \(x) FROM a WHERE \(filter) ORDER BY id DESC LIMIT 9",
      "SELECT count(*), max(b.t) FROM a JOIN b ON b.i = \(x) WHERE \(filter)",
      "SELECT b.id, count(\(x)) FROM b LEFT JOIN a ON \(filter) AND b.i = \(y) GROUP BY 1",
      "SELECT count(*), count(b.id) FROM a LEFT JOIN b ON b.id = \(x) WHERE \(filter)",
      "SELECT id FROM b WHERE i IN (SELECT \(x) FROM a WHERE \(filter))",
      "SELECT id, (SELECT count(*) FROM a WHERE \(filter) AND \(x) > b.i) FROM b WHERE id < 3",
      "SELECT \(x), (SELECT t FROM a o WHERE o.id = a.id + 1) FROM a WHERE \(filter)",
      "SELECT \(x) FROM a WHERE \(filter) UNION SELECT t FROM b", "SELECT count(*), max(\(x)) FROM a",
      "SELECT sum(a.id) OVER (ORDER BY \(x), a.id) FROM a WHERE \(filter) LIMIT 20",
    ])
    return (sql, sql.contains("?") ? parameters : [])
  }
}
