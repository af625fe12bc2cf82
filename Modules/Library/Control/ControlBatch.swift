import BorealisClusterDirectory

/// A batch of SQL statements, which is sent as one concatenated string and a list of lengths.
///
/// Encoding a thousand separate strings as JSON would take longer than running the statements.
struct ControlBatch {
  var statements: [String]

  init(_ statements: [String]) { self.statements = statements }

  var request: ControlRequest {
    ControlRequest(
      "batch",
      ["sql": statements.joined(), "lengths": statements.map { String($0.utf8.count) }.joined(separator: " ")])
  }

  /// Extracts the statements from a request.
  init(_ request: ControlRequest) throws(ControlError) {
    let text = request.arguments["sql"] ?? ""
    let lengths = (request.arguments["lengths"] ?? "").split(separator: " ").compactMap { Int($0) }
    let size = text.utf8.count
    guard lengths.allSatisfy({ (0...size).contains($0) }), lengths.reduce(0, +) == size else {
      throw ControlError("the statement boundaries of a batch are invalid")
    }
    statements = []
    statements.reserveCapacity(lengths.count)
    var start = text.startIndex
    for length in lengths {
      let end = text.utf8.index(start, offsetBy: length)
      statements.append(String(text[start..<end]))
      start = end
    }
  }
}
