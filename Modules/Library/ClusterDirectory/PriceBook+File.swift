import Borealis
import BorealisParsing
import Foundation

// Reads and writes a price book, the JSON file with the prices for cost estimates. Unknown keys are refused, because a
// misspelled price would give a wrong estimate.
extension PriceBook {
  private static let settings = ["format", "name", "date", "currency", "source", "standard", "ioOptimized"]
  private static let prices = [
    "acuHour", "instanceHour", "provisionedACUHour", "storageGBMonth", "millionIOs", "backupGBMonth",
  ]

  /// Reads a book.
  ///
  /// - Throws: An error if the file is unreadable or invalid, with the line of the mistake where that is known.
  package static func load(from path: String) throws(ControlError) -> PriceBook {
    guard let data = try? FileHandle(forReadingAtPath: path)?.read(upToCount: 1 << 20) else {
      throw ControlError(
        """
        cannot read \(path) as a text file; `borealis cost --print-prices` prints a price book that you can use \
        as a template
        """)
    }
    guard let text = TextFile.text(data) else { throw ControlError("\(path) \(TextFile.refusal)") }
    let root: JSONOutline
    do throws(JSONOutline.Failure) { root = try JSONOutline(parsing: Array(text.utf8)) } catch {
      throw ControlError("\(path) is not valid JSON, line \(error.line): \(error.reason)")
    }
    func refusal(_ line: Int, _ why: String) -> ControlError { ControlError("\(path), line \(line): \(why)") }
    func check(_ object: JSONOutline?, _ known: [String]) throws(ControlError) {
      var seen: Set<String> = []
      for member in object?.members ?? [] {
        guard known.contains(member.name) else {
          throw refusal(
            member.line, "unknown setting '\(member.name)'; the settings are \(known.joined(separator: ", "))")
        }
        guard seen.insert(member.name).inserted else {
          throw refusal(member.line, "'\(member.name)' is specified twice")
        }
      }
    }
    try check(root, settings)
    for tier in [root["standard"], root["ioOptimized"]] {
      try check(tier, prices)
      let all = (tier?.members ?? []).filter { $0.name != "instanceHour" } + (tier?["instanceHour"]?.members ?? [])
      for price in all {
        if case .number(let digits) = price.value.value, let value = Double(digits), value >= 0, value < 1e12 {
          continue
        }
        throw refusal(price.line, "'\(price.name)' must be a non-negative number")
      }
    }
    let book: PriceBook
    do { book = try JSONDecoder().decode(PriceBook.self, from: Data(root.text.utf8)) } catch let error
      as DecodingError
    {
      let (place, why) = ClusterFile.explanation(of: error)
      throw refusal(root.line(of: place), why)
    } catch { throw ControlError("cannot parse \(path): \(error)") }
    guard book.format == 1 else {
      throw ControlError("\(path) has format \(book.format), but this version supports only format 1")
    }
    guard book.ageInDays != nil else {
      throw refusal(root["date"]?.line ?? 1, "the date must have the form YYYY-MM-DD, such as 2026-12-22")
    }
    return book
  }

  /// The text of the book's file.
  package var text: String { JSONText.encode(self, .pretty) }
  /// The days since its date, or nil if the date is invalid.
  package var ageInDays: Int? {
    guard date.count == 10, let day = try? Date(date + "T00:00:00Z", strategy: .iso8601) else { return nil }
    return Int(-day.timeIntervalSinceNow / 86_400)
  }
}
