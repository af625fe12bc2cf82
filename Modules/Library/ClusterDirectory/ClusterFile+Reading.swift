import Borealis
import BorealisParsing
import BorealisSQLShell
import Foundation

// `cluster.json` as people write it by hand: kindly read, and refused with the line and the setting, never half
// understood. What is not understood would be gone with the next change.
extension ClusterFile {
  private static let settings = [
    "format", "identifier", "engine", "replication", "spares", "zones", "instances", "endpoints", "ports", "parameters",
    "isBegun", "backupTo", "backupDays", "backupSpool", "storage", "storageTier", "readerScaling", "nodes", "bundle",
    "insecure", "host", "region", "localParameters", "backupSources", "serverNames", "superuser", "database",
    "key", "otherKeys", "allow", "iamCredentials", "auditSQL", "auditDays", "proxy", "initialVersion",
    "multipleWriters", "parallelQuery", "models", "maxReaderLag",
  ]
  private static let settingsOfHost = ["name", "listen", "etcd"]
  private static let settingsOfRegion = ["name", "listen", "follow", "bundle", "waitsForSecondary"]
  private static let settingsOfInstance = ["identifier", "role", "size", "tier", "zone"]
  private static let settingsOfEndpoint = ["name", "kind", "only", "allExcept"]
  /// The settings whose value is one of some words.
  private static let choices: [String: [String]] = [
    "engine": EngineKind.all.map(\.name), "replication": BuiltInPolicies.all.map(\.name), "role": ["writer", "reader"],
    "size": InstanceClass.all.map(\.name), "kind": ["any", "reader"], "storageTier": storageTiers,
    "mode": ProxySettings.Mode.allCases.map(\.rawValue),
  ]

  /// Understands the text of a file.
  ///
  /// - Throws: what is wrong with which setting, in which line of `path`.
  static func read(_ data: Data, path: String) throws(ControlError) -> ClusterFile {
    guard let text = ScriptText.decode(data) else {
      throw ControlError("\(path) is not valid UTF-8; save it with that encoding")
    }
    var root: JSONValue
    do throws(JSONValue.Failure) { root = try JSONValue(parsing: Array(text.utf8)) } catch {
      throw ControlError("\(path) is not valid JSON, line \(error.line): \(error.reason)")
    }
    func refusal(_ line: Int, _ why: String) -> ControlError { ControlError("\(path), line \(line): \(why)") }
    root = respelled(root, settings)
    guard case .object(var members) = root.value else {
      throw refusal(root.line, "the file must contain a JSON object, enclosed in { and }")
    }
    func check(_ object: JSONValue, _ known: [String], _ place: String) throws(ControlError) {
      for member in object.members ?? [] where !known.contains(member.name) {
        let near = NearestWord.of(member.name, among: known).map { "; did you mean '\($0)'?" }
        throw refusal(
          member.line,
          "unknown setting '\(member.name)'\(place)\(near ?? "; the settings are \(known.joined(separator: ", "))")")
      }
      var seen: Set<String> = []
      for member in object.members ?? [] {
        guard seen.insert(member.name).inserted else {
          throw refusal(member.line, "'\(member.name)' is specified twice")
        }
        guard case .string(let text) = member.value.value, let problem = problem(with: text, as: member.name) else {
          continue
        }
        throw refusal(member.value.line, problem)
      }
    }
    func check(_ object: JSONValue, _ name: String, isIn range: ClosedRange<Int>) throws(ControlError) {
      guard let value = object[name] else { return }
      guard case .number(let digits) = value.value, let number = Int(digits), range.contains(number) else {
        throw refusal(value.line, "\(name) must be a number from \(range.lowerBound) to \(range.upperBound)")
      }
    }
    try check(root, settings, "")
    if let host = root["host"] { try check(host, settingsOfHost, " in \"host\"") }
    if let region = root["region"] { try check(region, settingsOfRegion, " in \"region\"") }
    if let proxy = root["proxy"] { try check(proxy, ProxySettings.keys, " in \"proxy\"") }
    try check(root, "backupDays", isIn: 1...35)
    try check(root, "auditDays", isIn: 1...3650)
    try check(root, "spares", isIn: 0...100)
    if case .array(let instances)? = root["instances"]?.value {
      for instance in instances {
        try check(instance, settingsOfInstance, " in an instance")
        try check(instance, "tier", isIn: 0...15)
      }
    }
    if case .array(let endpoints)? = root["endpoints"]?.value {
      for endpoint in endpoints { try check(endpoint, settingsOfEndpoint, " in an endpoint") }
    }
    for port in root["ports"]?.members ?? [] {
      guard case .number(let digits) = port.value.value, let number = UInt16(digits), number > 0 else {
        throw refusal(port.line, "the port of '\(port.name)' must be a number from 1 to 65535")
      }
    }
    for place in members.indices where ["parameters", "localParameters"].contains(members[place].name) {
      guard let parameters = members[place].value.members else { continue }
      members[place].value.value = .object(try asTexts(parameters, refusal))
      root.value = .object(members)
    }
    do { return try JSONDecoder().decode(ClusterFile.self, from: Data(root.text.utf8)) } catch let error
      as DecodingError
    {
      let (place, why) = explanation(of: error)
      throw refusal(root.line(of: place), why)
    } catch { throw ControlError("cannot parse \(path): \(error)") }
  }

  /// What is wrong with the text of a setting; nil where nothing is.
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

  /// The parameters of a server with their names in small letters, and texts for their values.
  private static func asTexts(
    _ parameters: [JSONValue.Member], _ refusal: (_ line: Int, _ why: String) -> ControlError
  ) throws(ControlError) -> [JSONValue.Member] {
    var texts: [JSONValue.Member] = []
    for var parameter in parameters {
      guard let text = parameter.value.parameterText else {
        throw refusal(parameter.line, "the parameter '\(parameter.name)' must be a string, a number, true or false")
      }
      // Their names have no case: `TimeZone`.
      parameter.name = parameter.name.lowercased()
      parameter.value.value = .string(text)
      guard !texts.contains(where: { $0.name == parameter.name }) else {
        throw refusal(parameter.line, "the parameter '\(parameter.name)' is specified twice")
      }
      texts.append(parameter)
    }
    return texts
  }
  /// An object with the letter case of this program in the names of its settings and in the words that they choose
  /// from.
  ///
  /// Names that people give, as those of instances and zones, stay as they are.
  private static func respelled(_ object: JSONValue, _ known: [String]) -> JSONValue {
    func spelling(of text: String, among words: [String]) -> String {
      words.first { $0.lowercased() == text.lowercased() } ?? text
    }
    guard var members = object.members else { return object }
    for i in members.indices {
      let name = spelling(of: members[i].name, among: known)
      members[i].name = name
      switch members[i].value.value {
      case .string(let text): members[i].value.value = .string(spelling(of: text, among: choices[name] ?? []))
      case .object where name == "host": members[i].value = respelled(members[i].value, settingsOfHost)
      case .object where name == "region": members[i].value = respelled(members[i].value, settingsOfRegion)
      case .array(let parts) where name == "instances" || name == "endpoints":
        let inner = name == "instances" ? settingsOfInstance : settingsOfEndpoint
        members[i].value.value = .array(parts.map { respelled($0, inner) })
      default: break
      }
    }
    var object = object
    object.value = .object(members)
    return object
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
        : type == Int.self
          ? "a number" : type == Bool.self ? "true or false" : type is any Collection.Type ? "an array" : "an object"
      return (context.codingPath, "\(name(context.codingPath)) must be \(kind)")
    case .dataCorrupted(let context):
      return (context.codingPath, "\(name(context.codingPath)): \(context.debugDescription)")
    @unknown default: return ([], "\(error)")
    }
  }
}

extension JSONValue {
  /// As a parameter of a server; nil for what has parts.
  fileprivate var parameterText: String? {
    switch value {
    case .bool(let value): value ? "on" : "off"
    case .number(let digits): digits
    case .string(let value): value
    case .null, .array, .object: nil
    }
  }
}
