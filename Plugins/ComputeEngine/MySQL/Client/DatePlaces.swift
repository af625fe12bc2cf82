#if MySQL
  /// The places in a bound statement that hold the text of a `Date`, whose final `Z` some of them must lose.
  ///
  /// A text column stores a date with the `Z`, but a temporal column or function rejects it in strict mode. The server
  /// does not describe the types of parameters, so a statement is sent unchanged, and repeated after such an error.
  struct DatePlaces {
    private struct Place {
      let text: String
      /// Equal for the places that have the same type: those in one column of `VALUES`, or in one list of `IN`.
      let group: Int
      /// The position in the statement of the two hexadecimal digits for the `Z`.
      let offset: Int
    }
    private var places: [Place] = []
    private var (depth, column, isInValues) = (0, 0, false)
    /// The depth and the group of the list of an `IN` that is being read.
    private var list: (depth: Int, group: Int)?
    private var (previous, tokens) = ("", 0)
    /// The groups that are known to need no `Z`, and those that are being tried without it.
    private var (settled, trial) = ([Int](), [Int]())
    /// The last error, and the trials that remain for it.
    private var (message, untried) = ("", [[Int]]())

    static func isDate(_ text: String) -> Bool {
      text.utf8.elementsEqual("0000-00-00 00:00:00.000000Z".utf8) { (byte: UInt8, form: UInt8) -> Bool in
        form == 48 ? (48...57).contains(byte) : byte == form
      }
    }

    /// Follows the statement's structure; `token` is its next token in lowercase.
    mutating func read(_ token: String) {
      tokens += 1
      switch token {
      case "(":
        depth += 1
        if depth == 1 { column = 0 }
        if previous == "in" { list = (depth, tokens) }
      case ")":
        if list?.depth == depth { list = nil }
        depth -= 1
      case ",": if depth == 1 { column += 1 }
      case "select": list = nil
      case "values", "value": isInValues = isInValues || depth == 0 && (previous == ")" || places.isEmpty)
      default: if depth == 0, token != "row" { isInValues = false }
      }
      previous = token
    }
    /// Adds the date that the last token stands for.
    mutating func add(_ text: String, zoneAt offset: Int) {
      var group: Int = isInValues ? -1 - column : tokens
      if let list, list.depth == depth { group = list.group }
      places.append(Place(text: text, group: group, offset: offset))
    }

    /// Returns the statement to send after an error about a temporal value, or nil if there is none.
    ///
    /// If the rejected date is in several groups, each is tried alone, and then all together.
    mutating func adapting(_ original: [UInt8], to error: String) -> [UInt8]? {
      if error != message {
        settled += trial
        var groups: [Int] = []
        for place in places where !settled.contains(place.group) && !groups.contains(place.group) {
          if error.contains(place.text) { groups.append(place.group) }
        }
        (message, untried) = (error, groups.map { [$0] } + (groups.count > 1 ? [groups] : []))
      }
      guard !untried.isEmpty else { return nil }
      trial = untried.removeFirst()
      var bytes: [UInt8] = original
      for place in places where settled.contains(place.group) || trial.contains(place.group) {
        bytes.replaceSubrange(place.offset..<place.offset + 2, with: "  ".utf8)
      }
      return bytes
    }
  }
#endif
