/// Parses amounts of memory and disk space.
package enum SizeParser {
  /// Parses a text such as `512 MiB`, `4GB` or `1.5g` as a number of bytes, and returns nil if it is not a size.
  ///
  /// Letter case is ignored. Every unit is a power of 1024, as in PostgreSQL's parameters, so `GB` means `GiB`. A
  /// number without a unit is accepted only if there is a `defaultUnit`, which is given in bytes.
  package static func bytes(_ text: some StringProtocol, defaultUnit: UInt64? = nil) -> UInt64? {
    let words = text.lowercased().split(whereSeparator: \.isWhitespace)
    guard let last = words.last else { return nil }
    let name = last.suffix(last.reversed().prefix(while: \.isLetter).count)
    let number = words.count == 1 ? last.dropLast(name.count) : words[0]
    guard words.count == 1 || words.count == 2 && name == last, let amount = Double(number), amount >= 0,
      let unit = name.isEmpty ? defaultUnit : unit(named: name)
    else { return nil }
    return UInt64(exactly: (amount * Double(unit)).rounded(.down))
  }

  private static func unit(named name: Substring) -> UInt64? {
    if ["b", "byte", "bytes"].contains(name) { return 1 }
    guard let prefix = name.first, let power = Array("kmgtp").firstIndex(of: prefix),
      ["", "b", "i", "ib"].contains(name.dropFirst())
    else { return nil }
    return UInt64(1) << (10 * (power + 1))
  }
}
