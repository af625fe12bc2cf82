import BorealisComputeEngine
import CBorealisPQ

extension PQSession {
  /// Rewrites timestamps before the year 1, such as `Date.distantPast`, in the only notation that PostgreSQL accepts.
  ///
  /// If there is such a value, the server is asked for the types of the parameters, so that no string is changed.
  func convertingEarlyDates(_ values: [SQLValue], as types: [Oid], of sql: String) throws(SQLError) -> [SQLValue] {
    guard values.contains(where: { Self.withEra($0) != nil }) else { return values }
    return zip(values, try describe(sql, types)).map { value, type in
      PQValues.TypeNumber.dates.contains(type) ? Self.withEra(value) ?? value : value
    }
  }
  /// Returns the text of a `Date` with its year counted BC, or nil for a later date or another value.
  private static func withEra(_ value: SQLValue) -> SQLValue? {
    let afterYear = "-01-01 00:00:00.000000Z".utf8.count
    guard case .text(let text) = value, text.utf8.count == afterYear + (text.hasPrefix("-") ? 5 : 4),
      text.hasSuffix("Z"), let year = Int(text.dropLast(afterYear)), year <= 0
    else { return nil }
    let digits = "\(1 - year)"
    return .text("\(String(repeating: "0", count: max(0, 4 - digits.count)))\(digits)\(text.suffix(afterYear)) BC")
  }
}
