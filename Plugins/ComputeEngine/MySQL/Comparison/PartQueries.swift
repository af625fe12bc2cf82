import BorealisComputeEngine

/// The statements with which a part of a table is compared.
///
/// Each one forces an index, so that its result does not depend on the statistics, which differ between the servers.
struct PartQueries {
  /// Those of InnoDB's default stopwords that are long enough to be indexed by default.
  private static let stopwords: String =
    "about are com for from how that the this und was what when where who will with"

  private let part: TablePart
  private let layout: TableLayout
  private var order: KeyOrder { part.order }

  init(_ part: TablePart, of layout: TableLayout) { (self.part, self.layout) = (part, layout) }

  private func source(_ index: String?) -> String {
    "FROM \(layout.name)" + (index.map { " FORCE INDEX (\(ComparisonSQL.identifier($0)))" } ?? "")
  }
  private func rows(in range: KeyRange) -> String { "\(source(order.index)) WHERE \(order.condition(range))" }

  var lastKey: String {
    "SELECT \(order.selection) \(source(order.index)) ORDER BY \(order.ordering(isReversed: true)) LIMIT 1"
  }
  /// Selects the key of an entry of a range, whose first entry has the number 1.
  func key(number: Int, in range: KeyRange) -> String {
    "SELECT \(order.selection) \(rows(in: range)) ORDER BY \(order.ordering()) LIMIT \(number - 1), 1"
  }

  // MARK: Digests

  /// Returns the query whose results are compared, or nil if the range has nothing to look up.
  func digest(_ range: KeyRange, _ writer: (String) throws -> [[SQLValue]]) rethrows -> String? {
    switch part.kind {
    case .definition:
      let columns: String = ComparisonSQL.digest(of: ["column_name", "data_type", "collation_name", "is_nullable"])
      let indexes: String = ComparisonSQL.digest(of: ["index_name", "seq_in_index", "column_name", "non_unique"])
      return "SELECT \(columns) FROM information_schema.columns WHERE \(layout.name.catalogCondition) "
        + "UNION ALL SELECT \(indexes) FROM information_schema.statistics WHERE \(layout.name.catalogCondition)"
    case .entries(let values): return "SELECT \(ComparisonSQL.digest(of: values)) \(rows(in: range))"
    case .lookups(let index, let operands): return try lookups(in: index, operands, range, writer)
    case .documents(let index, let columns):
      let longest: [String] = try writer(texts(columns, range)).compactMap { row in
        Self.words(in: row).max { $0.count < $1.count }
      }
      return longest.isEmpty ? nil : search(Set(longest).sorted().joined(separator: " "), index, columns, range)
    case .search(let index, let columns, let words): return search(words, index, columns, range)
    }
  }
  /// The digest that identifies the rows which an index has found.
  private var foundRows: String {
    ComparisonSQL.digest(of: order.isUnique ? order.columns.map(\.operand.exactValue) : layout.storedValues)
  }
  /// Returns a query that looks up each row of a range by its values and its key.
  ///
  /// The values are constants, because MySQL uses a functional index only for those, and not for `IS NULL`.
  private func lookups(
    in index: String, _ operands: [ComparisonSQL.Operand], _ range: KeyRange,
    _ writer: (String) throws -> [[SQLValue]]
  ) rethrows -> String? {
    let all: [ComparisonSQL.Operand] = operands + order.columns.map(\.operand)
    let usable: [String] = operands.map { operand in
      let isColumn: Bool = layout.columns.contains { $0.operand == operand }
      return "IFNULL(LENGTH(\(operand.expression)) <= 4096, \(isColumn))"
    }
    let values: [[SQLValue]] = try writer(
      "SELECT \(all.map(\.selection).joined(separator: ", ")) \(rows(in: range)) "
        + "AND \(usable.joined(separator: " AND ")) LIMIT \(TableScan.namedRowsMax)")
    let conditions: [String] = values.map { row in
      zip(all, ComparisonSQL.literals(row)).map { ComparisonSQL.equality($0.expression, $1) }.joined(separator: " AND ")
    }
    return values.isEmpty ? nil : "SELECT \(foundRows) \(source(index)) WHERE \(conditions.joined(separator: " OR "))"
  }

  // MARK: Full-text indexes

  /// Selects the beginnings of the texts of the first rows of a range.
  func texts(_ columns: [String], _ range: KeyRange) -> String {
    "SELECT \(columns.map { "LEFT(\($0), 1000)" }.joined(separator: ", ")) \(rows(in: range)) "
      + "LIMIT \(TableScan.namedRowsMax)"
  }
  /// Returns the searches that show whether two indexes have the same stopwords: the defaults, and frequent words.
  static func searches(in texts: [[SQLValue]]) -> [String] {
    var counts: [String: Int] = [:]
    for word in texts.flatMap(words) where word.count >= 3 { counts[word, default: 0] += 1 }
    return [stopwords] + counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.prefix(12).map(\.key)
  }
  /// Returns the words of a row, which contain none of the operators of a search.
  private static func words(in row: [SQLValue]) -> [String] {
    row.flatMap { ComparisonSQL.text($0).lowercased().unicodeScalars.split { !isInWord($0) } }
      .map { String(String.UnicodeScalarView($0.prefix(32))) }
  }
  private static func isInWord(_ scalar: Unicode.Scalar) -> Bool {
    // MySQL's parser of searches fails on characters outside the Basic Multilingual Plane.
    scalar.value <= 0xFFFF && (scalar.properties.isAlphabetic || ("0"..."9").contains(scalar))
  }
  /// Returns a search in boolean mode, in which the rows that are found do not depend on their relevance.
  private func search(_ words: String, _ index: String, _ columns: [String], _ range: KeyRange) -> String {
    "SELECT \(foundRows) \(source(index)) WHERE MATCH (\(columns.joined(separator: ", "))) "
      + "AGAINST (\(ComparisonSQL.string(words)) IN BOOLEAN MODE) AND \(order.condition(range))"
  }

  // MARK: Locks

  /// Whether the digest reads a snapshot; the catalog and full-text indexes always show their latest state.
  var hasSnapshots: Bool {
    switch part.kind {
    case .entries, .lookups: true
    case .definition, .documents, .search: false
    }
  }
  /// The statements that take a snapshot, and the metadata lock that keeps DDL from invalidating it.
  var snapshot: [String] { ["START TRANSACTION WITH CONSISTENT SNAPSHOT", openTable] }
  private var openTable: String { "SELECT 1 FROM \(layout.name) LIMIT 0" }

  /// Returns the statement that keeps other sessions from changing the digest of a range, if autocommit is off.
  ///
  /// It never waits for a row, so it cannot cause a deadlock between rows. `LOCK TABLES` also takes an InnoDB table
  /// lock, which stops XA commits and foreign key cascades.
  func lock(_ range: KeyRange, _ kind: TableScan.Lock, isMariaDB: Bool) -> String {
    guard part.kind != .definition else { return openTable }
    guard kind == .rows else { return "LOCK TABLES \(layout.name) READ" }
    // The values are selected, because a query that an index covers locks only that index.
    var values: [String] = layout.storedValues
    if case .entries(let own) = part.kind { values = own }
    return "SELECT \(ComparisonSQL.digest(of: values)) \(rows(in: range)) "
      + (isMariaDB ? "LOCK IN SHARE MODE NOWAIT" : "FOR SHARE NOWAIT")
  }
}
