#if API
  import BorealisSystem

  /// Converts between seconds since the Unix epoch and the forms of ISO 8601 that AWS uses.
  enum WireTime {
    /// The years 1 to 9999.
    static let range = -62_135_596_800.0...253_402_300_799.0

    /// Parses `2026-01-31T12:00:00Z`, with an optional fraction, and with `Z`, an offset or nothing at the end.
    static func seconds(iso8601 text: String) -> Double? {
      var rest = Array(text.utf8.prefix(64))[...]
      guard rest.count < 64, let fields = take("4-2-2T2:2:2", from: &rest), var seconds = seconds(fields) else {
        return nil
      }
      if rest.first == UInt8(ascii: ".") {
        let digits = rest.dropFirst().prefix { (48...57).contains($0) }
        guard !digits.isEmpty, let fraction = Double("0." + String(decoding: digits, as: UTF8.self)) else { return nil }
        seconds += fraction
        rest = rest.dropFirst(digits.count + 1)
      }
      if rest.isEmpty || rest.elementsEqual("Z".utf8) { return seconds }
      guard let sign = [UInt8(ascii: "+"): 1, UInt8(ascii: "-"): -1][rest.removeFirst()],
        let offset = take(rest.count == 4 ? "22" : "2:2", from: &rest), rest.isEmpty, offset[0] < 24, offset[1] < 60
      else { return nil }
      return seconds - Double(sign * (offset[0] * 3600 + offset[1] * 60))
    }

    /// Parses `20260131T120000Z`, the form that Signature Version 4 uses.
    static func seconds(basic text: String) -> Double? {
      var rest = Array(text.utf8)[...]
      guard let fields = take("422T222Z", from: &rest), rest.isEmpty else { return nil }
      return seconds(fields)
    }

    /// Formats a time within `range` in UTC, with milliseconds, or with microseconds if it has any.
    static func iso8601(_ seconds: Double) -> String {
      let total = Int((seconds * 1e6).rounded())
      let micro = (total % 1_000_000 + 1_000_000) % 1_000_000
      var (time, parts) = (time_t((total - micro) / 1_000_000), tm())
      gmtime_r(&time, &parts)
      func padded(_ number: some BinaryInteger, _ width: Int = 2) -> String {
        let digits = String(Int(number))
        return String(repeating: "0", count: max(0, width - digits.utf8.count)) + digits
      }
      let date = "\(padded(parts.tm_year + 1900, 4))-\(padded(parts.tm_mon + 1))-\(padded(parts.tm_mday))"
      let fraction = micro % 1000 == 0 ? padded(micro / 1000, 3) : padded(micro, 6)
      return "\(date)T\(padded(parts.tm_hour)):\(padded(parts.tm_min)):\(padded(parts.tm_sec)).\(fraction)Z"
    }

    /// Reads numbers by a pattern in which a digit is the width of a number, and all else must match literally.
    private static func take(_ pattern: String, from bytes: inout ArraySlice<UInt8>) -> [Int]? {
      var numbers: [Int] = []
      for symbol in pattern.utf8 {
        guard (49...57).contains(symbol) else {
          guard bytes.popFirst() == symbol else { return nil }
          continue
        }
        let digits = bytes.prefix(Int(symbol - 48))
        guard digits.count == Int(symbol - 48), digits.allSatisfy({ (48...57).contains($0) }) else { return nil }
        numbers.append(digits.reduce(0) { $0 * 10 + Int($1 - 48) })
        bytes = bytes.dropFirst(digits.count)
      }
      return numbers
    }

    private static func seconds(_ fields: [Int]) -> Double? {
      let given = [fields[0] - 1900, fields[1] - 1, fields[2], fields[3], fields[4], fields[5]].map { Int32($0) }
      var parts = tm()
      (parts.tm_year, parts.tm_mon, parts.tm_mday) = (given[0], given[1], given[2])
      (parts.tm_hour, parts.tm_min, parts.tm_sec) = (given[3], given[4], given[5])
      let time = timegm(&parts)
      // timegm normalizes the fields, so a date that does not exist comes back changed.
      let normalized = [parts.tm_year, parts.tm_mon, parts.tm_mday, parts.tm_hour, parts.tm_min, parts.tm_sec]
      return normalized == given ? Double(time) : nil
    }
  }
#endif
