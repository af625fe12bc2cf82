import Borealis
import BorealisSQLShell
import Foundation

// `cluster.json` as people write it by hand: kindly read, and refused with the line and the setting, never half
// understood. What is not understood would be gone with the next change.
extension ClusterFile {
  private static let settings = [
    "format", "identifier", "engine", "replication", "spares", "zones", "instances", "endpoints", "ports", "parameters",
    "isBegun",
  ]
  private static let settingsOfInstance = ["identifier", "role", "size", "tier", "zone"]
  private static let settingsOfEndpoint = ["name", "kind", "only", "allExcept"]

  /// Understands the text of a file.
  ///
  /// - Throws: what is wrong with which setting, in which line of `path`.
  static func read(_ data: Data, path: String) throws(ControlError) -> ClusterFile {
    guard let text = ScriptText.decode(data) else { throw ControlError("\(path) is no text in UTF-8: save it as such") }
    var root: WrittenJSON
    do throws(WrittenJSON.Failure) { root = try WrittenJSON(text) } catch {
      throw ControlError("\(path) is no valid JSON, line \(error.line): \(error.reason)")
    }
    func refusal(_ line: Int, _ why: String) -> ControlError { ControlError("\(path), line \(line): \(why)") }
    guard case .object(var members) = root.value else {
      throw refusal(root.line, "the file must hold an object, between { and }")
    }
    func check(_ object: WrittenJSON, _ known: [String], _ place: String) throws(ControlError) {
      for member in object.members ?? [] where !known.contains(member.name) {
        let near = NearestWord.of(member.name, among: known).map { "; is it '\($0)'?" }
        throw refusal(
          member.line,
          "there is no setting '\(member.name)'\(place)\(near ?? "; there are \(known.joined(separator: ", "))")")
      }
    }
    func check(_ object: WrittenJSON, _ name: String, isOneOf known: [String]) throws(ControlError) {
      guard let value = object[name], case .string(let text) = value.value, !known.contains(text) else { return }
      throw refusal(value.line, "'\(text)' is no \(name); there are \(known.joined(separator: ", "))")
    }
    func check(_ object: WrittenJSON, _ name: String, isIn range: ClosedRange<Int>) throws(ControlError) {
      guard let value = object[name] else { return }
      guard case .number(let digits) = value.value, let number = Int(digits), range.contains(number) else {
        throw refusal(value.line, "\(name) must be a number from \(range.lowerBound) to \(range.upperBound)")
      }
    }
    try check(root, settings, "")
    try check(root, "spares", isIn: 0...100)
    try check(root, "replication", isOneOf: BuiltInPolicies.all.map(\.name))
    if case .array(let instances)? = root["instances"]?.value {
      for instance in instances {
        try check(instance, settingsOfInstance, " of an instance")
        try check(instance, "tier", isIn: 0...15)
        try check(instance, "role", isOneOf: ["writer", "reader"])
        try check(instance, "size", isOneOf: InstanceClass.all.map(\.name))
      }
    }
    if case .array(let endpoints)? = root["endpoints"]?.value {
      for endpoint in endpoints {
        try check(endpoint, settingsOfEndpoint, " of an endpoint")
        try check(endpoint, "kind", isOneOf: ["any", "reader"])
      }
    }
    for port in root["ports"]?.members ?? [] {
      guard case .number(let digits) = port.value.value, let number = UInt16(digits), number > 0 else {
        throw refusal(port.line, "the port of '\(port.name)' must be a number from 1 to 65535")
      }
    }
    if let place = members.firstIndex(where: { $0.name == "parameters" }), let parameters = members[place].value.members
    {
      var texts: [WrittenJSON.Member] = []
      for var parameter in parameters {
        guard let text = parameter.value.text else {
          throw refusal(parameter.line, "the parameter '\(parameter.name)' must be a text, a number, or true or false")
        }
        // Their names have no case: `TimeZone`.
        parameter.name = parameter.name.lowercased()
        parameter.value.value = .string(text)
        guard !texts.contains(where: { $0.name == parameter.name }) else {
          throw refusal(parameter.line, "the parameter '\(parameter.name)' is there twice")
        }
        texts.append(parameter)
      }
      members[place].value.value = .object(texts)
      root.value = .object(members)
    }
    do { return try JSONDecoder().decode(ClusterFile.self, from: Data(root.strict.utf8)) } catch let error
      as DecodingError
    {
      let (place, why) = explanation(of: error)
      throw refusal(root.line(of: place), why)
    } catch { throw ControlError("\(path) is not understood: \(error)") }
  }

  private static func explanation(of error: DecodingError) -> (place: [any CodingKey], why: String) {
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
        ? "a text"
        : type == Int.self
          ? "a number" : type == Bool.self ? "true or false" : type is any Collection.Type ? "a list" : "an object"
      return (context.codingPath, "\(name(context.codingPath)) must be \(kind)")
    case .dataCorrupted(let context):
      return (context.codingPath, "\(name(context.codingPath)): \(context.debugDescription)")
    @unknown default: return ([], "\(error)")
    }
  }
}

extension WrittenJSON {
  /// As a parameter of a server; nil for what has parts.
  fileprivate var text: String? {
    switch value {
    case .bool(let value): value ? "on" : "off"
    case .number(let digits): digits
    case .string(let value): value
    case .null, .array, .object: nil
    }
  }
}
