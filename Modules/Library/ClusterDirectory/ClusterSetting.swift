import Borealis
import BorealisSystem
import Foundation

/// The declaration of one key of `cluster.json`.
///
/// The declarations in `ClusterSetting.all` determine how each setting is parsed, changed, shared between hosts,
/// restored from a backup and documented.
package struct ClusterSetting: Sendable {
  /// Which cluster directories share a setting's value.
  package enum Scope: Sendable {
    /// All hosts and Regions.
    case database
    /// All hosts of a cluster; each Region has its own value.
    case region
    /// Each host and Region has its own value, which the cluster definition keeps in case its directory is lost.
    case host
    /// The value is not part of the cluster definition.
    case file
  }
  /// When a change takes effect.
  package enum Effect: Equatable, Sendable {
    case live
    case restart
    case creation
    /// Only the command that the associated value names changes the setting.
    case command(String)
    /// Borealis maintains the value; `borealis set` does not list it, and a restore does not report a change in it.
    case bookkeeping

    package var text: String {
      switch self {
      case .live: "at once"
      case .restart: "at a restart"
      case .creation: "at creation"
      case .command(let command): command
      case .bookkeeping: "see its meaning"
      }
    }
  }
  /// Which clusters that are created from a backup inherit a setting.
  ///
  /// With `replacement`, only a restore that takes the place of the original does. With `restore`, every restore does,
  /// and with `clone`, clones do as well.
  package enum Copy: Comparable, Sendable { case never, replacement, restore, clone }
  /// The values that a file may contain.
  package enum Values: Sendable {
    case any
    case range(ClosedRange<Int>)
    case words(@Sendable () -> [String])
    /// An object with these members, or an array of such objects.
    case members([String])
  }
  struct Key: CodingKey {
    let stringValue: String
    var intValue: Int? { nil }
    init(stringValue: String) { self.stringValue = stringValue }
    init?(intValue: Int) { nil }
  }

  package let name: String
  package let scope: Scope
  package let effect: Effect
  package let copy: Copy
  /// The text that is shown to users in place of a value if the key is not set.
  package let unset: String
  package let help: String
  package let values: Values
  /// The feature that the cluster must support before the setting may differ from its default.
  package let feature: Feature?
  /// The format level from which all hosts of a cluster know the setting.
  ///
  /// A new setting has a level above `FormatLevel.previous`, so that a rollback never finds it in `cluster.json`.
  package let formatLevel: Int
  let type: Any.Type
  let isRequired: Bool
  /// Returns the value as JSON, or nil for the default.
  package let json: @Sendable (ClusterFile) -> String?
  package let setJSON: @Sendable (String?, inout ClusterFile) throws -> Void
  let encode: @Sendable (ClusterFile, inout KeyedEncodingContainer<Key>) throws -> Void
  let decode: @Sendable (KeyedDecodingContainer<Key>, inout ClusterFile) throws -> Void
  /// Converts a user's text to JSON, for a setting with a special syntax such as `7d`.
  let parse: (@Sendable (String, ClusterFile) throws -> String)?
  /// Checks the value and applies it to a configuration; it may block.
  let apply: @Sendable (ClusterFile, inout ClusterConfiguration) throws -> Void

  /// Declares a setting; if `property` is nil, the value is kept in `ClusterFile.otherSettings`.
  package init<Value: Codable & Sendable>(
    _ name: String, _ property: WritableKeyPath<ClusterFile, Value?>?, _ scope: Scope,
    _ effect: Effect, copy: Copy, default unset: String = "none", _ help: String,
    values: Values = .any, needs feature: Feature? = nil, formatLevel: Int = 1,
    parse: (@Sendable (String, ClusterFile) throws -> Value)? = nil,
    apply: @escaping @Sendable (Value?, inout ClusterConfiguration) throws -> Void = { _, _ in }
  ) {
    // Sharing the key path between threads is safe, because it is immutable.
    nonisolated(unsafe) let path = property ?? \ClusterFile.[stored: name]
    let key = Key(stringValue: name)
    let isRequired = ClusterFile.blank[keyPath: path] != nil
    self.name = name
    self.scope = scope
    self.effect = effect
    self.copy = copy
    self.unset = unset
    self.help = help
    self.values = values
    self.feature = feature
    self.formatLevel = formatLevel
    self.isRequired = isRequired
    type = Value.self
    json = { $0[keyPath: path].map { StoredJSON.encode($0) } }
    setJSON = { $1[keyPath: path] = try $0.map { try JSONDecoder().decode(Value.self, from: Data($0.utf8)) } }
    encode = { try $1.encodeIfPresent($0[keyPath: path], forKey: key) }
    decode = {
      $1[keyPath: path] =
        try isRequired ? $0.decode(Value.self, forKey: key) : $0.decodeIfPresent(Value.self, forKey: key)
    }
    self.parse = parse.map { parse in { @Sendable in StoredJSON.encode(try parse($0, $1)) } }
    self.apply = { try apply($0[keyPath: path], &$1) }
  }

  package static var all: [ClusterSetting] { builtIn + PluginRegistry.state.withLock { $0.settings } }
  /// Returns the setting of a name such as `backupDays` or `proxy.port`, in any letter case.
  package static func named(_ name: String) throws(ControlError) -> ClusterSetting {
    let head = String(name.prefix { $0 != "." })
    if let found = all.first(where: { $0.name.lowercased() == head.lowercased() }) { return found }
    let near = NearestWord.of(head, among: all.map(\.name)).map { "did you mean '\($0)'?" }
    throw ControlError("unknown setting '\(head.prefix(64))'; \(near ?? "`borealis set DIRECTORY` lists them")")
  }
  /// Whether the value is a table of server parameters, each of which has its own entry in the cluster definition.
  var holdsParameters: Bool { name == "parameters" || name == "localParameters" }
  /// Copies the value from one file to another.
  func take(from source: ClusterFile, into file: inout ClusterFile) {
    // This cannot fail, because the JSON was just encoded from the same type.
    try? setJSON(json(source), &file)
  }
}

extension ClusterFile: Codable {
  /// A file that has only the required settings.
  static let blank = ClusterFile(identifier: "", readers: 0, size: "")

  /// Decodes the declared settings, and ignores other keys.
  public init(from decoder: any Decoder) throws {
    self = .blank
    let container = try decoder.container(keyedBy: ClusterSetting.Key.self)
    for setting in ClusterSetting.all { try setting.decode(container, &self) }
  }
  /// Encodes only the settings that are set, so that an unused key cannot make an earlier release refuse the file.
  public func encode(to encoder: any Encoder) throws {
    var container = encoder.container(keyedBy: ClusterSetting.Key.self)
    for setting in ClusterSetting.all { try setting.encode(self, &container) }
  }
  /// The value of a setting that has no property.
  package subscript<Value: Codable>(stored name: String) -> Value? {
    get { otherSettings[name].flatMap { try? JSONDecoder().decode(Value.self, from: Data($0.utf8)) } }
    set { otherSettings[name] = newValue.map { StoredJSON.encode($0) } }
  }
}
