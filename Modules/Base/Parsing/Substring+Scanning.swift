extension Substring {
  /// Removes the leading characters that satisfy `predicate`, and returns them.
  @discardableResult
  mutating func take(while predicate: (Character) -> Bool) -> Substring {
    let taken = prefix(while: predicate)
    self = self[taken.endIndex...]
    return taken
  }

  /// Parses the text as ASCII digits, or returns nil if it has other characters or its length is not within `digits`.
  func decimal(digits: ClosedRange<Int>) -> Int? {
    digits.contains(utf8.count) && utf8.allSatisfy { (48...57).contains($0) } ? Int(self) : nil
  }

  /// Returns the seconds of a text in the form `[+-]h[:mm[:ss]]`, or nil if it has another form.
  var signedSeconds: Int? {
    let parts = dropFirst(first == "+" || first == "-" ? 1 : 0).split(separator: ":", omittingEmptySubsequences: false)
    let rest = parts.dropFirst().compactMap { $0.decimal(digits: 2...2) }.filter { $0 < 60 }
    guard parts.count <= 3, rest.count == parts.count - 1, let hours = parts[0].decimal(digits: 1...3) else {
      return nil
    }
    let seconds = hours * 3600 + (rest.first ?? 0) * 60 + (rest.count == 2 ? rest[1] : 0)
    return first == "-" ? -seconds : seconds
  }
}
