import Borealis
import BorealisParsing
import Foundation

// Parses `cluster.json`, and reports each error with its line. Unknown keys are errors, because the cluster would
// otherwise silently drop them when it next rewrites the file.
extension ClusterFile {
  /// The valid keywords for each JSON key that takes a keyword, including nested keys such as an instance's `role`.
  private static var choices: [String: [String]] {
    var choices = [
      "role": ["writer", "reader"], "size": InstanceClass.all.map(\.name), "kind": ["any", "reader"],
      "mode": ProxySettings.Mode.allCases.map(\.rawValue),
    ]
    for setting in ClusterSetting.all { if case .words(let words) = setting.values { choices[setting.name] = words() } }
    return choices
  }

  /// Reads the contents of the file at `path`.
  static func read(_ data: Data, path: String) throws(ControlError) -> ClusterFile {
    guard let text = TextFile.text(data) else { throw ControlError("\(path) \(TextFile.refusal)") }
    let root: JSONOutline
    do throws(JSONOutline.Failure) { root = try JSONOutline(parsing: Array(text.utf8)) } catch {
      throw ControlError("\(path) is not valid JSON, line \(error.line): \(error.reason)")
    }
    return try read(root) { ControlError("\(path), line \($0): \($1)") }
  }
  static func read(_ written: JSONOutline, _ refusal: (_ line: Int, _ reason: String) -> ControlError)
    throws(ControlError)
    -> ClusterFile
  {
    guard written.members != nil else {
      throw refusal(written.line, "the file must contain a JSON object, enclosed in { and }")
    }
    let settings = ClusterSetting.all
    var members = try checked(written, settings.map(\.name), "", refusal).members ?? []
    for (i, member) in members.enumerated() {
      guard let setting = settings.first(where: { $0.name == member.name }) else { continue }
      if case .range(let range) = setting.values { try check(member.value, member.name, isIn: range, refusal) }
      if setting.holdsParameters, let parameters = member.value.members {
        members[i].value.value = .object(try asTexts(parameters, refusal))
      }
      guard case .members(let known) = setting.values else { continue }
      guard case .array(let items) = member.value.value else {
        members[i].value = try checked(member.value, known, " in \"\(member.name)\"", refusal)
        continue
      }
      members[i].value.value = .array(
        try items.map { item throws(ControlError) in
          let item = try checked(item, known, " in an \(member.name.dropLast())", refusal)
          if let tier = item["tier"] { try check(tier, "tier", isIn: 0...15, refusal) }
          return item
        })
    }
    let root = JSONOutline(.object(members), line: written.line)
    for port in root["ports"]?.members ?? [] {
      try check(port.value, "the port of '\(port.name)'", isIn: 1...65535, refusal)
    }
    do { return try JSONDecoder().decode(ClusterFile.self, from: Data(root.text.utf8)) } catch {
      let (place, reason) = (error as? DecodingError).map(explanation) ?? ([], "\(error)")
      throw refusal(root.line(of: place), reason)
    }
  }
  private static func check(
    _ value: JSONOutline, _ name: String, isIn range: ClosedRange<Int>, _ refusal: (Int, String) -> ControlError
  ) throws(ControlError) {
    guard case .number(let digits) = value.value, let number = Int(digits), range.contains(number) else {
      throw refusal(value.line, "\(name) must be a number from \(range.lowerBound) to \(range.upperBound)")
    }
  }
  /// Checks the names and keywords of an object, and returns it with their standard letter case.
  private static func checked(
    _ object: JSONOutline, _ known: [String], _ place: String, _ refusal: (Int, String) -> ControlError
  ) throws(ControlError) -> JSONOutline {
    guard var members = object.members else { return object }
    for (i, member) in members.enumerated() {
      guard let name = known.first(where: { $0.lowercased() == member.name.lowercased() }) else {
        let near = NearestWord.of(member.name, among: known).map { "did you mean '\($0)'?" }
        let advice = near ?? "the settings are \(known.joined(separator: ", "))"
        throw refusal(member.line, "unknown setting '\(member.name)'\(place); \(advice)")
      }
      if members[..<i].contains(where: { $0.name == name }) {
        throw refusal(member.line, "'\(name)' is specified twice")
      }
      members[i].name = name
      // The key `program` lists the settings for which an embedding Swift program supplies its own objects. Their
      // values need not be built-in keywords, so they are not checked.
      guard case .string(let text) = member.value.value, object["program"]?.text.contains("\"\(name)\"") != true else {
        continue
      }
      let word = choices[name]?.first { $0.lowercased() == text.lowercased() } ?? text
      if let problem = problem(with: word, as: name) { throw refusal(member.value.line, problem) }
      members[i].value.value = .string(word)
    }
    return JSONOutline(.object(members), line: object.line)
  }

  /// Returns what is wrong with the text of a setting, or nil if it is valid.
  private static func problem(with text: String, as setting: String) -> String? {
    do throws(ScalerError) {
      switch setting {
      case "size": _ = try BuiltInScalers.capacity(named: text)
      case "readerScaling": _ = try BuiltInScalers.readerScaler(named: text)
      default:
        guard let words = choices[setting], !words.contains(text) else { break }
        return "invalid \(setting) '\(text)'; valid values are \(words.joined(separator: ", "))"
      }
    } catch { return "\(error)" }
    return nil
  }

  /// Returns the parameters of a server with lowercase names, and with texts as their values.
  private static func asTexts(
    _ parameters: [JSONOutline.Member], _ refusal: (_ line: Int, _ why: String) -> ControlError
  ) throws(ControlError) -> [JSONOutline.Member] {
    var texts: [JSONOutline.Member] = []
    for var parameter in parameters {
      guard let text = parameter.value.parameterText else {
        throw refusal(parameter.line, "the parameter '\(parameter.name)' must be a string, a number, true or false")
      }
      parameter.name = parameter.name.lowercased()
      parameter.value.value = .string(text)
      guard !texts.contains(where: { $0.name == parameter.name }) else {
        throw refusal(parameter.line, "the parameter '\(parameter.name)' is specified twice")
      }
      texts.append(parameter)
    }
    return texts
  }

  static func explanation(of error: DecodingError) -> (place: [any CodingKey], why: String) {
    func name(_ path: [any CodingKey]) -> String {
      path.map { $0.intValue.map { "[\($0)]" } ?? ".\($0.stringValue)" }.joined().trimmingPrefix(".").description
    }
    switch error {
    case .keyNotFound(let key, let context):
      let parent = name(context.codingPath)
      return (context.codingPath, "'\(key.stringValue)' is missing\(parent.isEmpty ? "" : " in \(parent)")")
    case .typeMismatch(let type, let context), .valueNotFound(let type, let context):
      let kind =
        type == String.self
        ? "a string"
        : type is any Numeric.Type
          ? "a number" : type == Bool.self ? "true or false" : type is any Collection.Type ? "an array" : "an object"
      return (context.codingPath, "\(name(context.codingPath)) must be \(kind)")
    case .dataCorrupted(let context):
      return (context.codingPath, "\(name(context.codingPath)): \(context.debugDescription)")
    @unknown default: return ([], "\(error)")
    }
  }
}

extension JSONOutline {
  /// The value as a server parameter, or nil if it is not a string, a number or a Boolean.
  fileprivate var parameterText: String? {
    switch value {
    case .bool(let value): value ? "on" : "off"
    case .number(let digits): digits
    case .string(let value): value
    case .null, .array, .object: nil
    }
  }
}
