/// Suggests a correction for a misspelled word.
package enum NearestWord {
  /// Returns the closest candidate, or nil if none is close enough.
  ///
  /// A candidate may differ by one edit for every three characters of the word, and one edit is always allowed.
  package static func of(_ word: String, among candidates: [String]) -> String? {
    let wanted = word.lowercased()
    let best = candidates.map { (name: $0, distance: distance(Array(wanted), Array($0.lowercased()))) }
      .min { $0.distance < $1.distance }
    guard let best, best.distance <= max(1, wanted.count / 3) else { return nil }
    return best.name
  }
  /// Returns the number of insertions, deletions, substitutions and transpositions between two words.
  private static func distance(_ a: [Character], _ b: [Character]) -> Int {
    var row = Array(0...b.count)
    var before = row
    for i in a.indices {
      let last = before
      before = row
      var corner = row[0]
      row[0] = i + 1
      for j in b.indices {
        let above = row[j + 1]
        row[j + 1] = a[i] == b[j] ? corner : 1 + min(corner, above, row[j])
        if i > 0, j > 0, a[i] == b[j - 1], a[i - 1] == b[j] { row[j + 1] = min(row[j + 1], last[j - 1] + 1) }
        corner = above
      }
    }
    return row[b.count]
  }
}
