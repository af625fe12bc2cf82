extension [UInt8] {
  /// The bytes as lowercase hexadecimal digits.
  package var hexDigits: String { hexDigits(from: UInt8(ascii: "a")) }
  /// The bytes as uppercase hexadecimal digits.
  package var uppercaseHexDigits: String { hexDigits(from: UInt8(ascii: "A")) }
  private func hexDigits(from ten: UInt8) -> String {
    String(unsafeUninitializedCapacity: 2 * count) { text in
      func digit(_ value: UInt8) -> UInt8 { value + (value < 10 ? 48 : ten - 10) }
      for (index, byte) in enumerated() {
        (text[2 * index], text[2 * index + 1]) = (digit(byte >> 4), digit(byte & 15))
      }
      return 2 * count
    }
  }
  /// Reads pairs of hexadecimal digits, or returns nil if the text has anything else.
  package init?(hexDigits text: Substring) {
    let values = text.utf8.compactMap { (digit: UInt8) -> UInt8? in
      (48...57).contains(digit) ? digit - 48 : (97...102).contains(digit | 32) ? (digit | 32) - 87 : nil
    }
    guard values.count == text.utf8.count, values.count % 2 == 0 else { return nil }
    self = stride(from: 0, to: values.count, by: 2).map { values[$0] << 4 | values[$0 + 1] }
  }
  /// Returns whether the bytes contain `text`, which must not be empty.
  package func contains(text: String) -> Bool {
    let wanted = Array(text.utf8)
    return indices.contains { self[$0] == wanted[0] && self[$0...].starts(with: wanted) }
  }
}
