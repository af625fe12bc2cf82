/// The differences that the user has accepted by their names.
struct AcceptedDifferences {
  private static let linesMax: Int = 100
  let names: [String]

  /// Returns the lines that refuse the differences which were not accepted, or nothing if there are none.
  func refusal(of differences: [(name: String, text: String)], remedy: String) -> [String] {
    let refused: [(name: String, text: String)] = differences.filter { !names.contains($0.name) }
    guard let first = refused.first else { return [] }
    let more: [String] = refused.count > Self.linesMax ? ["there are \(refused.count - Self.linesMax) more"] : []
    let word: String =
      "'" + first.name.split(separator: "'", omittingEmptySubsequences: false).joined(separator: #"'\''"#) + "'"
    return refused.prefix(Self.linesMax).map(\.text) + more + ["\(remedy) by its name, as in --accept \(word)"]
  }
}
