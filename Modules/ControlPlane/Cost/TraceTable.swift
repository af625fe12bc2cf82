import BorealisClusterModel
import BorealisCore
import BorealisParsing

/// The column layout of a `LoadTrace` in CSV, which converts each line into the load of one instance at one time.
struct TraceTable {
  /// The known column names, keyed by their letters alone, because headers are matched without case and punctuation.
  private static let columns = Dictionary(
    uniqueKeysWithValues: LoadTrace.columns.map { ($0.filter(\.isLetter), $0) })

  private let separator: UInt8
  private var places: [String: Int] = [:]
  private var names: [String] = []
  /// The last time of each instance, which resolves the local times that occur twice when daylight saving time ends.
  private var lastTimes: [InstanceIdentifier: UInt64] = [:]
  private var localOffset: Int?
  /// The first line whose time is a number with a fraction.
  ///
  /// Spreadsheets store times as fractional days, which would be misread as seconds. If there is such a line and all
  /// times are plausible as day numbers, the caller rejects the trace and names the line in its error.
  private(set) var firstFractionalTime: Int?

  /// Reads a header line, and fails if it lacks a required column.
  init?(header: String) {
    separator = ";\t".utf8.first(where: header.utf8.contains) ?? UInt8(ascii: ",")
    names = Self.fields(of: header, separator: separator) ?? []
    let keys = names.map { $0.lowercased().filter { $0.isLetter || $0.isNumber } }
    for (place, key) in keys.enumerated().reversed() {
      if let column = Self.columns[key] { places[column] = place }
    }
    places["time"] = places["time"] ?? keys.firstIndex { $0 == "timestamp" || $0 == "datetime" }
    guard places["time"] != nil, places["processors"] != nil else { return nil }
  }

  /// The assumptions that were made about the lines so far.
  var notes: [String] {
    let ignored = names.indices.filter { !places.values.contains($0) && !names[$0].isEmpty }.map { "'\(names[$0])'" }
    var notes = ignored.isEmpty ? [] : ["these columns are ignored: \(ignored.joined(separator: ", "))"]
    if let localOffset, localOffset != 0 {
      notes.append("times without a zone are read as local time (\(TimestampFormatter.offset(localOffset)) at first)")
    }
    return notes
  }

  /// Returns the fields of a line without the spaces around them, or nil if a quotation mark is not closed.
  private static func fields(of line: String, separator: UInt8) -> [String]? {
    var reader: CSVReader = CSVReader(line, separator: separator)
    reader.ignoresLeadingSpaces = true
    return (try? reader.next())?.fields.map { field in
      var bytes: Substring.UTF8View = field.utf8.drop { $0 == 32 }
      while bytes.last == 32 { bytes = bytes.dropLast() }
      return String(Substring(bytes))
    }
  }

  /// Parses a number, which may have spaces between its digits and, unless commas separate columns, a decimal comma.
  private func number(_ text: String) -> Double? {
    if let value = Double(text) { return value }
    let digits = text.filter { !$0.isWhitespace }
    return Double(separator == UInt8(ascii: ",") ? digits : digits.replacing(",", with: "."))
  }

  mutating func moment(_ line: String, _ lineNumber: Int) throws(LoadTraceError) -> LoadTrace.Moment {
    guard let fields = Self.fields(of: line, separator: separator) else {
      throw LoadTraceError(line: lineNumber, reason: "a quotation mark is not closed")
    }
    guard fields.dropFirst(names.count).allSatisfy(\.isEmpty) else {
      throw LoadTraceError(line: lineNumber, reason: "there are \(fields.count) values for \(names.count) columns")
    }
    let table = self
    func text(_ name: String) -> String? {
      table.places[name].flatMap { $0 < fields.count && !fields[$0].isEmpty ? fields[$0] : nil }
    }
    func value(_ name: String, most: Double = 1e18, isWhole: Bool = false) throws(LoadTraceError) -> Double? {
      guard let text = text(name) else { return nil }
      // In a column of whole numbers, "1.234" and "1,234" probably mean 1234, so reject them instead of reading 1.
      if isWhole, text.utf8.dropLast(3).last == 44 || text.utf8.dropLast(3).last == 46,
        (5...7).contains(text.utf8.count), text.first != "0", text.last?.isNumber == true
      {
        throw LoadTraceError(
          line: lineNumber, reason: "\(name) is '\(text)'; specify a whole number without a thousands separator")
      }
      let value = table.number(text) ?? (name.hasSuffix("_bytes") ? SizeParser.bytes(text).map { Double($0) } : nil)
      if let value, value >= 0, value <= most { return value }
      let range = most < 1e18 ? "from 0 to \(fixed(most, 0))" : "without thousands separators, or a size such as 2 GB"
      throw LoadTraceError(line: lineNumber, reason: "\(name) is '\(text.prefix(40))'; specify a number \(range)")
    }
    func bytes(_ name: String) throws(LoadTraceError) -> ByteCount {
      ByteCount(UInt64(try value(name, isWhole: true) ?? 0))
    }
    guard let writtenTime = text("time"), let processors = try value("processors", most: 4096) else {
      throw LoadTraceError(line: lineNumber, reason: "a value is missing; specify time and processors (CPUs in use)")
    }
    guard let role = InstanceRole(rawValue: text("role")?.lowercased() ?? "writer") else {
      throw LoadTraceError(line: lineNumber, reason: "the role must be 'writer' or 'reader'")
    }
    var sample = LoadTrace.Sample(
      InstanceIdentifier(text("instance") ?? role.rawValue), role, processors: processors,
      memoryWanted: try bytes("memory_bytes"), connections: Int(try value("connections", most: 1e6, isWhole: true) ?? 0)
    )
    sample.tier = try value("tier", most: 15).map { PromotionTier(Int($0)) } ?? .standard
    sample.idleSeconds = try value("idle_seconds", most: 1e10)
    (sample.writeIOs, sample.readIOs) = (try value("write_ios", most: 1e9) ?? 0, try value("read_ios", most: 1e9) ?? 0)
    let (storage, backup) = (try bytes("storage_bytes"), try bytes("backup_bytes"))
    return LoadTrace.Moment(
      time: try time(writtenTime, of: sample.instance, lineNumber), [sample], storage: storage, backup: backup)
  }

  /// Parses a time as seconds since 1970.
  private mutating func time(_ text: String, of instance: InstanceIdentifier, _ line: Int) throws(LoadTraceError)
    -> UInt64
  {
    func invalid(_ reason: String) -> LoadTraceError {
      LoadTraceError(line: line, reason: "time is '\(text.prefix(60))'; \(reason)")
    }
    let forms = "specify a date and time such as 2026-12-21 14:03:10, or the seconds or milliseconds since 1970"
    if let value = number(text) {
      if value != value.rounded() { firstFractionalTime = firstFractionalTime ?? line }
      if (0...1e10).contains(value) { return UInt64(value) }
      // A larger number is in milliseconds, microseconds or nanoseconds. Use the unit that gives a year from 2001 to
      // 2286.
      let scaled: [Double] = [value / 1e3, value / 1e6, value / 1e9]
      guard let seconds = scaled.first(where: { (1e9...1e10).contains($0) }) else { throw invalid(forms) }
      return UInt64(seconds)
    }
    let parsed: Timestamp?
    do { parsed = try Timestamp.parse(text, now: nil) } catch { throw invalid(error.description) }
    guard let parsed, parsed.moments.allSatisfy({ (0...10_000_000_000).contains($0) }) else { throw invalid(forms) }
    let moments = parsed.moments.map { UInt64($0) }
    let time = moments.first { $0 > lastTimes[instance] ?? 0 } ?? moments[moments.count - 1]
    lastTimes[instance] = time
    if parsed.isLocal, localOffset == nil { localOffset = TimeZoneRules.local.offset(Int(time)).seconds }
    return time
  }
}
