extension Bill: CustomStringConvertible {
  /// A table of the costs in both storage tiers, which also names the cheaper tier if the usage covers at least a day.
  public var description: String {
    // Show small totals with four decimal places, because a minute of a small cluster costs less than a cent.
    let digits = max(standard.total, ioOptimized.total) < 1 ? 4 : 2
    func row(_ name: String, _ what: String, _ amount: KeyPath<Amounts, Double>) -> [String] {
      [name, what, fixed(standard[keyPath: amount], digits), fixed(ioOptimized[keyPath: amount], digits)]
    }
    let ios = "\(count(usage.writeIOs)) writes, \(count(usage.readIOs)) reads"
    let rows = [
      ["", "", "Standard", "I/O-Optimized"], row("compute", instances, \.compute),
      row("storage", "\(fixed(Bill.gbMonths(usage.storageByteSeconds), digits)) GB-months", \.storage),
      row("I/O", ios, \.io),
      row("backup", "\(fixed(Bill.gbMonths(usage.backupByteSeconds), digits)) GB-months", \.backup),
      row("total", book.currency, \.total),
    ]
    let widths = (0..<4).map { column in rows.map { $0[column].count }.max() ?? 0 }
    let table = rows.map { row in
      row.indices.map { column in
        let padding = String(repeating: " ", count: widths[column] - row[column].count)
        return column < 2 ? "  " + row[column] + padding : "   " + padding + row[column]
      }.joined()
    }
    return (table + [advice(digits)] + estimates).joined(separator: "\n")
  }

  private var instances: String {
    let hours = usage.provisioned.sorted { $0.key < $1.key }.map { "\(fixed($1.seconds / 3600, 2)) hours of \($0)" }
    let scaled = usage.acuSeconds > 0 || hours.isEmpty ? ["\(fixed(usage.acuSeconds / 3600, 2)) ACU-hours"] : []
    return (scaled + hours).joined(separator: ", ")
  }
  private func advice(_ digits: Int) -> String {
    guard !usage.isTooShortToExtrapolate else {
      return "A comparison of the tiers and a monthly estimate need at least one day of use."
    }
    let difference = fixed(abs(standard.total - ioOptimized.total), digits)
    var text =
      Double(difference) == 0
      ? "Both tiers cost the same."
      : "\(standard.total < ioOptimized.total ? "Standard" : "I/O-Optimized") is cheaper by \(difference)."
    guard let breakEven else { return text }
    text += " I/O is \(fixed(100 * standard.io / standard.total, 1)) % of the Standard bill;"
    return text
      + " I/O-Optimized is cheaper above \(fixed(100 * breakEven.share, 1)) %, or \(count(breakEven.ios)) I/Os."
  }
  private var estimates: [String] {
    let names = usage.provisioned.keys.filter { book.standard.instanceHour?[$0] == nil }.sorted()
    return names.isEmpty
      ? []
      : [
        "The price of \(names.joined(separator: ", ")) is estimated from its size, because the price book does not list it."
      ]
  }
  private func count(_ number: Double) -> String {
    number < 1e6 ? fixed(number, 0) : fixed(number / 1e6, 1) + " million"
  }
}

/// Formats a non-negative number with `digits` decimal places.
package func fixed(_ number: Double, _ digits: Int) -> String {
  let scaled = ((0..<digits).reduce(number) { number, _ in number * 10 }).rounded()
  guard let whole = UInt64(exactly: abs(scaled)) else { return "\(number)" }
  let text = String(repeating: "0", count: max(0, digits + 1 - String(whole).count)) + String(whole)
  return digits == 0 ? text : "\(text.dropLast(digits)).\(text.suffix(digits))"
}
