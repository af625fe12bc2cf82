/// The rule that the manual, the program's messages, the comments and the names use the terms of the field.
enum Terminology {
  /// Words that a user would not search for, each with the term to use instead.
  static let replacements: [(avoid: String, use: String)] = [
    ("nobody", "name the subject"), ("somebody", "name the subject"), ("everybody", "name the subject"),
    ("whoever", "name the subject"), ("anew", "again"), ("mend", "repair"), ("mends", "repairs"),
    ("mended", "repaired"), ("desk", "management service"), ("heir", "clone"), ("heirs", "clones"),
    ("parcel", "replication batch"), ("parcels", "replication batches"), ("seam", "protocol"), ("seams", "protocols"),
    ("door", "front end"), ("folding", "coalescing"), ("in good order", "gracefully"), ("under way", "in progress"),
    ("time limit", "timeout"), ("time limits", "timeouts"), ("sign of life", "heartbeat"), ("is heard", "is reachable"),
    ("no room", "no free space"), ("make room", "free some space"), ("trouble", "problem"), ("troubles", "problems"),
  ]
  private static let firstWords = Set(nameReplacements.map { $0.avoid.prefix { $0 != " " } })
  /// Texts that cannot change, because released scripts match them or they are the raw value of a released enum.
  static let released = ["last sign of life", "nobody hears the writer's host"]

  /// Checks one line of prose.
  ///
  /// Code spans are skipped, because JSON keys and identifiers keep their spelling.
  static func violations(in line: some StringProtocol, path: String, number: Int) -> [Violation] {
    let prose = line.split(separator: "`", omittingEmptySubsequences: false).enumerated()
      .filter { $0.offset.isMultiple(of: 2) }.map(\.element).joined(separator: " code ")
    let words = SourceText.words(prose.lowercased()[...])
    guard words.count > 1, words.contains(where: firstWords.contains), !released.contains(where: { prose.contains($0) })
    else { return [] }
    let text = words.joined(separator: " ")
    return replacements.filter { " \(text) ".contains(" \($0.avoid) ") }.map {
      Violation(path: path, line: number, message: "'\($0.avoid)' is not a standard term; use: \($0.use)")
    }
  }

  /// Checks a page of the manual, including the program output that it shows.
  static func violations(inPage text: String, path: String) -> [Violation] {
    text.split(separator: "\n", omittingEmptySubsequences: false).enumerated().flatMap { index, line in
      // An example that reads a JSON key names that key.
      line.contains("jq ") ? [] : violations(in: line, path: path, number: index + 1)
    }
  }

  static func violations(inCommentsOf file: SourceText) -> [Violation] {
    file.comments.flatMap { violations(in: $0.text, path: file.path, number: $0.line) }
  }

  /// Further words to avoid in names, although prose can use them in their ordinary sense.
  private static let nameReplacements =
    replacements + [
      ("appointment", "assignment"), ("patience", "timeout"), ("room", "space"), ("tell", "report or notify"),
      ("heard", "received"),
    ]
  /// Names that cannot change, because they are JSON keys, options or requirements of a public protocol.
  private static let releasedNames: [(file: String, name: Substring)] = [
    ("/HostReport.swift", "appointment"), ("/MachineState.swift", "trouble"), ("/RegionReport.swift", "trouble"),
    ("/PatchCommand.swift", "patience"), ("/PageSpace.swift", "waitForRoom"),
    // The first is a JSON key, and the others hold the same value.
    ("/WriterAssignment.swift", "appointment"), ("/FailureDetector.swift", "appointment"),
    ("/FailoverPolicy.swift", "appointment"),
  ]
  private static let declarationKeywords: Set<Substring> = [
    "func", "var", "let", "struct", "class", "enum", "actor", "protocol", "typealias",
  ]

  /// Checks the names of the types, functions and variables that are not public.
  static func violations(inNamesOf file: SourceText) -> [Violation] {
    file.code.enumerated().flatMap { index, line -> [Violation] in
      let words = SourceText.words(line[...])
      // `if let` and `guard let` can repeat the name of a public property.
      guard let keyword = words.dropLast().firstIndex(where: declarationKeywords.contains),
        !words[..<keyword].contains(where: { $0 == "public" || $0 == "if" || $0 == "guard" })
      else { return [] }
      let name = words[keyword + 1]
      guard !releasedNames.contains(where: { $0.name == name && file.path.hasSuffix($0.file) }) else { return [] }
      let text = name.reduce(into: " ") { $0 += $1.isUppercase ? " \($1.lowercased())" : String($1) } + " "
      guard SourceText.words(text[...]).contains(where: firstWords.contains) else { return [] }
      return nameReplacements.filter { text.contains(" \($0.avoid) ") }.map {
        Violation(path: file.path, line: index + 1, message: "`\(name)` contains '\($0.avoid)'; use: \($0.use)")
      }
    }
  }

  /// Checks the string literals of a source file that contain a space, and so are neither keys nor names.
  static func violations(inMessagesOf file: SourceText) -> [Violation] {
    file.literals.filter { $0.text.contains(" ") }.flatMap { violations(in: $0.text, path: file.path, number: $0.line) }
  }
}
