import CBorealisSQLite

/// Backports the SQL functions that occur in dumps from newer versions of SQLite.
enum SQLiteFunctions {
  /// The first version with `unistr`, which its dumps use for text with control characters.
  private static let versionOfUnistr: Int32 = 3_050_000

  /// Registers the functions that the installed library lacks.
  static func add(to connection: OpaquePointer) {
    guard sqlite3_libversion_number() < versionOfUnistr else { return }
    sqlite3_create_function_v2(
      connection, "unistr", 1, SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS, nil,
      { context, _, values in
        guard let bytes = sqlite3_value_text(values?[0]) else { return sqlite3_result_null(context) }
        let text = String(cString: bytes)
        guard let plain = SQLiteFunctions.unescaped(text) else {
          return sqlite3_result_error(context, "invalid Unicode escape", -1)
        }
        borealis_sqlite_result_text(context, plain, Int32(clamping: plain.utf8.count))
      }, nil, nil, nil)
  }

  /// Decodes `\XXXX`, `\uXXXX`, `\+XXXXXX`, `\UXXXXXXXX` and `\\`, or returns nil for an invalid escape.
  static func unescaped(_ text: String) -> String? {
    var out = String.UnicodeScalarView()
    var rest = text.unicodeScalars[...]
    while let scalar = rest.popFirst() {
      guard scalar == "\\" else {
        out.append(scalar)
        continue
      }
      var digits = 4
      switch rest.first {
      case "\\":
        out.append("\\")
        rest.removeFirst()
        continue
      case "u": rest.removeFirst()
      case "+":
        digits = 6
        rest.removeFirst()
      case "U":
        digits = 8
        rest.removeFirst()
      default: break
      }
      let code = rest.prefix(digits)
      guard code.count == digits, let value = UInt32(String(String.UnicodeScalarView(code)), radix: 16),
        let found = Unicode.Scalar(value)
      else { return nil }
      out.append(found)
      rest.removeFirst(digits)
    }
    return String(out)
  }
}
