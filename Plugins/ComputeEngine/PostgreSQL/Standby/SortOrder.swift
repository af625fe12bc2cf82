import BorealisComputeEngine
import BorealisCore

/// Runs a query in one database, and returns its rows as text, in which NULL is empty.
typealias TextQuery = (String) throws(SQLError) -> [[String]]

/// The order in which a server's C library sorts a fixed sample of texts in one locale.
///
/// A version does not suffice, because PostgreSQL reports none for C.UTF-8, whose order has changed with glibc 2.35.
struct SortOrder: Equatable, Sendable {
  let locale: String
  /// The encoding of the database.
  let encoding: String
  /// A hash of the sorted sample.
  let digest: String
  /// The version that the C library reports, if any.
  var version: String = ""

  /// The condition that a row of `pg_collation` has the locale of a database, in any spelling.
  static let ofDatabases: String =
    "lower(replace(collcollate, '-', '')) IN (SELECT lower(replace(datcollate, '-', '')) FROM pg_database)"
  /// The condition that a column or an index uses a row of `pg_collation`.
  static let isUsed: String =
    "oid IN (SELECT attcollation FROM pg_attribute UNION SELECT unnest(indcollation::oid[]) FROM pg_index)"
  /// The SQLSTATE of a locale that cannot be loaded.
  private static let invalidParameter: String = "22023"

  /// Sorts in a database's own locale, and in those of the collations that meet a condition; blocks.
  ///
  /// It skips the locales of `known`, and those that the server's machine lacks.
  static func sample(_ condition: String, except known: [SortOrder] = [], _ query: TextQuery) throws(SQLError)
    -> [SortOrder]
  {
    let collations: String = """
      SELECT locale, getdatabaseencoding()::text, min(name), coalesce(max(version), '') FROM (
        SELECT datcollate::text, '"default"', NULL FROM pg_database d
        WHERE datname = current_database() AND coalesce(to_jsonb(d)->>'datlocprovider', 'c') = 'c'
        UNION ALL SELECT collcollate::text, oid::regcollation::text, pg_collation_actual_version(oid) FROM pg_collation
        WHERE collprovider = 'c' AND collencoding IN (-1, pg_char_to_encoding(getdatabaseencoding())) AND (\(condition))
      ) locales (locale, name, version) WHERE locale NOT IN ('C', 'POSIX') GROUP BY 1 ORDER BY 1
      """
    var orders: [SortOrder] = []
    for row in try query(collations) where !known.contains(where: { $0.locale == row[0] && $0.encoding == row[1] }) {
      do throws(SQLError) {
        let digest: String = try query(digestQuery(collation: row[2])).joined().joined()
        orders.append(SortOrder(locale: row[0], encoding: row[1], digest: digest, version: row[3]))
      } catch { guard error.state == invalidParameter else { throw error } }
    }
    return orders
  }

  /// Returns the query for `digest`.
  ///
  /// The sample is sent as bytes, which are also valid texts in every encoding that has one byte for each character.
  /// The other encodings, such as EUC_JP, get only its ASCII texts.
  static func digestQuery(collation: String) -> String {
    """
    SELECT encode(sha256(string_agg(bytes, ','::bytea
      ORDER BY convert_from(bytes, getdatabaseencoding()) COLLATE \(collation), bytes)), 'hex')
    FROM unnest(string_to_array('\(sample)', ' ')) hex, decode(hex, 'hex') bytes
    WHERE getdatabaseencoding() = 'UTF8' OR hex ~ '^([0-7].)*$'
      OR pg_encoding_max_length(pg_char_to_encoding(getdatabaseencoding())) = 1
    """
  }
  /// The texts in hexadecimal: all Latin, Greek and Cyrillic letters, a selection of every plane, and short words.
  ///
  /// Stored digests depend on it, so a change needs a new tag in the file of `SourceSettings`.
  private static let sample: String = {
    let points: [Int] =
      Array(1..<0x500) + stride(from: 0x500, to: 0x20000, by: 101) + stride(from: 0x20000, to: 0x110000, by: 9973)
    let letters: [String] = points.compactMap(Unicode.Scalar.init).map(String.init)
    let parts: [String] = ["", " ", "-", "_", ".", "1", "a", "A", "ä", "c", "h", "ss", "ß", "z", "\u{1F600}"]
    let words: [String] = parts.flatMap { first in parts.map { "1" + first + $0 + "b" } }
    return (letters + words).map { $0.utf8.map { hexadecimal(UInt64($0), digits: 2) }.joined() }.joined(separator: " ")
  }()
}
