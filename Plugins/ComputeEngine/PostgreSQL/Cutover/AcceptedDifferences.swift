/// The differences that the user has accepted by their names.
struct AcceptedDifferences {
  /// The name by which a difference can be accepted, and the line that reports it.
  typealias Finding = (name: String, text: String)
  private static let linesMax: Int = 100
  let names: [String]

  /// Returns the lines that refuse the differences which were not accepted, or nothing if there are none.
  func refusal(of differences: [Finding], remedy: String) -> [String] {
    let refused: [Finding] = differences.filter { !names.contains($0.name) }
    guard let first = refused.first else { return [] }
    let more: [String] = refused.count > Self.linesMax ? ["there are \(refused.count - Self.linesMax) more"] : []
    let word: String =
      "'" + first.name.split(separator: "'", omittingEmptySubsequences: false).joined(separator: #"'\''"#) + "'"
    return refused.prefix(Self.linesMax).map(\.text) + more + ["\(remedy) by its name, as in --accept \(word)"]
  }
}

extension ObjectDifference {
  var finding: AcceptedDifferences.Finding { (name, description(source: "the source", target: "the target")) }
}
