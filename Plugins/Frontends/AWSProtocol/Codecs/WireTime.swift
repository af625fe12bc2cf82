#if API
  import BorealisParsing

  /// Converts between seconds since the Unix epoch and the form of ISO 8601 that AWS uses.
  enum WireTime {
    /// The years 1 to 9999.
    static let range = -62_135_596_800.0...253_402_300_799.0

    /// Parses `2026-01-31T12:00:00Z`, with an optional fraction, and with `Z`, an offset or nothing at the end.
    static func seconds(iso8601 text: String) -> Double? {
      text.utf8.count < 64 && text.contains("T") ? ISOTimestamp(text)?.interval : nil
    }

    /// Formats a time within `range` in UTC, with milliseconds, or with microseconds if it has any.
    static func iso8601(_ seconds: Double) -> String {
      let text: String = TimestampFormatter.dateAndTime(microseconds: Int((seconds * 1e6).rounded()), separator: "T")
      return text.dropLast(text.hasSuffix("000") ? 3 : 0) + "Z"
    }
  }
#endif
