// The settings with which scripts for `sqlite3` often begin.
extension SQLShell {
  /// The modes of `sqlite3`, with the closest format of this shell.
  private static let modes: [String: ResultFormat] = [
    "column": .table, "box": .table, "markdown": .table, "qbox": .table, "ascii": .list, "tabs": .list, "quote": .list,
    "tcl": .list, "insert": .list, "html": .table,
  ]
  /// The settings that have no effect in this shell.
  static let withoutEffect: Set<String> = [
    ".width", ".explain", ".eqp", ".stats", ".prompt", ".testctrl", ".lint", ".scanstats", ".trace", ".log", ".binary",
    ".dbconfig",
  ]

  /// Applies a line with a setting, or returns false for any other line.
  func set(_ words: [String]) throws -> Bool {
    let argument = words.dropFirst().first
    switch words[0].lowercased() {
    case ".mode":
      guard let name = argument?.lowercased() else { throw ShellError(".mode requires one of \(Self.modeNames)") }
      guard let mode = ResultFormat(rawValue: name) ?? Self.modes[name] else {
        throw ShellError("unknown mode \(name); the modes are \(Self.modeNames)")
      }
      format = mode
      separator = name == "tabs" ? "\t" : name == "csv" ? "," : words.dropFirst(2).first
    case ".separator": separator = Self.unescaped(argument ?? "|")
    case ".headers", ".header": hasHeaders = try Self.isOn(words[0], argument)
    case ".timer", "\\timing": isTimed = try Self.isOn(words[0], argument ?? (isTimed ? "off" : "on"))
    case ".bail": stopsAtErrors = try Self.isOn(words[0], argument)
    case ".echo": isEchoing = try Self.isOn(words[0], argument)
    case ".changes": showsChanges = try Self.isOn(words[0], argument)
    case ".nullvalue": nullText = argument ?? ""
    case ".print", "\\echo": output(words.dropFirst().joined(separator: " ") + "\n")
    case ".timeout":
      guard let milliseconds = argument.flatMap({ Int($0) }) else {
        throw ShellError(".timeout requires a number of milliseconds")
      }
      try executor.execute("PRAGMA busy_timeout = \(milliseconds)")
    case let name where Self.withoutEffect.contains(name): break
    default: return false
    }
    return true
  }
  private static let modeNames = ResultFormat.allCases.map(\.rawValue).joined(separator: ", ")
  static func isOn(_ command: String, _ argument: String?) throws -> Bool {
    switch argument?.lowercased() {
    case "on", "yes", "true", "1": return true
    case "off", "no", "false", "0": return false
    default: throw ShellError("\(command) requires on or off")
    }
  }
  private static func unescaped(_ text: String) -> String {
    text.replacing("\\t", with: "\t").replacing("\\n", with: "\n").replacing("\\\\", with: "\\")
  }
}
