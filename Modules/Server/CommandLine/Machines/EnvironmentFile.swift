import BorealisLifecycle
import BorealisSystem
import Foundation

/// A file of variables for systemd, in which single values can be changed while everything else stays as it is.
struct EnvironmentFile {
  /// The lines of the file; a line that ends with a backslash is joined with the next, unless it is a `#` comment.
  private var lines: [String] = []

  init(_ text: String) {
    var isContinued = false
    for line in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline) {
      if isContinued { lines[lines.count - 1] += "\n" + line } else { lines.append(String(line)) }
      isContinued = line.hasSuffix("\\") && lines.last?.hasPrefix("#") == false
    }
    if lines.last == "" { lines.removeLast() }
  }
  var text: String { lines.map { $0 + "\n" }.joined() }

  /// The name, the value without its enclosing quotes, and the quote character of a line that assigns a variable.
  private static func assignment(_ line: String) -> (name: String, value: String, quote: String)? {
    let parts = line.replacing("\\\n", with: "").split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      .map { $0.trimmingCharacters(in: .whitespaces) }
    guard parts.count == 2, let first = parts[0].first, !"#;".contains(first) else { return nil }
    guard let quote = parts[1].first, "\"'".contains(quote), parts[1].count > 1, parts[1].last == quote else {
      return (parts[0], parts[1], "")
    }
    return (parts[0], String(parts[1].dropFirst().dropLast()), String(quote))
  }
  /// All assignments as `NAME=value`, in order.
  var variables: [String] { lines.compactMap(Self.assignment).map { "\($0.name)=\($0.value)" } }

  /// The value of the last assignment of a variable, which is the value that systemd uses.
  subscript(name: String) -> String? {
    get { lines.compactMap(Self.assignment).last { $0.name == name }?.value }
    set {
      guard newValue != self[name] else { return }
      guard let newValue else { return lines.removeAll { Self.assignment($0)?.name == name } }
      guard let i = lines.lastIndex(where: { Self.assignment($0)?.name == name }) else {
        return lines.append("\(name)=\(newValue)")
      }
      let quote = Self.assignment(lines[i])?.quote ?? ""
      lines[i] = "\(name)=\(quote)\(newValue)\(quote)"
    }
  }

  private func words(of variable: String) -> [String] {
    guard let value = self[variable], !value.isEmpty else { return [] }
    return value.components(separatedBy: " ")
  }
  /// Returns the indexes of the last occurrence of an option and its value in `words`.
  ///
  /// `--key` means the default key, so the named keys of a service are skipped.
  private static func place(of option: String, in words: [String]) -> ClosedRange<Int>? {
    for i in words.indices.reversed() where words[i] == option || words[i].hasPrefix(option + "=") {
      let end: Int = words[i] == option ? words[(i + 1)...].firstIndex { !$0.isEmpty } ?? i : i
      let name: Substring? = words[end].trimmingPrefix(option + "=").prefixMatch(of: /["']?([A-Za-z0-9_-]+)=/)?.1
      if option != "--key" || name.map({ $0 == LifecycleService.Options.defaultKey }) ?? true { return i...end }
    }
    return nil
  }
  /// Returns the value of an option in a variable that holds a command line.
  func option(_ option: String, in variable: String) -> String? {
    let words = words(of: variable)
    return Self.place(of: option, in: words).map { String(words[$0.upperBound].trimmingPrefix(option + "=")) }
  }
  /// Sets options in a variable that holds a command line; an option whose value is nil is left as it is.
  mutating func setOptions(_ options: KeyValuePairs<String, String?>, in variable: String) {
    var words = words(of: variable)
    for case (let option, let value?) in options {
      if let place = Self.place(of: option, in: words) {
        words.replaceSubrange(place, with: [option, value])
      } else {
        words += [option, value]
      }
    }
    self[variable] = words.joined(separator: " ")
  }
}

extension EnvironmentFile {
  /// Returns the variables of the etcd member in a folder that `borealis join` has written; blocks.
  static func etcdVariables(in folder: String) -> [String] {
    ["environment.local", "environment"].flatMap { EnvironmentFile(Files.text(of: "\(folder)/\($0)") ?? "").variables }
      .filter { $0.hasPrefix("ETCD_") }
  }
}
